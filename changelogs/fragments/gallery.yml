---
minor_changes:
  - examples - ``gallery``, a Django application with a worker, a migration, a nightly job and a standby, replaces ``counter``.
bugfixes:
  - fleet - a backup or scheduled job that was once started by hand still moves with its timer. The timer failed on the next machine.
