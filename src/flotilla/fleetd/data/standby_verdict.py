# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The one verdict on an application's standby. Pure.

PROVED: a whole copy is young enough, and its machine has passed a check. FAILED: something was seen that rules a
failover out. UNKNOWN: the copy or its check is yet to come, or a failover would depend on what is not known now.
"""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import urlsplit

from ...messages.commit_logs import LogPhase
from ...messages.times import time_text
from ...messages.verdict import Finding, Verdict
from ...messages.volumes import STANDBY, UNCHECKED, StandbyStatus, StoredSnapshot
from ...store.model import Machine
from ..leader.host import counted
from ..leader.notices import LATER, SOON, Notice
from ..leader.records import ClusterRecords
from ..leader.verifications import judge_verification
from .log_records import describe_situation, get_log, list_lossless
from .log_rule import continues, is_on_its_way
from .migrations import find_settled_release
from .users import Protected, Users

#: The keys of metadata that name a machine's zone; the second is usual with fleet.
ZONE_KEYS = ("zone", "az")


def list_zones(records: ClusterRecords) -> dict[str, str]:
    """Return the zone of each present machine that has one, by its id."""
    zones = {one.id: next(filter(None, map(one.metadata.get, ZONE_KEYS)), "") for one in records.machines().values()}
    return {machine: zone for machine, zone in zones.items() if zone}


def shares_zone(records: ClusterRecords, machine: str, other: str) -> bool:
    """Whether two machines are not known to be in different zones, although the first has one and there are more."""
    zones = list_zones(records)
    return machine in zones and len({*zones.values()}) > 1 and zones.get(other, zones[machine]) == zones[machine]


def judge_quorum(records: ClusterRecords, machine: str) -> str:
    """Return why etcd would have no quorum without a machine, or ""."""
    hosts = {urlsplit(url).hostname: answers for url, answers in records.etcd_members.items()}

    def is_member(one: Machine) -> bool:
        return bool(hosts.get(one.ip) or hosts.get(one.name))

    # where etcd has other addresses than fleet, any machine may be a member
    is_needed = machine in records.presence and (
        is_member(records.presence[machine]) or not any(map(is_member, records.presence.values()))
    )
    left, total = sum(records.etcd_members.values()) - is_needed, len(records.etcd_members)
    if not total or 2 * left > total:
        return ""
    hint = "add members with etcd_scale.yml" if total < 3 else "bring the missing members back"
    return f"without {records.host_name(machine)} etcd would have no quorum, and make no failover: {hint}"


def judge_placement(own: Protected, copy: StoredSnapshot, users: Users, records: ClusterRecords) -> str:
    """Return why the cluster would not start an application on the machine with its copy, or ""."""
    said = f"its standby machine {records.host_name(copy.machine)}"
    if records.is_gone(copy.machine):
        return f"{said} is not present: bring it back"
    if drained := records.draining.keys() & {copy.machine, own.machine}:
        return f"{records.host_name(min(drained))} is drained, so the cluster can take no failover: undrain it"
    why = users.refusals(own.volumes).get(copy.machine)
    return f"{said} {why}" if why else ""


def find_zone_warning(own: Protected, copy: StoredSnapshot, records: ClusterRecords) -> str:
    """Return a warning if a failover would stay in one zone, or ""."""
    if not shares_zone(records, own.machine, copy.machine):
        return ""
    return f"its standby is in no other zone than {records.host_name(own.machine)}: let a machine of another one fit it"


def _get_error(own: Protected, records: ClusterRecords) -> str:
    here = records.snapshots.get((own.machine, own.application))
    return own.error or (here.error if here else "")


def _predates_upgrade(copy: StoredSnapshot, records: ClusterRecords) -> bool:
    """Whether a database has a later major version than a copy. A release that is under way rolls back to the copy."""
    if (history := records.applications.get(copy.application)) is None:
        return False
    number = next((one.number for one in history.releases if one.token == copy.release.partition("+")[0]), 0)
    ended = (one for one in history.releases if one.upgraded and one != history.lock_holder)
    return any(copy.time < one.ended and number < one.number for one in ended)


def _find_failure(own: Protected, copy: StoredSnapshot, users: Users, records: ClusterRecords) -> str:
    host = records.host_name(copy.machine)
    if records.is_vacated(copy.machine):
        refusals = users.refusals(own.volumes)
        others = [why for machine, why in refusals.items() if machine != copy.machine]
        hint = f"no other machine could run it ({counted(others) or 'there is none'}): add one, or undrain {host}"
        return f"its standby machine {host} is drained, and {hint if all(others) else 'another one gets the copy'}"
    if copy.late:
        return f"its standby copy is of {time_text(copy.time)}, too old for a failover"
    if _predates_upgrade(copy, records):
        return "its standby copy is from before its database's new major version, which cannot open it"
    if copy.has_failed_check:
        return f"its standby machine {host} {copy.obstacle}"
    # a drain is only a doubt, and the target of a move has a part of the data, for which it would be refused
    is_passing = records.draining.keys() & {copy.machine, own.machine} or any(one.move for one in own.volumes)
    return "" if is_passing and not records.is_gone(copy.machine) else judge_placement(own, copy, users, records)


def _has_failed_verification(own: Protected, copy: StoredSnapshot, records: ClusterRecords) -> bool:
    record, ids = records.get_protection(own.application), [volume.id for volume in own.volumes]
    return (judge_verification(record, STANDBY, [copy.machine], ids) or Verdict()).has_failed


def _find_doubt(own: Protected, copy: StoredSnapshot, records: ClusterRecords) -> str:
    if copy.obstacle == UNCHECKED:
        return f"its standby machine {records.host_name(copy.machine)} {UNCHECKED}"
    if drained := records.draining.keys() & {copy.machine, own.machine}:
        return f"a failover would wait while {records.host_name(min(drained))} is drained: undrain it"
    if _has_failed_verification(own, copy, records):
        return "its standby copy has failed its last verification: mend the cause, and run 'flotilla verify'"
    return judge_quorum(records, own.machine)


def _list_log_warnings(own: Protected, users: Users, records: ClusterRecords) -> list[str]:
    """Return why a failover would lose commits of a database that could stream, each with what is known of the fix."""
    log, situation = get_log(records, own.application), describe_situation(own.application, users, records)
    if not (situation.is_wanted and situation.is_subject_of(log)):
        return []
    has_failed = log.volumes and log.reason and not is_on_its_way(log, situation)
    failure = f"a failover loses the last commits in {', '.join(log.volumes)} until a new log begins, as {log.reason}"
    return [*log.warnings, failure] if has_failed else list(log.warnings)


def _describe_commits(own: Protected, users: Users, records: ClusterRecords) -> Iterator[str]:
    """Yield what a failover would keep beyond the snapshot, and what it would not."""
    if lossless := list_lossless(own, users, records):
        yield f"it has every acknowledged commit of {', '.join(lossless)}"
        if others := [one.name for one in own.volumes if one.name not in lossless]:
            yield f"{', '.join(others)} would go back to that copy"
    if describe_situation(own.application, users, records).is_subject_of(log := get_log(records, own.application)):
        yield from log.notes
    yield from _list_log_warnings(own, users, records)


def judge_standby(own: Protected, users: Users, records: ClusterRecords) -> Verdict:
    """Return whether a failover would work now. The verdict's time is that of the copy."""
    error = _get_error(own, records)
    if own.error or (copy := own.copy) is None:
        return Verdict(Finding.FAILED, error) if error else Verdict(evidence="it has no standby copy yet")
    if failure := _find_failure(own, copy, users, records):
        # where the last copy has failed for the same cause, all readers get one sentence
        return Verdict(Finding.FAILED, error if error.endswith(failure) else failure, copy.time)
    if doubt := _find_doubt(own, copy, records):
        return Verdict(Finding.UNKNOWN, doubt, copy.time)
    evidence = f"{records.host_name(copy.machine)} has a copy, and has passed its check"
    details = (*_describe_commits(own, users, records), *copy.unsaved.values())
    return Verdict(Finding.PROVED, "; ".join([evidence, *details]), copy.time)


