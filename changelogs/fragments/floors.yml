---
breaking_changes:
  - >-
    The controller needs ansible-core 2.19 or newer. Upgrade it with ``pip install --upgrade ansible-core`` before you install this
    release.
  - >-
    Modules need Python 3.11 or newer on hosts, as fleet does. This concerns hosts that only run etcd or single modules on an older
    system: install a newer Python there, and point ``ansible_python_interpreter`` at it.
bugfixes:
  - With ansible-core 2.22, a release archive that is missing on the controller is reported as missing.
  - etcd_wait - the message after a timeout says why etcd could not be read, also on a loaded host.
