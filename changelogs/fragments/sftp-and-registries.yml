---
minor_changes:
  - >-
    Backups - an ``sftp:`` target takes ``ssh_key`` and ``host_key``, which all machines get, so backups go on after a move and ``restore`` works
    on a new cluster. A target without them uses root's own setup of ssh, as before.
