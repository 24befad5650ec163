# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The leader's part of a restore, and of repeating migrations.

No service stops before all data are staged on their machines. The records get their next generation before the first
volume is exchanged, so that after an interruption no service starts on a mixture of old and new data.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from ...messages.data_calls import InstallVolumes, StageVolumes
from ...messages.machine_requests import Call
from ...messages.protection import COMMITTED, RESTORE, STAGED, RestorePlan
from ...messages.service_names import short_name
from ...messages.volume_calls import EnterPool
from ...messages.volumes import advise_on_loss, format_aside_label
from ...store.model import Unit
from ..data.migrations import list_pending
from ..data.passwords import set_passwords
from ..data.reach import add_dependants
from ..data.users import RefusedError, Users
from ..data.volume_store import VolumeStore, write_records
from ..data.work import WorkError, generations, run_together
from .requests import put_protection
from .restore_plan import list_commit
from .restored_databases import check_versions
from .returning_secrets import ReturningSecrets
from .rewinds import note_restore
from .run import Run, list_ended_copies, list_running

#: Of the exchange, whose answer may only have been lost.
TRIES = 3


async def _ask_all(run: Run, plan: RestorePlan, make: Callable[[RestorePlan], Call[None]]) -> None:
    await run_together(*(run.worker.call(machine, make(plan.select(machine))) for machine in plan.machines))


def _list_users(run: Run, plan: RestorePlan) -> list[Unit]:
    """Return the units to stop: those of the plan's services, or without an application those that use the volumes."""
    if run.name:
        return [unit for unit in run.list_units() if plan.pauses is None or unit.mark("Service") in plan.pauses]
    users = Users(run.records)
    return [users.units[name] for name in users.of([replace(one.volume, machine=one.replaces) for one in plan.volumes])]


async def _commit(run: Run, plan: RestorePlan) -> None:
    leader = run.worker.leader
    while run.operation.stage != COMMITTED:
        new, gone, copies = list_commit(run.records, plan)
        committed = replace(run.record, operation=replace(run.operation, stage=COMMITTED))
        record = put_protection(leader.keys, note_restore(run.records, committed, plan, time.time()))
        await leader.await_write(write_records(run.worker.etcd, run.records, new, gone, run.guards, copies, [record]))


async def _prepare(run: Run, plan: RestorePlan, label: str) -> None:
    """Stage, stop, and write the new records. Until that last step, a failure leaves all volumes as they were."""
    replaced = {one.replaces for one in plan.volumes} - {""}
    applications = {run.name, *plan.applications}
    for machine in replaced:
        await run.worker.write_off(machine, applications)
        run.worker.require_promisers(machine, applications)
    if not run.operation.stage:
        if run.may_start:  # what an interrupted backup has stopped need not wait for the download
            await run.start_services(waits=False)
        await run.note(progress=f"Preparing the data of {plan.title}")
        await _ask_all(run, plan, StageVolumes)
        await check_versions(run.worker, run.release, plan, run.list_units())
        await run.note(stage=STAGED)
    list_commit(run.records, plan)
    await run.stop_services(lambda: _list_users(run, plan))
    for machine in replaced:
        await run.worker.await_fence(machine, applications)
    # a machine that is new to the volumes gets them now, as their units come as soon as the records say so
    await _ask_all(
        run,
        plan,
        lambda own: InstallVolumes(
            own, run.token, label, dry_run=any(v.replaces == v.volume.machine for v in own.volumes)
        ),
    )
    await _commit(run, plan)


async def _exchange(run: Run, plan: RestorePlan, label: str) -> None:
    """Have all machines put the staged data in place. Until they have, no service is started."""
    run.may_start = False
    for left in reversed(range(TRIES)):
        try:
            await _ask_all(run, plan, lambda own: InstallVolumes(own, run.token, label))
        except WorkError as error:
            if not left:
                raise WorkError(
                    f"{error}. Not all volumes are exchanged, so the services stay stopped: restore again"
                ) from None
            await asyncio.sleep(1)
        else:
            run.may_start = True
            return


