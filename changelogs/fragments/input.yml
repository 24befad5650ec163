---
breaking_changes:
  - compose files - a value from ``.env``, an ``env_file`` or the environment that is not UTF-8 is refused; containers got U+FFFD in place of
    such a byte. Save the file as UTF-8. If a database was created with such a password, write U+FFFD in place of the letter to keep it.
  - flotilla secret set - input of several lines keeps its last line end, so giving the same file again makes one release. To keep the
    earlier value, write ``NAME="$(cat FILE)"``.
  - secrets - a new value that begins with a byte order mark, ends with a carriage return, or is only the first line of a key is refused.
    Save its file as UTF-8 with LF line ends, or give it as the input of ``flotilla secret set``.
  - units - a new or changed unit with a heading such as ``[X-fleet]`` or a key such as ``global=``, which were ignored, is refused. Correct
    the case, or remove the line. A unit or a file with variables whose lines end with CR alone is refused too.
  - application_secret - a value that YAML reads as a date or as binary is refused, as numbers are. Put a date in quotes.
  - limits - compose files, files with variables, cloud-configs and requests have the limits in ``docs/limits.md``, and an application has at
    most 2,000 replicas. Split one that has more.
minor_changes:
  - flotilla, fleetctl - ``history``, ``ls``, ``audit``, ``notices`` and the other lists show times in UTC, and say so. JSON is unchanged.
  - etcd_discovery - in check mode it returns a token of zeros, which later tasks in check mode accept.
bugfixes:
  - flotilla secret set - an ssh key stays usable, a byte order mark is no part of a value, and an endless input is refused.
  - compose files - nested aliases, or files that include each other many times, are refused before docker compose starts. Errors about
    ``.env`` no longer quote its values.
  - site.yml - where sudo takes a password, the summary suggests a command that works. It no longer fails on a temporary file of Python.
  - installation - ``pip install .../src`` leaves no files in the collection, so ``ansible-galaxy collection verify`` passes.
  - units - a ``MemoryReservation`` of hundreds of digits is refused, and no traceback.