def judge_standbys(records: ClusterRecords) -> dict[str, Verdict]:
    """Return the verdict of each application that asks for a standby."""
    if not any(one.needs.standby for one in records.units.values()):
        return {}
    users = Users(records)
    return {name: judge_standby(own, users, records) for name, own in users.protected.items()}


def permits_failover(own: Protected, users: Users, records: ClusterRecords) -> bool:
    """Whether the verdict lets the cluster start from the standby copy by itself.

    A failover cannot be taken back, so it waits for a check that is due: that takes seconds, and needs only the
    standby machine. No waiting ends any other doubt, and an application that is down loses nothing by the attempt.
    """
    return bool(own.copy and own.copy.obstacle != UNCHECKED and not judge_standby(own, users, records).has_failed)


def is_outdated(own: Protected, copy: StoredSnapshot, records: ClusterRecords) -> bool:
    """Whether a new copy is due at once, as this one is late, lacks a volume, or is from before a release or a log."""
    log = get_log(records, own.application)
    if log.phase is LogPhase.RECEIVING and not continues(log, copy):
        return True
    is_of_release = find_settled_release(records, own.application) in ("", copy.release)
    return copy.late or not (copy.is_of(own.volumes) and is_of_release)


def is_displaced(own: Protected, users: Users, records: ClusterRecords) -> bool:
    """Whether the machine with the copy is drained for good, and another one could have it."""
    return bool(own.copy and records.is_vacated(own.copy.machine) and not all(users.refusals(own.volumes).values()))


