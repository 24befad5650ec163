# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Rules that keep the cluster's ports for its hosts and for whom a user names."""

from __future__ import annotations

import dataclasses
import ipaddress
import json
import re
import typing as t

from .hosts import Cluster, Controller, Host, address
from .removal import removed
from .settings import Etcd, Firewall

UNIT = "flotilla-firewall.service"
RULES = "/etc/flotilla/firewall.nft"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"
#: The service as it is taken away, whatever it was.
REMOVED = removed({"name": UNIT, "files": [{"path": RULES}, {"path": UNIT_FILE}]})

# docker rewrites its own tables, and another firewall may be there: this one has a table of its own
HEAD = """# Written by role flotilla.cluster.firewall; changes are lost.
# The first two lines make the third possible whether the table is there or not: all of it is one transaction.
table inet flotilla
delete table inet flotilla
table inet flotilla {
"""
TAIL = """    chain input {
        type filter hook input priority filter - 10; policy accept;
        iif "lo" accept
        tcp dport { %s } goto guarded
    }

    chain guarded {
%s        counter reject with tcp reset
    }
}
"""
# Connections to containers pass no chain "input", but those by IPv6, which docker hands on by a process. Answers to
# this host's own connections have such ports as well. Containers reach one another at the address of their machine.
CONTAINERS = """    chain to_containers {
        type filter hook forward priority filter - 10; policy accept;
        iifname "docker0" accept
        iifname "podman*" accept
        iifname "cni-podman*" accept
        meta l4proto tcp ct status dnat ct direction original ct original proto-dst %(span)s goto guarded
    }

    chain to_containers6 {
        type filter hook input priority filter - 10; policy accept;
        iif "lo" accept
        meta nfproto ipv6 tcp flags & (syn | ack) == syn tcp dport %(span)s goto guarded
    }

"""

Network = t.Union[ipaddress.IPv4Network, ipaddress.IPv6Network]


@dataclasses.dataclass(frozen=True)
class Plan:
    """Decisions about one host.

    :ivar service: the service, as M(flotilla.cluster.host_service) takes it
    """

    problems: list[str]
    packages: list[str]
    service: dict[str, t.Any]


def network(text: str) -> Network | None:
    """An address or a network, None for what is neither."""
    try:
        return ipaddress.ip_network(text)
    except ValueError:
        return None


def _short(one: Network) -> str:
    return str(one.network_address if one.prefixlen == one.max_prefixlen else one)


def ruleset(allowed: t.Sequence[Network], ports: t.Iterable[int], of_containers: str = "") -> str:
    """A file for C(nft) that refuses connections to the ports from anywhere else, and leaves all others alone.

    :arg of_containers: C(FIRST-LAST) of published ports of containers, "" for none
    """
    # in order, without those that lie in another one
    fours = ipaddress.collapse_addresses(one for one in allowed if isinstance(one, ipaddress.IPv4Network))
    sixes = ipaddress.collapse_addresses(one for one in allowed if isinstance(one, ipaddress.IPv6Network))
    sets, rules = "", ""
    for name, kind, family, networks in (
        ("allowed4", "ipv4_addr", "ip", [*map(_short, fours)]),
        ("allowed6", "ipv6_addr", "ip6", [*map(_short, sixes)]),
    ):
        if networks:
            lines = ",\n            ".join(networks)
            sets += f"    set {name} {{\n        type {kind}\n        flags interval\n        elements = {{\n"
            sets += f"            {lines}\n        }}\n    }}\n\n"
            rules += f"        {family} saddr @{name} accept\n"
    containers = CONTAINERS % {"span": of_containers} if of_containers else ""
    return HEAD + sets + containers + TAIL % (", ".join(map(str, sorted(set(ports)))), rules)


def admission(source: str) -> list[str]:
    """A command that lets one more address in, until the rules are loaded again."""
    family = "ip6" if ":" in source else "ip"
    return ["nft", "insert", "rule", "inet", "flotilla", "guarded", family, "saddr", source, "accept"]


