---
bugfixes:
  - After a move, failover or restore, standby copies to the earlier machine could fail for good with "did not find source subvol".
  - site.yml no longer fails while it makes etcd's users if etcd has been slow to start.
  - A move, start or restart no longer ends with 1, blaming the firewall, because a busy machine has missed one round of pings.
  - While a member of etcd hung, a machine that watched through it started nothing that it was given, such as a database after a failover.