def describe_standby(own: Protected, users: Users, records: ClusterRecords) -> StandbyStatus:
    """Return what is shown of a standby."""
    verdict, error, copy = judge_standby(own, users, records), _get_error(own, records), own.copy
    is_moving = any(one.move for one in own.volumes)
    if records.is_gone(own.machine):
        error = error or f"its machine {records.host_name(own.machine)} is not present: see 'flotilla volume ls'"
    if copy is None:
        return StandbyStatus(verdict=verdict, error=error, is_pending=True)
    is_due = is_outdated(own, copy, records) or is_displaced(own, users, records)
    awaits_log = is_on_its_way(get_log(records, own.application), describe_situation(own.application, users, records))
    is_pending = is_moving or is_due or awaits_log or copy.obstacle == UNCHECKED
    warning = "; ".join(filter(None, [copy.warning, *copy.unsaved.values(), *_list_log_warnings(own, users, records)]))
    host, lossless = records.host_name(copy.machine), list_lossless(own, users, records)
    return StandbyStatus(host, copy.time, verdict, error, warning, is_pending, lossless, tuple(copy.unsaved))


def list_standby_notices(records: ClusterRecords) -> Iterator[Notice]:
    """Yield a notice for each standby whose copies fail, and for each that is not proved or has a flaw."""
    if not any(one.needs.standby for one in records.units.values()):
        return
    for name, own in (users := Users(records)).protected.items():
        standby, error, copy = describe_standby(own, users, records), _get_error(own, records), own.copy
        verdict, subject = standby.verdict, f"{name} standby check"
        if error:
            yield Notice("release", f"{name} standby", f"{name}: {error}", lasts=SOON)
        if copy is None or verdict.evidence == error:
            continue
        if verdict.has_failed:
            may_reboot = records.is_gone(copy.machine) or copy.machine in records.draining
            lasts = 0.0 if copy.late else LATER if may_reboot else SOON
            yield Notice("release", subject, f"{name}: {verdict.evidence}", lasts=lasts, public=copy.late)
            continue
        # a check is a matter of seconds, and a verification has a notice of its own
        is_told = verdict.is_proved or copy.obstacle == UNCHECKED or _has_failed_verification(own, copy, records)
        if text := standby.warning if is_told else verdict.evidence:
            yield Notice("release", subject, f"{name}: {text}", lasts=LATER, is_advice=True)
