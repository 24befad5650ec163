# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the network's rules in the kernel."""

from __future__ import annotations

import asyncio
import re
import socket
import struct
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from ...common.network import ADMIT_OUT, BRIDGE, MESH, PORTS_LINK, NetworkSettings
from ...common.reserved_ports import VRRP_GROUP
from . import firewall, rules
from .bridge import Bridge
from .system import CommandError, run, succeeds
from .view import View

_NETLINK_NETFILTER, _NFTABLES_GROUP, _LINK_GROUP = 12, 1 << 6, 1
_DELETE_TABLE, _DELETE_RULE, _DELETE_LINK = 0x0A02, 0x0A08, 17
#: Tables of nftables that are ours, or in which the supervisor can let its packets through.
_OPEN_TABLES = re.compile(r"flotilla.*|netavark|docker-bridges|filter|nat|mangle|raw")
_SYSCTLS = ("net/ipv4/ip_forward", "net/bridge/bridge-nf-call-iptables")
#: Seconds for which a client that has closed its sending side may wait for the answer. The kernel's default is 60.
HALF_CLOSED_SECONDS = 86400
_HALF_CLOSED = Path("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait")


class Permit(NamedTuple):
    """A rule of iptables that lets packets of the network through; the network's own rules judge them.

    :ivar match: its options, in the words and order of ``iptables --list-rules``
    :ivar overrides: whether it must come before the engine's rules, which would drop these packets. Others come right
        after those, so that the engine still keeps its networks apart, and before those of a firewall such as ufw.
    """

    table: str
    chain: str
    match: str
    overrides: bool = False

    @property
    def line(self) -> str:
        return f"-A {self.chain} {self.match} -j ACCEPT"


def _permits(settings: NetworkSettings) -> list[Permit]:
    """Return all that the network needs, whatever the engine's version, and whether it writes to iptables or not."""
    return [
        # docker 28 drops what other machines send to a container's own address, in a network made by an older one
        Permit("raw", "PREROUTING", f"-d {settings.container_range} -i {MESH}", overrides=True),
        Permit("filter", "FORWARD", f"-i {MESH} -o {BRIDGE}", overrides=True),
        Permit("raw", "PREROUTING", f"-d {settings.container_range} -i {PORTS_LINK}", overrides=True),
        Permit("filter", "FORWARD", f"-i {PORTS_LINK}", overrides=True),
        # docker 28 drops what comes for a port of a container that it has not published itself
        Permit("filter", "FORWARD", f"-d {settings.container_range} -m conntrack --ctstate DNAT", overrides=True),
        # docker before 28 drops the answers if the client is a container in another of its networks
        Permit("filter", "FORWARD", f"-i {BRIDGE} -m conntrack --ctstate DNAT --ctdir REPLY", overrides=True),
        Permit("filter", "OUTPUT", f"-o {ADMIT_OUT}"),
        # docker has such rules too, but not with "firewall-backend: nftables" or "iptables: false"
        Permit("filter", "FORWARD", f"-i {BRIDGE}"),
        Permit("filter", "FORWARD", f"-o {BRIDGE} -m conntrack --ctstate RELATED,ESTABLISHED,DNAT"),
        Permit("filter", "INPUT", f"-i {MESH}"),
        Permit("filter", "INPUT", f"-d {settings.resolver}/32 -i {BRIDGE}"),
        # Without VRRP every machine takes a floating address. Versions of iptables list that protocol differently.
        Permit("filter", "INPUT", f"-d {VRRP_GROUP}/32 ! -p udp"),
    ]


def plan_permit(permit: Permit, listed: str) -> list[list[str]]:
    """Return the arguments of the calls of iptables that put a rule in its place; none if it is there. Pure.

    :param listed: the output of ``iptables --list-rules`` for its chain
    """
    lines = [line for line in listed.splitlines() if line.startswith("-A ")]
    words = permit.line.split()[2:]
    if not permit.overrides:
        last = max((number for number, line in enumerate(lines, 1) if " -j DOCKER" in line), default=0)
        return [] if permit.line in lines else [["--insert", permit.chain, str(last + 1), *words]]
    # At each start docker moves its rules to the top. DOCKER-USER holds the administrator's, which may stay ahead.
    if permit.line in lines:
        ahead = lines[: lines.index(permit.line)]
        if not any(" -j DOCKER" in line and not line.endswith(" -j DOCKER-USER") for line in ahead):
            return []
    place = 2 if lines and lines[0].endswith(" -j DOCKER-USER") else 1
    # by its text and before the insertion: a number could be another rule's by now, and the first match is deleted
    return [["--delete", permit.chain, *words]] * lines.count(permit.line) + [
        ["--insert", permit.chain, str(place), *words]
    ]


