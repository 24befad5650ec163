---
minor_changes:
  - examples - ``gallery``, a Django application with a worker, a migration, a nightly job and a standby, replaces ``counter``.
bugfixes:
  - fleet - the death of etcd's leader no longer costs other machines their lease while a renewal waits for it. Their
    ``OnPartition=stop`` units were restarted.
  - fleet - a backup or scheduled job that was once started by hand still moves with its timer. The timer failed on the next machine.
