# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which replicas have exited with 0, and stay so on whatever machine they come to. Pure.

systemd knows that only until the unit leaves its machine. So the engine records it, and assigns the unit as done. That
lasts until the unit is stopped, changed or seen running.
"""

from __future__ import annotations

from collections.abc import Iterable

from ..cluster.model import LAUNCHED, Unit, UnitState


def has_exited(unit: Unit, states: Iterable[UnitState], recorded: str) -> bool:
    """Return whether a unit is a replica that has exited with 0, and must not be started.

    :param states: what machines say of it
    :param recorded: the hash with which it is known to have exited, or ""
    """
    if not unit.claims.container or unit.is_job or unit.desired != LAUNCHED:
        return False
    own = [one for one in states if (one.hash, one.job) == (unit.hash, LAUNCHED)]
    if any(one.active == "activating" or one.sub == "running" for one in own):
        return False
    return recorded == unit.hash or any(one.sub == "exited" for one in own)
