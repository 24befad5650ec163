# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the network's rules in the kernel, and its table of connections in line with them."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from ...common.network import BRIDGE, MESH, NetworkSettings
from . import rules
from .system import run, succeeds
from .view import View

_NETLINK_NETFILTER, _NFTABLES_GROUP, _LINK_GROUP = 12, 1 << 6, 1
_DELETE_TABLE, _DELETE_RULE, _DELETE_LINK = 0x0A02, 0x0A08, 17
_SYSCTLS = ("net/ipv4/ip_forward", "net/bridge/bridge-nf-call-iptables")


def _accepted(settings: NetworkSettings) -> list[list[str]]:
    """What iptables has to let through, as docker and firewalls such as ufw drop all that they do not know."""
    return [
        ["FORWARD", "-i", MESH, "-o", BRIDGE, "-j", "ACCEPT"],
        ["INPUT", "-i", MESH, "-j", "ACCEPT"],
        ["INPUT", "-i", BRIDGE, "-d", settings.resolver, "-j", "ACCEPT"],
    ]


def _messages(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield type and content of each netlink message in a datagram."""
    while len(data) >= 16:
        length, kind = struct.unpack_from("=IH", data)
        yield kind, data[16:length]
        data = data[max(16, (length + 3) & ~3) :]


def is_damage(data: bytes) -> bool:
    """Whether a datagram of netlink says that an interface, a table or a rule that the network needs was deleted."""
    return any(
        (kind == _DELETE_TABLE) or (kind == _DELETE_LINK and MESH.encode() in body) or
        (kind == _DELETE_RULE and b"filter\0" in body and b"flotilla" in body)
        for kind, body in _messages(data)
    )  # fmt: skip


async def _has_rules() -> bool:
    return await succeeds("nft", "list", "chain", "inet", rules.TABLE, "refuse")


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


class Kernel:
    """The rules of one machine."""

    def __init__(self, settings: NetworkSettings) -> None:
        self._settings = settings
        self._loaded = ""
        self._translations: dict[str, list[str]] = {}
        self._running: dict[str, str] = {}
        """The service of each address that has got connections for it, and may still have some."""

    def forget(self) -> None:
        """Have the next :meth:`load` load the rules, changed or not."""
        self._loaded = ""

    async def prepare(self) -> None:
        """Have packets forwarded, and let through iptables. Raises OSError."""
        for path in (Path("/proc/sys", name) for name in _SYSCTLS):
            if not path.exists():
                raise OSError("the kernel lacks the module br_netfilter, by which containers are kept apart")
            if path.read_text("ascii").strip() != "1":
                path.write_text("1", "ascii")
        for rule in _accepted(self._settings):
            if not await succeeds("iptables", "--wait", "--check", *rule):
                await run("iptables", "--wait", "--insert", *rule)

    async def load(self, view: View, ports: Sequence[rules.BridgePort]) -> bool:
        """Load the rules unless they are loaded; returns whether it did. Raises OSError."""
        if (text := rules.ruleset(view, ports)) == self._loaded:
            return False
        self._loaded = text  # before the call, so that damage during it is not forgotten
        try:
            await run("nft", "--file", "-", text=text)
        except BaseException:
            self.forget()
            raise
        return True

    async def drop_stale_connections(self, view: View) -> None:
        """A connection keeps the replica that its first packet got. Raises OSError.

        Flows of UDP and unanswered attempts turn to another one as soon as that replica gets no new connections. All
        others end when it does.
        """
        before, self._translations = self._translations, rules.translations(view)
        left = {one for address, old in before.items() for one in old if one not in self._translations.get(address, ())}
        running = {one.address: one.service for name in {*self._running.values()} for one in view.containers(name)}
        gone = {address for address, service in self._running.items() if running.get(address) != service}
        numbers = {self._settings.service_address(one.number): name for name, one in view.services.items()}
        self._running = {address: service for address, service in self._running.items() if address not in gone}
        self._running |= {one: numbers[address] for address, some in self._translations.items() for one in some}
        for address in sorted(left | gone):
            for kind in [()] if address in gone else [("-p", "udp"), ("-p", "tcp", "--state", "SYN_SENT")]:
                # it fails when there is no such connection
                await succeeds("conntrack", "-D", *kind, "-d", self._settings.service_range, "--reply-src", address)


async def remove(settings: NetworkSettings) -> None:
    """Remove the network's rules and the route of its resolver, as far as they are there."""
    for family in ("inet", "bridge"):
        await succeeds("nft", "delete", "table", family, rules.TABLE)
    for rule in _accepted(settings):
        await succeeds("iptables", "--wait", "--delete", *rule)
    await succeeds("ip", "route", "delete", "local", settings.resolver, "dev", "lo")
