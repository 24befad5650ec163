---
bugfixes:
  - restore - what a restore from the standby copy or from a kept copy has undone no longer comes back if the data are lost before the next backup.
  - verify - a backup of PostgreSQL is started with its log, so a damaged log is found before it is needed.
  - After a move or a failover, a service whose ``restart`` is ``no`` or has a limit waits until the services that it depends on are up.
  - What a clone reserves of memory and processors no longer keeps a failover or a deployment of another application from a machine.
  - No failover is made to a standby copy of PostgreSQL's earlier major version, which the database could not open.
breaking_changes:
  - >-
    fleet - without ``fleet_reboot_window``, Flatcar and Fedora CoreOS no longer reboot a machine with a service that cannot leave it, as one with
    volumes and no ``standby``. A notice says when an update waits. Set a window; ``00:00-00:00`` allows any time, as before.
