# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The audit log: a key in etcd for each entry. Refusals have a prefix and a bound of their own."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import os
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from ... import etcd as e
from ...messages.access import ACCEPTED, REFUSED, AuditEntry
from ...runtime.rate_limit import RateLimit
from ...runtime.tasks import cancel_and_wait
from ...store.keys import Keys
from ...store.model import RecordError, decode_record, encode_record

log = logging.getLogger(__name__)

#: How many entries are kept of refusals, and of all others.
KEPT = {REFUSED: 1000, ACCEPTED: 5000}
#: A fleetd removes old entries when it has written this many.
TRIM_EVERY = 100
#: Seconds in which entries are gathered for one transaction, and between two tries of it.
GATHER_SECONDS, RETRY_SECONDS = 0.05, 2.0
#: Refusals of one client that a fleetd stores at once, and then in a second. Its journal has all.
REFUSALS_AT_ONCE, REFUSALS_A_SECOND = 60, 0.5
_TEXT_MAX = 300


def choose_dropped(keys: Sequence[str], most: int) -> Iterator[str]:
    """Yield the keys to remove of these, which are in order: always the oldest of the client that has the most.

    So nobody pushes out the entries of others by making many. Pure.
    """
    by_client: dict[str, deque[str]] = {}
    for key in keys:
        by_client.setdefault(key.rpartition("-")[2], deque()).append(key)
    for _count in range(len(keys) - most):
        yield max(by_client.values(), key=len).popleft()


def _clean(text: str) -> str:
    """Return a text as one short line. A client chooses much of it, and a terminal shows it."""
    return "".join(letter if letter.isprintable() else "?" for letter in text[:_TEXT_MAX])


class Audit:
    """The log, as one fleetd writes and reads it."""

    def __init__(self, client: e.Etcd, keys: Keys) -> None:
        self._etcd, self._prefix = client, keys.audit
        self._waiting: dict[str, dict[str, AuditEntry]] = {kind: {} for kind in KEPT}
        self._refusals: dict[str, RateLimit] = {}
        self._written = TRIM_EVERY
        self._task: asyncio.Task[None] | None = None

    def _admits_refusal(self, client: str) -> bool:
        limit = self._refusals.setdefault(client, RateLimit(REFUSALS_AT_ONCE, REFUSALS_A_SECOND))
        if limit.wait(now := time.monotonic()):
            return False
        limit.take(1, now)
        return True

    def add(self, entry: AuditEntry, client: str) -> None:
        """Have an entry stored in a moment. ``client`` is its author, or "" for any that the cluster does not know."""
        kind = REFUSED if entry.result == REFUSED else ACCEPTED
        if len(self._waiting[kind]) >= KEPT[kind] or (kind == REFUSED and not self._admits_refusal(client)):
            return
        texts: dict[str, Any] = {
            name: _clean(getattr(entry, name)) for name in ("who", "action", "application", "detail", "error")
        }
        mark = hashlib.sha256(client.encode(errors="replace")).hexdigest()[:16]
        key = f"{self._prefix}{kind}/{int(entry.time * 1e6):017d}-{os.urandom(4).hex()}-{mark}"
        self._waiting[kind][key] = replace(entry, **texts)
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._keep_writing(), name="fleet-api-audit")

    async def flush(self) -> None:
        """Store the entries that wait. Raises EtcdError."""
        for waiting in self._waiting.values():
            entries = dict(waiting)
            await e.write(self._etcd, [e.op_put(key, encode_record(one)) for key, one in entries.items()])
            self._written += len(entries)
            for key in entries:
                waiting.pop(key, None)

    async def _trim(self) -> None:
        for kind, most in KEPT.items():
            listing = await self._etcd.prefix(f"{self._prefix}{kind}/", keys_only=True)
            await e.write(self._etcd, [*map(e.op_delete, choose_dropped([kv.key for kv in listing.kvs], most))])
        self._written = 0

    async def _keep_writing(self) -> None:
        pause = GATHER_SECONDS
        while any(self._waiting.values()):
            await asyncio.sleep(pause)
            try:
                await self.flush()
                if self._written >= TRIM_EVERY:
                    await self._trim()
            except e.EtcdError as error:
                if pause != RETRY_SECONDS:
                    log.warning("entries of the audit log wait for etcd: %s", error)
                pause = RETRY_SECONDS

    async def close(self) -> None:
        """Store what waits, if etcd takes it at once. The journal has it in any case."""
        await cancel_and_wait(*filter(None, [self._task]))
        with suppress(e.EtcdError, TimeoutError):  # as said
            async with asyncio.timeout(1):
                await self.flush()

    async def read(self) -> list[AuditEntry]:
        """Return all entries, the oldest first. Raises EtcdError."""
        with suppress(e.EtcdError):  # an etcd that is full can still be read
            await self.flush()
        entries = []
        for kind in KEPT:
            for kv in (await self._etcd.prefix(f"{self._prefix}{kind}/")).kvs:
                try:
                    entries.append(decode_record(AuditEntry, kv.key, kv.value))
                except RecordError as error:
                    log.warning("%s", error)
        return sorted(entries, key=lambda one: one.time)
