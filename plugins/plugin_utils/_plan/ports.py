# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The preflight's test of the ports between hosts: who tries which, and how to open those that are closed."""

from __future__ import annotations

import dataclasses
import re
import typing as t

from ...module_utils._common.reserved_ports import NETWORK_PROBE
from . import firewall, network
from .hosts import Cluster, Controller, Host, Values, address, is_translated, listen_address
from .ranges import own_address
from .tags import Roles

_UFW_ENABLED = re.compile(r"^ENABLED=[\"']?yes", re.MULTILINE | re.IGNORECASE)


@dataclasses.dataclass(frozen=True)
class Link:
    """A port of another host that a host has to reach, or one of its own, which tells whether a service is there.

    :ivar protocol: "tcp" or "udp"
    :ivar is_tried: false for a port that cannot answer a probe, such as that of a running WireGuard
    """

    host: str
    protocol: str
    address: str
    port: int
    is_tried: bool = True


@dataclasses.dataclass(frozen=True)
class Probe:
    """A host's part in the test. ``listen``, ``admit`` and ``targets`` are options of module ``network_probe``.

    :ivar targets: those of ``links`` that are tried, in the same order
    """

    listen: list[dict[str, t.Any]]
    admit: list[str]
    links: list[Link]
    targets: list[dict[str, t.Any]]


@dataclasses.dataclass(frozen=True)
class PortsPlan:
    """One message for each host that others do not reach."""

    problems: list[str]


def _is_held(host: Host, port: int, at: str) -> bool:
    """Whether a service listens at a TCP port and address."""
    return any(
        (entry["proto"], entry["port"]) == ("tcp", port)
        and entry["address"] in (at, "0.0.0.0", "::")
        and entry["process"] != NETWORK_PROBE
        for entry in host.facts.get("listening", ())
    )


def _find_tcp_ports(source: Host, own: Roles, target: Host, other: Roles, cluster: Cluster) -> t.Iterator[int]:
    """Yield the ports of a member of etcd that a host needs."""
    values = target.values
    if target.name not in cluster.group(values["etcd_group"]):
        return
    is_member = bool(own.etcd and other.etcd) and source.name in cluster.group(values["etcd_group"])
    if is_member or (own.fleet and source.values["fleet_etcd_servers"] is None):
        yield values["etcd_client_port"]
    if is_member:
        yield values["etcd_peer_port"]
    if own.pki and values["pki_renewal"] == "machines":
        yield values["pki_renewal_port"]


def _find_links(source: Host, parts: t.Mapping[str, Roles], cluster: Cluster, shut: t.Collection[str]) -> list[Link]:
    """Return the ports of the play's other hosts that a host needs.

    :arg shut: hosts whose TCP ports the cluster's own firewall may close until the play has updated it
    """
    links, own = [], parts[source.name]
    for name, other in parts.items():
        target = cluster.hosts[name]
        if name == source.name:
            continue
        at = address(target, "etcd_address")
        ports = list(_find_tcp_ports(source, own, target, other, cluster))
        links += [Link(name, "tcp", at, port, name not in shut) for port in ports]
        if all(one.network and one.network.services for one in (own, other)) and target.values["network_incoming"]:
            is_free = not network.has_network(target)
            # a port that is not tried matters only for the advice about those that are
            if is_free or ports:
                links.append(Link(name, "udp", own_address(target), target.values["network_port"], is_free))
    return links


def _divide_own_ports(host: Host, tried: t.Iterable[tuple[str, int]]) -> tuple[list[dict[str, t.Any]], list[Link]]:
    """Return of a host's ports that others try those that no service has yet, and those of services, which may end."""
    at = listen_address(host, "etcd_address")
    free, held = [], []
    for protocol, port in sorted(tried):
        if protocol == "tcp" and _is_held(host, port, at):
            held.append(Link(host.name, protocol, at, port))
        else:
            free.append({"protocol": protocol, "address": at if protocol == "tcp" else "", "port": port})
    return free, held


def plan_probes(parts: t.Mapping[str, Roles], cluster: Cluster) -> dict[str, Probe]:
    """Return each host's part in the test of all ports that the play's roles need between its hosts.

    :arg parts: the roles' decisions, by host
    """
    outdated = {
        name
        for name, part in parts.items()
        if part.firewall and part.firewall.due and cluster.hosts[name].path("firewall_rules")["kind"] != "absent"
    }
    shut = outdated if cluster.check_mode else ()
    links = {name: _find_links(cluster.hosts[name], parts, cluster, shut) for name in parts}
    tried: dict[str, set[tuple[str, int]]] = {name: set() for name in parts}
    for link in (link for own in links.values() for link in own if link.is_tried):
        tried[link.host].add((link.protocol, link.port))
    listeners = {}
    for name, own in links.items():
        listeners[name], held = _divide_own_ports(cluster.hosts[name], tried[name])
        own += held
    return {
        name: Probe(
            listen=listeners[name],
            admit=firewall.list_host_networks(cluster.hosts[name], cluster)
            if name in outdated and any(protocol == "tcp" for protocol, _port in tried[name])
            else [],
            links=own,
            targets=[
                {"protocol": one.protocol, "address": one.address, "port": one.port} for one in own if one.is_tried
            ],
        )
        for name, own in links.items()
    }


