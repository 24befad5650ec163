# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's job that brings built and loaded images to the machines for which a deployment has not waited."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from functools import partial
from typing import NamedTuple

from ... import etcd as e
from ...common.unit.records import BUILT
from ...messages.machine_calls import FetchImages
from ...messages.machine_requests import ImageFetch, MachineRequest
from ...messages.releases import image_label
from ...store.keys import Keys
from ..cluster.remote_exec import ask_machine, execute
from ..leader.loop import LeaderLoop
from ..leader.records import ClusterRecords

log = logging.getLogger(__name__)

COPIES_AT_ONCE = 4
LOOK_SECONDS = 1.0  # least time between two looks at the registry
RETRY_SECONDS = 60.0


class Copy(NamedTuple):
    """An image that a machine lacks, and the metadata key that says so once it has it."""

    machine: str
    label: str
    fetch: ImageFetch


def missing_copies(registry: ClusterRecords) -> list[Copy]:
    """Return what machines lack of the images that units need, as far as another machine has their label."""
    machines, copies = registry.machines().values(), list[Copy]()
    holders = Counter(key for one in machines for key in one.metadata if key.startswith(BUILT))
    if all(count == len(machines) for count in holders.values()):
        return []
    pinned = {(unit.application, unit.mark("Pinned")) for unit in registry.units.values()}
    names = {image_label(application, name): name for application, name in pinned}
    for label in sorted(names):
        if sources := tuple(one.id for one in machines if label in one.metadata):
            copies += [
                Copy(one.id, label, ImageFetch(names[label], sources)) for one in machines if one.id not in sources
            ]
    return copies


class ImageCopies:
    """Has machines fetch the images of :func:`missing_copies`, and labels them, so that replicas may go there."""

    def __init__(self, leader: LeaderLoop, client: e.Etcd, keys: Keys) -> None:
        self._leader, self._etcd, self._keys = leader, client, keys
        self._retry_at: dict[tuple[str, str], float] = {}
        """For each machine and label whose copy has failed, the time of the next try (monotonic)."""

    async def run(self) -> None:
        """Work until it is cancelled, which the leader does when it stops leading."""
        while True:
            revision, now = self._leader.revision, time.monotonic()
            self._retry_at = {key: moment for key, moment in self._retry_at.items() if moment > now}
            due = [
                one for one in missing_copies(self._leader.records) if (one.machine, one.label) not in self._retry_at
            ]
            await asyncio.gather(*map(self._copy, due[:COPIES_AT_ONCE]))
            if not due and not self._retry_at:
                await self._leader.changed_since(revision)
            await asyncio.sleep(LOOK_SECONDS)

    async def _copy(self, copy: Copy) -> None:
        request = MachineRequest.of(FetchImages((copy.fetch,)))
        report = await ask_machine(partial(execute, self._etcd, self._keys), copy.machine, request)
        error = "; ".join(report.errors) or report.unreachable
        try:
            if not error:
                await e.write(self._etcd, [e.op_put(self._keys.metadata(copy.machine, copy.label), "yes")])
                log.info("machine %s has the image %s now", copy.machine, copy.fetch.name)
                return
        except e.EtcdError as failure:
            error = str(failure)
        log.warning("machine %s lacks the image %s: %s", copy.machine, copy.fetch.name, error)
        self._retry_at[copy.machine, copy.label] = time.monotonic() + RETRY_SECONDS
