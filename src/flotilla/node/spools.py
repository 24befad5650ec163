# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the log of an application's databases on their own machine until the backup target has it.

``SPOOLS/APPLICATION/NUMBER/`` is laid out as a log of :mod:`.received_logs`, but no commit waits for its receivers, and
it goes on after a restart of its databases. It has no slot, so they never keep a segment for it. All functions raise
CtlError and OSError.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from collections.abc import Sequence
from pathlib import Path

from ..messages.commit_logs import Server, Survey
from ..messages.data_calls import SpoolLog, SurveyDatabases
from ..messages.errors import CtlError
from ..messages.volumes import size_text
from . import log_tasks, pool, received_logs, relays
from .databases import postgres, postgres_servers, postgres_wal
from .recovery_windows import compute_budget

SPOOLS = Path("/var/lib/flotilla/spools")
#: Seconds after which one goes whose databases have not run.
KEPT_SECONDS = 86400
#: The least bytes that a receiver is started with.
LEAST_ROOM = 32 << 20


def list_spools(application: str = "*") -> list[Path]:
    """Return the folders of an application's spools, or of all, the oldest first."""
    return sorted(SPOOLS.glob(f"{application}/*"), key=lambda one: int(one.name))


def _name_owner(spool: Path) -> str:
    """Return what stands for its application, so that nothing stops its receivers with those of a standby machine."""
    return f"{spool.parent.name}~spool"


def _locate_relay(spool: Path, volume: str) -> Path:
    return received_logs.locate_relay(_name_owner(spool), int(spool.name), volume)


def _stop(spool: Path) -> None:
    for log in spool.glob("*"):
        relays.stop(_locate_relay(spool, log.name))


def remove(spool: Path) -> None:
    """Stop a spool's receivers, and remove it."""
    _stop(spool)
    shutil.rmtree(spool, ignore_errors=True)  # another request may be at it; what stays goes the next time


def reclaim() -> int:
    """Remove the spools that are too old, and the largest ones beyond the budget. Returns what is left of that."""
    sizes = {}
    for spool in list_spools():
        with contextlib.suppress(FileNotFoundError):  # it has just been removed
            if spool.stat().st_mtime < time.time() - KEPT_SECONDS:
                remove(spool)
            else:
                sizes[spool] = sum(size for _written, size in received_logs.measure_segments(spool))
    if not SPOOLS.exists():
        return 0
    budget = compute_budget(shutil.disk_usage(SPOOLS).total, pool.measure_room(SPOOLS), sum(sizes.values()))
    while sizes and sum(sizes.values()) > budget:
        remove(largest := max(sizes, key=sizes.__getitem__))
        del sizes[largest]
    return budget - sum(sizes.values())


def _survey(call: SpoolLog) -> Survey:
    end = time.monotonic() + call.patience
    while True:
        survey = log_tasks.survey(SurveyDatabases(call.application, call.volumes), waits=False)
        if not survey.silent or time.monotonic() > end:
            return survey
        time.sleep(1)


def _can_go_on(spool: Path, server: Server) -> bool:
    if relays.is_running(_locate_relay(spool, server.volume)):
        return True
    with contextlib.suppress(CtlError, FileNotFoundError):  # a new spool begins instead
        return postgres_wal.can_resume(spool / server.volume, log_tasks.locate_data(server))
    return False


def _start(spool: Path, server: Server, room: int) -> None:
    """The receiver ends by itself after its share of the room, so it fills no disk while no leader looks after it."""
    if room < LEAST_ROOM:
        raise CtlError(f"has only {size_text(max(room, 0))} for the logs in {SPOOLS}: make room")
    share = max(room // len({one.parent for one in list_spools()} | {spool.parent}) // 2, LEAST_ROOM)
    end = postgres_wal.parse_position(log_tasks.ask_server(server, postgres.PRINT_POSITION)) + share
    relays.stop(relay := _locate_relay(spool, server.volume))
    login = log_tasks.ask_server(server, postgres.PRINT_LOGIN)
    with log_tasks.connect(server) as far:
        receiver = received_logs.Receiver(_name_owner(spool), int(spool.name), end)
        received_logs.start_receiver(receiver, server, spool / server.volume, relay, far, login)


def _provide(call: SpoolLog, servers: Sequence[Server], newest: Path | None, room: int) -> Path:
    """Return a spool whose receivers run: the newest, or a new one if that would have a gap."""
    is_same = newest and {file.stem for file in newest.glob("*.json")} == {server.volume for server in servers}
    if newest and is_same and int(newest.name) >= call.oldest and all(_can_go_on(newest, one) for one in servers):
        for server in (one for one in servers if not relays.is_running(_locate_relay(newest, one.volume))):
            _start(newest, server, room)
        return newest
    if newest:
        _stop(newest)
    spool = SPOOLS / call.application / str(max(call.number, call.oldest, int(newest.name) + 1 if newest else 0))
    with contextlib.ExitStack() as on_failure:
        on_failure.callback(remove, spool)
        for server in servers:
            _start(spool, server, room)
        on_failure.pop_all()
    return spool


def spool_log(call: SpoolLog) -> int:
    survey = _survey(call)
    for spool in () if call.volumes else list_spools(call.application):
        remove(spool)
    if not survey.servers:
        return 0
    (folder := SPOOLS / received_logs.check_name(call.application)).mkdir(parents=True, exist_ok=True)
    SPOOLS.chmod(0o700)
    with pool.lock(folder):
        room, newest = reclaim(), next(reversed(list_spools(call.application)), None)
        if newest and any((newest / volume).exists() for volume in survey.silent):
            return 0
        os.utime(spool := _provide(call, survey.servers, newest, room))
    for server in survey.servers:
        log_tasks.ask_server(server, postgres.CONFIRM_RECEIVED, postgres_servers.name_spool(int(spool.name)))
    return int(spool.name)
