---
breaking_changes:
  - >-
    A service that has exited with 0 no longer runs again after a reboot, also if it is global. For work at each boot, such as setting a
    sysctl, let its command end with ``sleep infinity``.
bugfixes:
  - >-
    Backups - a backup, a restore or a copy no longer starts a service that has ended, such as a seed with
    ``restart: "no"``, which then overwrote live data. One that has exited with 0 also stays so through moves, drains,
    reboots and failovers, and in clones. Run it again with ``flotilla start``.
  - >-
    Backups - with a ``dump`` of a folder, the folder's other files are in the backup, and its size is what it holds.
    Earlier backups lack these files, so run ``flotilla backup`` after the upgrade. A restore now unpacks the archive
    over them; ``docs/backups.md`` lists the files of databases that are left out. A dump that ends within a file fails
    the backup.
  - >-
    Backups - while restic cannot read a snapshot, no backup's data are removed, and ``restore`` takes no older backup
    in place of one that it cannot see.
