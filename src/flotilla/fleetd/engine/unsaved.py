# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which replicas must not leave their machine, because their data there are in no backup. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from ...common.backups import BackupState
from ...common.unit.records import KEPT
from ..cluster.model import INACTIVE, Target, Unit
from .snapshot import Snapshot


def replicas(snap: Snapshot) -> Iterator[tuple[Unit, BackupState]]:
    """The replicas that have been stopped on their ``unsaved_on`` without a final backup, in order of names.

    One whose machine was lost while it ran is not among them: that is what ``restore`` is for.
    """
    for name, backup in sorted(snap.backups.items()):
        unit = snap.units.get(name)
        if unit is None or unit.desired == INACTIVE or unit.is_global or name in snap.frozen:
            continue
        if backup.unsaved_on and unit.has_final_backup and _has_stopped_unsaved(name, backup, snap):
            yield unit, backup


def _has_stopped_unsaved(name: str, backup: BackupState, snap: Snapshot) -> bool:
    machine_id, target = backup.unsaved_on, snap.targets.get(name, Target())
    if target.machine:  # it is back there, and stays until a backup or another drain has changed the record
        return target.machine == machine_id and (bool(backup.error) or 0 < target.kept == backup.revision)
    if machine_id not in snap.machines:
        return bool(backup.error)
    return not any((one, name) in snap.states or (one, name) in snap.assigns for one in snap.machines)


def with_followers(name: str, snap: Snapshot) -> set[str]:
    """The names of a unit, of those that have to run beside it, and so on."""
    names = [name]
    for leader in names:
        names += [one.name for one in snap.units.values() if leader in one.needs.peers and one.name not in names]
    return set(names)


def reason(name: str, backup: BackupState, machine: str, why: str, is_present: bool) -> str:
    """What users are told of such a replica. ``why`` completes "the machine ...", as in "is being drained"."""
    hint = f"'fleetctl volumes release {name}' gives up what it has written since its last backup"
    if is_present:
        hint = f"it leaves after its next successful backup or drain; {hint}"
    return f"{KEPT}{machine}, which {why}, because {backup.failure}; {hint}"
