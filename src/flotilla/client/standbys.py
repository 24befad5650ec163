# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Waits for fleetd's verdicts on standbys, after a release, a restore or a drain. It judges nothing itself."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Sequence

from ..messages.errors import CtlError
from ..messages.verdict import Verdict
from ..messages.volumes import STANDBY_RETRY, StandbyStatus, VolumeStatus


class NoStandbyError(CtlError):
    """An application runs without the standby that it asks for."""


def find_standbys(
    statuses: Sequence[VolumeStatus], application: str = "", machines: Collection[str] = ()
) -> dict[str, StandbyStatus]:
    """Return by name the standby of an application, and of those with data or a copy on machines with these ids."""
    names = {application, *(status.volume.application for status in statuses if status.volume.machine in machines)}
    used = (status for status in statuses if status.units and status.volume.application in names)
    return {
        status.volume.application: status.standby
        for status in used
        if status.standby and status.standby.verdict != Verdict()
    }


def _list_warnings(name: str, standby: StandbyStatus) -> list[str]:
    doubt = "" if standby.verdict.is_proved else standby.verdict.evidence
    return [f"{name}: {text}" for text in (doubt, standby.error, standby.warning) if text]


def await_standbys(
    read: Callable[[], dict[str, StandbyStatus]], note: Callable[[str], None], seconds: float = math.inf
) -> list[str]:
    """Return a sentence for each standby that is not proved or has a flaw, once the leader has no more work on any.

    :param read: returns them as :func:`find_standbys` does
    :param note: is told that this waits
    :raises NoStandbyError: if the leader keeps failing at one, or the time is over
    """
    begun, pause, looks = time.monotonic(), 0.2, 0
    give_up_at: dict[str, float] = {}
    while True:
        standbys, now = read(), time.monotonic()
        waiting = {
            name: standby for name, standby in standbys.items() if standby.verdict.has_failed or standby.is_pending
        }
        if not waiting:
            return [text for pair in standbys.items() for text in _list_warnings(*pair)]
        earlier, give_up_at = give_up_at, {}
        for name, standby in waiting.items():
            if problem := standby.error if standby.is_pending else standby.verdict.evidence:
                # An error that comes while this waits is that of a new try. Any other may be from before a repair.
                is_fresh = looks and standby.is_pending
                give_up_at[name] = earlier.get(name, now if is_fresh else now + STANDBY_RETRY + 5)
                if now >= give_up_at[name]:
                    raise NoStandbyError(f"{name} runs, but {problem}")
        if now > begun + seconds:
            raise NoStandbyError(f"the standby copy of {min(waiting)} is still being made: raise timeout")
        if not looks:
            note("Waiting for the standby copy; the cluster goes on with it if you press Ctrl-C")
        looks += 1
        time.sleep(pause := min(1.5 * pause, 3.0))
