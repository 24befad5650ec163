---
bugfixes:
  - volumes - a move with rsync 3.2.7 no longer damages files that end in zeros, as those of PostgreSQL and SQLite do.
  - drains and ``reboot.yml`` no longer wait for a job that has finished. A drain, a start or a stop that runs into its time-out fails.
  - unattended upgrades - a machine that gets no turn within half an hour installs nothing that day.
  - backups - they have all data that a service writes to, also volumes with ``driver`` or ``driver_opts`` and folders inside volumes.
breaking_changes:
  - role service - an anonymous volume in ``volumes`` is kept and backed up, as in compose files, and ties its service to the machine.
  - backups - ``keep`` is an age such as ``14d`` (the default) or ``forever``, and no longer a count. A restore removes no backup.
minor_changes:
  - volumes - the source of a move keeps the old copy for a day, as ``old-ID.VOLUME``; ``flotilla volume ls`` shows it.
