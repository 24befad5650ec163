---
breaking_changes:
  - >-
    A service that has exited with 0, or has failed with ``restart: "no"``, no longer runs again after a reboot, also if it is global. For
    work at each boot, such as setting a sysctl, let its command end with ``sleep infinity``.
bugfixes:
  - >-
    Backups - a backup, a restore or a copy no longer starts a service that has ended, such as a seed with
    ``restart: "no"``, which then overwrote live data. It also stays so through moves, drains, reboots and failovers,
    and after an exit with 0 in clones. Run it again with ``flotilla start``.
  - >-
    Backups - with a ``dump`` of a folder, the folder's other files are in the backup, and its size is what it holds.
    Earlier backups lack these files, so run ``flotilla backup`` after the upgrade. A restore now unpacks the archive
    over them; ``docs/backups.md`` lists the files of databases that are left out or set aside. A dump that ends within
    a file fails the backup.
  - >-
    Backups - while restic cannot read a snapshot, no backup's data are removed, and ``restore`` takes no older backup
    in place of one that it cannot see.
