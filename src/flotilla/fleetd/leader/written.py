# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ties a replica to its machine once a container has written to files of its project there. Pure.

The supervisor sees the write, the machine's presence reports it, and the leader makes a record of the volume.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from ...messages.volumes import Volume, VolumeIndex
from ...store.model import Target, Unit


def _tie(unit: Unit, names: Sequence[str], is_separate: bool) -> Unit:
    needs = replace(unit.needs, data=(*unit.needs.data, *names), separate_data=is_separate)
    return replace(unit, shared=replace(needs, sticky=True, may_leave_data=False, start_first=False))


def tie_to_written(
    units: Mapping[str, Unit], targets: Mapping[str, Target], volumes: Mapping[tuple[str, str], Volume]
) -> Mapping[str, Unit]:
    """Return the units, each as if its ``Data=`` also named the recorded volumes of its ``data_if_written``.

    Replicas that share them all go to the machine of the first write. Of the others, a unit that has never run, as
    after a scale to 0 or a rollback, gets those that no other unit has.
    """
    if not (candidates := sorted(name for name, one in units.items() if one.data_if_written)):
        return units
    index, tied, new, taken = VolumeIndex(volumes.values()), {}, [], set[str]()
    for unit in (units[name] for name in candidates):
        own = targets.get(unit.name, Target()).last_machine
        shared = [name for name in unit.data_if_written if unit.mark("SharedIfWritten") and index.named(name)]
        if index.locate(shared, own, application=unit.application).machine:
            tied[unit.name] = _tie(unit, shared, is_separate=False)
        elif not own:
            new.append(unit)
        elif written := [name for name in unit.data_if_written if index.locate([name], own, own_only=True).machine]:
            tied[unit.name] = _tie(unit, written, unit.needs.separate_data or not unit.needs.data)
            taken.update(written)
    for unit in new:
        left = [name for name in unit.data_if_written if name not in taken and index.named(name)]
        if index.locate(left, application=unit.application).machine:
            tied[unit.name] = _tie(unit, left, unit.needs.separate_data)
            taken.update(left)
    return {**units, **tied}
