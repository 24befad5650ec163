# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Service discovery: each machine announces which replicas on it are up, and clients may follow those of all machines.

``announce/<machine>/<service>/<unit>`` holds address and port. The keys of a machine hang on one lease, which is short
so that a machine that died is not asked for long. Who announces holds a connection to its own machine's fleetd, and the
key goes with the connection. A fleetd that restarts leaves the keys to their lease; its clients announce again before
that ends.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import json
import logging
import math
import re
from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import dataclass

from .. import etcd as e
from ..common.unit.name import UnitNameError, validate_unit_name
from ..runtime.clock import now
from .keys import Keys
from .presence import Lease, LeaseLost

log = logging.getLogger(__name__)

LEASE_SECONDS = 5
RETRY_FIRST = 0.2
#: Seconds after a stall of etcd, which ends all leases, in which machines announce their replicas again.
RETURN_SECONDS = 10.0
_SERVICE = re.compile(r"[a-z0-9][a-z0-9_.-]{0,63}")


class AnnouncementError(ValueError):
    """Something that cannot be announced; the text says why and what is allowed."""


@dataclass(frozen=True, order=True)
class Announcement:
    """A replica of ``service`` that answers at ``address`` and ``port``, run by ``unit`` on ``machine``."""

    service: str
    unit: str
    machine: str
    address: str
    port: int


def check(service: str, unit: str, address: str, port: str) -> int:
    """The port as a number; :class:`AnnouncementError` for values that make no sense."""
    if not _SERVICE.fullmatch(service):
        raise AnnouncementError(f"service is {service!r}: use up to 64 of a-z, 0-9, '.', '_' and '-'")
    try:
        validate_unit_name(unit)
    except UnitNameError as exc:
        raise AnnouncementError(f"unit is {unit!r}: {exc}") from None
    try:
        ipaddress.ip_address(address)
    except ValueError:
        raise AnnouncementError(f"address is {address!r}, which is not an IP address") from None
    if not (port.isascii() and port.isdigit() and len(port) < 6 and 0 < int(port) < 65536):
        raise AnnouncementError(f"port is {port!r}: allowed are 1 to 65535")
    return int(port)


def decode(keys: Keys, kv: e.KV) -> Announcement | None:
    """What a key announces; None, and a line in the log, when it makes no sense."""
    machine, _slash, rest = kv.key.removeprefix(keys.all("announce")).partition("/")
    service, _slash, unit = rest.partition("/")
    try:
        record = json.loads(kv.value)
        address, port = record["address"], record["port"]
        return Announcement(service, unit, machine, address, check(service, unit, str(address), str(port)))
    except (ValueError, KeyError, TypeError) as exc:  # AnnouncementError is a ValueError
        log.warning("%s is left out: %s", kv.key, exc)
        return None


