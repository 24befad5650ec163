# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells which firewall the host has of its own, and has firewalld let the network's interfaces through."""

from __future__ import annotations

import json
import logging
import os
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from ...common.network import BRIDGE, INTERFACES
from ...common.reserved_ports import VRRP_GROUP
from ...messages.connections import FIREWALLD, IPTABLES, NFTABLES, UFW, Firewall
from .system import CommandError, ask_ip, run

log = logging.getLogger(__name__)

_UFW_SETTINGS = Path("/etc/ufw/ufw.conf")
#: systemd has this link while the service runs.
_FIREWALLD_RUNS = "/run/systemd/units/invocation:firewalld.service"
_FIREWALLD = ("org.fedoraproject.FirewallD1", "/org/fedoraproject/FirewallD1", "org.fedoraproject.FirewallD1.zone")
_TRUSTED, _OF_DOCKER = "trusted", "docker"
#: Without it every machine takes a floating address.
_VRRP = f'rule family="ipv4" destination address="{VRRP_GROUP}" protocol value="112" accept'


async def _call_firewalld(method: str, *arguments: str | int) -> Any:
    """Return the result of a method about zones. Raises OSError. firewall-cmd would take half a second for each."""
    types = "".join("s" if isinstance(one, str) else "i" for one in arguments)
    signature = (types, *map(str, arguments)) if arguments else ()
    said = await run("busctl", "--auto-start=no", "--json=short", "call", *_FIREWALLD, method, *signature, name=method)
    return json.loads(said)["data"][0]


async def _list_bindings() -> dict[str, str]:
    """Map each interface that firewalld has bound to its zone. Raises OSError."""
    zones = await _call_firewalld("getActiveZones")
    return {interface: zone for zone, bound in zones.items() for interface in bound.get("interfaces", ())}


def _list_outer_zones(bound: Mapping[str, str]) -> list[str]:
    """Return the zones by which other machines' packets may come; "" is the default one."""
    return sorted({"", *bound.values()} - {_TRUSTED, _OF_DOCKER})


async def trust_interfaces() -> None:
    """Put those of the network's interfaces that have no zone into one that accepts all, until firewalld's next reload.

    The network's own rules judge their packets. VRRP is let in too.
    A reload deletes a table, upon which this is called again.
    """
    if not os.path.lexists(_FIREWALLD_RUNS):
        return
    try:
        bound = await _list_bindings()
        for interface in (one for one in INTERFACES if one not in bound):
            # docker binds its bridges when it starts, and fails if it finds one in another zone than its own
            is_of_docker = interface == BRIDGE and _OF_DOCKER in await _call_firewalld("getZones")
            await _call_firewalld("addInterface", _OF_DOCKER if is_of_docker else _TRUSTED, interface)
        for zone in _list_outer_zones(bound):
            if not await _call_firewalld("queryRichRule", zone, _VRRP):
                await _call_firewalld("addRichRule", zone, _VRRP, 0)  # 0: no timeout
    except OSError as error:  # containers still start, and "flotilla network" tells what they cannot reach
        log.warning("firewalld does not let the network's interfaces through: %s", error)


async def release_interfaces() -> None:
    """Undo :func:`trust_interfaces`."""
    with suppress(OSError):  # firewalld does not run
        bound = await _list_bindings()
        for interface, zone in bound.items():
            if interface in INTERFACES and zone in (_TRUSTED, _OF_DOCKER):
                await _call_firewalld("removeInterface", zone, interface)
        for zone in _list_outer_zones(bound):
            if await _call_firewalld("queryRichRule", zone, _VRRP):
                await _call_firewalld("removeRichRule", zone, _VRRP)


async def _find_uplink_zone() -> str:
    """Return the zone that an interface with a default route is bound to, or ""."""
    bound, routes = await _list_bindings(), await ask_ip("route", "show", "default")
    return next((bound[route["dev"]] for route in routes if route.get("dev") in bound), "")


def _closes_ports(rule: Mapping[str, Any]) -> bool:
    """Whether a rule of nftables turns away any client, and not only some, as those of fail2ban do."""
    return any({"drop", "reject"} & one.keys() for one in rule["expr"]) and '"saddr"' not in json.dumps(rule["expr"])


def find_closing_chain(ruleset: Iterable[Mapping[str, Any]]) -> Firewall:
    """Return the firewall whose chain closes ports, given the objects of ``nft --json list ruleset``. Pure."""
    objects = list(ruleset)
    rules = [one["rule"] for one in objects if "rule" in one]
    closing = {(one["family"], one["table"], one["chain"]) for one in rules if _closes_ports(one)}
    chains = [one["chain"] for one in objects if one.get("chain", {}).get("hook") == "input"]
    for chain in sorted(chains, key=lambda one: one.get("policy") != "drop"):
        place = chain["family"], chain["table"], chain["name"]
        is_others = place[0] in ("inet", "ip") and not place[1].startswith("flotilla")
        # iptables keeps its rules in nftables too, and refuses a table that nft has changed
        if is_others and place != ("ip", "filter", "INPUT") and (chain.get("policy") == "drop" or place in closing):
            return Firewall(NFTABLES, " ".join(place))
    return Firewall()


async def _has_closing_iptables() -> bool:
    listed = await run("iptables", "--wait", "--list-rules", "INPUT")
    return bool(re.search(r"^-P INPUT DROP|^-A (?!.* (-s|--match-set) ).* -j (DROP|REJECT)", listed, re.MULTILINE))


async def identify() -> Firewall:
    """Return the firewall that judges connections to this host. Raises OSError."""
    if _UFW_SETTINGS.exists() and re.search(rb"(?im)^ENABLED=[\"']?yes", _UFW_SETTINGS.read_bytes()):
        return Firewall(UFW)
    if os.path.lexists(_FIREWALLD_RUNS):
        with suppress(CommandError):  # the command for its default zone is the best guess then
            return Firewall(FIREWALLD, await _find_uplink_zone())
        return Firewall(FIREWALLD)
    found = find_closing_chain(json.loads(await run("nft", "--json", "--terse", "list", "ruleset"))["nftables"])
    return found if found.name or not await _has_closing_iptables() else Firewall(IPTABLES)
