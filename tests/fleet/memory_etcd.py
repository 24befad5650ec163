# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""etcd in memory: revisions, transactions with compares, leases on a clock that tests turn, watches, compaction.

:class:`Server` is the store, :class:`MemoryEtcd` a client of it with the calls of :class:`flotilla.etcd.Etcd`.
:class:`RemoteEtcd` is the client for whole machines. ``test_memory_etcd.py`` compares it with a real one.
"""

import asyncio
import base64
import bisect
import operator
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from flotilla.etcd import KV, Compacted, EtcdError, Json, RangeResult, TxnResult, Unreachable, WatchEvent, prefix_end
from flotilla.etcd.cluster import Cluster
from flotilla.etcd.messages import INVALID, MAX_TXN_OPS, Status
from flotilla.store.files import Cipher, FileStore
from flotilla.store.keys import Keys

_STEP = 0.25  # seconds between two looks for leases that are over; etcd has 0.5


def key_of(request: Json, name: str = "key") -> str:
    return base64.b64decode(request.get(name, "")).decode("utf-8", "surrogateescape")


def _between(key: str, first: str, end: bytes) -> bool:
    raw = key.encode("utf-8", "surrogateescape")
    if not end:
        return key == first
    return raw >= first.encode("utf-8", "surrogateescape") and (end == b"\0" or raw < end)


def end_of(request: Json) -> bytes:
    return base64.b64decode(request.get("range_end", ""))


def _check(compares: Sequence[Json], operations: Sequence[Json]) -> None:
    """Raise what etcd says of a transaction that it takes in no state."""
    puts = [operation["requestPut"] for operation in operations if "requestPut" in operation]
    deletes = [operation["requestDeleteRange"] for operation in operations if "requestDeleteRange" in operation]
    written = {key_of(put) for put in puts}
    if max(len(compares), len(operations)) > MAX_TXN_OPS:
        raise EtcdError("etcdserver: too many operations in txn request", INVALID)
    if len(written) < len(puts) or any(
        _between(key, key_of(gone), end_of(gone)) for gone in deletes for key in written
    ):
        raise EtcdError("etcdserver: duplicate key given in txn request", INVALID)
    if sum(len(put["key"]) + len(put["value"]) for put in puts) * 3 / 4 > 1.5 * 2**20:
        raise EtcdError("etcdserver: request is too large", INVALID)


@dataclass
class _Lease:
    ttl: int
    deadline: float


@dataclass
class Server:
    """The store. ``clock`` is in seconds and goes on only by :meth:`tick`."""

    revision: int = 1
    clock: float = 0.0
    keys: dict[str, KV] = field(default_factory=dict)
    history: list[WatchEvent] = field(default_factory=list)
    """Every change there was, also of revisions that are compacted."""
    compacted: int = 0
    quota: int = 2**31
    leases: dict[int, _Lease] = field(default_factory=dict)
    ended: dict[int, float] = field(default_factory=dict)
    """When each lease ended that is no more."""
    news: asyncio.Event = field(default_factory=asyncio.Event)
    _next_lease: int = 1000
    _turn: asyncio.TimerHandle | None = None

    # -- reading

    def select(self, key: str, end: bytes = b"") -> tuple[KV, ...]:
        if not end:
            return (self.keys[key],) if key in self.keys else ()
        first = _bytes(key)
        found = (name for name in self.keys if (raw := _bytes(name)) >= first and (raw < end or end == b"\0"))
        return tuple(self.keys[name] for name in sorted(found, key=_bytes))

    def at(self, revision: int, key: str, end: bytes = b"") -> tuple[KV, ...]:
        """What there was at a revision."""
        if revision < self.compacted:
            raise Compacted(f"revision {revision} is compacted", 11)
        found: dict[str, KV] = {}
        for event in self.history:
            if event.revision <= revision and (_between(event.key, key, end) if end else event.key == key):
                if event.kv is None:
                    found.pop(event.key, None)
                else:
                    found[event.key] = event.kv
        return tuple(found[name] for name in sorted(found, key=_bytes))

    def events(self, prefix: str, revision: int) -> list[WatchEvent]:
        """Changes below the prefix from a revision on."""
        if revision <= self.compacted:
            raise Compacted(f"the watch starts before compacted revision {self.compacted}")
        first = bisect.bisect_left(self.history, revision, key=lambda event: event.revision)
        return [event for event in self.history[first:] if event.key.startswith(prefix)]

    # -- writing

    def txn(self, compares: Sequence[Json], success: Sequence[Json], failure: Sequence[Json]) -> TxnResult:
        _check(compares, success)
        holds = all(self._holds(compare) for compare in compares)
        operations = success if holds else failure
        for operation in operations:
            lease = int(operation.get("requestPut", {}).get("lease", 0))
            if lease and lease not in self.leases:
                raise EtcdError("etcdserver: requested lease not found", 5)
        before, ranges, counts, deleted = len(self.history), [], [], 0
        revision = self.revision + 1
        for operation in operations:
            if "requestRange" in operation:
                request = operation["requestRange"]
                found, count = self._range(request)
                ranges.append(found)
                counts.append(count)
            elif "requestPut" in operation:
                self._put(operation["requestPut"], revision)
            else:
                request = operation["requestDeleteRange"]
                gone = self.select(key_of(request), end_of(request))
                deleted += len(gone)
                for kv in gone:
                    self._delete(kv.key, revision)
        self._settle(before, revision)
        return TxnResult(holds, self.revision, tuple(ranges), deleted, tuple(counts))

    def _range(self, request: Json) -> tuple[tuple[KV, ...], int]:
        """The keys that a transaction reads, and their number before its filter."""
        key, end, revision = key_of(request), end_of(request), int(request.get("revision", 0))
        found = self.at(revision, key, end) if revision else self.select(key, end)
        newer = (kv for kv in found if kv.mod >= int(request.get("min_mod_revision", 0)))
        told = (replace(kv, value=b"") if request.get("keys_only") else kv for kv in newer)
        return () if request.get("count_only") else tuple(told), len(found)

    def _holds(self, compare: Json) -> bool:
        target = compare["target"].lower()
        found = [getattr(kv, target) for kv in self.select(key_of(compare), end_of(compare))] or [0]
        holds = {"EQUAL": operator.eq, "GREATER": operator.gt, "LESS": operator.lt}[compare["result"]]
        return all(holds(revision, int(compare[f"{target}Revision"])) for revision in found)

    def _put(self, request: Json, revision: int) -> None:
        key = key_of(request)
        old = self.keys.get(key)
        value = base64.b64decode(request["value"])
        kv = KV(key, value, old.create if old else revision, revision, int(request.get("lease", 0)))
        self.keys[key] = kv
        self.history.append(WatchEvent(key, kv, revision))

    def _delete(self, key: str, revision: int) -> None:
        del self.keys[key]
        self.history.append(WatchEvent(key, None, revision))

    def _settle(self, before: int, revision: int) -> None:
        if len(self.history) > before:
            self.revision = revision
            self.news.set()
            self.news = asyncio.Event()

    # -- leases

    def grant(self, ttl: int) -> int:
        self._next_lease += 1
        self.leases[self._next_lease] = _Lease(ttl, self.clock + ttl)
        return self._next_lease

    def keep_alive(self, lease: int) -> int:
        known = self.leases.get(lease)
        if known is None:
            return 0
        known.deadline = self.clock + known.ttl
        return known.ttl

    def revoke(self, lease: int) -> None:
        if self.leases.pop(lease, None) is None:
            raise EtcdError("etcdserver: requested lease not found", 5)
        self.ended[lease] = self.clock
        before, revision = len(self.history), self.revision + 1
        for key in sorted(name for name, kv in self.keys.items() if kv.lease == lease):
            self._delete(key, revision)
        self._settle(before, revision)

    def tick(self, seconds: float) -> None:
        """Let time pass; leases that are over end, each at a revision of its own."""
        self.clock += seconds
        for lease in sorted(number for number, known in self.leases.items() if known.deadline <= self.clock):
            self.revoke(lease)

    def keep_time(self) -> None:
        """Have the running event loop turn the clock from now on. Time in which that loop is held up does not count."""

        def turn() -> None:
            self.tick(_STEP)
            self._turn = None
            self.keep_time()

        self._turn = self._turn or asyncio.get_running_loop().call_later(_STEP, turn)

    def compact(self, revision: int) -> None:
        if revision <= self.compacted:
            raise Compacted(f"revision {revision} is compacted already", 11)
        if revision > self.revision:
            raise EtcdError("etcdserver: mvcc: required revision is a future revision", 11)
        self.compacted = revision


def _bytes(key: str) -> bytes:
    return key.encode("utf-8", "surrogateescape")


class MemoryEtcd:
    """A client. ``down``: nothing gets through; ``lose``: so many answers to transactions get lost on the way back."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.down = False
        self.lose = 0
        self.cluster = Cluster(id=1)

    def _reach(self) -> None:
        self.cluster.requests += 1
        if self.down:
            raise Unreachable("the endpoint did not answer")

    async def close(self) -> None:
        return

    async def confirm(self) -> None:
        self._reach()

    async def answering(self) -> dict[str, bool]:
        return {"https://memory": not self.down}

    async def status(self) -> Status:
        """In use are the bytes of the values that exist or are not compacted yet."""
        recent = {event.kv for event in self.server.history if event.kv and event.revision > self.server.compacted}
        size = sum(len(kv.value) for kv in recent.union(self.server.keys.values()))
        return Status("3.7.5", size, size, self.server.quota)

    async def get(self, key: str) -> KV | None:
        result = await self.range(key)
        return result.kvs[0] if result.kvs else None

    async def range(
        self, key: str, end: bytes = b"", limit: int = 0, revision: int = 0, keys_only: bool = False
    ) -> RangeResult:
        self._reach()
        found = self.server.at(revision, key, end) if revision else self.server.select(key, end)
        found = tuple(replace(kv, value=b"") for kv in found) if keys_only else found
        return RangeResult(self.server.revision, found[: limit or None])

    async def prefix(self, prefix: str, keys_only: bool = False) -> RangeResult:
        return await self.range(prefix, prefix_end(prefix), keys_only=keys_only)

    async def txn(self, compares: Sequence[Json], success: Sequence[Json], failure: Sequence[Json] = ()) -> TxnResult:
        self._reach()
        result = self.server.txn(compares, success, failure)
        if self.lose:
            self.lose -= 1
            raise Unreachable("the answer was lost")
        return result

    async def lease_grant(self, ttl: int) -> int:
        self._reach()
        return self.server.grant(ttl)

    async def lease_keepalive(self, lease: int) -> int:
        self._reach()
        return self.server.keep_alive(lease)

    async def lease_is_overdue(self, _lease: int) -> bool:
        self._reach()
        return False  # this etcd ends them in time

    async def lease_revoke(self, lease: int) -> None:
        self._reach()
        self.server.revoke(lease)

    async def watch(self, prefix: str, revision: int) -> AsyncIterator[tuple[WatchEvent, ...]]:
        self._reach()
        revision = revision or self.server.revision + 1
        yield ()
        while True:
            news = self.server.news
            events = self.server.events(prefix, revision)
            revision = max(revision, self.server.revision + 1)
            if events:
                yield tuple(events)
            else:
                await news.wait()
                self._reach()


class RemoteEtcd(MemoryEtcd):
    """A client whose leases end by themselves, and during whose reads and writes other tasks run."""

    async def close(self) -> None:
        self.down = True

    async def lease_grant(self, ttl: int) -> int:
        self.server.keep_time()
        return await super().lease_grant(ttl)

    async def range(self, *arguments: Any, **options: Any) -> RangeResult:
        return await self._travel(partial(super().range, *arguments, **options))

    async def txn(self, *arguments: Any) -> TxnResult:
        return await self._travel(partial(super().txn, *arguments))

    async def _travel[Answer](self, request: Callable[[], Awaitable[Answer]]) -> Answer:
        await asyncio.sleep(0)
        answer = await request()
        await asyncio.sleep(0)
        return answer


def file_store(folder: Path) -> FileStore:
    """Files of units, in memory, with a key in the folder."""
    key = folder / "files.key"
    key.write_text("0123456789abcdef0123456789abcdef\n")
    return FileStore(MemoryEtcd(Server()), Keys("/t/"), Cipher(key))
