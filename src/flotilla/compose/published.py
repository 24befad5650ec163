# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ports and host names that services publish on all machines. Pure."""

from __future__ import annotations

import itertools
import typing as t

from ..common.lazy_dataclass import dataclass
from ..common.network import title
from .container import Description, outline
from .report import Project, Report

#: Keys of x-flotilla that are those of ``service_proxies``.
OF_PROXY = ("listen", "acme", "trusted_proxies", "floating")
#: So many consecutive ports make a range. Two, such as 80 and 81, are mostly unrelated.
_SHORTEST_RANGE = 3
#: Of the taken ports of a service so many are named.
_NAMED_PORTS = 10


class Others(t.NamedTuple):
    """Ports that somebody else has, each with where and who that is."""

    on_all_machines: t.Mapping[int, str]
    on_some_machine: t.Mapping[int, str]


@dataclass(frozen=True)
class Sites:
    """What x-flotilla says of a service's proxy.

    :ivar entries: of ``listen``, without ``service``, and with the container's port in ``target``
    :ivar settings: the proxy's other keys
    """

    entries: list[t.Any]
    settings: Description

    def targets(self, path: str, ports: t.Sequence[int], report: Report) -> set[int]:
        """Return the TCP ports that the entries lead to. One without ``target`` gets the service's only port."""
        if not self.entries:
            report.refuse(path, f"{' and '.join(self.settings)} has no effect without listen: add that, or remove it")
        if any(isinstance(entry, dict) and "service" in entry for entry in self.entries):
            report.refuse(f"{path}.listen", "an entry leads to the service that it stands below: remove service")
        for entry in [one for one in self.entries if not isinstance(one, dict)]:
            report.refuse(f"{path}.listen", f"an entry is {entry!r}: give a dictionary, such as {{host: shop.example}}")
            self.entries.remove(entry)
        for entry in [one for one in self.entries if not one.get("redirect")]:
            target = str(entry.get("target", ports[0] if len(ports) == 1 else ""))
            if target.isdecimal() and 0 < int(target) < 65536:
                entry["target"] = int(target)
            else:
                has = f"it has the ports {', '.join(map(str, ports))}" if ports else "no port of it is known"
                hint = "give each entry the container's port, as in {host: shop.example, target: 8080}"
                report.refuse(f"{path}.listen", f"an entry has no valid target, and {has}: {hint}")
                self.entries.remove(entry)
        return {entry["target"] for entry in self.entries if not entry.get("redirect") and entry.get("mode") != "udp"}


def take_sites(ours: Description) -> Sites | None:
    """Remove the keys for a proxy from what x-flotilla says of a service, and return them."""
    settings = {key: ours.pop(key) for key in OF_PROXY if key in ours}
    listen = settings.pop("listen", None) or []
    entries = [
        dict(one) if isinstance(one, dict) else one for one in (listen if isinstance(listen, list) else [listen])
    ]
    for entry in entries:
        # compose's variables are strings
        if isinstance(entry, dict) and entry.get("tls") in ("true", "false"):
            entry["tls"] = entry["tls"] == "true"
    return Sites(entries, settings) if entries or settings else None


def _with_sites(found: list[Description], new: Description, report: Report) -> list[Description]:
    """Add a service's proxy. Services with one host name share one, as do those with one floating address."""

    def hosts(proxy: Description) -> set[str]:
        return {str(entry["host"]).lower() for entry in proxy["listen"] if entry.get("host")}

    def floats_with(proxy: Description) -> bool:
        return bool(proxy.get("floating")) and proxy["floating"] == new.get("floating")

    sharing = [one for one in found if hosts(one) & hosts(new) or floats_with(one)]
    first, *others = *sharing, new
    merged = dict(first)
    for other in others:
        merged["listen"] = [*merged["listen"], *other["listen"]]
        for key in (key for key in OF_PROXY[1:] if key in other):
            if merged.setdefault(key, other[key]) != other[key]:
                report.refuse("x-flotilla", f"services that share a host name or address differ in {key}: give it once")
    return [*(one for one in found if one not in sharing), merged]


