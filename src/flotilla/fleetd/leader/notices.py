# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a person has to do something about, in the whole cluster: one sentence each with a hint.

Pure functions: problems are seen in what fleet knows, and those that last become notices. What heals by itself, as a
reboot or a unit that moves, is over before that.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from ... import etcd as e
from ...common import codec
from ...common.protocol import Version
from ...common.reserved_ports import VRRP_GROUP
from ...common.unit.faults import SYSTEMD
from ...common.unit.file import runs_once
from ...common.unit.records import KEPT, Unit
from ...messages.protection import CHECK, COMMITTED, MIGRATE, RESTORE
from ...messages.releases import ReleaseStatus
from ...messages.service_names import name_replica, short_name
from ...messages.times import time_text
from ...messages.volumes import BACKUP, VolumeIndex, advise_on_loss
from ...store import model
from ...store.model import INACTIVE, LOADED, Assignment, Machine, Target, UnitState
from .outbox import Outbox
from .records import ClusterRecords
from .verifications import list_concerns

KINDS = ("access", "command", "etcd", "job", "machine", "release", "unit")

SOON = 60.0
LATER = 600.0
"""Seconds that a problem has to last. The longer one is for what a reboot explains."""
GONE = 20.0  # for a machine that has announced no shutdown: with its lease and an election, that is within a minute
STALL = 25.0  # for an etcd that takes no writes: an election or a member's restart is over sooner
UPGRADE = 3600.0  # for a machine with an earlier version: site.yml upgrades one at a time
BACKUP_GRACE = 1800.0  # seconds after its time, beside those that the last one took, at which a backup is overdue
FAILURES_TOLD = 86400  # seconds after which a failed release is no news
MOST_CHARACTERS = 2000  # of a text
ETCD_FULL = "etcd full"  # the key of a notice

_RELEASE = re.compile(r"release \S+ [0-9]+")  # the key of a failed release's notice


@dataclass(frozen=True)
class Notice:
    """``subject`` says what it is about, and stays the same while figures in the text change."""

    kind: str
    subject: str
    text: str
    machine: str = ""
    """The only machine that can say whether it is over; "" when others can."""
    since: int = 0
    """Seconds since the epoch."""
    lasts: float = field(default=0.0, compare=False)
    """Seconds for which it has to be seen before anybody is told."""
    public: bool = False
    """Whether the text has only our own words, names and figures. What a program has printed may hold a password."""
    is_advice: bool = field(default=False, compare=False)
    """Whether nothing is down or unprotected for it now."""

    @property
    def summary(self) -> str:
        """What viewers and metrics get in place of the text."""
        return (
            self.text if self.public else f"{self.key} needs attention: 'fleetctl notices' tells an administrator why"
        )

    @property
    def key(self) -> str:
        return f"{self.kind} {self.subject}"

    @property
    def is_sent(self) -> bool:
        """Whether the command hears of it. It cannot tell of its own failure, and is told of releases as they fail."""
        return self.kind != "command" and not _RELEASE.fullmatch(self.key)


@dataclass(frozen=True)
class Record:
    """What the leader keeps in etcd for all machines and for the next leader."""

    notices: tuple[Notice, ...] = ()
    machines: Mapping[str, str] = field(default_factory=dict)
    """Names and addresses of all machines that are missed when they are gone, by id."""
    outbox: Outbox = field(default_factory=Outbox)
    """A copy of the leader's."""
    etcd: Mapping[str, bool] = field(default_factory=dict)
    """Every member of etcd, and whether it answers."""
    let_go: tuple[str, ...] = ()
    """Ids of the present machines that an operator has drained. ``reset.yml`` removes their drains as they leave."""
    sender: str = ""
    """The id of the leader that has written this; "" if it knew no outbox."""


