# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judges what verifications have shown of an application's copies, and when the next unasked one is due. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ...messages.protection import VERIFY, Operation, Protection, Trial
from ...messages.verdict import Finding, Verdict
from ...messages.volumes import BACKUP, STANDBY
from .records import ClusterRecords

DAY, WEEK, MONTH = 86400.0, 7 * 86400.0, 30 * 86400.0


def judge_trial(trial: Trial) -> Verdict:
    """Return what a start of a copy has shown. An empty database starts too, so only a check proves its data."""
    if trial.error:
        return Verdict(Finding.FAILED, trial.error, trial.time)
    if trial.checked:
        evidence = f"all services have come up on it, and its checks have passed ({', '.join(trial.checked)})"
        return Verdict(Finding.PROVED, evidence, trial.time)
    evidence = "all services have come up on it, as they would on an empty database: prove its data with verify.check"
    return Verdict(Finding.UNKNOWN, evidence, trial.time)


def find_untried(record: Protection, origin: str) -> Operation | None:
    """Return the last verification of a copy if it has ended without a trial."""
    last = record.ended.get(VERIFY[origin])
    return last if last and last.error and record.verified.get(origin, Trial()).time < last.begun else None


def _is_overdue(record: Protection, origin: str, untried: Operation) -> bool:
    return untried.ended - (untried.unasked_since or record.verified.get(origin, Trial()).time) > MONTH


def judge_verification(
    record: Protection, origin: str, places: Collection[str], ids: Collection[str]
) -> Verdict | None:
    """Return the verdict on the STANDBY copy or the BACKUP of some volumes; None if none exists, or none was tried.

    :param places: where that copy is now, as in :class:`Trial`; a trial of another one says nothing
    :param ids: of the volumes
    """
    if not any(places):
        return None
    trial, untried = record.verified.get(origin), find_untried(record, origin)
    verdict = judge_trial(trial) if trial and trial.place in places and {*ids}.intersection(trial.ids) else None
    if untried and (verdict is None or (not verdict.has_failed and _is_overdue(record, origin, untried))):
        return Verdict(Finding.UNKNOWN, f"it could not be tried: {untried.error}")
    return verdict


def judge_verifications(records: ClusterRecords, application: str) -> dict[str, Verdict]:
    """Return the verdicts on the copies of all of an application's data, by STANDBY and BACKUP."""
    record = records.get_protection(application)
    if not (record.verified or any(find_untried(record, origin) for origin in VERIFY)):
        return {}
    copies = (copy for copy in records.snapshots.values() if copy.application == application and copy.is_copy)
    has_backup = record.backup and record.target == record.repository
    places = {STANDBY: [copy.machine for copy in copies], BACKUP: [record.repository] if has_backup else []}
    ids = {"", *(volume.id for volume in records.volumes.values())}  # that of a global service has none
    return {
        origin: verdict for origin in places if (verdict := judge_verification(record, origin, places[origin], ids))
    }


def list_concerns(records: ClusterRecords, application: str) -> Iterator[tuple[str, str, bool]]:
    """Yield the kind of each verification that a person has to know of, a sentence, and whether it has failed."""
    record = records.get_protection(application)
    for origin, verdict in judge_verifications(records, application).items():
        untried = find_untried(record, origin)
        if verdict.has_failed:
            yield VERIFY[origin], f"the verification of its {origin} has failed: {verdict.evidence}", True
        elif untried and not untried.unasked_since:
            yield VERIFY[origin], f"its {origin} could not be verified: {untried.error}", False
        elif untried and _is_overdue(record, origin, untried):
            text = f"it is unknown whether its {origin} works, as for a month {verdict.evidence}"
            yield VERIFY[origin], f"{text}. To do without verifications, set verify.times to never", False


def find_unasked_time(record: Protection, now: float) -> float:
    """Return when the cluster verifies the newest backup by itself. A time from a wrong clock does not count."""
    trial = record.verified.get(BACKUP)
    if untried := find_untried(record, BACKUP):  # each try may download all data, so they become rarer
        base, pause = untried.ended, min(max(untried.ended - (untried.unasked_since or untried.ended), DAY), WEEK)
    elif trial and trial.place == record.repository:
        may_be_mended = trial.error and record.backup and record.backup.time > trial.time
        base, pause = trial.time, DAY if may_be_mended else WEEK
    else:
        return 0
    return base + pause if base <= now else 0
