# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads what :mod:`...plan.databases` needs to know of a release's databases."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence

from ...messages.machine_requests import MachineReport, MachineRequest
from ...plan import databases
from ...plan.release import Known, ReleasePlan
from ...plan.render.files import ClusterFile
from ...spec.request import ReleaseRequest
from ...spec.service import Service
from .secrets import SecretStore


async def add_database_steps(
    plan: ReleasePlan,
    request: ReleaseRequest,
    known: Known,
    files: Iterable[ClusterFile],
    secrets: SecretStore,
    ask: Callable[[MachineRequest], Awaitable[Sequence[MachineReport]]],
) -> ReleasePlan:
    """Return a plan that changes the passwords and the major versions of its databases, or says why it cannot.

    :param files: those of the request, which may not be stored yet
    """
    pending = {known.versions[file.name]: file.content for file in files if file.name in known.versions}

    async def read(service: Service) -> databases.Server:
        return databases.Server(service, await secrets.read_variables(service, pending))

    changed = await asyncio.to_thread(databases.list_changed, plan, known)
    pairs = [databases.Pair(await read(old), await read(new)) for old, new in changed]
    if question := (upgrades := databases.Upgrades(pairs, request, known)).make_request():
        plan = upgrades.add_to(plan, await ask(question))
    return databases.add_passwords(plan, pairs, request, known)
