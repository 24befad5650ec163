---
breaking_changes:
  - etcd - a new cluster gets the pinned release, also at a first boot and with Vagrant. If that cannot be downloaded, the play stops
    before any change; it no longer takes the distribution's etcd. Set ``etcd_release_mirror``, ``etcd_release_url`` or ``etcd_source``.
bugfixes:
  - etcd - ``etcd_discovery_url`` works with etcd 3.6 without ``etcd_discovery_protocol``.
  - The preflight tries all TCP and UDP ports between hosts, and prints the commands for ufw or firewalld that open the closed ones.
  - The preflight checks the Python and the packages that the daemons need. Ubuntu 22.04, which cannot run them, is refused, and 26.04 is
    accepted.
  - needrestart no longer restarts the proxy and the network, and does not run while the roles install packages.
minor_changes:
  - The bundle has the pinned release of etcd in place of Debian's 3.4. Building it needs a Go module proxy.
