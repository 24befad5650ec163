# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Proves a standby copy or a backup: reads all of it, starts a clone of it, runs the user's checks, and removes it."""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Iterator
from dataclasses import replace

from ...messages.data_calls import HashSnapshot
from ...messages.errors import VersionError
from ...messages.protection import CHECK, Operation, RestorePlan
from ...messages.releases import ROLLED_BACK, Application, Clone
from ...messages.volume_calls import RunCommand
from ...messages.volumes import BACKUP, STANDBY, StoredSnapshot, Verification
from ...plan.data import own_data
from ...plan.errors import PlanError
from ...plan.isolation import name_service
from ...plan.render.replica import build_spec
from ...spec.deployment import Deployment
from ...spec.protection import VerifySettings
from ...spec.request import Deploy, Policy, ReleaseRequest
from ...store.files import FileError
from ..data.standby_checks import Readiness
from ..data.standby_verdict import judge_placement
from ..data.users import Users
from ..data.work import WorkError, read_current, run_together
from ..releases.admission import Admission
from ..releases.clones import list_copies, remove_data
from ..releases.observe import find_exit
from ..releases.store import ConflictError
from .backup import check_repository
from .run import Run

AUTHOR = "the cluster"
#: Seconds for which the clone's replicas have to keep running once all are up.
MONITOR_SECONDS = 5


class UntriedError(WorkError):
    """Why a copy could not be tried, which says nothing about the copy."""


def name_clone(application: str) -> str:
    """Return the name of the clone that verifies an application."""
    return f"{application[:57]}-verify"


async def _submit(admission: Admission, name: str, request: ReleaseRequest, copy: RestorePlan | None = None) -> None:
    try:
        await admission.store_release(name, request, copy)
    except (PlanError, ConflictError, FileError, VersionError) as error:
        raise UntriedError(f"the clone {name} is refused: {'; '.join(map(str, error.args))}") from None


async def remove_clone(admission: Admission, clone: Application) -> None:
    """Have a clone removed with its data, without waiting for that. Raises WorkError."""
    await _submit(admission, clone.name, ReleaseRequest(clone.base, secrets.token_hex(8), AUTHOR, remove=True))


async def _clear(run: Run, admission: Admission) -> None:
    """Return when no clone of a verification is left."""

    def find() -> Application | None:
        found = run.records.applications.get(name_clone(run.name))
        return found if found and found.clone and found.clone.verification else None

    await run.wait_until(lambda: (one := find()) is None or not one.lock_holder)
    if clone := find():
        await remove_clone(admission, clone)
        await run.note(progress="Removing the clone")
        await run.wait_until(lambda: (one := find()) is None or not one.active)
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


async def _start_clone(run: Run, admission: Admission, copy: RestorePlan) -> None:
    name, settings = name_clone(run.name), run.deployment.verify or VerifySettings()
    deployment = replace(run.deployment, services=[replace(one, monitor=None) for one in run.deployment.services])
    # its services ask for the labels that the source's built images have
    pins = tuple(replace(one, built_from="") for one in run.release.images)
    deploy = Deploy(deployment, pins, clone=Clone(run.name, allow=tuple(settings.allow), verification=run.token))
    policy = Policy(run.release.timeout, MONITOR_SECONDS, rollback=False)
    await _submit(admission, name, ReleaseRequest((0, 0), secrets.token_hex(8), AUTHOR, "", policy, deploy), copy)
    await run.note(progress=f"Starting {copy.title} as the clone {name}")
    await run.wait_until(lambda: not run.records.applications.get(name, Application(name)).active)
    if (status := run.records.applications.get(name, Application(name)).latest) is None:
        raise UntriedError("its clone was removed meanwhile: verify again")
    if status.state == ROLLED_BACK and copy.origin == STANDBY:  # it has not got its snapshot, as in a full pool
        raise UntriedError(status.message)
    if status.unobserved:
        raise UntriedError(status.verdict.evidence)
    if status.has_failed:
        raise WorkError("\n  ".join([f"{copy.title} does not start: {status.message}", *status.logs[-5:]]))
    running = {
        run.records.units[key[1]].mark("Service")
        for key, one in run.records.states.items()
        if one.sub == "running" and key[1] in run.records.units
    }
    services = (one for one in run.deployment.services if one.name in running and not one.ends)
    if failure := find_exit(run.records, [f"{name_service(one.name, run.name, name)}@1.service" for one in services]):
        raise WorkError(
            f"{failure.unit} exits on {copy.title}: see its journal on {run.records.host_name(failure.machine)}"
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


def _describe_success(deployment: Deployment, copy: RestorePlan) -> Iterator[str]:
    checks = (deployment.verify or VerifySettings()).check
    yield f"Verified {copy.title}: all services have come up on it{', and its checks have passed' * bool(checks)}."
    for one in deployment.services:
        if own_data(one) and not (one.name in checks or one.ends or one.health or build_spec(one).ready_ports):
            yield f"{one.name} has only had to run for {MONITOR_SECONDS} s: give it a healthcheck, or a verify.check."


async def verify(run: Run, admission: Admission, origin: str) -> None:
    """Verify an application's STANDBY or newest BACKUP, and record the result."""
    await _clear(run, admission)
    await run.await_release()
    if (copy := list_copies(run.records, run.deployment).get(origin)) is None or not copy.volumes:
        hint = f"run 'flotilla -p {run.name} backup'" if origin == BACKUP else "see 'flotilla volume ls'"
        raise UntriedError(f"{run.name} has no {'backup' if origin == BACKUP else 'standby copy'} to start: {hint}")
    names = {one.source.name for one in copy.volumes}
    data = Users(run.records).list_data(run.name) if origin == BACKUP else []
    if new := [one.name for one in data if one.used and one.name not in names]:
        raise UntriedError(f"{copy.title} lacks {new[0]}: run 'flotilla -p {run.name} backup'")
    place = copy.machines[0] if origin == STANDBY else run.record.repository
    result = Verification(0, "", place, tuple(one.source.id for one in copy.volumes))
    present = [*run.records.presence]
    try:
        await (_read_standby if origin == STANDBY else _read_repository)(run)
        await _start_clone(run, admission, copy)
        await _run_checks(run, copy)
        release, _deployment = await read_current(run.worker.etcd, run.records, name_clone(run.name))
        result = replace(result, ids=tuple(one.source.id for one in release.seed.volumes))
    except UntriedError:
        raise
    except WorkError as error:
        if run.worker.lost(*present):
            raise
        result = replace(result, error=str(error))
    result = replace(result, time=time.time())
    await run.change(lambda record: replace(record, verified={**record.verified, origin: result}))
    await run.note(error=result.error, result=() if result.error else tuple(_describe_success(run.deployment, copy)))
    await _clear(run, admission)
