# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a system that updates itself gets, so that it reboots by the cluster's lock and drain."""

from __future__ import annotations

import typing as t

from ...module_utils._common.reserved_ports import FLEET_LOCK_PORT
from .distributions import FEDORA_COREOS, FLATCAR, SELF_UPDATING, self_updating
from .hosts import Host

#: Without a window of the user's, an update would never take effect. A machine reboots once in a window.
ANY_TIME = "00:00-00:00"
ZINCATI = "zincati.service"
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


def configuration(host: Host, window: str, etcd_members: int) -> dict[str, str]:
    """Return fleetd's settings for reboots. A file without them stays as it is, and fleetd is not restarted.

    With fewer than three members a reboot costs the quorum, so only the user can allow it.
    """
    updates = {"self_updating": "true"} if systems(host) else {}
    window = window or (ANY_TIME if updates and etcd_members >= 3 else "")
    return {"reboot_window": window, **updates} if window else updates


def services(host: Host) -> list[dict[str, t.Any]]:
    """Return them as ``flotilla.cluster.host_service`` takes them."""
    possible = systems(host)
    # where it is not known to be there, the system starts it or does not
    zincati = {**_ZINCATI, "state": "stopped", "enabled": False} if FLATCAR in possible else _ZINCATI
    return [dict(one) for name, one in ((FLATCAR, _LOCKSMITH), (FEDORA_COREOS, zincati)) if name in possible]
