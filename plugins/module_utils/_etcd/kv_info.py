# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Reads keys of etcd, for people and playbooks."""

from __future__ import annotations

import base64
import typing as t

from .._http_errors import OptionError
from .client import EtcdClient, KeyValue
from .kv_entries import encoded, text_or_base64


def query(
    client: EtcdClient, *, keys: t.Sequence[str], prefixes: t.Sequence[str], keys_only: bool, limit: int
) -> dict[str, t.Any]:
    """What the info module returns: keys and all keys below prefixes, each once.

    :param limit: greatest number of keys for each prefix, 0 for all
    """
    if limit < 0:
        raise OptionError(f"limit is {limit}; give 0 for all keys, or a number greater than 0")
    for option, names in (("keys", keys), ("prefixes", prefixes)):
        if "" in names:
            raise OptionError(f"{option} has an empty entry; give a non-empty string")
    by_key: dict[bytes, KeyValue] = {}
    named = [encoded("keys", "key", key) for key in dict.fromkeys(keys)]
    # Values are read in any case: asked for keys only, etcd 3.7 leaves out their leases, too.
    single, revision = client.read_keys(named)
    for kv in single.values():
        if kv is not None:
            by_key[kv.key] = kv
    totals: dict[bytes, int] = {}
    for prefix in [encoded("prefixes", "prefix", prefix) for prefix in dict.fromkeys(prefixes)]:
        result = client.read_prefix(prefix, limit=limit)
        revision = revision or result.revision
        totals[prefix] = result.total
        by_key.update((kv.key, kv) for kv in result.kvs)
    answer: dict[str, t.Any] = {
        "kvs": [_described(by_key[key], keys_only) for key in sorted(by_key)],
        "count": _count([key for key in named if single[key] is not None], totals),
        "revision": revision,
    }
    if not keys_only:
        answer["data"] = {item["key"]: item["value"] for item in answer["kvs"] if item["value"] is not None}
    return answer


def _count(keys: t.Sequence[bytes], totals: t.Mapping[bytes, int]) -> int:
    """How many keys there are, each once: those that were read by name, and all below prefixes."""
    outer = tuple(
        prefix for prefix in totals if not any(prefix != other and prefix.startswith(other) for other in totals)
    )
    return sum(totals[prefix] for prefix in outer) + sum(not key.startswith(outer) for key in keys)


def _described(kv: KeyValue, keys_only: bool) -> dict[str, t.Any]:
    item: dict[str, t.Any] = {
        "key": text_or_base64(kv.key),
        "create_revision": kv.create_revision,
        "mod_revision": kv.mod_revision,
        "version": kv.version,
        "lease": kv.lease,
    }
    if not keys_only:
        try:
            item["value"] = kv.value.decode("utf-8")
        except UnicodeDecodeError:
            item["value"] = None
            item["value_base64"] = base64.b64encode(kv.value).decode("ascii")
    return item
