---
bugfixes:
  - restore - what a restore from the standby copy or from a kept copy has undone no longer comes back if the data are lost before the next backup.
  - verify - a backup of PostgreSQL is started with its log, so a damaged log is found before it is needed.
  - After a move or a failover, a service whose ``restart`` is ``no`` or has a limit waits until the services that it depends on are up.
  - What a clone reserves of memory and processors no longer keeps a failover or a deployment of another application from a machine.
  - No failover is made to a standby copy of PostgreSQL's earlier major version, which the database could not open.
