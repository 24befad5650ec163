# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What goes to etcd's JSON gateway and comes back: operations and compares of transactions, records, errors.

The gateway wants bytes in base64 and 64-bit integers as strings, and leaves out zero values.
"""

from __future__ import annotations

import base64
from dataclasses import dataclass
from typing import Any

MAX_TXN_OPS = 128
MAX_TXN_BYTES = 2**18
"""Bytes of values that are written together. etcd takes 1.5 MiB, which on a busy machine would often be late."""

# gRPC codes
INVALID = 3
NOT_FOUND = 5
FORBIDDEN = 7
EXHAUSTED = 8
PRECONDITION = 9
COMPACTED = 11
UNAVAILABLE = 14
UNAUTHENTICATED = 16
RETRY_ELSEWHERE = {4, EXHAUSTED, UNAVAILABLE}
"""Codes after which another member may answer: deadline exceeded, resource exhausted, unavailable."""

Json = dict[str, Any]


class EtcdError(Exception):
    """etcd did not do what was asked; the text names the endpoint and what it said. ``code`` is the gRPC code or -1."""

    def __init__(self, message: str, code: int = -1) -> None:
        super().__init__(message)
        self.code = code


class Unreachable(EtcdError):
    """No endpoint answered in time. A write may or may not have happened. ``late``: an endpoint was silent."""

    late = False


class TooLarge(EtcdError):
    """An answer is longer than the client reads. A write has happened all the same."""


class Compacted(EtcdError):
    """The revision that a watch wanted to start from is gone: list again."""


class ForeignCluster(EtcdError):
    """Answers come from another cluster, or from an older state of this one. Nothing may be concluded from them.

    Nor may it be written to: writes would bring an older state to the revision that was seen, and make it look right.
    """


@dataclass(frozen=True)
class KV:
    key: str
    value: bytes
    create: int
    mod: int
    lease: int = 0


@dataclass(frozen=True)
class RangeResult:
    revision: int
    kvs: tuple[KV, ...]


@dataclass(frozen=True)
class TxnResult:
    succeeded: bool
    revision: int
    ranges: tuple[tuple[KV, ...], ...]
    deleted: int
    """Keys removed by all delete operations together."""
    counts: tuple[int, ...] = ()
    """How many keys each of the ranges has, with those that a filter has left out."""


@dataclass(frozen=True)
class Status:
    """What a member says of itself; bytes of its database, and of these the ones that hold something."""

    version: str
    size: int
    in_use: int
    quota: int
    """How large its database may become, in bytes; 0: not told."""
    member: int = 0
    leader: int = 0
    """The ids of this member and of its leader."""


@dataclass(frozen=True)
class WatchEvent:
    key: str
    kv: KV | None
    """None when the key was deleted (or its lease ended)."""
    revision: int


def b64(text: str | bytes) -> str:
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def prefix_end(prefix: str) -> bytes:
    """The first key after all keys with this (non-empty) prefix; UTF-8 has no byte 0xFF, so the last one can grow."""
    raw = bytearray(prefix.encode())
    raw[-1] += 1
    return bytes(raw)


def key_range(key: str, end: bytes = b"") -> Json:
    """One key, or all from it up to ``end``."""
    return {"key": b64(key), "range_end": b64(end)} if end else {"key": b64(key)}


def op_put(key: str, value: str | bytes, lease: int = 0) -> Json:
    request: Json = {"key": b64(key), "value": b64(value)}
    if lease:
        request["lease"] = str(lease)
    return {"requestPut": request}


def op_delete(key: str, end: bytes = b"") -> Json:
    return {"requestDeleteRange": key_range(key, end)}


def op_get(key: str, end: bytes = b"") -> Json:
    return {"requestRange": key_range(key, end)}


def if_mod(key: str, revision: int) -> Json:
    """The key was last written at this revision; 0: the key does not exist."""
    return {"key": b64(key), "target": "MOD", "result": "EQUAL", "modRevision": str(revision)}


def if_unchanged_since(prefix: str, revision: int) -> Json:
    """No key below the prefix was written after this revision."""
    return {
        **key_range(prefix, prefix_end(prefix)),
        "target": "MOD",
        "result": "LESS",
        "modRevision": str(revision + 1),
    }


def if_create(key: str, revision: int) -> Json:
    """The key was created at this revision; 0: the key does not exist."""
    return {"key": b64(key), "target": "CREATE", "result": "EQUAL", "createRevision": str(revision)}


def kv_of(raw: Json) -> KV:
    """A key as the gateway gives it."""
    return KV(
        key=base64.b64decode(raw["key"]).decode("utf-8", "surrogateescape"),
        value=base64.b64decode(raw.get("value", "")),
        create=int(raw.get("create_revision", 0)),
        mod=int(raw.get("mod_revision", 0)),
        lease=int(raw.get("lease", 0)),
    )


def txn_result_of(answer: Json) -> TxnResult:
    """The answer to a transaction as the gateway gives it."""
    responses = answer.get("responses", ())
    ranges = [one["response_range"] for one in responses if "response_range" in one]
    return TxnResult(
        bool(answer.get("succeeded", False)),
        int(answer["header"]["revision"]),
        tuple(tuple(map(kv_of, one.get("kvs", ()))) for one in ranges),
        sum(int(one.get("response_delete_range", {}).get("deleted", 0)) for one in responses),
        tuple(int(one.get("count", 0)) for one in ranges),
    )


def event_of(raw: Json) -> WatchEvent:
    """A change as a watch gives it."""
    kv = kv_of(raw["kv"])
    return WatchEvent(kv.key, None if raw.get("type") == "DELETE" else kv, kv.mod)
