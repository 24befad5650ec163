# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Proves a standby copy or a backup: reads all of it, starts a clone of it, runs the user's checks, and removes it.

A verification that nobody has asked for must cost production nothing. Its clone reaches nothing else, starts only if
the machines have memory to spare, reserves none, and ends when one is lost or drained. And it must not condemn the
backup of an application that merely cannot run as a clone.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Awaitable, Collection, Iterator
from dataclasses import replace
from typing import TypeVar

from ...messages.data_calls import FindLogWindows, FindOlderFiles, HashSnapshot, ListBackups, MeasureMemory
from ...messages.errors import VersionError
from ...messages.log_archive import IDLE_SECONDS, WITHOUT_LOG
from ...messages.protection import ARRIVED_EMPTY, CHECK, Operation, RestorePlan, Trial
from ...messages.releases import ROLLED_BACK, Application, Clone, ReleaseStatus
from ...messages.service_names import short_name
from ...messages.times import time_text
from ...messages.verdict import Verdict
from ...messages.volume_calls import RunCommand
from ...messages.volumes import BACKUP, STANDBY, StoredSnapshot, size_text
from ...plan.data import own_data
from ...plan.errors import PlanError
from ...plan.isolation import name_service
from ...plan.render.replica import build_spec
from ...spec.container import ContainerConfig
from ...spec.deployment import Deployment
from ...spec.protection import VerifySettings
from ...spec.request import Deploy, Policy, ReleaseRequest
from ...spec.service import Resources, Service
from ...store.files import FileError
from ..data.standby_checks import Readiness
from ..data.standby_verdict import judge_placement
from ..data.users import Users
from ..data.work import WorkError, read_current, run_together
from ..leader.verifications import find_untried, judge_trial
from ..releases.admission import Admission
from ..releases.clones import list_copies, remove_data
from ..releases.observe import find_exit, observe
from ..releases.store import ConflictError
from .backup import check_repository
from .requests import rank_readers
from .run import Run

T = TypeVar("T")

AUTHOR = "the cluster"
#: Seconds for which the clone's replicas have to keep running once all are up.
MONITOR_SECONDS = 5
#: Seconds by which the clock of a machine may differ from the leader's.
CLOCK_SECONDS = 60
#: Bytes of memory that an unasked verification leaves free on each machine.
SPARE_MEMORY = 256 << 20


class UntriedError(WorkError):
    """Why a copy could not be tried, which says nothing about the copy."""


def name_clone(application: str) -> str:
    """Return the name of the clone that verifies an application."""
    return f"{application[:57]}-verify"


async def _unless_refused(name: str, work: Awaitable[T]) -> T:
    try:
        return await work
    except (PlanError, ConflictError, FileError, VersionError) as error:
        raise UntriedError(f"the clone {name} is refused: {'; '.join(map(str, error.args))}") from None


async def remove_clone(admission: Admission, clone: Application) -> None:
    """Have a clone removed with its data, without waiting for that. Raises WorkError."""
    request = ReleaseRequest(clone.base, secrets.token_hex(8), AUTHOR, remove=True)
    await _unless_refused(clone.name, admission.store_release(clone.name, request))


async def _clear(run: Run, admission: Admission) -> None:
    """Return when no clone of a verification is left."""

    def find() -> Application | None:
        found = run.records.applications.get(name_clone(run.name))
        return found if found and found.clone and found.clone.verification else None

    await run.worker.wait_until(lambda: (one := find()) is None or not one.lock_holder)
    if clone := find():
        await remove_clone(admission, clone)
        await run.note(progress="Removing the clone")
        await run.worker.wait_until(lambda: (one := find()) is None or not one.active)
    if find():
        raise UntriedError(f"its clone is left: remove it with 'flotilla -p {name_clone(run.name)} down'")
    left = (one for one in run.records.volumes.values() if one.application == name_clone(run.name))
    # their machine was away when the clone went
    if any(one.disposable for one in left) and name_clone(run.name) not in run.records.applications:
        await remove_data(run.worker, name_clone(run.name))


async def _compare(run: Run, copy: StoredSnapshot) -> None:
    """Fail if a standby copy differs from the snapshot that it was made of. It is then set aside, and made anew."""
    worker, call, host = run.worker, HashSnapshot(run.name, copy.name), run.records.host_name
    machines = [copy.machine] if run.records.is_gone(copy.source) else [copy.machine, copy.source]
    hashes = await run_together(*(worker.call(one, call) for one in machines))
    if not all(hashes):
        raise UntriedError("its snapshot was replaced meanwhile: try again")
    if names := [name for name, digest in hashes[-1].items() if hashes[0].get(name) != digest]:
        await worker.amend(copy.key, lambda one: one.orphan(one.generations))
        raise WorkError(
            f"{', '.join(names)} differs between {host(copy.machine)} and {host(copy.source)}, so a disk has"
            " damaged it; the cluster sets the copy aside and makes a new one: check both disks, and verify again"
        )


