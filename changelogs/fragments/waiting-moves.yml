---
bugfixes:
  - >-
    Backups - a move or drain no longer fails a backup, and a backup's pause no longer refuses a drain. Whichever comes later waits.
  - >-
    Backups - if files have no room for a copy and keep changing, only their writers and the services that depend on those pause.
  - >-
    Releases - a verdict that has failed for an address or the network is judged again each minute, so its notice ends once they work.
