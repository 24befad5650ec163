# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What keeps a replica's volumes from being restored in place, for the command and for volume_restore.yml."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ..common.unit.name import name_timer
from ..common.unit.records import HAS_RUN, Unit, UnitState
from ..common.volumes import VolumeStatus, overlaps
from .applications import Cluster
from .session import Session


def find_other_writers(saver: str, statuses: Sequence[VolumeStatus]) -> dict[str, str]:
    """Map each other unit that writes to a volume of ``saver`` to that volume, given the volumes of one machine."""
    own = [one.volume.name for one in statuses if saver in (one.saved_by, *one.writers)]
    shared = (one for one in statuses if any(overlaps(one.volume.name, name) for name in own))
    return {unit: one.volume.name for one in shared for unit in one.writers if unit != saver}


def _may_run(name: str, units: Mapping[str, Unit], states: Iterable[UnitState]) -> bool:
    """Whether a unit runs, or may be started at any moment by fleet or by its timer."""
    starters = (units[one] for one in (name, name_timer(name)) if one in units)
    return any(one.desired_state == "launched" and one.reason != HAS_RUN for one in starters) or any(
        one.name == name and one.active not in ("inactive", "failed") for one in states
    )


def judge_restore(session: Session, saver: str, machine: str) -> str:
    """Return why the volumes of a replica must not be replaced now on the machine with this id, or "".

    A restore replaces all of them and stops only that replica, so another writer would write to deleted files.
    """
    here = [one for one in Cluster(session).volume_statuses() if one.volume.machine == machine]
    if not (writers := find_other_writers(saver, here)):
        return ""
    units = session.client.units_named({*writers, *map(name_timer, writers)})
    states = session.client.states_named(set(writers))
    running = [f"{name} writes to {volume} too" for name, volume in writers.items() if _may_run(name, units, states)]
    hint = "first stop that with 'flotilla stop', and let a running job end"
    return f"a restore replaces all volumes of {saver}, and {', '.join(running)}: {hint}" if running else ""
