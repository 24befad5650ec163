---
bugfixes:
  - cloud_config - a member's first boot installs no kernel as a recommendation of ``wireguard-tools``, and disables the service of the
    package ``haproxy``, as ``site.yml`` does.
  - service - a container that an update has replaced is stopped on time. It could run for a minute longer.
