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
  - A machine whose subnet has changed, as in a disaster recovery, gives up its old address. It could cut the machine off from another one.
  - A plan is refused if a weaker guard leads around that of a path, or if ``x-flotilla`` is misspelt.
  - A plan is refused if a built service that is renamed, gets more replicas or becomes global would start without its data.
  - An anonymous volume inside an application's own ``cache`` or ``tmp`` folder is kept.
  - With etcd 3.6, modules and fleetd ask the next member when one is still a learner. ``etcd_replace.yml`` failed for the first host.
  - "``flotilla volume rm`` no longer forgets a copy that a move or failover has left on another machine."
  - "``flotilla ps`` says why a replica cannot start, also while it waits for its next try."
  - A container that restarts keeps its MAC address. With podman its neighbours could not reach it for up to a minute.
  - Volumes that leave the pool of standby copies together leave no empty subvolume.
  - Images are copied between machines that run the bundle and have no ``/usr/lib/ssl/openssl.cnf``.
