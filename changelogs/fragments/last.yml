---
bugfixes:
  - cloud_config - a member's first boot installs no kernel as a recommendation of ``wireguard-tools``, and disables the service of the
    package ``haproxy``, as ``site.yml`` does.
  - service - a container that an update has replaced is stopped on time. It could run for a minute longer.
  - host_service - with systemd 257, a play restarted all services of a machine whose systemd had not been reloaded since the boot,
    once fleet had started a unit there.
  - reset.yml - the data of etcd and the cluster's keys are removed whichever of the roles a host has had.