async def _read_standby(run: Run) -> None:
    await run.note(progress="Checking the standby machine, and comparing its copy")
    users = Users(run.records)
    if (own := users.protected.get(run.name)) is None or own.copy is None:
        raise UntriedError("it has no standby copy: see 'flotilla volume ls'")
    if why := judge_placement(own, own.copy, users, run.records):
        raise UntriedError(why)
    report = (await Readiness(run.worker).ask(own.copy.machine, [own], users))[run.name]
    lacking = [*["its copy"] * (not report.has_copy), *(f"the image {name}" for name in report.missing_images)]
    if report.obstacle or lacking:
        why = report.obstacle or f"lacks {lacking[0]}: verify again when the cluster has brought it back"
        raise UntriedError(f"its standby machine {run.records.host_name(own.copy.machine)} {why}")
    await _compare(run, run.worker.snapshot(own.copy.machine, run.name))


async def _read_repository(run: Run) -> None:
    """It counts as the monthly check, too."""
    await check_repository(run)
    check = Operation(run.name, CHECK, "", run.operation.begun, ended=time.time())
    await run.change(lambda record: replace(record, ended={**record.ended, CHECK: check}))


async def _add_log(run: Run, copy: RestorePlan) -> RestorePlan:
    """Return the newest backup with as much of its log as lost data would get."""
    record, backup = run.record, run.record.backup
    if not backup or not (known := [one for one in record.windows.get(BACKUP, ()) if one.archived == backup.log]):
        return copy
    reader = rank_readers(run.records, run.name)[0]
    try:
        listing = await run.worker.call(reader, ListBackups(copy.settings))
        windows = await run.worker.call(reader, FindLogWindows(copy.settings))
    except WorkError as error:
        raise UntriedError(f"the log at its backup target cannot be read: {error}") from None
    window = next((windows.get(one.id) for one in listing.backups if one.time == backup.time), None)
    if (verdict := backup.verdict) and verdict.is_proved and not all(one.last for one in known):
        reach = window.last if window else verdict.time
        if reach < time.time() - 3 * IDLE_SECONDS:
            hint = f"run 'flotilla -p {run.name} backup'"
            raise UntriedError(f"the log at its backup target has a gap after {time_text(reach)}: {hint}")
    if window is None:
        return copy
    until = int(min([window.last, *record.rewound.values()]))
    return replace(copy, log=backup.log, until=until) if until >= window.first else copy


async def _mark_filled(run: Run, copy: RestorePlan) -> RestorePlan:
    """Return a copy in which the volumes that had files when it was made must have some."""
    data = [volume for volume in Users(run.records).list_data(run.name) if not run.records.is_gone(volume.machine)]
    filled: set[tuple[str, str]] = set()
    for machine in sorted({volume.machine for volume in data}):
        own = {volume.name: volume.id or machine for volume in data if volume.machine == machine}
        try:
            names = await run.worker.call(machine, FindOlderFiles(tuple(own), copy.time - CLOCK_SECONDS))
        except WorkError as error:
            raise UntriedError(str(error)) from None
        filled |= {(name, own[name]) for name in names}
    volumes = (
        replace(part, needs_files=(part.source.name, part.source.id or part.source.machine) in filled)
        for part in copy.volumes
    )
    return replace(copy, volumes=tuple(volumes))


async def _require_memory(run: Run, seed: RestorePlan) -> None:
    """Fail unless each machine can spare what the clone's services may take there, going by their originals."""
    services = {unit.name: unit.mark("Service") for unit in run.list_units()}
    machines, call = run.records.machines(), MeasureMemory(tuple(services))
    try:
        reports = dict(
            zip(machines, await run_together(*(run.worker.call(key, call) for key in machines)), strict=True)
        )
    except WorkError as error:
        raise UntriedError(str(error)) from None
    used: dict[str, int] = {}
    for unit, size in (pair for report in reports.values() for pair in report.used.items()):
        used[services[unit]] = max(size, used.get(services[unit], 0))
    for machine in (machine for machine in machines.values() if not (machine.draining or machine.faults)):
        coming = (
            service for service in run.deployment.services if machine.id in seed.machines or not own_data(service)
        )
        need, free = SPARE_MEMORY + sum(used.get(service.name, 0) for service in coming), reports[machine.id].available
        if free < need:
            raise UntriedError(
                f"{run.records.host_name(machine.id)} has {size_text(free)} of memory free, and its clone may need"
                f" {size_text(need)}: make room, or set verify.times to have it verified all the same"
            )


