---
minor_changes:
  - etcd_cluster_info - returns ``restart_order``, the names of the members with the leader last.
bugfixes:
  - fleetctl - ``destroy FOLDER/`` keeps a part that a running Quadlet needs by way of a part outside the folder.
