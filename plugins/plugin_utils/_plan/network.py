# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a machine gets of the cluster's network, and what keeps it from joining."""

from __future__ import annotations

import dataclasses
import hashlib
import json
import typing as t

from ...module_utils._common import codec
from ...module_utils._common.network import (
    CONTROL_SOCKET,
    ETCD_GATEWAY_PORT,
    KEY_DIRECTORY,
    MESH,
    RESOLVER_PORT,
    SETTINGS_FILE,
    NetworkSettings,
)
from ...module_utils._common.reserved_ports import NETWORK_PROBE
from ...module_utils._common.unit.records import UNLIMITED_LINES
from . import fleet, programs
from .hosts import Cluster, Controller, Host, is_address
from .ranges import FIXED, own_address, plan_ranges
from .settings import Network

PACKAGES = (
    *("conntrack", "iproute2", "iptables", "nftables", "python3-dnspython", "python3-h2"),
    *("wireguard-go", "wireguard-tools"),
)
UNIT, SOCKET = "flotilla-supervisor.service", "flotilla-supervisor.socket"
#: Units that the service starts when it needs them.
HELPERS = ("flotilla-tunnel.service", "flotilla-proxy.service")
#: The same, but the service restarts these when it starts, so that a change of them needs its restart.
GATEWAY = ("flotilla-etcd-gateway.socket", "flotilla-etcd-gateway.service")
#: The module of each program.
_PROGRAMS = {"supervisor": "flotilla.supervisor.daemon", "etcd-gateway": "flotilla.fleetd.etcd_gateway.main"}


@dataclasses.dataclass(frozen=True)
class NetworkPlan:
    """Decisions about one machine.

    :ivar services: as ``flotilla.cluster.host_service`` takes them; [] if it gets no network
    :ivar notes: files for the controller, by path
    """

    problems: list[str]
    packages: list[str] = dataclasses.field(default_factory=list)
    services: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)
    warnings: list[str] = dataclasses.field(default_factory=list)
    notes: dict[str, str] = dataclasses.field(default_factory=dict)


def has_network(host: Host) -> bool:
    """Whether a machine has joined the network before."""
    return bool(host.path("network_role")["kind"] != "absent")


def _is_wanted(settings: Network, host: Host) -> bool:
    """Whether site.yml gives a machine the network."""
    return not host.values["docker_rootless_user"] if settings.enabled is None else settings.enabled


def _cluster_problems(settings: Network, host: Host, machines: t.Sequence[Host]) -> t.Iterator[str]:
    """What a machine asks for that does not fit what the others ask for."""
    inspected = [one for one in machines if one.facts]
    for name in (*FIXED, "encryption", *(() if settings.encryption else ("port",))):
        if other := next(
            (one for one in inspected if one.values[f"network_{name}"] != host.values[f"network_{name}"]), None
        ):
            yield f"network_{name} differs from that of {other.name}: set it once, for all machines"
    closed = [one.name for one in inspected if not one.values["network_incoming"] and one.name != host.name]
    if not settings.incoming and closed:
        yield (
            f"it cannot meet {', '.join(closed)}, as network_incoming is false for both: forward the UDP port"
            f" {settings.port} to one of them, and set its network_address and network_incoming"
        )
    if not settings.incoming and not settings.encryption:
        yield (
            "network_incoming and network_encryption are false, but only WireGuard passes NAT: set one of them to true"
        )


def _host_problems(settings: Network, host: Host) -> t.Iterator[str]:
    if not is_address(own_address(host)):
        yield f'network_address is "{own_address(host)}": give the IP address at which other machines reach this one'
    if not settings.port:
        yield "network_port is 0: give a UDP port from 1 to 65535"
    if host.values["docker_rootless_user"]:
        yield "docker_rootless_user is set, and such containers cannot join the network: set network_enabled to false"
    for entry in host.facts.get("listening", ()):
        # the kernel's own socket has no process
        is_ours = (
            entry["process"] == NETWORK_PROBE or entry["unit"] in HELPERS or (has_network(host) and not entry["pid"])
        )
        if (entry["proto"], entry["port"]) == ("udp", settings.port) and not is_ours:
            yield (
                f"the UDP port {settings.port} is used by {entry['process'] or 'the kernel'}: set another network_port"
            )
            break


