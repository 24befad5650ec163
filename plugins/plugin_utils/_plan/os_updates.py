# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What keeps a system current: updates, reboots by the cluster's lock and drain, and the time."""

from __future__ import annotations

import typing as t

from ...module_utils._common.reserved_ports import FLEET_LOCK_PORT
from .distributions import FEDORA_COREOS, FLATCAR, SELF_UPDATING, self_updating
from .hosts import Host

ZINCATI = "zincati.service"
TIMESYNCD = "systemd-timesyncd"
#: The packages that provide Debian's ``time-daemon``. apt would remove another one for systemd's.
TIME_DAEMONS = (TIMESYNCD, "chrony", "linuxptp", "ntp", "ntpd-rs", "ntpsec", "openntpd")
#: What ``systemd-detect-virt`` calls systems that share their host's clock.
CONTAINERS = ("container-other", "docker", "lxc", "lxc-libvirt", "openvz", "podman", "systemd-nspawn", "wsl")
#: For a first boot, whose image is not known.
INSTALL_TIME_DAEMON = (
    f"systemd-detect-virt --container --quiet || apt-get satisfy --yes --no-remove '{TIMESYNCD} | time-daemon'"
)
_LOCKSMITH = {
    "name": "locksmithd.service",
    "state": "stopped",
    "enabled": False,
    "links": [{"path": "/etc/systemd/system/locksmithd.service", "target": "/dev/null"}],
}
_STRATEGY = f"""\
# Written by role flotilla.cluster.fleet
[updates]
strategy = "fleet_lock"

[updates.fleet_lock]
base_url = "http://127.0.0.1:{FLEET_LOCK_PORT}/"
"""
_ZINCATI = {
    "name": ZINCATI,
    "files": [{"path": "/etc/zincati/config.d/90-flotilla.toml", "content": _STRATEGY}],
}


def systems(host: Host) -> list[str]:
    """Return the self-updating systems that a host may have. One that boots with the bundle may have either."""
    if host.layout.has_bundle and not host.facts["os"]["id"]:
        return list(SELF_UPDATING)
    return list(filter(None, [self_updating(host.facts.get("os", {}))]))


def configuration(host: Host, window: str) -> dict[str, str]:
    """Return fleetd's settings for reboots. A file without them stays as it is, and fleetd is not restarted."""
    updates = {"self_updating": "true"} if systems(host) else {}
    return {"reboot_window": window, **updates} if window else updates


def _lacks_time(host: Host) -> bool:
    """Whether a host was seen to have a clock of its own that nothing sets."""
    return host.facts.get("ntp_synchronized") is False and host.facts.get("virtualization") not in CONTAINERS


def packages(host: Host) -> list[str]:
    """Return the packages that keep a host current. Their settings are the distribution's, or the host's own."""
    if not host.has_apt or not host.takes_packages or host.layout.has_bundle:
        return []
    is_switched_off = host.path("upgrade_timer")["target"] == "/dev/null"
    wanted = [] if is_switched_off else ["unattended-upgrades"]
    has_daemon = any(name in host.packages for name in TIME_DAEMONS)
    return [*wanted, TIMESYNCD] if _lacks_time(host) and not has_daemon else wanted


def _time_services(host: Host) -> list[dict[str, t.Any]]:
    """Return systemd's time service if it is installed and does not run: packages are installed without a start."""
    is_idle = TIMESYNCD in host.packages and host.path("timesyncd_runs")["kind"] == "absent"
    is_masked = host.path("timesyncd_unit")["target"] == "/dev/null"
    return [{"name": f"{TIMESYNCD}.service"}] if _lacks_time(host) and is_idle and not is_masked else []


def services(host: Host) -> list[dict[str, t.Any]]:
    """Return them as ``flotilla.cluster.host_service`` takes them."""
    possible = systems(host)
    # where it is not known to be there, the system starts it or does not
    zincati = {**_ZINCATI, "state": "stopped", "enabled": False} if FLATCAR in possible else _ZINCATI
    updaters = [dict(one) for name, one in ((FLATCAR, _LOCKSMITH), (FEDORA_COREOS, zincati)) if name in possible]
    return [*updaters, *_time_services(host)]