def encode(record: Record) -> str:
    stored = ("kind", "machine", "public", "since", "subject", "text")
    notices = [{name: getattr(one, name) for name in stored} for one in record.notices]
    return json.dumps(
        {
            "etcd": dict(record.etcd),
            **({"let_go": record.let_go} if record.let_go else {}),
            "machines": dict(record.machines),
            "notices": notices,
            "sender": record.sender,
            # at the top, where earlier versions look for "told" and "failures"
            "told": {},
            **codec.encode(record.outbox),
        },
        sort_keys=True,
        separators=(",", ":"),
    )


def decode(text: bytes | str) -> Record:
    """An empty record for what is none: the leader writes it anew."""
    try:
        value = json.loads(text)
        notices = tuple(
            Notice(
                one["kind"],
                one["subject"],
                make_line(one["text"]),
                one["machine"],
                _moment(one["since"]),
                public=one.get("public") is True,
            )
            for one in value["notices"]
        )
        answering = {url: answers is True for url, answers in value.get("etcd", {}).items()}
        let_go, sender = tuple(map(make_line, value.get("let_go", ()))), make_line(value.get("sender", ""))
        return Record(notices, _texts(value["machines"]), codec.decode(Outbox, value), answering, let_go, sender)
    except (ValueError, KeyError, TypeError, AttributeError):
        return Record()


def _texts(value: Mapping[str, str]) -> dict[str, str]:
    return {key: make_line(text) for key, text in value.items()}


def _moment(value: object) -> int:
    if isinstance(value, int) and 0 <= value < 2**40:
        return value
    raise ValueError(f"{value!r} is not a valid time")


def make_line(text: str) -> str:
    """Return one line without control characters: what a unit's error holds must not move the cursor of who logs in."""
    line = "".join(char if char.isprintable() else "?" for char in " ".join(text.split()))
    return line if len(line) <= MOST_CHARACTERS else f"{line[: MOST_CHARACTERS - 3]}..."


# -- problems -------------------------------------------------------------------


def _place(machine: Machine) -> str:
    """Name and address of a machine, as far as they are known."""
    return "/".join(part for part in (machine.name, machine.ip) if part)


def _legend(machine_id: str, place: str) -> str:
    """As fleetctl shows a machine to people."""
    if "/" in place:
        return place
    return f"{machine_id[:8]}.../{place}" if place else machine_id


def of_this_machine(machine: Machine, refusal: str, problem: str) -> Iterator[Notice]:
    """What only the machine itself can tell, as it cannot write to etcd.

    ``refusal``: why it follows no registry; ``problem``: why it is not present in etcd.
    """
    legend = _legend(machine.id, _place(machine))
    if refusal:
        yield Notice("machine", f"{machine.id} frozen", f"machine {legend} is frozen: {refusal}", lasts=SOON)
    elif problem:
        text = (
            f"machine {legend} is cut off from the cluster, and its units run on as they are: {problem}; look at "
            "'systemctl status etcd' on the members of etcd, and at 'journalctl -u fleet' here"
        )
        yield Notice("machine", f"{machine.id} cut off", text, lasts=SOON)


def missed(known: Mapping[str, str], records: ClusterRecords, let_go: Collection[str] = ()) -> dict[str, str]:
    """Return names and addresses of the machines that are to be there, by id. One that an operator has drained is not.

    Nor is one whose name and address a present machine has: it was installed anew, and has got another id.

    :param let_go: as :class:`Record` has it
    """
    places = {_place(machine) for machine in records.presence.values() if machine.name and machine.ip}
    absent = (key for key in known if records.is_gone(key) and known[key] not in places)
    gone = {key: known[key] for key in absent if not (records.is_let_go(key) or key in let_go)}
    return gone | {machine.id: _place(machine) for machine in records.presence.values()}


