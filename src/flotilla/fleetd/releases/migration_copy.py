# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps a snapshot of an application's data from before a release's migrations."""

from __future__ import annotations

import asyncio
import logging
import time

from ...messages.protection import SNAPSHOT
from ...messages.releases import Application, ReleaseStatus
from ...messages.times import time_text
from ...messages.volumes import is_folder
from ..data.kept_copies import plan_for_migration
from ..data.users import Users
from ..data.work import Worker, WorkError, read_current

log = logging.getLogger(__name__)

#: Seconds for which a machine may hold up the release. A snapshot takes about one.
SNAPSHOT_SECONDS = 60.0


async def keep_copy(worker: Worker, history: Application, release: ReleaseStatus) -> str:
    """Keep a copy if the volumes have snapshots, and return how to go back to it, or "". Raises EtcdError.

    A release goes on without one, as it does for an application that has neither standby nor backup.
    """
    records, name = worker.leader.records, history.name
    try:
        deployment = (await read_current(worker.etcd, records, name))[1]
        if not (deployment.backup or any(one.standby for one in deployment.services)):
            return ""
        data = (one for one in Users(records).list_data(name) if one.key in records.volumes and one.used)
        keeping = plan_for_migration(
            records, [one for one in data if not is_folder(one.name)], history, release, time.time()
        )
        if not keeping.new:
            return ""
        async with asyncio.timeout(SNAPSHOT_SECONDS):
            await worker.keep(keeping, SNAPSHOT, name)
    except (WorkError, TimeoutError) as error:
        log.warning("release %d of %s has no copy from before its migrations: %r", release.number, name, error)
        return ""
    first = keeping.new[0]
    command = f"flotilla -p {name} restore --from {first.name}"
    return f"until {time_text(first.kept_until)}, '{command}' brings back the data from before it"
