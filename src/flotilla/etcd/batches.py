# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads, writes and watches that take more than one request."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import aclosing, suppress

from . import messages as e
from .client import PAGE, Etcd, backoff
from .messages import Json

__all__ = ["await_change", "follow", "probe_watches", "read_around", "write"]

log = logging.getLogger(__name__)

PROBE_SECONDS = 5.0


async def write(client: Etcd, operations: Sequence[Json]) -> None:
    """Any number of operations, in as many transactions as etcd wants for them."""
    for start in range(0, len(operations), e.MAX_TXN_OPS):
        await client.txn([], operations[start : start + e.MAX_TXN_OPS])


async def read_around(client: Etcd, prefix: str, skipped: str) -> e.RangeResult:
    """Return all keys with a prefix at one revision, but for those with the longer prefix ``skipped``."""
    kvs, revision = list[e.KV](), 0
    for start, end in ((prefix, skipped.encode()), (e.prefix_end(skipped).decode(), e.prefix_end(prefix))):
        while start:
            page = await client.range(start, end, PAGE, revision)
            kvs += page.kvs
            revision = revision or page.revision
            start = kvs[-1].key + "\0" if len(page.kvs) == PAGE else ""
    return e.RangeResult(revision, tuple(kvs))


async def await_change(client: Etcd, prefix: str, revision: int) -> None:
    """Return when a key with the prefix has changed after a revision."""
    async with aclosing(client.watch(prefix, revision + 1)) as batches:
        while not await anext(batches):
            pass


async def follow(client: Etcd, prefix: str, revision: int) -> AsyncIterator[tuple[e.WatchEvent, ...]]:
    """Batches as :meth:`Etcd.watch` gives them, which go on where they stopped when the stream breaks.

    Ends with :class:`Compacted`, or with :class:`ForeignCluster` when it is another etcd or an older state of it.
    """
    delay, broken, generation = 0.2, False, client.cluster.generation
    while True:
        try:
            if broken:
                await client.confirm()
            # A restored etcd would take the revision, and say nothing until it has come as far again.
            if client.cluster.generation != generation:
                raise e.ForeignCluster(f"another registry was accepted since revision {revision} of {prefix}")
            broken = True
            async for batch in client.watch(prefix, revision):
                delay = 0.2
                yield batch
                if batch:  # it has all changes of its revisions
                    revision = batch[-1].revision + 1
        except (e.Compacted, e.ForeignCluster):
            raise
        except e.EtcdError as exc:
            log.info("the watch of %s broke (%s), going on at revision %d", prefix, exc, revision)
            delay = await backoff(delay)


async def probe_watches(get_client: Callable[[], Etcd]) -> None:
    """Make a call now and then while there are watches, for ever. Only that moves them off a member that hangs."""
    while True:
        await asyncio.sleep(PROBE_SECONDS)
        with suppress(e.EtcdError):  # no member answers, so the watches have no better place
            if (client := get_client()).cluster.watches:
                await client.call("/v3/kv/range", {**e.key_range(client.probe), "count_only": True})