def of_machines(machines: Mapping[str, str], records: ClusterRecords) -> Iterator[Notice]:
    """Machines that are gone, and what those that are there, and members of etcd, say of themselves."""
    for machine_id, place in machines.items():
        if records.is_gone(machine_id):
            text = (
                f"machine {_legend(machine_id, place)} is gone: switch it on, or if it does not come back, run "
                f"'flotilla drain {machine_id}', and it is missed no more"
            )
            is_announced = machine_id in records.away or machine_id in records.draining
            yield Notice("machine", f"{machine_id} gone", text, lasts=LATER if is_announced else GONE, public=True)
    for machine in (*records.presence.values(), *records.members.values()):
        legend = _legend(machine.id, _place(machine))
        for kind, text in machine.faults.items():
            # the others have lasted before the machine tells of them
            yield Notice("machine", f"{machine.id} {kind}", f"machine {legend} {text}", lasts=SOON * (kind == SYSTEMD))
        for warning in machine.warnings:
            yield _of_warning(machine.id, legend, warning)
    yield from _list_outdated(records.presence.values())


def _list_outdated(machines: Collection[Machine]) -> Iterator[Notice]:
    """Yield a notice for each machine that an upgrade has missed."""
    versions = {machine.id: Version(machine.version, machine.protocol) for machine in machines}
    newest = max(versions.values(), key=lambda version: version.order, default=Version())
    for machine in machines:
        if versions[machine.id].order < newest.order:
            text = (
                f"machine {_legend(machine.id, _place(machine))} has {versions[machine.id]} and others have {newest},"
                " so deployments are refused, and it may not serve all applications: run site.yml"
            )
            yield Notice("machine", f"{machine.id} outdated", text, lasts=UPGRADE, public=True, is_advice=True)


def _of_warning(machine_id: str, legend: str, warning: str) -> Notice:
    """What follows the first number changes from hour to hour. Whoever leads speaks for etcd, not for its machine."""
    subject = re.split(r"\s\d", warning)[0]
    if subject.startswith("etcd"):
        return Notice("etcd", subject, warning, public=True, is_advice=True)
    text = f"machine {legend}: {warning}"
    return Notice("machine", f"{machine_id} {subject}", text, machine_id, public=True, is_advice=True)


def list_double_holders(records: ClusterRecords) -> Iterator[Notice]:
    """Yield a notice for each floating address that several machines have. At a failover that is soon over."""
    holders: dict[str, list[str]] = {}
    for machine in records.presence.values():
        for address in machine.floating:
            holders.setdefault(address, []).append(records.host_name(machine.id))
    for address, names in holders.items():
        if len(names) > 1:
            text = (
                f"{len(names)} machines have the floating address {address} at once ({', '.join(sorted(names)[:5])}):"
                f" let VRRP pass between them (IP protocol 112, to {VRRP_GROUP}) in your nftables and your network"
            )
            yield Notice("machine", f"floating {address}", text, lasts=SOON, public=True)


def _name_unit(name: str, unit: model.Unit | None) -> str:
    """Return what a sentence calls a unit: one of an application is a replica."""
    return (
        f"replica {name_replica(unit.application, name)} of {unit.application}"
        if unit and unit.application
        else f"unit {name}"
    )


def _advise_on_failure(unit: model.Unit) -> str:
    if not unit.application:
        return f"'fleetctl journal {unit.name}' tells why, 'fleetctl restart {unit.name}' tries again"
    command, service = f"flotilla -p {unit.application}", short_name(unit.application, unit.mark("Service"))
    again = "up" if unit.is_job else f"restart {service}"
    return f"'{command} logs {service}' tells why, '{command} {again}' tries again"


def is_on_trial(records: ClusterRecords, application: str) -> bool:
    """Whether an application is the clone of a verification, whose verdict tells of all that goes wrong with it."""
    clone = records.applications[application].clone if application in records.applications else None
    return bool(clone and clone.verification)


