# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Restarts unhealthy replicas, and counts the failures of replicas, so that the leader can try them elsewhere."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass, replace
from pathlib import Path

from ...common.layout import RUNTIME, WORKER_ENDS
from ...common.unit.file import runs_once
from ...store.model import LAUNCHED, Assignment, Unit, UnitState
from ..host.systemd import ActiveState, SystemdError

log = logging.getLogger(__name__)

#: Failures in a row after which a replica keeps failing. A restart for its health counts twice, as it takes longer.
MOST_FAILURES = 5
#: Seconds for which a replica has to run until its failures are forgotten.
STABLE = 600.0
#: Seconds for which a replica is unhealthy until it is restarted; they double with each restart in a row.
RESTART_FIRST, RESTART_MOST = 10.0, 300.0
#: The supervisor's notes of workers that have ended with 0, each with another content.
PLANNED_ENDS = Path(RUNTIME, WORKER_ENDS)
#: Is reported in place of systemd's auto-restart after such an end, as everybody takes that state for a failure.
RESTART_WAIT = "restart-wait"


def _read_planned_end(name: str) -> str:
    try:
        return (PLANNED_ENDS / name).read_text("ascii", "replace")
    except OSError:
        return ""


@dataclass
class _History:
    """Of one content of a unit. ``up_since`` is monotonic, and None while the unit is down."""

    hash: str
    up_since: float | None = None
    failures: int = 0
    restarts: int = 0
    crashes: int = 0
    """Unlike ``failures`` they are never forgotten, so that who reads two states knows of all between them."""
    was_stable: bool = False
    is_restarting: bool = False
    planned_end: str = ""
    """The last note of one that was counted."""
    is_end_planned: bool = False

    def forget_if_stable(self) -> None:
        if self.up_since is not None and time.monotonic() > self.up_since + STABLE:
            self.failures, self.restarts, self.was_stable = 0, 0, True


class Failures:
    """Looks after the units of applications that run all the time.

    :param wanted: returns what this machine is to make of a unit
    :param restart: restarts a unit, and raises SystemdError if it must not
    :param changed: is called with a unit of which there is something else to tell
    """

    def __init__(
        self,
        wanted: Callable[[str], Assignment | None],
        restart: Callable[[str], Awaitable[None]],
        changed: Callable[[str], None],
    ) -> None:
        self._wanted, self._restart, self._changed = wanted, restart, changed
        self._histories: dict[str, _History] = {}
        self._restarts: dict[str, asyncio.Task[None]] = {}
        self._culprits: set[str] = set()

    def _history(self, name: str) -> _History | None:
        want = self._wanted(name)
        if want is None or want.desired != LAUNCHED:
            self.forget(name)
        elif name not in self._histories or self._histories[name].hash != want.hash:
            self.forget(name)
            if Unit(name, want.options).application and not runs_once(want.options):
                self._histories[name] = _History(want.hash)
        return self._histories.get(name)

    def forget(self, name: str) -> None:
        self._histories.pop(name, None)

    def on_state(self, name: str, old: ActiveState, new: ActiveState) -> None:
        if (history := self._history(name)) is None:
            return
        if new.active in ("active", "reloading"):
            history.is_restarting = history.is_restarting and old.active == new.active
            history.up_since = history.up_since or time.monotonic()
            return
        history.forget_if_stable()
        history.up_since = None
        if new.sub.startswith("auto-restart") and not old.sub.startswith("auto-restart"):
            note = _read_planned_end(name)
            history.is_end_planned = note not in ("", history.planned_end)
            if history.is_end_planned:  # it has done its work, so it does not keep failing either
                history.planned_end, history.failures = note, 0
            else:
                history.failures += 1
                history.crashes += 1

    def add_to(self, state: UnitState) -> UnitState:
        """Return a unit's state with how it has fared."""
        if (history := self._histories.get(state.name)) is None or history.hash != state.hash:
            return state
        keeps_failing = history.failures >= MOST_FAILURES and (history.up_since is None or history.is_restarting)
        return replace(
            state,
            sub=RESTART_WAIT if history.is_end_planned and state.sub.startswith("auto-restart") else state.sub,
            unhealthy=history.is_restarting,
            keeps_failing=keeps_failing,
            was_stable=keeps_failing and history.was_stable,
            crashes=history.crashes,
            is_culprit=state.name in self._culprits,
        )

    def on_culprits(self, names: Collection[str]) -> None:
        """These units were killed for harming this machine, and no others."""
        changed, self._culprits = self._culprits.symmetric_difference(names), set(names)
        for name in changed:
            self._changed(name)

    def on_unhealthy(self, names: Collection[str]) -> None:
        """These units are unhealthy now, and no others."""
        for name in self._restarts.keys() - names:
            self._restarts.pop(name).cancel()
        for name in (one for one in names if one not in self._restarts or self._restarts[one].done()):
            self._restarts[name] = asyncio.create_task(self._restart_while_unhealthy(name))

    async def _restart_while_unhealthy(self, name: str) -> None:
        while history := self._history(name):
            history.forget_if_stable()
            await asyncio.sleep(min(RESTART_FIRST * 2 ** min(history.restarts, 10), RESTART_MOST))
            want = self._wanted(name)
            # one that is being updated gets a new container anyway
            if history is not self._history(name) or not want or Unit(name, want.options).mark("RestartUnhealthy"):
                continue
            log.warning("unit %s is unhealthy, and is restarted", name)
            history.forget_if_stable()
            history.failures, history.restarts, history.up_since = history.failures + 2, history.restarts + 1, None
            history.is_restarting = True
            self._changed(name)
            await asyncio.shield(self._try_restart(name, history))

    async def _try_restart(self, name: str, history: _History) -> None:
        try:
            await self._restart(name)
        except SystemdError as error:
            log.warning("unit %s is not restarted: %s", name, error)
            history.is_restarting = False
            self._changed(name)
