---
bugfixes:
  - restore - what a restore from the standby copy or from a kept copy has undone no longer comes back if the data are lost before the next backup.
  - verify - a backup of PostgreSQL is started with its log, so a damaged log is found before it is needed.
