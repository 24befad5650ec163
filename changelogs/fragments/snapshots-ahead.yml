---
bugfixes:
  - etcd_snapshot - after etcd was rebuilt empty, its backups no longer remove the snapshots of the cluster before it.