def of_units(records: ClusterRecords) -> Iterator[Notice]:
    """Units that nothing but a person brings up."""
    for name, unit in records.units.items():
        target = records.targets.get(name, Target())
        has_no_place = Unit(name, (), unit.desired, "", target.machine, target.reason).has_no_place
        if (
            has_no_place
            and unit.desired != INACTIVE
            and KEPT not in target.reason
            and not is_on_trial(records, unit.application)
        ):
            demands = "constraints" if unit.application else "section [X-Fleet]"
            text = f"{_name_unit(name, unit)} has no machine: {target.reason}; change its {demands}, or the machines"
            yield Notice("unit", name, text, lasts=LATER)
    for machine_id, name in dict.fromkeys([*records.states, *records.assigns]):
        state, wanted = records.states.get((machine_id, name)), records.units.get(name)
        legend = _legend(machine_id, _place(records.presence.get(machine_id, Machine(machine_id))))
        problems: list[Notice] = []
        is_wanted = wanted is not None and wanted.desired != INACTIVE
        is_meant = wanted is not None and (
            wanted.is_global or records.targets.get(name, Target()).machine == machine_id
        )
        # a job's runs have notices of their own
        has_run = wanted is not None and wanted.is_job and wanted.desired == LOADED and state and not state.error
        if state and wanted and is_wanted and is_meant and not (has_run or is_on_trial(records, wanted.application)):
            # A unit that fails on one machine after the other is one problem.
            subject = f"{name} {machine_id}" if wanted.is_global else name
            problems += _of_state(state, wanted, subject, legend)
        if (
            not problems
            and machine_id in records.presence
            and (step := _due(records.assigns.get((machine_id, name)), state))
        ):
            why = f" ({state.error})" if state and state.error else ""
            text = (
                f"machine {legend} does not finish {step} {_name_unit(name, wanted)}{why}: 'systemctl list-jobs' and "
                "'journalctl -u fleet' there tell what it waits for"
            )
            problems.append(Notice("unit", f"{name} {machine_id} stuck", text, lasts=LATER))
        yield from problems


def _due(assigned: Assignment | None, state: UnitState | None) -> str:
    """What a machine still has to do to a unit, such as "stopping"; "" when the unit is as it was assigned.

    It compares results only, so it finds an agent that waits whatever it waits for.
    """
    if assigned is None:
        return "removing"
    if state is None:
        return "installing"
    if state.active == "deactivating" or (state.job != assigned.desired and assigned.desired == LOADED):
        return "stopping"
    if state.active == "reloading" or state.hash != assigned.hash or state.digest not in ("", assigned.digest):
        return "updating"
    return "starting" if state.job != assigned.desired else ""


def _describe_failure(name: str, release: ReleaseStatus, is_latest: bool = True) -> Notice:
    text = (
        f"release {release.number} of {name} {release.describe_problem()}; see 'flotilla -p"
        f" {name} history'{', and deploy again' if is_latest else '; a later release has followed'}"
    )
    return Notice("release", f"{name} {release.number}", make_line(text))


def of_releases(records: ClusterRecords) -> Iterator[Notice]:
    """Yield the releases that have failed while nobody waited for them, and those that run with a bad verdict."""
    for name, application in records.applications.items():
        if is_on_trial(records, name):
            continue
        if (latest := application.latest) and latest.needs_attention and not (latest.seen and latest.has_failed):
            yield _describe_failure(name, latest)


def list_new_failures(
    records: ClusterRecords, told: Mapping[str, str], now: float
) -> tuple[list[Notice], dict[str, str]]:
    """Return the failed releases that the command has yet to be told of, and ``Outbox.failures`` once it was.

    It is told of each, also of one that the person who deployed it has seen, or that the next has followed at once.
    """
    new, after = [], {name: token for name, token in told.items() if name in records.applications}
    for name, application in records.applications.items():
        # what has failed before a "down" was told then
        known = max(
            (one.number for one in application.releases if one.token == told.get(name) or one.has_removed), default=0
        )
        for one in () if is_on_trial(records, name) else application.releases:
            if one.needs_attention and one.number > known and one.created > now - FAILURES_TOLD:
                new.append(_describe_failure(name, one, one == application.latest))
                after[name] = one.token
    return new, after


