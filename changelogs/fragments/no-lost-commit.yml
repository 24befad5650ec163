---
major_changes:
  - >-
    With ``standby``, a failover of PostgreSQL 15 to 18 loses no acknowledged commit. Each commit waits for ``pg_receivewal`` on the standby machine, and
    stalls for some seconds when that machine dies. ``synchronous: false`` switches it off. A database that runs is not restarted for it, and streams
    from its next start, for which its container is made anew. So run ``flotilla restart`` for it once after the upgrade. See ``docs/postgresql.md``.
minor_changes:
  - volume_info, ``flotilla volume ls --format json`` - the keys ``loses_no_commit`` and ``standby_verdict``.
