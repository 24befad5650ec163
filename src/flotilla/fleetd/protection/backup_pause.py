# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which services a backup pauses, and in which order machines take their snapshots. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from ...common.unit.name import expand
from ...messages.volumes import overlaps
from ...plan.data import local_mounts
from ...spec import order
from ...spec.deployment import Deployment
from ...store.model import Unit
from ..data.reach import add_dependants


def mounts(deployment: Deployment, unit: Unit, volume: str, only_writable: bool) -> bool:
    """Whether a unit's container has a volume or folder, or a part of it."""
    service = deployment.service(unit.mark("Service"))
    own = (one for one in (local_mounts(service) if service else ()) if not (only_writable and one.read_only))
    return any(overlaps(expand(one.source, unit.name), volume) for one in own)


def choose_paused(deployment: Deployment, units: Sequence[Unit], prepared: Collection[tuple[str, bool]]) -> list[Unit]:
    """Return the units that pause for the last copies of volumes.

    These are their writers, and the readers of one that enters the pool. The services that depend on those would
    answer with errors meanwhile, so they pause too, and their requests wait.

    :param prepared: the name of each volume, and whether it enters the pool
    """
    found = {
        one.mark("Service")
        for one in units
        if any(mounts(deployment, one, name, only_writable=not enters) for name, enters in prepared)
    }
    paused = add_dependants(deployment, found)
    return [one for one in units if one.mark("Service") in paused]


def order_machines(deployment: Deployment, writers: Mapping[str, Iterable[Unit]]) -> list[list[str]]:
    """Return the ids of machines in steps, first those whose services others depend on.

    An application stores an upload before the row that names it. So a database's snapshot has to be the older one.

    :param writers: by machine, the units that write to its data
    """
    levels, steps = order.levels(deployment.services), dict[int, list[str]]()
    for machine, units in sorted(writers.items()):
        own = (levels[one.mark("Service")] for one in units if not one.is_global)
        steps.setdefault(min(own, default=0), []).append(machine)
    return [steps[level] for level in sorted(steps)]
