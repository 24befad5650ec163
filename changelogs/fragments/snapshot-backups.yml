---
breaking_changes:
  - >-
    Backups - new volumes of an application with ``backup`` lie in the btrfs pool, as those with a ``standby`` do. Older ones enter it
    at their next backup, unless it has a ``dump`` or ``stop: false``. Have room for a second copy of them once, and remove them with
    ``flotilla volume rm``. A database commits more slowly there; to keep one out, give it a folder of the machine.
  - >-
    Backups - data that can have no snapshot are copied to ``/var/lib/flotilla/backup-copies`` for each backup. Without room there, a
    database stops for the upload, as before. Data on several machines are now seconds apart; ``stop: true`` keeps them from one moment.
  - >-
    Backups - if a file changes in place each time that it is read, the backup's verdict is ``unknown``: ``flotilla backup`` and
    the module ``backup`` fail, and the volume is not shown as saved. Give its service a ``dump``, or remove ``dump`` and ``stop``.
minor_changes:
  - >-
    Backups - a default backup reads a snapshot, and stops nothing. Where there can be none, only the writers and the services that
    depend on them pause, only for a copy on their machine, and HTTP requests wait. They also wait during a restore.
  - Backups - the first one follows the release, and so does one after a change of ``dump`` or ``target``.
  - Backups - ``flotilla up``, ``down`` and ``volume move`` wait for the end of a backup's pause.
  - Backups - ``flotilla backup ls`` and the module ``backup`` give each backup's ``verdict``.
bugfixes:
  - Backups - a dump whose archive breaks off between two files fails the backup.
  - >-
    Backups - ``dump: postgres`` finds a server at any port. One with tablespaces is read from the snapshot.
  - Jobs - a backup or a restore no longer cuts a run, and one that falls due while services are stopped is made up.
