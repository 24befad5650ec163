# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the end of an application or of a host name leaves in etcd, and for how long."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress

from ... import etcd as e
from ...common.network import ApplicationNetwork, certificate_file
from ...messages.releases import Application, Release, ReleaseStatus, certificates_group
from ...spec.proxy import read_expiry
from ...store.files import FileError, name_secrets_file
from ...store.model import RecordError, decode_all, encode_record
from ..data.users import Users
from ..leader.loop import LeaderLoop
from ..leader.records import ClusterRecords
from . import history, space
from .store import ReleaseStore

log = logging.getLogger(__name__)

EXPIRY_SECONDS = 3600.0  # between two looks for histories that are too old


def list_late_copies(
    records: ClusterRecords, application: str, removed: Collection[tuple[str, str]]
) -> list[tuple[str, str]]:
    """Return the keys of the copies of removed volumes that the client could not list, and that no unit uses.

    The stop of the services may have emptied a volume, whose full copy is then kept. And a machine that has returned
    after a failover sets its data aside, at the latest when their volume is removed.
    """
    users, gone = Users(records), {name for machine, name in removed if (machine, name) not in records.volumes}
    copies = (one for one in records.volumes.values() if one.application == application and one.copy_of in gone)
    return [one.key for one in copies if one.key not in removed and not users.list_all_users(one)]


async def clear(
    store: ReleaseStore,
    application: Application,
    status: ReleaseStatus,
    keeps_history: bool,
    write: Callable[[Sequence[e.Json]], Awaitable[int]],
) -> list[e.Json]:
    """Remove what goes with an application whose units are gone, and return the operations that end it.

    Those belong into the transaction that removes its record: a client takes that for the end, and a next leader would
    find the files by it.
    """
    keys, name = store.keys, application.name
    own = keys.release(name, status.number)
    empty = e.op_put(own, encode_record(Release(removes=True, remove_history=not keeps_history)))
    if keeps_history:
        await store.prune(name)
        left = history.with_removal(application, status, int(time.time()))
        return [empty, e.op_put(keys.removed(name), encode_record(left))]
    earlier = (keys.release(name, other.number) for other in application.releases if other.number != status.number)
    await write([empty, *map(e.op_delete, earlier)])
    await store.prune(name, certificates=True)
    secrets = [keys.file(name_secrets_file(name))] if application.clone else []  # as its data
    return [*map(e.op_delete, (own, *secrets))]


async def _remove_expired_certificates(leader: LeaderLoop, store: ReleaseStore) -> None:
    """Remove the applications' certificates that have expired, and that no route serves."""
    keys, etcd = store.keys, store.etcd
    networks = decode_all(ApplicationNetwork, keys.network(), (await etcd.prefix(keys.network())).kvs)
    removed = (kv.key.removeprefix(keys.removed()) for kv in (await etcd.prefix(keys.removed(), keys_only=True)).kvs)
    for name in {*leader.records.applications, *removed}:
        routes = networks.get(name, ApplicationNetwork()).routes
        served = {certificate_file(route.host) for route in routes if route.tls}
        group = f"{certificates_group(name)}/"
        for kv in (await etcd.prefix(keys.file(group))).kvs:
            if (file := kv.key.removeprefix(keys.file(group))).endswith(".pem") and file not in served:
                with suppress(FileError, ValueError):  # what cannot be read goes with the history
                    if read_expiry(store.files.cipher.open(group + file, kv.value).content).timestamp() < time.time():
                        await etcd.txn([leader.guard, e.if_mod(kv.key, kv.mod)], [e.op_delete(kv.key)])


async def expire_histories(leader: LeaderLoop, store: ReleaseStore) -> None:
    """Forget removed applications, unused certificates and pieces when their time is over, until this is cancelled."""
    while True:
        await asyncio.sleep(EXPIRY_SECONDS)
        try:
            await store.forget_expired(leader.guard)
            await _remove_expired_certificates(leader, store)
            await store.files.remove_abandoned(time.time() - space.ABANDONED_SECONDS)
        except (e.EtcdError, RecordError) as error:
            log.warning("expired histories and certificates stay for now: %s", error)