def _drop_reservations(service: Service) -> Service:
    """Return a service that takes no room from a release or a failover, and has the same limits."""
    config = replace(
        service.compose_config or ContainerConfig(), mem_limit=service.config.mem_limit, cpus=service.config.cpus
    )
    return replace(service, resources=Resources(), compose_config=config)


def _make_request(run: Run) -> ReleaseRequest:
    settings, services = run.deployment.verify or VerifySettings(), [*run.deployment.services]
    if run.operation.unasked_since:
        services = [*map(_drop_reservations, services)]
    deployment = replace(run.deployment, services=[replace(one, monitor=None) for one in services])
    # its services ask for the labels that the source's built images have
    pins = tuple(replace(one, built_from="") for one in run.release.images)
    deploy = Deploy(deployment, pins, clone=Clone(run.name, allow=tuple(settings.allow), verification=run.token))
    policy = Policy(run.release.timeout, MONITOR_SECONDS, rollback=False)
    return ReleaseRequest((0, 0), secrets.token_hex(8), AUTHOR, "", policy, deploy)


async def _judge_fetch(run: Run, copy: RestorePlan, status: ReleaseStatus) -> WorkError:
    """Return the error for a clone that has not got its data. A full disk or a network says nothing about a copy."""
    if ARRIVED_EMPTY in status.message:
        return WorkError(f"{status.message}: look at it with 'flotilla up -p NAME --clone {run.name}'")
    if copy.origin == STANDBY or "make room" in status.message:
        return UntriedError(status.message)
    # once may be chance, as the pieces of a log are replaced while it is read
    earlier = find_untried(run.record, BACKUP)
    has_broken_log = earlier and WITHOUT_LOG in earlier.error and WITHOUT_LOG in status.message
    if has_broken_log or not run.operation.unasked_since:  # the repository has just been read
        return WorkError(f"{copy.title} cannot be restored: {status.message}")
    if run.operation.unasked_since == run.operation.begun:
        await _read_repository(run)
    return UntriedError(status.message)


def _judge_start(run: Run, text: str) -> WorkError:
    """Return the error for a clone that does not start. Unasked, the copy is blamed only if a clone has worked."""
    name, earlier = name_clone(run.name), run.record.verified.get(BACKUP)
    units = observe(run.records, [key for key, unit in run.records.units.items() if unit.application == name]).units
    if any(unit.has_no_place for unit in units.values()):
        return UntriedError(text)
    current = run.records.applications.get(run.name, Application(run.name)).current
    if not run.operation.unasked_since or (earlier and current and earlier.time > current.created):
        return WorkError(text)
    hint = f"a clone reaches neither the internet nor other applications: try it with 'flotilla -p {run.name} verify'"
    return UntriedError(f"{text.partition(chr(10))[0]}; {hint}")


async def _start_clone(run: Run, admission: Admission, copy: RestorePlan) -> None:
    name, request = name_clone(run.name), _make_request(run)
    if run.operation.unasked_since:
        await _require_memory(run, await _unless_refused(name, admission.plan_seed(name, request, copy)))
    await _unless_refused(name, admission.store_release(name, request, await _mark_filled(run, copy)))
    await run.note(progress=f"Starting {copy.title} as the clone {name}")
    await run.worker.wait_until(lambda: not run.records.applications.get(name, Application(name)).active)
    if (status := run.records.applications.get(name, Application(name)).latest) is None:
        raise UntriedError("its clone was removed meanwhile: verify again")
    if status.state == ROLLED_BACK:
        raise await _judge_fetch(run, copy, status)
    if status.unobserved:
        raise UntriedError(status.verdict.evidence)
    if status.has_failed:
        raise _judge_start(run, "\n  ".join([f"{copy.title} does not start: {status.message}", *status.logs[-5:]]))
    running = {
        run.records.units[key[1]].mark("Service")
        for key, one in run.records.states.items()
        if one.sub == "running" and key[1] in run.records.units
    }
    services = (one for one in run.deployment.services if one.name in running and not one.ends)
    if failure := find_exit(run.records, [f"{name_service(one.name, run.name, name)}@1.service" for one in services]):
        raise _judge_start(
            run, f"{failure.unit} exits on {copy.title}: see its journal on {run.records.host_name(failure.machine)}"
        )


