---
bugfixes:
  - flotilla restore - the help of ``--time`` no longer says that PostgreSQL needs a standby to go back to a second. A backup is enough.
