# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remembers removed access keys on this machine's disk, and removes them again from a restored etcd."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import asdict, dataclass, replace

from ... import etcd as e
from ...messages.access import AccessList
from ...runtime.state_files import StateFiles
from ...runtime.tasks import wait_at_most
from ...store.keys import Keys
from ...store.model import RecordError
from .store import AccessStore

log = logging.getLogger(__name__)

#: How many removed keys are remembered.
MOST = 5000
#: Seconds between two tries while etcd does not answer, or this machine is frozen.
RETRY_SECONDS = 1.0
#: Seconds after which the list is read again, as a watch may be cut off unnoticed.
REREAD_SECONDS = 60.0


@dataclass(frozen=True)
class KnownKeys:
    """Digests of keys: those that the etcd with this id had last, and those that were removed, the oldest first."""

    cluster_id: int = 0
    valid: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()

    def learn(self, cluster_id: int, access: AccessList) -> KnownKeys:
        """Return what is known after a look at the list. A key that another etcd lacks was not removed by anybody."""
        present = [key.digest for key in access.keys]
        gone = [digest for digest in self.valid if digest not in present and cluster_id == self.cluster_id]
        removed = (*self.removed, *gone)[-MOST:]
        return KnownKeys(cluster_id, tuple(digest for digest in present if digest not in removed), removed)


async def keep_keys_removed(client: e.Etcd, keys: Keys, lasting: StateFiles) -> None:
    """Follow the access list for ever.

    :param lasting: files that outlive a reboot
    """
    store, known = AccessStore(client, keys), lasting.load("keys", KnownKeys) or KnownKeys()
    while True:
        try:
            access, revision = await store.read_with_revision()
            if (learnt := known.learn(client.cluster.id, access)) != known:
                known = learnt
                lasting.keep("keys", asdict(known))
            if returned := [key for key in access.keys if key.digest in known.removed]:
                if await store.write(replace(access, keys=tuple(key for key in access.keys if key not in returned))):
                    names = ", ".join(key.name for key in returned)
                    log.warning("a restore of etcd has brought back removed keys, which are removed again: %s", names)
            else:
                await wait_at_most(REREAD_SECONDS, e.await_change(client, keys.access, revision))
        except (e.EtcdError, RecordError):  # others tell of both
            await asyncio.sleep(RETRY_SECONDS)
