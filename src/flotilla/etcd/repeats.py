# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells whether a transaction was refused only because an earlier try of it was applied.

A member that answers too late may still apply a write. The try at the next member then fails on that very write.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from . import messages as e
from .messages import Json

#: Makes a transaction of compares and operations.
Transact = Callable[[Sequence[Json], Sequence[Json]], Awaitable[e.TxnResult]]


def _is_written(put: Json, kvs: Sequence[e.KV]) -> bool:
    return bool(kvs) and (e.b64(kvs[0].value), kvs[0].lease) == (put["value"], int(put.get("lease", 0)))


def _holds(compare: Json, kvs: Sequence[e.KV]) -> bool:
    """Return what etcd makes of one of the compares of :mod:`.messages`, for the keys in its range."""
    if compare["target"] == "CREATE":
        return (kvs[0].create if kvs else 0) == int(compare["createRevision"])
    found, wanted = max((kv.mod for kv in kvs), default=0), int(compare["modRevision"])
    return found < wanted if compare["result"] == "LESS" else found == wanted


async def find_applied(transact: Transact, compares: Sequence[Json], success: Sequence[Json], since: int) -> int:
    """Return the revision after ``since`` that has made a transaction's puts while its compares held; else 0.

    One without a put leaves nothing to know it by, and one that reads has results that are lost.
    """
    puts = [one["requestPut"] for one in success if "requestPut" in one]
    if not puts or any("requestRange" in one for one in success):
        return 0
    stored = (await transact([], [{"requestRange": {"key": put["key"]}} for put in puts])).ranges
    if not all(map(_is_written, puts, stored)):
        return 0
    revision, *others = {kvs[0].mod for kvs in stored}
    if others or revision <= since:
        return 0
    past = {"revision": str(revision - 1), "keys_only": True}
    reads = [{"requestRange": {end: one[end] for end in ("key", "range_end") if end in one} | past} for one in compares]
    return revision if all(map(_holds, compares, (await transact([], reads)).ranges)) else 0
