# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Chooses the release that a rollback returns to. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from ..messages.releases import DEPLOYED, MONITORING, ROLLED_BACK, ClusterState, ReleaseStatus
from ..messages.service_names import short_name
from .errors import PlanError


def choose_target(state: ClusterState, number: int) -> ReleaseStatus:
    """Return the release to roll back to: that of this number, or for 0 the last good one before the current.

    Raises PlanError if there is none.
    """
    history, current = state.removed or state.application, state.application.current
    if number:
        target = history.release(number)
        if target is None or target.state == ROLLED_BACK:
            why = "was rolled back itself" if target else f"is not among the kept releases of {history.name}"
            raise PlanError(f"release {number} {why}: choose another from 'flotilla history'")
        return target
    # one without changes has the units of the release before it
    last = next((one for one in reversed(history.releases) if one.changes and one.state != ROLLED_BACK), current)
    earlier = [
        one for one in history.releases if last and one.number < last.number and one.state in (DEPLOYED, MONITORING)
    ]
    earlier = [status for status in earlier if not status.has_removed]
    if not earlier:
        raise PlanError(f"{history.name} has no earlier release that came up: deploy the version that you want")
    return earlier[-1]


def warn_of_migrations(state: ClusterState, number: int) -> list[str]:
    """Return a sentence if a release after this one has migrated data; also one that was rolled back has."""
    later = [one for one in (state.removed or state.application).releases if one.number > number and one.migrations]
    names = sorted({short_name(state.application.name, name) for one in later for name in one.migrations})
    return [
        f"The migration {', '.join(names)} has run in release {', '.join(str(one.number) for one in later)}, and a"
        " rollback does not undo it: the older version has to work with the data as they are now."
    ] * bool(later)


def warn_of_secrets(names: Sequence[str]) -> list[str]:
    """Return a sentence if a release has earlier values of these secrets."""
    return [f"These secrets get their earlier values, until the next deployment: {', '.join(names)}."] * bool(names)
