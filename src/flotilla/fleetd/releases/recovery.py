# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The leader's job that ends the failed verdict of a running release once its network and addresses work again."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Iterable
from dataclasses import replace

from ...messages.machine_requests import MachineReport, MachineRequest
from ...messages.releases import DEPLOYED, Application
from ..cluster.remote_exec import ask_machine
from ..leader.loop import LeaderLoop
from .history import with_status
from .judgement import judge
from .observe import with_names
from .rollout import Machines
from .store import ReleaseStore
from .watch import Watch

log = logging.getLogger(__name__)

RETRY_SECONDS = 60.0


class Recovery:
    """Gathers the evidence again, as a deployment without changes would. It rolls nothing back."""

    def __init__(self, leader: LeaderLoop, store: ReleaseStore, machines: Machines) -> None:
        self._leader, self._store, self._machines = leader, store, machines

    async def run(self) -> None:
        """Work until it is cancelled, which the leader does when it stops leading."""
        while True:
            await asyncio.sleep(RETRY_SECONDS)
            for application in list(self._leader.records.applications.values()):
                try:
                    await self._judge_again(application)
                except Exception:  # one application must not keep the verdicts of all others
                    log.exception("verdict on %s", application.name)

    async def _judge_again(self, application: Application) -> None:
        status = application.latest
        if not (status and status.state == DEPLOYED and status.verdict.has_failed):
            return
        if (release := await self._store.release(application.name, status.number)) is None:
            return
        silent = list[MachineReport]()

        async def ask(machines: Iterable[str], request: MachineRequest) -> dict[str, MachineReport]:
            ids = sorted(machines)
            reports = await asyncio.gather(*(ask_machine(self._machines.execute, one, request) for one in ids))
            silent.extend(report for report in reports if report.failure)
            return dict(zip(ids, reports, strict=True))

        evidence = await Watch(self._leader, ask, self._machines.open_stream, application, status, release).gather()
        # a machine that does not answer shows no fault, and no cure either
        if (verdict := judge(evidence, time.time())).has_failed or silent:
            return
        verdict = replace(verdict, evidence=with_names(self._leader.records, verdict.evidence))
        status = replace(status, verdict=verdict, addresses=tuple(evidence.addresses))
        await self._store.write(with_status(application, status), guards=[self._leader.guard])
