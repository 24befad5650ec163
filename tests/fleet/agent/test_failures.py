# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""When an agent restarts a replica that is unhealthy, and when it says that one keeps failing."""

import asyncio

import pytest

from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.agent import failures
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.fleetd.releases.observe import FailureDetector
from flotilla.messages.releases import SECTION
from flotilla.store.model import Assignment, UnitState

pytestmark = pytest.mark.usefixtures("virtual_time")
NAME = "web@1.service"
REPLICA = f"[Service]\nExecStart=/bin/x\n[{SECTION}]\nGroup=shop\n"
UP, RESTING = ActiveState("loaded", "active", "running"), ActiveState("loaded", "activating", "auto-restart")


class Rig:
    def __init__(self, text: str = REPLICA) -> None:
        self.want, self.state = Assignment(NAME, tuple(parse_unit(text)), "launched"), RESTING
        self.restarts: list[UnitState] = []
        self.failures = failures.Failures(lambda _name: self.want, self._restart, lambda _name: None)
        self.see(UP)

    async def _restart(self, _name: str) -> None:
        self.restarts.append(self.told)
        self.see(ActiveState("loaded", "deactivating", "stop"), UP)
        self.failures.on_unhealthy([])

    def see(self, *states: ActiveState) -> UnitState:
        for state in states:
            self.failures.on_state(NAME, self.state, state)
            self.state = state
        return self.told

    @property
    def told(self) -> UnitState:
        return self.failures.add_to(UnitState(NAME, "a", self.want.hash, "loaded", self.state.active, self.state.sub))


def test_a_culprit_is_told_for_as_long_as_the_supervisor_names_it() -> None:
    rig = Rig()
    for names in ([NAME], []):
        rig.failures.on_culprits(names)
        assert rig.told.is_culprit == bool(names)


def test_five_failures_in_a_row_are_told_while_it_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    rig = Rig()
    assert [rig.see(UP, RESTING).keeps_failing for _ in range(5)] == [False] * 4 + [True]
    assert (rig.told.was_stable, rig.see(UP).keeps_failing) == (False, False)
    with monkeypatch.context() as patch:
        patch.setattr(failures, "STABLE", 0.0)
        assert not rig.see(RESTING).keeps_failing
    assert rig.see(*[UP, RESTING] * 4).was_stable
    assert not Rig("[Service]\nExecStart=/bin/x\n").see(*[UP, RESTING] * 9).keeps_failing


@pytest.mark.parametrize(("more", "restarts"), [("", [False, False, True]), ("RestartUnhealthy=false\n", [])])
async def test_an_unhealthy_replica_is_restarted(
    monkeypatch: pytest.MonkeyPatch, more: str, restarts: list[bool]
) -> None:
    monkeypatch.setattr(failures, "RESTART_FIRST", 0.001)
    rig = Rig(REPLICA + more)
    rig.failures.on_unhealthy([NAME])
    rig.failures.on_unhealthy([])  # it has recovered in time
    for _ in range(3):
        rig.failures.on_unhealthy([NAME])
        await asyncio.sleep(0.2)
    rig.failures.on_unhealthy([])
    assert [one.keeps_failing for one in rig.restarts if one.unhealthy] == restarts
    assert not rig.told.unhealthy


def test_an_end_that_the_supervisor_has_noted_as_planned_is_no_crash(monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    monkeypatch.setattr(failures, "PLANNED_ENDS", tmp_path)
    rig = Rig()
    detector = FailureDetector([rig.told])
    for number in range(2 * failures.MOST_FAILURES):
        (tmp_path / NAME).write_text(str(number))
        state = rig.see(UP, RESTING)
        assert (state.keeps_failing, state.crashes, detector.detect([state])) == (False, 0, [])
    assert detector.detect([state := rig.see(UP, RESTING)]) == [(state, 1)], "a note counts once"
