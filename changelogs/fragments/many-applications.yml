---
bugfixes:
  - Reading a compose file took time that grew with the fourth power of the number of its services.
minor_changes:
  - Beside many applications, ``flotilla up``, ``history``, ``ls``, ``status``, the page and the scheduler do less work.