# --- what to do about closed ports ------------------------------------------------------------------------------------

#: The ports to open on one host, by source address and protocol.
Openings = dict[tuple[str, str], list[int]]


def _write_ufw_commands(openings: Openings) -> list[str]:
    # in front, as ufw goes by the first rule that matches
    return [
        f"ufw prepend allow from {source} to any port {','.join(map(str, ports))} proto {protocol}"
        for (source, protocol), ports in openings.items()
    ]


def _write_firewalld_commands(openings: Openings) -> list[str]:
    commands = []
    for (source, protocol), ports in openings.items():
        rule = f"rule priority=-1 family=ipv{6 if ':' in source else 4} source address={source}"
        options = (f"--add-rich-rule='{rule} port port={port} protocol={protocol} accept'" for port in ports)
        commands.append(" ".join(["firewall-cmd --permanent", *options]))
    return [*commands, "firewall-cmd --reload"]


def _advise(target: Host, openings: Openings) -> list[str]:
    """Return the lines that say how to open ports of a host."""
    if _UFW_ENABLED.search(target.path("ufw")["text"]):
        return [f"{target.name} runs ufw. Run there, as root:", *(f"  {one}" for one in _write_ufw_commands(openings))]
    if target.path("firewalld")["kind"] != "absent":
        head = f"{target.name} runs firewalld. Run there, as root, with --zone unless the default zone applies:"
        return [head, *(f"  {one}" for one in _write_firewalld_commands(openings))]
    return [
        f"{target.name} runs neither ufw nor firewalld. Allow this in its other rules, or in your provider's firewall:",
        *(
            f"  {protocol.upper()} {', '.join(map(str, ports))} from {source}"
            for (source, protocol), ports in openings.items()
        ),
    ]


def _find_seen_address(source: Host, link: Link, local: str) -> str:
    """Return the address from which a host's packets arrive, given the one from which they leave."""
    outer = own_address(source) if link.protocol == "udp" else address(source, "etcd_address")
    return outer if not local or is_translated(source, outer) else local


def _describe_closed(target: Host, cluster: Cluster, results: t.Mapping[str, list[tuple[Link, Values]]]) -> str:
    """Return the message about one host, given its links and their outcomes by the hosts that failed to reach it."""
    failed: dict[str, dict[str, None]] = {}
    openings: Openings = {}
    for name, own in results.items():
        local = next(outcome["source"] for _link, outcome in own if outcome.get("error"))
        for link, outcome in own:
            if outcome.get("error"):
                port = f"{link.address}, {link.protocol.upper()} port {link.port}: {outcome['error']}"
                failed.setdefault(port, {})[name] = None
            # a firewall that closes one port most likely closes those that cannot be tried, too
            if outcome.get("error") or not link.is_tried:
                source = _find_seen_address(cluster.hosts[name], link, outcome.get("source", local))
                openings.setdefault((source, link.protocol), []).append(link.port)
    lines = [f"{target.name} is not reached by other hosts:"]
    lines += [f"  {port} (from {', '.join(names)})" for port, names in failed.items()]
    lines += _advise(target, openings)
    if target.values["firewall_hosts"] is not None:
        lines.append("firewall_hosts must have these source addresses, too.")
    if any(link.protocol == "udp" and outcome.get("error") for own in results.values() for link, outcome in own):
        lines.append("Behind NAT, correct its network_address, or set its network_incoming to false.")
    return "\n  ".join(lines)


def plan_ports(
    _host: Host,
    cluster: Cluster,
    _controller: Controller,
    links: t.Mapping[str, t.Sequence[Values]],
    gathered: t.Mapping[str, Values],
) -> PortsPlan:
    """Judge the outcomes of the test.

    :arg links: the fields of Link, by the host that needs them
    :arg gathered: by host, the result of module ``network_probe`` (__bootstrap_tried)
    """
    by_target: dict[str, dict[str, list[tuple[Link, Values]]]] = {}
    for name, own in links.items():
        if outcomes := list(gathered[name].get("__bootstrap_tried", {}).get("outcomes", ())):
            for link in (Link(**one) for one in own):
                outcome = outcomes.pop(0) if link.is_tried else {}
                by_target.setdefault(link.host, {}).setdefault(name, []).append((link, outcome))
    problems = []
    for target, results in sorted(by_target.items()):
        # A service that its own host does not reach either is down, and the play may be what brings it back.
        down = {(link.protocol, link.port) for link, outcome in results.pop(target, ()) if outcome["error"]}
        up = {name: [one for one in own if (one[0].protocol, one[0].port) not in down] for name, own in results.items()}
        failed = {name: own for name, own in up.items() if any(one.get("error") for _link, one in own)}
        problems += [_describe_closed(cluster.hosts[target], cluster, failed)] if failed else []
    return PortsPlan(problems)