def _program(host: Host, name: str) -> str:
    return f"{host.layout.library}/{name}"


def installed(host: Host) -> dict[str, t.Any]:
    """Return what a machine has of the service, for a reset when the variables allow no plan."""
    units = (f"/etc/systemd/system/{name}" for name in (SOCKET, UNIT, *GATEWAY, *HELPERS))
    return {
        "name": UNIT,
        "sockets": [SOCKET],
        "files": [
            {"path": path}
            for path in (SETTINGS_FILE, *(_program(host, name) for name in (*_PROGRAMS, "replica")), *units)
        ],
    }


def _service(settings: Network, host: Host, controller: Controller) -> dict[str, t.Any]:
    private = tuple(sorted({host.values[name] for name in ("etcd_client_port", "etcd_peer_port", "pki_renewal_port")}))
    own = NetworkSettings(
        str(settings.container_range),
        str(settings.service_range),
        settings.subnet_size,
        own_address(host),
        settings.port,
        settings.encryption,
        () if host.values["fleet_coreos_compat"] else private,
    )
    values = {
        **host.values,
        "root": fleet.root(host),
        "layout": host.layout,
        "interpreter": fleet.interpreter(host, controller),
        "program": _program(host, "supervisor"),
        "gateway_program": _program(host, "etcd-gateway"),
        "unlimited_lines": UNLIMITED_LINES,
        "interface": MESH,
        "key_directory": KEY_DIRECTORY.removeprefix("/etc/"),
        "control_socket": CONTROL_SOCKET,
        "resolver": f"{own.resolver}:{RESOLVER_PORT}",
        "etcd_gateway": f"{own.resolver}:{ETCD_GATEWAY_PORT}",
        "version": hashlib.sha256(controller.program("fleet").encode()).hexdigest()[:12],
    }

    def unit(name: str) -> dict[str, t.Any]:
        return {"path": f"/etc/systemd/system/{name}", "content": controller.render("network", f"{name}.j2", values)}

    def program(name: str) -> dict[str, t.Any]:
        content = controller.render("network", "program.j2", {**values, "module": _PROGRAMS[name]})
        return {"path": _program(host, name), "content": content, "mode": "0755"}

    script = host.layout.script(controller.render("network", "replica.sh", values))
    return {
        "name": UNIT,
        "sockets": [SOCKET],
        # Debian's package makes them
        "groups": [{"name": "haproxy"}] * host.layout.has_bundle,
        "users": [{"name": "haproxy"}] * host.layout.has_bundle,
        "reads": programs.reads(host.layout),
        "files": [
            {"path": SETTINGS_FILE, "content": json.dumps(codec.encode(own), indent=2, sort_keys=True) + "\n"},
            *map(program, _PROGRAMS),
            {"path": _program(host, "replica"), "content": script, "mode": "0755", "restart": False},
            *map(unit, (SOCKET, UNIT, *GATEWAY)),
            *({**unit(name), "restart": False} for name in HELPERS),
        ],
        "ready_timeout": settings.ready_timeout,
    }


def _without(host: Host) -> NetworkPlan:
    if has_network(host):
        return NetworkPlan(
            ["network_enabled is false, but applications need the network that it has: remove the variable"]
        )
    return NetworkPlan([])


def plan_network(
    host: Host, cluster: Cluster, controller: Controller, by_group: bool, first_boot: bool = False
) -> NetworkPlan:
    """Decide about one machine.

    :arg by_group: whether the play goes by groups and so by ``network_enabled``, as site.yml does
    :arg first_boot: whether the plan is for the documents of a machine that does not exist yet
    """
    settings, names = Network.of(host.values), cluster.group(host.values["fleet_group"]) or cluster.playing
    machines = [cluster.hosts[name] for name in names if name in cluster.hosts]
    if by_group and not _is_wanted(settings, host):
        return _without(host)
    ranges = plan_ranges(host, machines, cluster, controller, first_boot)
    if ranges.problems:
        return NetworkPlan(ranges.problems)
    return NetworkPlan(
        problems=[*_host_problems(settings, host), *_cluster_problems(settings, host, machines)],
        packages=list(PACKAGES),
        services=[_service(ranges.settings, host, controller)],
        warnings=ranges.warnings,
        notes=ranges.notes,
    )
