# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ends a takeover from docker compose with its release: the old containers go, or run again."""

from __future__ import annotations

from ...messages.machine_calls import RemoveContainers, RestoreContainers
from ...messages.machine_requests import MachineRequest
from ...messages.takeover import Takeover
from ..data.users import RefusedError
from ..data.volume_store import VolumeStore
from ..data.work import Worker, WorkError


async def finish(worker: Worker, takeover: Takeover) -> list[str]:
    """Remove the stopped containers. Returns a sentence if they are left."""
    why = (await worker.ask(takeover.machine, MachineRequest.of(RemoveContainers(takeover.containers)))).failure
    text = f"docker compose's stopped containers are left on {takeover.host} ({why}): remove them with 'docker rm'"
    return [text] if why else []


async def undo(worker: Worker, takeover: Takeover) -> str:
    """Remove the copies, and start the containers again. Returns what has become of them. Raises EtcdError."""
    store = VolumeStore(worker.etcd, worker.leader.keys, worker.ask)
    try:
        for _source, name in takeover.copies:
            await store.remove(takeover.machine, name)
        call = RestoreContainers(takeover.containers, takeover.running)
        why = (await worker.ask(takeover.machine, MachineRequest.of(call))).failure
    except (RefusedError, WorkError) as error:
        why = str(error)
    return takeover.describe_return(why)
