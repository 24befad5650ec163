---
minor_changes:
  - fleetd fetches and decodes only the records that have changed since its last request, so commands stay quick beside hundreds of applications.
bugfixes:
  - A deployment no longer fails because those of many other applications are stored at the same time.
