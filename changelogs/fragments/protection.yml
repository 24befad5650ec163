---
major_changes:
  - clones - ``flotilla up --clone`` starts a second application with a copy of another one's data.
  - backups - ``flotilla verify`` proves a standby copy or a backup by starting it, also on a schedule.
  - standby - it is shown only while its machine passes a check, is in another zone where there are zones, and outlives ``down``.
  - volumes - machines report all their data, and the cluster corrects its records by that, also after a restore of etcd.
breaking_changes:
  - backups - ``backup`` belongs to the application (``x-flotilla.backup``, ``service_backup``), with ``flotilla backup``, ``flotilla restore``
    and modules of these names. ``dump`` replaces ``before`` and ``copies``. Only restic itself reads the earlier repositories.
  - standby - it needs three members of etcd.
removed_features:
  - backups - ``backup.restore``; use ``standby`` for an automatic failover.
  - backups - ``volume_restore.yml``, ``flotilla volume restore``, ``fleetctl volumes`` and ``restore_from`` of module ``volume``.