async def _let_through(permit: Permit) -> None:
    iptables = ("iptables", "--wait", "--table", permit.table)
    try:
        listed = await run(*iptables, "--list-rules", permit.chain)
    except CommandError:
        if permit.table == "raw":  # the kernel has no such table, so the engine drops nothing there
            return
        raise
    for words in plan_permit(permit, listed):
        await run(*iptables, *words)


def split_messages(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield type and content of each netlink message in a datagram."""
    at = 0
    while len(data) >= at + 16:
        length, kind = struct.unpack_from("=IH", data, at)
        yield kind, data[at + 16 : at + length]
        at += max(16, (length + 3) & ~3)


def is_damage(data: bytes) -> bool:
    """Whether a datagram of netlink says that an interface, a table or a rule that the network needs was deleted."""
    return any(
        (kind == _DELETE_TABLE) or (kind == _DELETE_LINK and b"flotilla-" in body) or
        (kind == _DELETE_RULE and (b"filter\0" in body or b"raw\0" in body) and b"flotilla" in body)
        for kind, body in split_messages(data)
    )  # fmt: skip


async def _has_rules() -> bool:
    return await succeeds("nft", "list", "chain", "inet", rules.TABLE, "refuse")


async def has_foreign_firewall() -> bool:
    """Whether the host has a table of nftables that may drop the network's packets. Raises OSError."""
    tables = [line.split()[1:] for line in (await run("nft", "list", "tables")).splitlines()]
    return not all(_OPEN_TABLES.fullmatch(name) and (family, name) != ("inet", "filter") for family, name in tables)


async def watch(damaged: Callable[[], None]) -> None:
    """Call back whenever something may have been removed, as by "nft flush ruleset" when a firewall is reloaded."""

    async def listen(protocol: int, groups: int) -> None:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol) as events:
            events.bind((0, groups))
            while True:
                try:
                    if is_damage(await asyncio.get_running_loop().sock_recv(events, 2**18)):
                        damaged()
                except OSError:  # the socket has overflowed, and events are lost
                    # loading many rules does that too, and must not make them be loaded again
                    if protocol != _NETLINK_NETFILTER or not await _has_rules():
                        damaged()

    await asyncio.gather(listen(_NETLINK_NETFILTER, _NFTABLES_GROUP), listen(socket.NETLINK_ROUTE, _LINK_GROUP))


class Loader:
    """Loads tables of nftables, and after the first time only what has changed in them."""

    def __init__(self) -> None:
        self._loaded: Sequence[rules.Table] = ()

    def forget(self) -> None:
        """Have the next :meth:`load` load all rules, changed or not."""
        self._loaded = ()

    async def load(self, tables: Sequence[rules.Table]) -> bool:
        """Return whether anything has changed. Raises OSError."""
        # noted before the call, so that damage during it is not forgotten
        before, self._loaded = self._loaded, tables
        if not (text := rules.render(tables, before)):
            return False
        try:
            await run("nft", "--file", "-", text=text)
        except BaseException as error:
            self.forget()
            if not before or not isinstance(error, CommandError):
                raise
            await self.load(tables)  # somebody else has changed the tables
        return True


class Kernel:
    """The rules of one machine."""

    def __init__(self, settings: NetworkSettings) -> None:
        self._settings, self._loader, self._bridge = settings, Loader(), Bridge()
        self.forget = self._loader.forget

    async def prepare(self) -> None:
        """Have packets forwarded, and let through iptables and firewalld. Raises OSError."""
        for path in (Path("/proc/sys", name) for name in _SYSCTLS):
            if not path.exists():
                raise OSError("the kernel lacks the module br_netfilter, by which containers are kept apart")
            if path.read_text("ascii").strip() != "1":
                path.write_text("1", "ascii")
        for permit in _permits(self._settings):
            await _let_through(permit)
        await firewall.trust_interfaces()
        if int(_HALF_CLOSED.read_text("ascii")) < HALF_CLOSED_SECONDS:
            _HALF_CLOSED.write_text(str(HALF_CLOSED_SECONDS), "ascii")

    async def load(self, view: View, ports: Sequence[rules.BridgePort]) -> bool:
        """Load what has changed of the rules; returns whether anything has. Raises OSError."""
        has_changed = await self._loader.load(rules.build_tables(view, ports))
        await self._bridge.pin_address()  # here, as a replica counts as up only after its rules
        return has_changed


async def remove(settings: NetworkSettings) -> None:
    """Remove the network's rules and the route of its resolver, as far as they are there."""
    for family in ("inet", "bridge", "ip"):
        await succeeds("nft", "delete", "table", family, rules.TABLE)
    for permit in _permits(settings):
        await succeeds("iptables", "--wait", "--table", permit.table, "--delete", *permit.line.split()[1:])
    await firewall.release_interfaces()
    await succeeds("ip", "route", "delete", "local", settings.resolver, "dev", "lo")