def _leaving(host: Host, cluster: Cluster) -> list[str]:
    """Known addresses of members that have left the group: they vote until they are removed."""
    remove = Etcd.of(host.values).scale_remove
    named = [one for one in cluster.hosts.values() if one.name in remove or one.values.get("etcd_name") in remove]
    return list(filter(None, (address(one, "etcd_address") for one in named)))


def _hosts(host: Host, cluster: Cluster) -> list[str]:
    """Addresses of the cluster's hosts, "" for one that is not known."""
    members, machines = (cluster.group(host.values[name]) for name in ("etcd_group", "fleet_group"))
    addresses = [address(cluster.hosts[name], "etcd_address") for name in members]
    addresses += [address(cluster.hosts[name], "fleet_public_ip") for name in machines]
    return list(dict.fromkeys([*addresses, *_leaving(host, cluster)]))


def lacks_addresses(host: Host, cluster: Cluster) -> bool:
    """Whether new rules would shut out a host of the cluster, as only a look at it tells its address."""
    return Firewall.of(host.values).hosts is None and "" in _hosts(host, cluster)


def _ports(host: Host) -> list[int]:
    """The ports of etcd, of who renews certificates, and of fleet's and docker's API; 0 for what is no port."""
    listening = [str(host.values[name]).rpartition(":")[2] for name in ("fleet_listen", "docker_listen")]
    own = [int(text) if text.isdigit() else 0 for text in listening if text]
    return [*(host.values[name] for name in ("etcd_client_port", "etcd_peer_port", "pki_renewal_port")), *own]


def problems_of(hosts: t.Sequence[str], allowed: t.Sequence[str], ports: t.Sequence[int]) -> t.Iterator[str]:
    """All that is wrong with the values, each in one sentence."""
    if "" in hosts:
        yield (
            "the address of a host of the cluster is not known, and would be shut out: set ansible_host of each to an"
            " IP address, or firewall_hosts to all addresses"
        )
    if not hosts:
        yield (
            "firewall_hosts is empty, and the hosts of the cluster would be shut out: name their groups in etcd_group"
            " and fleet_group, if they are not called etcd and machines, or give all addresses"
        )
    for name, texts in (("firewall_hosts", filter(None, hosts)), ("firewall_allowed", allowed)):
        for text in texts:
            if network(text) is None:
                yield f'{name} has "{text}": give addresses and networks such as 192.0.2.7 or 192.0.2.0/24'
    if not ports or not all(0 < port < 65536 for port in ports):
        yield f"firewall_ports is {json.dumps(ports)}: give TCP ports, each from 1 to 65535"


def _span_problems(span: str) -> list[str]:
    match = re.fullmatch(r"([0-9]{1,5})-([0-9]{1,5})", span)
    if not span or (match and 0 < int(match[1]) < int(match[2]) < 65536):
        return []
    return [f'firewall_container_ports is "{span}": give the first and the last port, as 32768-60999, or "" for none']


def plan(host: Host, cluster: Cluster, controller: Controller) -> Plan:
    """Decide about one host."""
    settings = Firewall.of(host.values)
    if settings.state == "absent":
        return Plan([], [], REMOVED)
    hosts = _hosts(host, cluster) if settings.hosts is None else settings.hosts
    ports = _ports(host) if settings.ports is None else settings.ports
    client = host.facts.get("client_address") or ""
    allowed = [*hosts, *settings.allowed, *([client] if settings.allow_controller else [])]
    rules = ruleset([one for one in map(network, allowed) if one is not None], ports, settings.container_ports)
    unit = controller.render("firewall", f"{UNIT}.j2", {**host.values, "rules": RULES})
    return Plan(
        problems=[*problems_of(hosts, settings.allowed, ports), *_span_problems(settings.container_ports)],
        packages=settings.packages,
        service={
            "name": UNIT,
            "files": [
                {"path": RULES, "content": rules, "validate": "nft --check --file %s"},
                {"path": UNIT_FILE, "content": unit},
            ],
            # whoever flushes all rules takes these away, too
            "ready": [{"type": "command", "argv": ["nft", "list", "table", "inet", "flotilla"], "restart": True}],
        },
    )
