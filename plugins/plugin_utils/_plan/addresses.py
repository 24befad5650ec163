# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""MAC addresses, IP networks and sets of them, by netaddr. Only the controller has that library.

Deployments from git run this with Debian 12's netaddr 0.8.
"""

from __future__ import annotations

import functools
import re
import sys
import typing as t

from ansible.errors import AnsibleError

from ...module_utils._cloud.schema import INTERFACE

try:
    import netaddr
except ImportError:  # _require says so, and only to plays that need it
    netaddr = None  # type: ignore[assignment]

if t.TYPE_CHECKING:
    from netaddr import IPNetwork


def _require() -> None:
    if netaddr is None:
        raise AnsibleError(
            f"The controller lacks the Python package netaddr: run '{sys.executable} -m pip install netaddr', or"
            " install python3-netaddr if Ansible comes from the distribution."
        )


def parse_mac(text: str) -> str:
    """Return a MAC address of any usual spelling in lower case and with colons; "" if the text is none."""
    _require()
    # netaddr fills up what is short, such as the number that YAML makes of 52:54:00:12:34:56 without quotes
    groups = re.findall("[0-9a-f]+", text.lower())
    if (len(groups) != 6 and len("".join(groups)) != 12) or not netaddr.valid_mac(text):
        return ""
    return str(netaddr.EUI(text, version=48, dialect=netaddr.mac_unix_expanded))


def respell_macs(description: t.Mapping[str, t.Any]) -> dict[str, t.Any]:
    """Return a machine's description with its MAC addresses as modules take them. Modules report what is wrong."""

    def respell(interface: t.Any) -> t.Any:
        given = str(interface.get("mac") or "") if isinstance(interface, t.Mapping) else ""
        # another case would change the documents of a machine that exists
        if not given or re.fullmatch(INTERFACE["mac"].pattern, given):
            return interface
        return {**interface, "mac": parse_mac(given) or interface["mac"]}

    networks = description.get("networks")
    return {**description, **({"networks": [*map(respell, networks)]} if isinstance(networks, list) else {})}


@functools.cache
def parse(text: str) -> IPNetwork | None:
    """Return an address, with or without a prefix length; None if the text is none. Do not change the result."""
    _require()
    if not re.fullmatch(r"[^/\s]+(/[0-9.]+)?", text):  # netaddr takes whatever int() does for a length
        return None
    try:
        netaddr.IPAddress(text.partition("/")[0], flags=netaddr.INET_PTON)  # netaddr 0.8 would complete 10.1
        return netaddr.IPNetwork(text)
    except (netaddr.AddrFormatError, ValueError):
        return None


def parse_network(text: str, version: int | None = None) -> IPNetwork | None:
    """Return a network; None for anything else, such as 192.0.2.7/24 or one of another IP version."""
    found = parse(text)
    return found if found and found.ip == found.network and version in (None, found.version) else None


def explain(text: str) -> str:
    """Return a clause that says why a text such as 192.0.2.7/24 is no network; "" for any other text."""
    found = parse(text)
    return f", which is an address in the network {found.cidr}" if found and found.ip != found.network else ""


def expand(text: str) -> list[IPNetwork]:
    """Return the networks that make up an address, a network or a range FIRST-LAST; [] for anything else."""
    ends = [parse_network(end.strip()) for end in text.split("-")]
    if len(ends) == 2 and ends[0] and ends[1]:
        first, last = ends[0], ends[1]
        is_range = first.version == last.version and first.size == last.size == 1 and first.ip <= last.ip
        return netaddr.iprange_to_cidrs(first.ip, last.ip) if is_range else []
    return [ends[0]] if len(ends) == 1 and ends[0] else []


def merge(texts: t.Iterable[str], version: int) -> list[str]:
    """Return the fewest addresses and networks of an IP version that cover what ``expand`` makes of the texts."""
    _require()
    merged = netaddr.cidr_merge([one for text in texts for one in expand(text) if one.version == version])
    return [str(one.ip if one.size == 1 else one) for one in merged]


def overlap(one: IPNetwork, other: IPNetwork) -> bool:
    """Return whether two networks have an address in common."""
    return one in other or other in one


def is_wider(route: IPNetwork, network: IPNetwork) -> bool:
    """Return whether a route leads to a network and to more, so that the kernel prefers the network's own route."""
    return network in route and route.prefixlen < network.prefixlen


def is_default(route: IPNetwork) -> bool:
    """Return whether a route is wider than any private network, as those are by which a VPN replaces the default."""
    return route.prefixlen < (8 if route.version == 4 else 7)


def find_free(prefixlen: int, pools: t.Iterable[str], taken: t.Iterable[IPNetwork]) -> IPNetwork | None:
    """Return the lowest network of this size that overlaps nothing taken, from the first pool that has one."""
    _require()
    used = netaddr.IPSet([one.cidr for one in taken])
    gaps = (gap for pool in pools for gap in (netaddr.IPSet([pool]) - used).iter_cidrs())
    return next((next(gap.subnet(prefixlen)) for gap in gaps if gap.prefixlen <= prefixlen), None)