async def _advise_on_return(run: Run, plan: RestorePlan, label: str) -> str:
    """Return the end of a message that says how to get the replaced data back; "" if none were set aside."""
    store = VolumeStore(run.worker.etcd, run.records.keys, run.worker.ask)
    await store.take_inventory(plan.machines)
    volumes = (await store.read_records(["volume"])).volumes.values()
    kept = sorted(one.name for one in volumes if run.name and (one.application, one.label) == (run.name, label))
    return f", or go back with 'flotilla -p {run.name} restore --from {kept[0]}'" if kept else ""


async def _join_in_pool(run: Run, plan: RestorePlan) -> None:
    """Bring all volumes with a standby into one subvolume now, as the services would have to stop again for that."""
    own, joined = Users(run.records).protected.get(run.name), {one.volume.key for one in plan.volumes if one.in_pool}
    if own and not (own.error or plan.left or all(one.key in joined for one in own.volumes)):
        with suppress(WorkError):  # the next standby copy tries it again, and reports why it fails
            await run.worker.call(own.machine, EnterPool(run.name, generations(own.volumes), final=True))


def _describe_ended(run: Run, plan: RestorePlan) -> list[str]:
    """Return a sentence for each service that is not started: it may have ended over the data that are replaced."""
    ended = list_ended_copies(run.records, [one.name for one in _list_users(run, plan) if run.name])
    names = sorted({short_name(run.name, run.records.units[one].mark("Service")) for _machine, one in ended})
    return [f"{one} has ended, and stays so: run it with 'flotilla -p {run.name} start {one}'." for one in names]


async def restore(run: Run, secrets: ReturningSecrets) -> None:
    """Give volumes the data of the operation's plan, and set aside what they have."""
    plan, label = run.operation.plan, format_aside_label(run.operation.begun)
    # after a restore that broke off, unless a person has started the services since
    left = run.record.ended[RESTORE].stopped if RESTORE in run.record.ended else ()
    run.may_start = not left or bool(list_running(run.records, left))
    if run.operation.stage != COMMITTED:
        try:
            await _prepare(run, plan, label)
        except (WorkError, RefusedError) as error:
            await run.worker.discard(plan)
            raise WorkError(f"{error}. Nothing was replaced.") from None
    await _exchange(run, plan, label)
    await _join_in_pool(run, plan)
    result = [f"{', '.join(sorted({one.volume.name for one in plan.volumes}))}: now with the data of {plan.title}."]
    if plan.secrets:
        result.append(f"These secrets have the values of that backup: {', '.join(plan.secrets)}.")
    if run.name and plan.pauses is None and run.list_units() and not run.operation.stopped and not run.operation.result:
        result.append(f"The services were stopped, and stay so: run 'flotilla -p {run.name} start'.")
    await run.note(result=(*result, *_describe_ended(run, plan), *(f"warning: {text}" for text in plan.warnings)))
    try:
        if plan.secrets or plan.kept_secrets:
            await run.note(progress="Setting the secrets of that backup")
            await secrets.apply(run.worker, plan, run.token)
            await run.read_release()
        await run.start_services(not plan.left, partial(set_passwords, run.worker, run.name, run.release))
    except WorkError as error:
        raise WorkError(f"{error}{await _advise_on_return(run, plan, label)}") from None
    if plan.left:
        raise WorkError(f"Services still wait for {plan.left[0]}: {advise_on_loss(plan.left[0], run.name)}")


async def repeat_migrations(run: Run) -> None:
    """Run the migrations that the data lack after a failover, while the services that wait for them are stopped."""

    def list_dependants() -> list[Unit]:
        pending = (run.records.units[name].mark("Service") for name in list_pending(run.records, run.name))
        found = add_dependants(run.deployment, pending)
        return [one for one in run.list_units() if one.mark("Service") in found]

    await run.stop_services(list_dependants)
    await run.start_services()
