# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Why a unit has not started, and what has to be on its machine before it can. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from ...common.unit.name import is_quadlet
from ...common.unit.option import UnitOption
from ...common.unit.quadlet import pod_of, service_of, triggered
from ...store.model import LAUNCHED, LOADED, Assignment, Unit
from ..host.systemd import Ended
from .local import Local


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


def waits_for_pod(want: Assignment | None, local: Mapping[str, Local], assigned: Mapping[str, Assignment]) -> bool:
    """Whether the pod of a container has yet to be started: systemd would bring up the one of before."""
    pod = pod_of(want.name, want.options) if want else ""
    have, wanted = local.get(pod), assigned.get(pod)
    return wanted is not None and not (have and have.is_copy_of(wanted) and have.job == LAUNCHED)


def why_no_pod(want: Assignment, assigned: Mapping[str, Assignment], errors: Mapping[str, str]) -> str:
    """Return what keeps the pod of a container from being started; "" if it is only late."""
    pod = pod_of(want.name, want.options)
    if assigned[pod].desired == LOADED:
        return f"its pod is stopped: fleetctl start {pod}"
    return f"its pod {pod} does not start: {errors[pod]}" if pod in errors else ""


def awaits(want: Assignment, coming: Iterable[Assignment]) -> bool:
    """Whether a unit's start has to wait for one of the units that are about to be installed.

    systemd refuses a timer whose service it does not have yet, and a Quadlet that requires one it does not have.
    """
    needed = {triggered(want.name, want.options)} - {""}
    needed |= Unit(want.name, want.options).dependencies if is_quadlet(want.name) else set()
    return bool(needed) and any(needed & {one.name, service_of(one.name, one.options)} for one in coming)
