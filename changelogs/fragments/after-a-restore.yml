---
bugfixes:
  - fleet - after ``etcd_restore.yml`` or ``etcd_recover.yml``, fleetd could miss changes until etcd had reached its old revision again.
    If you have restored a cluster since fleetd last started, run ``site.yml``.
  - fleet - the first ``fleetctl`` command after a restore said that etcd has no quorum.
