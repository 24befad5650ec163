# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How an application's history changes when a release is submitted or gets on. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from ...messages.releases import DEPLOYED, DEPLOYING, FAILED, KEPT, MONITORING, Application, Release, ReleaseStatus
from ...messages.verdict import Finding, Verdict

#: Of how many removed applications history and certificates are kept, and for how long: as long as a certificate lasts.
REMOVED_KEPT, REMOVED_SECONDS = 20, 90 * 86400


def with_status(application: Application, status: ReleaseStatus) -> Application:
    """Return the history with another status for the release of that number.

    A release that has ended without a rollback also ends the monitoring of those before it. It has taken their
    watch over, so its verdict is theirs.
    """
    ends = status.state in (DEPLOYED, FAILED)

    def updated(release: ReleaseStatus) -> ReleaseStatus:
        if release.number == status.number:
            return status
        if not (ends and release.number < status.number and release.state == MONITORING):
            return release
        if status.state == DEPLOYED:
            return replace(release, state=DEPLOYED, verdict=status.verdict, unobserved=status.unobserved)
        verdict = Verdict(
            evidence=f"Release {status.number} has cut its watch short, and failed: see 'flotilla history'"
        )
        return replace(release, state=DEPLOYED, verdict=verdict, unobserved=True)

    return replace(application, releases=tuple(map(updated, application.releases)))


def with_new_release(application: Application, status: ReleaseStatus) -> Application:
    """Return the history with one more release, which gets the next number, and without the oldest beyond ``KEPT``.

    The one that ran last stays in any case, with a ``down`` after it. Of releases that change nothing and follow one
    another only the last is kept: a job that deploys every minute must not push out those that one could roll back to.
    """
    latest, current = application.latest, application.current
    if current and application.needs_new_verdict and not status.changes:
        status = replace(status, answered=current.answered)  # what that one has lost is still missed
    earlier = [
        replace(release, progress=(), logs=(), addresses=(), answered=release.answered if release == current else None)
        for release in application.releases
    ]
    if latest and not latest.changes and not status.changes:
        earlier.pop()
    elif latest and latest.state == DEPLOYING:
        earlier[-1] = replace(earlier[-1], state=FAILED, message="a newer release was submitted")
    last = application.last_run.number if application.last_run else 0
    removals = [release.number for release in earlier if release.has_removed and release.number > last]
    while len(earlier) >= KEPT:
        earlier.remove(next(release for release in earlier if release.number not in (last, *removals[-1:])))
    number = latest.number + 1 if latest else 1
    return replace(application, releases=(*earlier, replace(status, number=number, state=DEPLOYING)))


def with_removal(application: Application, status: ReleaseStatus, now: int) -> Application:
    """Return the history that a removal leaves once its units are gone."""
    cut_short = Verdict(evidence=f"Release {status.number} has removed it during its watch")
    status = replace(status, state=DEPLOYED, has_removed=True, ended=now, progress=(), verdict=cut_short)
    gone = Verdict(Finding.PROVED, "Its replicas have stopped", now)
    return replace(with_status(with_status(application, status), replace(status, verdict=gone)), revision=0)


def list_expired(removed: Iterable[Application], now: float) -> list[Application]:
    """Return those histories of removed applications that are no longer kept.

    Those of each wildcard are counted apart, as its deployer can make and remove any number of applications.
    """
    expired, counts = [], Counter[tuple[str, ...]]()
    for history in sorted(removed, key=lambda history: history.revision, reverse=True):
        counts[history.wildcards] += 1
        if counts[history.wildcards] > REMOVED_KEPT or history.releases[-1].ended + REMOVED_SECONDS < now:
            expired.append(history)
    return expired


def with_inherited_watch(release: Release, application: Application, current: Release) -> Release:
    """Return a new release that also watches the replicas of the current one, if their watch has come to no end."""
    status = application.current
    if not status or not (status.state == MONITORING or status.unobserved):
        return release
    if current.takeover and status.state == MONITORING:
        release = replace(release, takeover=replace(current.takeover, is_final=True))
    staying = {unit.name for unit in release.units if unit.state == "launched"} - {*release.replaced, *release.created}
    replaced, created = staying.intersection(current.replaced), staying.intersection(current.created)
    return replace(
        release,
        monitor=max(release.monitor, current.monitor if replaced or created else 0),
        replaced=(*release.replaced, *sorted(replaced)),
        created=(*release.created, *sorted(created)),
    )
