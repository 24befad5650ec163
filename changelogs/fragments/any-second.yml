---
major_changes:
  - >-
    ``flotilla restore --time`` and ``flotilla up --clone APPLICATION --time`` give PostgreSQL with a ``standby`` as of any second of the last day. The
    standby machine keeps snapshots and logs for that, in at most a tenth of its disk. See ``docs/point-in-time.md``.
  - >-
    With ``backup``, PostgreSQL's log goes to the repository ``TARGET/APPLICATION~log`` twice a minute, by a receiver beside the database. Any second
    within ``keep`` can be restored, and lost data come back with their last commits. A new log brings about a backup, if that pauses nothing.
breaking_changes:
  - >-
    restore, ``flotilla restore --time`` - for PostgreSQL with a ``standby`` or ``backup`` a time means that second, and one that no log reaches is
    refused. To take the last backup until then, as before, add ``--from backup``, or ``source: backup`` in the module.
  - >-
    If the backup target of PostgreSQL admits only the path ``TARGET/APPLICATION``, admit ``TARGET/APPLICATION~log`` too. Until then
    backups go on, and there is a notice.
minor_changes:
  - >-
    deploy, ``flotilla up --clone`` - any backup, and data that were set aside, can be opened as a clone: ``--time`` and ``--from``, or ``clone.time``
    and ``clone.copy``.
  - volume_info, ``flotilla volume inspect`` - the key ``recovery_windows``.
