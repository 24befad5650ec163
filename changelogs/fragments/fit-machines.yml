---
minor_changes:
  - >-
    etcd - fleetd defragments the members one at a time. Near the quota it drops etcd's history, and it disarms the alarm of a full etcd once there is
    room. For that ``site.yml`` creates the user ``fleet-upkeep``, whose password only members have.
  - fleet - a Debian or Ubuntu host whose clock nothing sets gets ``systemd-timesyncd``, unless it is a container.
  - fleet - security updates that have waited for a week, and a clock that is over five seconds off, are notices.
breaking_changes:
  - >-
    docker - sudo and setuid programs work in new containers of applications, as under docker compose. To keep forbidding that, set
    ``docker_daemon: {no-new-privileges: true}``, which restarts nothing, or a service's ``security_opt``.
  - >-
    fleet - ``site.yml`` installs ``unattended-upgrades``, with the distribution's settings, and hosts take turns at it. To go without, mask
    ``apt-daily-upgrade.timer`` before the upgrade.
bugfixes:
  - supervisor - the proxy reloads after an update of HAProxy's package, so that the update takes effect.
  - fleet - units that fleetd and the supervisor start get sockets instead of pipes, which the SELinux policy of Fedora CoreOS does not let through.
  - supervisor - containers start under docker 29, which refused their MAC address, as requests now name a version of its API.