def list_cut_runs(records: ClusterRecords) -> Iterator[Notice]:
    """Yield a notice for each job that was stopped in the middle of a run within the last day, unless it is removed."""
    for (machine, name), moment in records.cuts.items():
        if name in records.units:
            application = records.units[name].application
            job = short_name(application, records.units[name].mark("Service"))
            text = (
                f"job {job} of {application} was stopped on {records.host_name(machine)} at {moment}, before its run"
                f" had finished: see 'flotilla -p {application} logs {job}', and repeat it with 'flotilla start' if"
                " need be"
            )
            yield Notice("job", f"{name} cut {moment}", text, public=True, is_advice=True)


def of_backups(records: ClusterRecords, now: float) -> Iterator[Notice]:
    """Yield a notice for each backup that is overdue at a time since the epoch, and each operation that has failed."""
    titles = {BACKUP: "backup", CHECK: "check of its repository", MIGRATE: "repetition of its migrations"}
    for name in records.protections.keys() & records.applications.keys():
        record, latest = records.protections[name], records.applications[name].latest
        for kind, one in record.ended.items():
            is_mended = kind in (MIGRATE, RESTORE) and latest is not None and latest.created > one.ended
            if one.error and not is_mended and (kind in titles or one.stage == COMMITTED):
                yield Notice(
                    "release", f"{name} {kind}", f"{name}: the {titles.get(kind, kind)} has failed: {one.error}"
                )
        for kind, text, has_failed in list_concerns(records, name):
            yield Notice("release", f"{name} {kind}", f"{name}: {text}", is_advice=not has_failed)
        last = record.ended.get(BACKUP)
        if 0 < record.backup_due < now - BACKUP_GRACE - (last.ended - last.begun if last and not last.error else 0):
            newest = f"the newest is of {time_text(record.backup.time)}" if record.backup else "it has none"
            text = f"the backup of {name} was due at {time_text(record.backup_due)}, and {newest}"
            yield Notice("release", f"{name} backup overdue", f"{text}: run 'flotilla -p {name} backup'", public=True)
        if record.backup_due and record.backup and (verdict := record.backup.verdict) and not verdict.is_proved:
            yield Notice(
                "release", f"{name} backup verdict", f"{name}: the backup is not proved, as {verdict.evidence}"
            )
        if record.warning and record.backup_due:
            yield Notice("release", f"{name} backups", f"{name}: {record.warning}", is_advice=True)


def _list_unseen_writes(records: ClusterRecords) -> Iterator[Notice]:
    """Yield a notice for project files that were written to on another machine than the one that a replica runs on."""
    index = VolumeIndex(records.volumes.values())
    apart = {
        volume.key: unit
        for unit in records.units.values()
        for name in unit.data_if_written
        for volume in index.named(name)
        if records.targets.get(unit.name, Target()).machine not in ("", volume.machine)
    }
    for (machine, name), unit in apart.items():
        text = (
            f"a container has written to {name} on {records.host_name(machine)}, and {unit.name} runs elsewhere without"
            f" that: deploy one replica, which then runs there, or give those data up with 'flotilla volume rm {name}'"
        )
        yield Notice("release", f"{unit.application} written {name} {machine}", text, lasts=SOON)


def _list_failovers(records: ClusterRecords) -> Iterator[Notice]:
    """Yield one notice for each failover. It names the volumes if they have not all lost the same."""
    failovers: dict[tuple[str, float], dict[str, list[str]]] = {}
    for _key, one in sorted(records.volumes.items()):
        if one.loss and (not one.application or one.application in records.applications):
            failovers.setdefault((one.application, one.loss_time), {}).setdefault(one.loss, []).append(one.name)
    for (application, moment), losses in failovers.items():
        texts = []
        for loss, names in losses.items():
            which = f" ({', '.join(names)})" if len(losses) > 1 else ""
            texts.append(f"{application or names[0]}{which} {loss}")
        yield Notice("release", f"{application} failover {moment}", "; ".join(texts), is_advice=True)


