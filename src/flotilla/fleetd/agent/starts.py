# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Why a unit has not started, and what has to be on its machine before it can. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ...common.unit.name import is_quadlet
from ...common.unit.option import UnitOption
from ...common.unit.quadlet import service_of, triggered
from ..cluster.model import Assignment, Unit
from ..host.systemd import Ended


def why_not_started(name: str, ended: Ended, options: Collection[UnitOption]) -> str:
    """For people: why systemd gave up a start before it ran anything of the unit."""
    if ended.result == "failed":
        service = triggered(name, options)
        return f"systemd has not loaded {service}, which it starts: load that on the same machine (MachineOf=)"
    if ended.result == "dependency":
        return f"{ended.culprit or 'a unit'}, which it needs, did not start"
    if ended.result == "assert":
        lines = [f"{o.name}={o.value}" for o in options if o.section == "Unit" and o.name.startswith("Assert")]
        return f"an assertion failed: {', '.join(lines)}"
    return f"systemd gave up its start ({ended.result})"


def awaits(want: Assignment, coming: Iterable[Assignment]) -> bool:
    """Whether a unit's start has to wait for one of the units that are about to be installed.

    systemd refuses a timer whose service it does not have yet, and a Quadlet that requires one it does not have.
    """
    needed = {triggered(want.name, want.options)} - {""}
    needed |= Unit(want.name, want.options).dependencies if is_quadlet(want.name) else set()
    return bool(needed) and any(needed & {one.name, service_of(one.name, one.options)} for one in coming)
