# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Replaces the container of a running unit by a new version, or leaves the old one as it was.

Each step may be repeated, so a supervisor that was killed in between goes on from the unit's record.
"""

from __future__ import annotations

import asyncio
import os
import time
from contextlib import suppress
from dataclasses import replace
from functools import partial

from ..spec.replica import BY_PORTS, STOP_FIRST, ReplicaSpec
from ..store.files import is_versioned
from . import anonymous_volumes
from .calls import Call, shorten
from .factory import Wanted, read_spec
from .inspection import NAME_LABEL, Inspection
from .readiness import FIRST_EPHEMERAL_PORT, NotUpError, Readiness, list_ports
from .unit_containers import PendingUpdate, UnitContainers

#: Seconds for the old container's last connections to its name and its ports, which no proxy sees, before it stops.
HANDOVER_SECONDS = 5.0
#: Seconds before systemd would give an update up, in which it is taken back.
SPARE_SECONDS = 10.0
#: Seconds for which an old container that was stopped in vain may take to come up, until it gets connections anyway.
RETURN_SECONDS = 60.0
#: Seconds by which an update's time is extended, again and again while the old container is draining.
EXTEND_SECONDS = 1.0


async def update(own: UnitContainers, main: Call, call: Call) -> int:
    """Carry out a call to update, and return its exit status: EX_UNAVAILABLE if the old container was stopped in vain.

    :param main: the call of the unit's main process
    """
    try:
        await _replace_container(own, main, call)
    except OSError as error:
        problem = f"the new version {error}" if isinstance(error, NotUpError) else str(error)
    else:
        await main.notify("container runs its new version")
        return 0
    was_stopped = own.record.update is not None and own.record.update.stops_first
    again = "was started again" if await take_back(own, main) else "did not start again"
    outcome = f"the old one was stopped for it, and {again}" if was_stopped else "the old one still runs"
    call.say(f"{problem}; {outcome}")
    await main.notify(f"{shorten(problem, 300)}; {outcome}" if was_stopped else problem)
    return os.EX_UNAVAILABLE if was_stopped else 1


async def _replace_container(own: UnitContainers, main: Call, call: Call) -> None:
    path, order, seconds = call.arguments
    resolved_at, limit = time.time(), max(int(seconds) - SPARE_SECONDS, int(seconds) / 2)
    deadline, wanted = time.monotonic() + limit, await own.factory.resolve(read_spec(path), own.unit)
    old = own.find(own.record.container)
    # fleetd reloads a unit when a file without versions has changed, which only a new container sees
    if not (old and old.pid and wanted.is_met_by(old) and all(map(is_versioned, wanted.spec.cluster_files))):
        pending = own.record.update or await _begin(own, wanted, PendingUpdate(call.id, "", False, deadline), order)
        new = await _bring_up(own, wanted.spec, pending, main)
        own.save(container=new.id, pid=new.pid, update=None, spec=path)
    # The new version runs, so nothing may fail the update any more, or hold it up until systemd does.
    with suppress(OSError):  # at worst the next deployment restarts it for its variables
        own.save(env_files=wanted.spec.config.env_file, resolved_at=resolved_at)
    await asyncio.wait([retire_others(own)], timeout=max(deadline - time.monotonic(), SPARE_SECONDS / 4))


async def _begin(own: UnitContainers, wanted: Wanted, pending: PendingUpdate, order: str) -> PendingUpdate:
    """Create the new container, so that a missing image stops nothing, and record the update."""
    try:
        async with asyncio.timeout(pending.deadline - time.monotonic()):
            await asyncio.wait([retire_others(own)])
            has_written = await own.factory.files.check_update(wanted.spec)
            new = await own.factory.create_successor(wanted)
    except TimeoutError:
        raise NotUpError("was not created in time: if its image is large, raise start_timeout") from None
    if old := own.find(own.record.container):
        has_written |= bool(await asyncio.to_thread(anonymous_volumes.list_handovers, old, new))
    tcp, udp = [await list_ports(own.record.pid, protocol) for protocol in ("tcp", "udp")]
    listens = bool(tcp) or any(port < FIRST_EPHEMERAL_PORT for port in udp)
    pending = replace(
        pending,
        container=new.id,
        stops_first=has_written or order == STOP_FIRST or (order == BY_PORTS and not listens),
        old_ports=sorted(port for port in tcp if port < FIRST_EPHEMERAL_PORT),
    )
    own.save(update=pending)
    return pending


async def _stop_others(own: UnitContainers, pending: PendingUpdate, main: Call) -> PendingUpdate:
    """Stop the old container, and return the update with its deadline put off by the time of draining."""
    # that of the update before may still be within its grace
    stops = asyncio.gather(*(own.stop(one.id) for one in own.list_all() if one.id != pending.container))
    try:
        while not (await asyncio.wait([stops], timeout=EXTEND_SECONDS))[0]:
            if own.is_draining:
                pending = replace(pending, deadline=pending.deadline + EXTEND_SECONDS)
                own.save(update=pending)
                await main.extend(pending.deadline + SPARE_SECONDS - time.monotonic())
        await stops
    finally:
        stops.cancel()
    return pending


async def _bring_up(own: UnitContainers, spec: ReplicaSpec, pending: PendingUpdate, main: Call) -> Inspection:
    """Start the new container, and return it once it gets connections."""
    if not (new := own.find(pending.container)):
        raise NotUpError("was removed")
    if pending.stops_first:
        pending = await _stop_others(own, pending, main)
        if not new.pid and (old := own.find(own.record.container)):
            await asyncio.to_thread(anonymous_volumes.hand_on, old, new)
    await own.deliver_files(spec, main, may_go_back=False)
    new = own.adopt(new.id) if new.pid else await own.start(new, main)
    readiness = Readiness(own.factory.engine, own.factory.containers, new)
    try:
        async with asyncio.timeout(max(pending.deadline - time.monotonic(), SPARE_SECONDS / 2)):
            await readiness.await_update(spec.ready_ports, pending.old_ports)
    except TimeoutError:
        raise NotUpError(readiness.problem) from None
    await own.factory.network.set_up(new.id)
    return new


async def discard(own: UnitContainers) -> None:
    """Stop and remove the new container of a pending update. Raises OSError."""
    if pending := own.record.update:
        await own.stop(pending.container)
        if new := own.find(pending.container):
            if old := own.find(own.record.container):
                await asyncio.to_thread(anonymous_volumes.hand_back, new, old)
            await own.factory.remove_leftover(new)


async def _put_files_back(own: UnitContainers, main: Call) -> None:
    try:
        said = await own.factory.deliver_again(own.record.spec, own.unit)
    except OSError as error:  # the old container may well run with the new files, and its next start tries again
        said = [f"the project's files were not put back: {error}"]
    for text in said:
        main.say(text)


async def _await_return(own: UnitContainers, old: Inspection, pending: PendingUpdate, main: Call) -> None:
    """Return when the old container answers again, as the requests that have waited go to it next."""
    await main.extend(RETURN_SECONDS + SPARE_SECONDS)
    with suppress(NotUpError, TimeoutError):  # it fares as after any start
        async with asyncio.timeout(RETURN_SECONDS):
            await Readiness(own.factory.engine, own.factory.containers, old).await_update((), pending.old_ports)


async def take_back(own: UnitContainers, main: Call) -> bool:
    """End a pending update, if any, and have the old container run as before; returns whether that has worked."""
    if not (pending := own.record.update):
        return True
    try:
        await discard(own)
        await _put_files_back(own, main)
        if pending.stops_first:
            await own.await_task("stop", own.record.container)  # it may be within its grace
            old = await own.start(own.require(own.record.container), main)
            own.save(pid=old.pid or own.record.pid)
            await _await_return(own, old, pending, main)
        await own.factory.network.set_up(own.record.container)
        has_worked = True
    except OSError as error:
        main.say(f"the update was not taken back: {error}")
        has_worked = False
    if not main.ended.is_set():  # else the unit's stop discards it
        own.save(update=None)
    return has_worked


def retire_others(own: UnitContainers) -> asyncio.Task[None]:
    """Return a task that gives the unit's container its name, and has all its others stopped and removed."""
    return own.spawn("rename", own.record.container, partial(_hand_over_name, own))


async def _hand_over_name(own: UnitContainers) -> None:
    for other in (one for one in own.list_all() if one.id != own.record.container):
        if other.pid:
            own.spawn("retire", other.id, partial(_retire, own, other))
            await own.factory.rename(other, other.retired_name)
        elif not own.is_busy("retire", other.id):
            if (own.folder / "running" / other.id).exists():
                await own.stop(other.id)  # for its last output
            await own.factory.remove(other)
    if current := own.find(own.record.container):
        await own.factory.rename(current, current.labels[NAME_LABEL])


async def _retire(own: UnitContainers, container: Inspection) -> None:
    await asyncio.sleep(HANDOVER_SECONDS)
    if container.id != own.record.container:  # a restart with the old spec may have taken it back
        await own.stop(container.id)
        await own.factory.remove(container)
