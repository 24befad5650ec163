---
major_changes:
  - >-
    service - ``standby`` keeps a copy of an application's volumes on a second machine, and starts it there when its own dies; see
    ``docs/standby.md``.
  - service - ``etcd`` gives a service its application's own keys in etcd; ``examples/patroni`` runs PostgreSQL on that.
  - playbooks - ``disaster_recovery.yml`` rebuilds a lost cluster on new machines, from its secrets, a snapshot and the backups.
minor_changes:
  - flotilla - ``volume restore`` restores on another machine if the volume's own is down, and has ``--lost`` and ``--standby``.
  - fleet, network - machines get the packages btrfs-progs and python3-h2.
bugfixes:
  - service - with podman, a missing volume is no longer taken for another one whose name begins with its own, by backups and removals.