class ServiceRegistry:
    """What this machine announces, and what all machines do."""

    def __init__(self, client: e.Etcd, keys: Keys, machine_id: str, address: str, ttl: int = LEASE_SECONDS) -> None:
        self.etcd = client
        self.keys = keys
        self.machine_id = machine_id
        self.address = address
        self.ttl = ttl
        self.closing = asyncio.Event()
        """Set when this fleetd ends: who is being served here has to turn to the next one."""
        self.announced: tuple[Announcement, ...] | None = None
        """What all machines announce, sorted; known only while somebody listens."""
        self._wanted: dict[str, tuple[str, asyncio.Event]] = {}
        self._written: dict[str, str] = {}
        self._changed = asyncio.Event()
        self._listeners: set[asyncio.Event] = set()
        self._follower: asyncio.Task[None] | None = None
        self.lapsed_at: Callable[[], float] = lambda: -math.inf
        """Returns the last moment at which this machine was not sure of its own lease."""
        self._later: asyncio.TimerHandle | None = None

    # -- what this machine announces ------------------------------------------------

    @contextlib.asynccontextmanager
    async def announce(self, service: str, unit: str, address: str, port: int) -> AsyncIterator[asyncio.Event]:
        """Announce for as long as the block lasts; the event is set when etcd has it."""
        key, written = self.keys.announce(self.machine_id, service, unit), asyncio.Event()
        mine = (json.dumps({"address": address, "port": port}, sort_keys=True, separators=(",", ":")), written)
        self._wanted[key] = mine
        if key in self._written:  # who announces the same anew has to be told, too
            self._written[key] = ""
        self._changed.set()
        try:
            yield written
        finally:
            if self._wanted.get(key) is mine:  # or somebody has announced it anew meanwhile
                del self._wanted[key]
                self._changed.set()

    async def run(self) -> None:
        """Keep in etcd what is announced here, for ever."""
        delay = RETRY_FIRST
        while True:
            while not self._wanted:
                self._changed.clear()
                await self._changed.wait()
            try:
                await self._hold(await Lease.grant(self.etcd, self.ttl))
                delay = RETRY_FIRST
            except LeaseLost as exc:
                log.warning("announcements are written again: %s", exc)
            except e.EtcdError as exc:
                log.warning("cannot announce: %s", exc)
                delay = await e.backoff(delay)

    async def _hold(self, lease: Lease) -> None:
        """Write under this lease until nothing is announced any more, or the lease is lost."""
        self._written = {}
        self._changed.set()
        await lease.hold(self._write(lease))
        await self.etcd.lease_revoke(lease.id)

    async def _write(self, lease: Lease) -> None:
        delay = RETRY_FIRST
        while self._wanted or self._written:
            await self._changed.wait()
            self._changed.clear()
            try:
                await self._write_changes(lease)
                delay = RETRY_FIRST
            except e.EtcdError as exc:
                if exc.code == e.NOT_FOUND:
                    raise LeaseLost(f"lease {lease.id:x} is gone") from None
                log.warning("cannot announce: %s", exc)
                self._changed.set()
                delay = await e.backoff(delay)

    async def _write_changes(self, lease: Lease) -> None:
        wanted = dict(self._wanted)
        puts = {key: value for key, (value, _written) in wanted.items() if self._written.get(key) != value}
        gone = [key for key in self._written if key not in wanted]
        # Should the answer be lost, the keys may be there: they are to be written, or removed, once more.
        self._written |= dict.fromkeys([*puts, *gone], "")
        operations = [e.op_put(key, value, lease.id) for key, value in puts.items()]
        await e.write(self.etcd, operations + [e.op_delete(key) for key in gone])
        self._written |= puts
        for key in gone:
            del self._written[key]
        for key, (value, written) in wanted.items():
            if self._written.get(key) == value:
                written.set()

    # -- what all machines announce ---------------------------------------------------

    async def read(self) -> tuple[Announcement, ...]:
        """What is announced just now; :class:`~.etcd.EtcdError` when etcd does not answer."""
        return self._sorted((await self.etcd.prefix(self.keys.all("announce"))).kvs)

    def _sorted(self, kvs: Iterable[e.KV]) -> tuple[Announcement, ...]:
        return tuple(sorted(item for item in (decode(self.keys, kv) for kv in kvs) if item is not None))

    @contextlib.asynccontextmanager
    async def listen(self) -> AsyncIterator[asyncio.Event]:
        """An event that is set when :attr:`announced` may have changed. One watch serves all who listen."""
        changed = asyncio.Event()
        self._listeners.add(changed)
        if self._follower is None:
            self._follower = asyncio.create_task(self._follow(), name="fleet-announcements")
        elif self.announced is not None:
            changed.set()
        try:
            yield changed
        finally:
            self._listeners.discard(changed)
            if not self._listeners and self._follower is not None:
                self._follower.cancel()
                self._follower = self.announced = None

    async def _follow(self) -> None:
        """Read, then watch. While etcd is away nothing is told, and what was told stays."""
        prefix, delay = self.keys.all("announce"), RETRY_FIRST
        while True:
            try:
                listing = await self.etcd.prefix(prefix)
                held = {kv.key: kv for kv in listing.kvs}
                self._tell(held.values())
                delay = RETRY_FIRST
                async for batch in self.etcd.watch(prefix, listing.revision + 1):
                    for change in batch:
                        if change.kv is None:
                            held.pop(change.key, None)
                        else:
                            held[change.key] = change.kv
                    if batch:
                        self._tell(held.values())
            except e.EtcdError as exc:
                log.info("cannot follow what is announced: %s", exc)
                delay = await e.backoff(delay)

    def _tell(self, kvs: Iterable[e.KV]) -> None:
        kvs, left = list(kvs), self.lapsed_at() + RETURN_SECONDS - now()
        announced = self._sorted(kvs)
        if self._later:
            self._later.cancel()
        if left > 0 and self._follower:
            places = {(one.service, one.unit) for one in announced}
            kept = (one for one in self.announced or () if (one.service, one.unit) not in places)
            announced = tuple(sorted((*announced, *kept)))
            self._later = asyncio.get_running_loop().call_later(left, self._tell, kvs)
        if self._follower and announced != self.announced:
            self.announced = announced
            for listener in self._listeners:
                listener.set()