def of_volumes(records: ClusterRecords) -> Iterator[Notice]:
    """Volumes that a drain has not brought away, and what failovers have lost."""
    yield from _list_unseen_writes(records)
    yield from _list_failovers(records)
    for (machine, name), volume in records.volumes.items():
        if volume.missing:
            text = (
                f"{records.host_name(machine)} has lost the volume {name}: {advise_on_loss(name, volume.application)}"
            )
            yield Notice("machine", f"{machine} lost {name}", text, lasts=SOON, public=True)
        if volume.error and machine in records.draining and machine in records.presence:
            text = f"volume {name} stays on {records.host_name(machine)}, which is being drained: {volume.error}"
            yield Notice("machine", f"{machine} volume {name}", text, lasts=SOON)


def _of_state(state: UnitState, unit: model.Unit, subject: str, legend: str) -> Iterator[Notice]:
    name, hint = _name_unit(unit.name, unit), _advise_on_failure(unit)
    starts = state.active == "activating" and not runs_once(unit.options)
    if state.error:
        what = "runs, but" if state.active in ("active", "reloading") else f"cannot run on {legend}:"
        yield Notice("unit", subject, f"{name} {what} {state.error}", lasts=SOON)
    elif state.active == "failed" or state.keeps_failing:
        yield Notice("unit", subject, f"{name} has failed on {legend}: {hint}", lasts=SOON, public=True)
    elif starts or state.sub == "auto-restart":
        yield Notice("unit", subject, f"{name} does not come up on {legend}: {hint}", lasts=LATER, public=True)


def of_etcd(answering: Mapping[str, bool], broken: Iterable[str]) -> Iterator[Notice]:
    """Members that do not answer, and records that cannot be read."""
    silent = [member for member, answers in answering.items() if not answers]
    spare = (len(answering) - 1) // 2 - len(silent)
    may = f"{spare} more may fail" if spare > 0 else "no other one may fail"
    for member in silent:
        text = (
            f"etcd {member} does not answer, and {may}: start it ('systemctl start etcd'), or replace it with "
            "etcd_replace.yml"
        )
        yield Notice("etcd", f"{member} silent", text, lasts=LATER, public=True)
    for key in broken:
        text = f"the record {key} in etcd cannot be read: destroy its unit and submit it again, or remove the key"
        yield Notice("etcd", key, text, lasts=LATER, public=True)


def of_command(machine: Machine, failures: int) -> Iterator[Notice]:
    """The command that shall tell of notices, after it has failed so often."""
    if failures:
        legend = _legend(machine.id, _place(machine))
        text = (
            f"fleet_notify_command has failed {failures} time{'s' * (failures > 1)} on {legend}, and is tried again: "
            "'journalctl -t fleet-notify' there tells why"
        )
        yield Notice("command", "notify", text, public=True)


def of_heartbeat(machine: Machine, problem: str) -> Iterator[Notice]:
    """The heartbeat, while it does not arrive for this reason."""
    if problem:
        text = f"fleet_heartbeat_url fails on {_legend(machine.id, _place(machine))}, as {problem}: correct it"
        yield Notice("machine", "heartbeat", text, lasts=LATER)


def describe_stall(host: str, error: e.EtcdError) -> Notice:
    """Return what a host says when etcd has not taken its write."""
    effect = "so nothing is restarted elsewhere or deployed"
    if "database space exceeded" in str(error):
        return Notice("etcd", "full", f"etcd is full, {effect}: {error}", lasts=STALL)
    if isinstance(error, e.Unreachable):
        hint = "bring the other machines back; 'systemctl status etcd' on each member tells more"
        return Notice("etcd", "quorum", f"{host} reaches no quorum of etcd, {effect} ({error}): {hint}", lasts=STALL)
    return Notice("etcd", "refusal", f"{host} cannot write to etcd: {error}", lasts=STALL)


def show(notice: Notice) -> dict[str, Any]:
    """A notice as the API gives it."""
    return {"kind": notice.kind, "since": notice.since, "summary": notice.summary, "text": notice.text}
