---
bugfixes:
  - A deployment no longer fails because those of many other applications are stored at the same time.
  - Reading a compose file took time that grew with the fourth power of the number of its services.
minor_changes:
  - fleetd fetches and decodes only the records that have changed since its last request, so commands stay quick beside hundreds of applications.
  - Beside many applications, ``flotilla up``, ``history``, ``ls``, ``status``, the page, the scheduler and the supervisor do less work.
