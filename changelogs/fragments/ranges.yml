---
security_fixes:
  - >-
    etcd - versions before 3.5.37, 3.6.18 and 3.7.5 may revoke short leases early and let a user go beyond its permissions. Plays and
    ``flotilla status`` now warn of them. The bundle has 3.6.18. Other new clusters get 3.6.17, the newest release whose checksums the
    collection has. To upgrade, run ``etcd_upgrade.yml`` with ``etcd_release_version=3.6.18`` and ``etcd_release_sha256`` from that
    release's ``SHA256SUMS``.
breaking_changes:
  - >-
    The controller needs the Python package ``netaddr``: run ``pip install netaddr``, and add it to your project's ``requirements.txt``.
    If a repository's own playbook runs the roles on a machine, run ``from_git.yml`` again, which installs it there.
  - >-
    network - a machine that joins with ``--limit`` or by its first boot needs the cluster's ranges, from ``network.json`` beside the
    secrets. Run ``site.yml`` once on a running machine and commit that file. Where plays cannot write it, as with ``pki_secrets``, set
    ``network_container_range`` and ``network_service_range``; the defaults of 5.0.0 are 10.68.0.0/14 and 10.67.0.0/16.
minor_changes:
  - >-
    network - a new cluster gets free ranges if a machine has a route to 10.68.0.0/14 or 10.67.0.0/16. They are recorded in
    ``network.json`` beside the secrets. A running cluster keeps its ranges.
  - firewall - ``firewall_allowed`` and ``firewall_hosts`` take ranges such as ``192.0.2.7-192.0.2.19``.
bugfixes:
  - >-
    network, docker - a VPN's route ``0.0.0.0/1`` no longer stops ``site.yml``, nor does a wider route such as ``10.0.0.0/8`` on a
    running cluster. A route within the network's ranges is only warned of on a machine that has joined.
  - >-
    cloud_config, netboot - ``netboot_mac`` and the ``mac`` of an interface may have colons, hyphens, dots or no separator, also in
    the modules ``cloud_config`` and ``cloud_config_apply``.
  - firewall, netboot, network - the refusal of a value such as ``192.0.2.7/24`` names the network that it is in.