def proxies(
    project: Project,
    drafts: t.Mapping[str, Description],
    sites: t.Mapping[str, Sites | None],
    ours: t.Collection[int],
    others: Others,
    report: Report,
) -> list[Description]:
    """Return the entries of ``service_proxies``: one for the ports of all services, and one for each one's sites.

    :param ours: ports at which other proxies of the deployment listen in place of the first one
    """
    found, served = list[Description](), dict[str, set[int]]()
    for name, own in sites.items():
        if own:
            listen = [_name_target(entry, drafts[name]) for entry in own.entries]
            found = _with_sites(
                found, {"name": project.named(f"{name}-sites"), "listen": listen, **own.settings}, report
            )
            of_tcp = (entry for entry in listen if entry.get("mode") != "udp")
            ports = (str(entry.get("port") or (443 if entry.get("tls") else 80)) for entry in of_tcp)
            served[name] = {int(port) for port in ports if port.isdecimal()} | {80 for one in listen if one.get("tls")}
    by_sites = {port: f"by listen of service {name}" for name, ports in served.items() for port in ports}
    for name, draft in drafts.items():
        # a service's sites take the place of its own ports, and of no other's
        _refuse(name, _list_tcp_ports(draft["everywhere"]) - served.get(name, set()), by_sites, report)
    listen = _listen(drafts, {*ours, *by_sites}, others, report)
    return [{"name": project.named("ports"), "listen": listen}, *found] if listen else found


def _list_tcp_ports(entries: t.Iterable[Description]) -> set[int]:
    return {entry["port"] for entry in entries if entry["mode"] == "tcp"}


def join_ranges(entries: t.Sequence[Description]) -> list[Description]:
    """Return entries for single ports with each range as one entry, which has ``count``. docker compose splits them."""

    def locate(pair: tuple[int, Description]) -> tuple[object, ...]:
        number, entry = pair
        return entry["mode"], entry.get("address"), entry["port"] - number, entry["target"] - number

    ordered = sorted(entries, key=lambda entry: (entry["mode"], entry.get("address", ""), entry["port"]))
    runs = [[entry for _number, entry in run] for _place, run in itertools.groupby(enumerate(ordered), locate)]
    return [one for run in runs for one in ([{**run[0], "count": len(run)}] if len(run) >= _SHORTEST_RANGE else run)]


def _name_target(entry: Description, draft: Description) -> Description:
    """Return an entry with its service, which stands for the target too if that is announced."""
    rest = {key: value for key, value in entry.items() if key != "target"}
    if entry.get("redirect"):
        return rest
    if entry.get("mode") == "udp" or entry["target"] not in draft["announce"]:
        return {**entry, "service": draft["name"]}
    return {**rest, "service": title(draft["name"], draft["announce"], entry["target"])}


def _listen(
    drafts: t.Mapping[str, Description], ours: t.Collection[int], others: Others, report: Report
) -> list[Description]:
    """Return the entries of ``listen`` for the proxy that publishes the services' ports on each machine.

    :param drafts: descriptions by the names of services, whose ``everywhere`` has the ports
    :param ours: ports at which other proxies of the deployment listen in place of this one
    """
    entries, owners, taken = [], dict(others.on_all_machines), set[int]()
    for name, draft in drafts.items():
        own = [entry for entry in draft.pop("everywhere") if entry["mode"] != "tcp" or entry["port"] not in ours]
        _refuse(name, _list_tcp_ports(own), {**others.on_some_machine, **owners}, report)
        owners = {**dict.fromkeys(_list_tcp_ports(own), f"on all machines by service {name}"), **owners}
        taken |= _list_tcp_ports(own)
        entries += [_name_target(entry, draft) for entry in join_ranges(own)]
    # the preflight judges these against programs on machines, as it knows where they may run
    for name, draft in drafts.items():
        of_its_machine = {int(port) for _ip, port, protocol in outline(draft).host_ports if protocol == "tcp"}
        _refuse(name, of_its_machine, owners, report)
        # docker passes over what others have, but may be faster than the proxy that comes with it
        chosen = (port for port in draft["config"].ports if port.last_choice and port.protocol == "tcp")
        spans = [range(port.host, port.last_choice + 1) for port in chosen]
        _refuse(name, {port for port in taken for span in spans if port in span}, owners, report)
    return entries


def _refuse(name: str, ports: t.Collection[int], owners: t.Mapping[int, str], report: Report) -> None:
    for port in sorted(ports & owners.keys())[:_NAMED_PORTS]:
        report.refuse(f"services.{name}.ports", f"port {port} is taken {owners[port]}: free it, or publish another one")
