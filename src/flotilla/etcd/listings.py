# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads all keys below some prefixes, but fetches and decodes only those that have changed since the last time.

Each read asks etcd, so it is as fresh as a whole one, and nothing runs between two of them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

from . import messages as e
from .client import Etcd

__all__ = ["read_decoded"]

T = TypeVar("T")
Decode = Callable[[e.KV], Any]


class _Listing(NamedTuple):
    """The decoded values below a prefix at a revision, in the order of their keys. Readers share it."""

    generation: int
    revision: int
    values: Mapping[str, Any]


async def _recall(client: Etcd, prefix: str, decode: Decode) -> _Listing:
    """Return the last listing of a prefix, or a first one."""
    known: _Listing | None = client.cluster.listings.get((prefix, decode))
    if known and known.generation == client.cluster.generation:
        return known
    generation, whole = client.cluster.generation, await client.prefix(prefix)
    return _Listing(generation, whole.revision, {kv.key: decode(kv) for kv in whole.kvs})


def _op_get(prefix: str, **options: object) -> e.Json:
    return {"requestRange": {**e.key_range(prefix, e.prefix_end(prefix)), **options}}


async def _update(
    client: Etcd, known: Mapping[str, _Listing], decode: Decode, shrunk: Collection[str] = ()
) -> dict[str, _Listing]:
    """Return the listings at one new revision. ``shrunk`` are the prefixes that are known to have lost keys."""
    reads = [_op_get(prefix, min_mod_revision=str(one.revision + 1)) for prefix, one in known.items()]
    reads += [_op_get(prefix, keys_only=True) for prefix in shrunk]
    # A restore that raises the revision brings back older values, and shows only in that it compacts all before.
    oldest = min(one.revision for one in known.values())
    reads.append({"requestRange": {**e.key_range(min(known)), "revision": str(oldest), "count_only": True}})
    result, updated = await client.txn([], reads), {}
    present = dict(zip(shrunk, result.ranges[len(known) :], strict=False))
    for (prefix, old), changed in zip(known.items(), result.ranges, strict=False):
        values = {**old.values, **{kv.key: decode(kv) for kv in changed}} if changed else old.values
        if prefix in present:
            values = {kv.key: values[kv.key] for kv in present[prefix]}
        elif len(values) > len(old.values):
            values = dict(sorted(values.items()))
        updated[prefix] = _Listing(old.generation, result.revision, values)
    counts = zip(updated.items(), result.counts, strict=False)
    if more := [prefix for (prefix, one), count in counts if len(one.values) != count and prefix not in shrunk]:
        return await _update(client, updated, decode, [*shrunk, *more])
    return updated


async def read_decoded(client: Etcd, prefixes: Sequence[str], decode: Callable[[e.KV], T]) -> tuple[list[T], int]:
    """Return what ``decode`` makes of each key below the prefixes, and the one revision at which they were read.

    The results are kept with the client's cluster, by prefix and ``decode``, so nobody may change them.
    """
    kept = client.cluster.listings
    try:
        listings = await _update(client, {one: await _recall(client, one, decode) for one in prefixes}, decode)
    except e.EtcdError as error:
        if error.code != e.COMPACTED:
            raise
        kept.clear()
        listings = await _update(client, {one: await _recall(client, one, decode) for one in prefixes}, decode)
    kept.update(((prefix, decode), one) for prefix, one in listings.items())
    return [value for one in listings.values() for value in one.values.values()], listings[prefixes[0]].revision
