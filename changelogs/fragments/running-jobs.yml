---
bugfixes:
  - A release no longer cuts a scheduled job's run. The run ends with the old version, and the next one has the new.
  - A drain, a volume's move and an automatic reboot wait for the end of a scheduled job's run before they stop anything.
  - "``flotilla`` takes a machine's name in the folder's ``inventory.yml``, such as ``node-1``, if its ``ansible_host`` is the machine's address or name."
  - "``flotilla drain --dry-run`` of a machine that is gone lists the replicas that wait for it, and then ends with 1."
  - "``flotilla up --clone`` waits until PostgreSQL has replayed its log, also without a health check."
  - A scheduled job whose container could not start no longer makes a release of other services roll back.
