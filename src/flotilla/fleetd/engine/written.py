# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ties a replica to its machine once a container has written to files of its project there. Pure.

The supervisor sees the write, the machine's presence reports it, and the leader makes a record of the volume.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ...common.volumes import Volume, VolumeIndex
from ..cluster.model import Target, Unit


def tie_to_written(
    units: Mapping[str, Unit], targets: Mapping[str, Target], volumes: Mapping[tuple[str, str], Volume]
) -> Mapping[str, Unit]:
    """Return the units, each as if its ``Data=`` also named the recorded volumes of its ``data_if_written``."""
    if not (candidates := [one for one in units.values() if one.data_if_written and one.name in targets]):
        return units
    index, tied = VolumeIndex(volumes.values()), {}
    for unit in candidates:
        needs, own = unit.needs, targets[unit.name].last_machine
        if written := [name for name in unit.data_if_written if index.locate([name], own, own_only=True).machine]:
            is_separate = needs.separate_data or not needs.data
            needs = replace(needs, data=(*needs.data, *written), separate_data=is_separate)
            tied[unit.name] = replace(unit, shared=replace(needs, sticky=True, may_leave_data=False, start_first=False))
    return {**units, **tied}
