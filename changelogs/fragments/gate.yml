---
bugfixes:
  - >-
    fleetd logs in again when a restarted member of etcd 3.6 refuses the renewal of its lease. Before, the lease could run out, and the
    machine's units moved.
  - Unused images are looked for once a day, and no longer for each image that a deployment brings.
  - Volumes with ``driver_opts`` work on machines with podman.
  - A playbook refuses to run on hosts that the inventory's ``etcd_group`` and ``fleet_group`` leave out.
  - The old container of an update stops, and a machine without fleetd is fenced in time, also while systemd is reloaded again and again.
  - etcd - the preflight refuses members whose packages, or package and bundle, are more than one minor version apart.
