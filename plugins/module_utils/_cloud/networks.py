# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is wrong with the network interfaces in the description of a machine. Pure."""

from __future__ import annotations

import ipaddress
import typing as t

from . import model as models
from .model import Model
from .walk import ERROR, Finding, shown


def network_problems(model: Model) -> list[Finding]:
    """What is wrong with interfaces, one by one and together."""
    findings: list[Finding] = []
    seen: dict[str, str] = {}
    for number, one in enumerate(model.networks):
        problems = [*_address_problems(one, seen), *_route_problems(one), *_layer_problems(one, model.networks)]
        findings += [Finding("network", ERROR, 0, f"networks[{number}].{key}", message) for key, message in problems]
    return findings


def _address_problems(one: models.Interface, seen: dict[str, str]) -> t.Iterator[tuple[str, str]]:
    for address in one.addresses:
        try:
            ip = str(ipaddress.ip_interface(address).ip)
        except ValueError:
            yield "addresses", f"contains the invalid address {shown(address)}; use the form 192.0.2.11/24"
            continue
        if "/" not in address:
            yield "addresses", f"contains {address} without a prefix length; add one, such as {address}/24"
        if ip in seen:
            yield "addresses", f"contains {ip}, which {seen[ip]} already uses"
        seen[ip] = one.key
    for key, value in (("gateway", one.gateway), *(("dns", server) for server in one.dns)):
        if value and not models.ip_version(value):
            yield key, f"is {shown(value)}; give an IP address"
    if one.dhcp and one.addresses:
        yield "dhcp", "cannot be combined with addresses; keep one of them"


def _route_problems(one: models.Interface) -> t.Iterator[tuple[str, str]]:
    """Yield the key and the message for each route that no format could set up."""
    versions = {4, 6} if one.dhcp else {6 if ":" in address else 4 for address in one.addresses}
    used = [("gateway", models.ip_version(one.gateway))]
    for number, route in enumerate(one.routes):
        key = f"routes[{number}]"
        try:
            ipaddress.ip_network(route.to)
        except ValueError:
            yield f"{key}.to", f"is {shown(route.to)}; give a network such as 198.51.100.0/24, or default"
            continue
        if route.via and models.ip_version(route.via) != route.version:
            yield (
                f"{key}.via",
                f"is {shown(route.via)}; give an IPv{route.version} address, as the route is to {route.to}",
            )
        used.append((key, route.version))
    for key, version in used:
        if version and version not in versions:
            yield key, f"is for IPv{version}, but {one.key} has no IPv{version} address; add one, or set dhcp"


def _layer_problems(one: models.Interface, networks: t.Sequence[models.Interface]) -> t.Iterator[tuple[str, str]]:
    if one.bond and one.bond not in {other.name for other in networks if other.bond_mode}:
        yield "bond", f"is {one.bond!r}, but no interface of that name has a bond_mode"
    if one.bond_mode and not any(other.bond == one.name for other in networks):
        yield "bond_mode", f"makes {one.name} a bond without members; set bond: {one.name} on its member interfaces"
    if one.vlan_id and not 1 <= one.vlan_id <= 4094:
        yield "vlan_id", f"is {one.vlan_id}; allowed: 1 to 4094"
    if one.vlan_id and one.vlan_link not in {other.name for other in networks if other.name}:
        yield "vlan_link", f"is {one.vlan_link!r}; name the interface that the VLAN is on"
