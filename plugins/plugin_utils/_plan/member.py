# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a member of etcd that is no machine gets of fleet: its turn at updates and reboots, and a voice in notices.

No path is one of a machine's, so that a host may change from one to the other.
"""

from __future__ import annotations

import dataclasses
import json
import typing as t

from ...module_utils._common.config import ETCD_WAITS
from ...module_utils._common.layout import USR
from ...module_utils._host.credentials import MEMBER_SETTINGS
from . import fleet, os_updates, programs
from .hosts import Cluster, Controller, Host, address
from .settings import Fleet

NAME = "flotilla-member.service"
UNIT = f"/etc/systemd/system/{NAME}"
ROOT, PROGRAM = f"{USR.library}/member", f"{USR.library}/member-fleetd"
NOTIFY_COMMAND, UPKEEP = "/etc/flotilla/member-notify", "/etc/flotilla/member-upkeep"
#: Templates of role fleet by their paths, with further options. The unit is the last to go: it tells what is left.
FILES: dict[str, tuple[str, dict[str, t.Any]]] = {
    "/etc/systemd/system/apt-daily-upgrade.service.d/flotilla-member.conf": (
        "apt-daily-upgrade.conf.j2",
        {"restart": False},
    ),
    "/etc/needrestart/conf.d/flotilla-member.conf": ("needrestart.conf.j2", {"restart": False}),
    MEMBER_SETTINGS: ("fleet.conf.j2", {"mode": "0600", "sensitive": True}),
    PROGRAM: ("fleetd.j2", {"mode": "0755"}),
    UNIT: (f"{NAME}.j2", {}),
}


@dataclasses.dataclass(frozen=True)
class MemberPlan:
    """:ivar service: as ``flotilla.cluster.host_service`` takes it"""

    problems: list[str]
    packages: list[str]
    service: dict[str, t.Any]


def removed(host: Host) -> dict[str, t.Any]:
    """Return the service as it is taken away."""
    absent = [ETCD_WAITS, NOTIFY_COMMAND, UPKEEP, *map(host.layout.relocated, (ROOT, *FILES))]
    return {"name": NAME, "state": "stopped", "enabled": False, "absent": absent}


def _wanted(host: Host, cluster: Cluster) -> bool:
    """A host that has left the machines and still runs fleet takes its turns by that."""
    members, machines = (cluster.group(host.values[name]) for name in ("etcd_group", "fleet_group"))
    is_machine = host.name in machines or host.path("fleet_at_boot")["kind"] != "absent"
    return host.name in members and bool(machines) and not is_machine and host.values["fleet_python"] != "venv"


def _configuration(settings: Fleet, host: Host, cluster: Cluster) -> dict[str, str]:
    same = ("etcd_key_prefix", "etcd_cafile", "etcd_certfile", "etcd_keyfile")
    servers = fleet.servers_of(host, cluster)
    return {
        **{key: getattr(settings, key) for key in same},
        **os_updates.configuration(host, settings.reboot_window),
        "etcd_servers": json.dumps(servers),
        "public_ip": address(host, "etcd_address"),
        "state_directory": "/run/flotilla-member/",
        **({"notify_command": NOTIFY_COMMAND} if settings.notify_command else {}),
    }


def plan_member(host: Host, cluster: Cluster, controller: Controller, with_users: bool) -> MemberPlan | None:
    """Decide about any host of the cluster; None for one that neither gets nor loses anything.

    :arg with_users: whether fleet has users in etcd
    """
    layout = host.layout
    if not _wanted(host, cluster):
        return MemberPlan([], [], removed(host)) if host.path("member_unit")["kind"] != "absent" else None
    settings = Fleet.of(host.values)
    configuration = _configuration(settings, host, cluster)
    if upkeep := fleet.upkeep_files(UPKEEP, host, cluster, controller, with_users):
        configuration["etcd_upkeep"] = UPKEEP
    values = {
        **host.values,
        "root": layout.relocated(ROOT),
        "layout": layout,
        "interpreter": layout.python,
        "fleetd": f"{layout.relocated(PROGRAM)} -config {MEMBER_SETTINGS}",
        "configuration": {**configuration, **(fleet.api_login(host, controller) if with_users else {})},
    }
    command = {"path": NOTIFY_COMMAND, "content": f"{settings.notify_command}\n", "mode": "0600", "sensitive": True}
    return MemberPlan(
        problems=list(fleet.configuration_problems(configuration)),
        packages=[*fleet.LIBRARIES, *os_updates.packages(host)],
        service={
            "name": NAME,
            "trees": [{"root": layout.relocated(ROOT), "packed": controller.program("fleet")}],
            "reads": programs.reads(layout),
            "files": [
                {"path": layout.relocated(path), "content": controller.render("fleet", template, values), **options}
                for path, (template, options) in FILES.items()
            ]
            + upkeep
            + [command] * bool(settings.notify_command),
            "absent": [] if settings.notify_command else [NOTIFY_COMMAND],
        },
    )
