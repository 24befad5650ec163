# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells this cluster's backups from those of another one that uses the same repository.

A cluster has a random id in etcd from its first backup on. Older backups name none, and a cluster that is rebuilt from
an older snapshot of etcd gets another. The random ids of their volumes tell that those backups are its own.
"""

from __future__ import annotations

import secrets
from collections.abc import Collection
from dataclasses import replace

from ... import etcd as e
from ...messages.protection import Backup, BackupList
from ...messages.volumes import Volume
from ...store.keys import Keys


async def read_id(client: e.Etcd, keys: Keys) -> str:
    """Return the cluster's id; "" before its first backup."""
    kv = await client.get(keys.cluster)
    return kv.value.decode() if kv else ""


async def ensure_id(client: e.Etcd, keys: Keys) -> str:
    """Return the cluster's id, which is made if it has none."""
    while not (cluster := await read_id(client, keys)):
        await client.txn([e.if_mod(keys.cluster, 0)], [e.op_put(keys.cluster, secrets.token_hex(8))])
    return cluster


def mark_owners(listing: BackupList, cluster: str, volumes: Collection[Volume]) -> BackupList:
    """Return a list in which each backup says whether it is this cluster's, as far as that is known. Pure."""

    def mark(backup: Backup) -> Backup:
        if any(map(backup.has, volumes)):
            return replace(backup, is_own=True)
        return replace(backup, is_own=backup.cluster == cluster if backup.cluster else None)

    return replace(listing, backups=tuple(map(mark, listing.backups)))