async def _run_checks(run: Run, copy: RestorePlan) -> None:
    for service, command in (run.deployment.verify or VerifySettings()).check.items():
        await run.note(progress=f"Running the check of {service}")
        unit = f"{name_service(service, run.name, name_clone(run.name))}@1.service"
        machine = next((one for one, name in run.records.states if name == unit), "")
        try:
            if not machine or not await run.worker.call(machine, RunCommand(unit, json.dumps(command))):
                raise WorkError("it has no running container")
        except WorkError as error:
            hint = f"look at the data with 'flotilla up -p NAME --clone {run.name}', or correct verify.check"
            raise WorkError(f"the check of {service} fails on {copy.title} ({error}): {hint}") from None


def _describe_pass(deployment: Deployment, copy: RestorePlan, verdict: Verdict) -> Iterator[str]:
    checks = (deployment.verify or VerifySettings()).check
    if verdict.is_proved:
        yield f"Verified {copy.title}: {verdict.evidence}."
    else:
        yield f"{copy.title[0].upper()}{copy.title[1:]} starts, data not checked: {verdict.evidence}."
    for one in deployment.services:
        if own_data(one) and not (one.name in checks or one.ends or one.health or build_spec(one).ready_ports):
            yield f"{one.name} has only had to run for {MONITOR_SECONDS} s: give it a healthcheck, or a verify.check."


async def _try_copy(run: Run, admission: Admission, copy: RestorePlan) -> None:
    if copy.origin == STANDBY:
        await _read_standby(run)
    elif not run.operation.unasked_since:  # else the clone reads the newest backup, and the monthly check the others
        await _read_repository(run)
    await _start_clone(run, admission, await _add_log(run, copy) if copy.origin == BACKUP else copy)
    await _run_checks(run, copy)


def _find_objection(run: Run, present: Collection[str], drained: Collection[str]) -> str:
    """Return why a verification has to end now, or "".

    :param present: the ids of the machines when it began; ``drained`` are those that were being drained then
    """
    records, is_unasked = run.records, bool(run.operation.unasked_since)
    needed = {volume.machine for volume in records.volumes.values() if volume.application == name_clone(run.name)}
    needed.update({*present}.difference(drained) if is_unasked else ())
    if draining := needed.intersection(records.draining):
        return f"machine {records.host_name(min(draining))} is being drained: verify again later"
    return run.worker.lost(*present) if is_unasked else ""


async def verify(run: Run, admission: Admission, origin: str) -> None:
    """Verify an application's STANDBY or newest BACKUP, and record the result."""
    is_unasked = bool(run.operation.unasked_since)
    if is_unasked and run.operation.progress:  # the leader's machine may be lost, and the others need their room
        raise UntriedError("another leader has taken over, or etcd was away")
    await _clear(run, admission)
    await run.await_release()
    settings = run.deployment.verify or VerifySettings()
    if is_unasked and settings.allow:
        raise UntriedError("verify.allow lets its clone reach others, so that starts only when asked: set verify.times")
    if (copy := list_copies(run.records, run.deployment).get(origin)) is None or not copy.volumes:
        hint = f"run 'flotilla -p {run.name} backup'" if origin == BACKUP else "see 'flotilla volume ls'"
        raise UntriedError(f"{run.name} has no {'backup' if origin == BACKUP else 'standby copy'} to start: {hint}")
    names = {one.source.name for one in copy.volumes}
    data = Users(run.records).list_data(run.name) if origin == BACKUP else []
    if new := [one.name for one in data if one.used and one.name not in names]:
        raise UntriedError(f"{copy.title} lacks {new[0]}: run 'flotilla -p {run.name} backup'")
    place = copy.machines[0] if origin == STANDBY else run.record.repository
    result = Trial(0, "", place, tuple(one.source.id for one in copy.volumes))
    present, drained = [*run.records.presence], [*run.records.draining]
    try:
        await run.worker.watching(_try_copy(run, admission, copy), lambda: _find_objection(run, present, drained))
        release, _deployment = await read_current(run.worker.etcd, run.records, name_clone(run.name))
        checked = tuple(short_name(run.name, service) for service in settings.check)
        result = replace(result, ids=tuple(one.source.id for one in release.seed.volumes), checked=checked)
    except UntriedError:
        raise
    except WorkError as error:
        if run.worker.lost(*present) or _find_objection(run, present, drained):
            raise
        result = replace(result, error=str(error))
    result = replace(result, time=time.time())
    await run.change(lambda record: replace(record, verified={**record.verified, origin: result}))
    if (verdict := judge_trial(result)).has_failed:
        await run.note(error=verdict.evidence, verdict=verdict)
    else:
        await run.note(result=tuple(_describe_pass(run.deployment, copy, verdict)), verdict=verdict)
    await _clear(run, admission)
