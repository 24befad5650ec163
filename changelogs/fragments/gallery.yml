---
minor_changes:
  - examples - ``gallery``, a Django application with a worker, a migration, a nightly job and a standby, replaces ``counter``.
