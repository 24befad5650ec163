# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""systemd's manager over D-Bus: the few calls and signals that the agent needs.

Raw messages instead of dbus-fast's proxies, because introspecting a unit costs more than starting it. States come from
``PropertiesChanged`` signals. Only while a job is awaited is systemd asked whether it still has it, as the signal of
its end can be lost.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re
import signal
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Literal, NamedTuple

from dbus_fast import BusType, Message, MessageType
from dbus_fast.aio import MessageBus

log = logging.getLogger(__name__)

BUS = "org.freedesktop.DBus"
SYSTEMD = "org.freedesktop.systemd1"
MANAGER_PATH = "/org/freedesktop/systemd1"
MANAGER = f"{SYSTEMD}.Manager"
UNIT = f"{SYSTEMD}.Unit"
SERVICE = f"{SYSTEMD}.Service"
PROPERTIES = f"{BUS}.Properties"
UNIT_PATH = "/org/freedesktop/systemd1/unit/"

NO_SUCH_UNIT = f"{SYSTEMD}.NoSuchUnit"
CONNECT_SECONDS = 5.0
JOB_CHECK_SECONDS = 10.0  # between two checks that the jobs which are awaited still exist
CASCADE = 0.1  # seconds in which systemd tells of all jobs that one failed job has ended


class SystemdError(Exception):
    """systemd or D-Bus refused a call, or did not answer; ``name`` is the D-Bus error name or ""."""

    def __init__(self, message: str, name: str = "") -> None:
        super().__init__(message)
        self.name = name


class StopCanceledError(SystemdError):
    """Another job took the place of a stop, so the unit may still run."""


@dataclass(frozen=True)
class ActiveState:
    """load, active and sub state of a unit as systemd names them."""

    load: str = ""
    active: str = ""
    sub: str = ""


class Ended(NamedTuple):
    """How a job ended.

    ``result`` is systemd's ("done", "failed", "dependency", "assert", "canceled", …), or "condition": systemd calls it
    done when it has not started a unit because a condition of it is not met. ``culprit`` is, for "dependency", the unit
    whose own job failed; "": not known.
    """

    result: str
    culprit: str = ""


class _Job(NamedTuple):
    """A job that is awaited: the ``method`` that queued it first, its ``unit``, and one future for all waiters."""

    method: str
    unit: str
    ended: asyncio.Future[Ended]


@lru_cache(4096)  # a start comes with a dozen signals
def unescape_path(path: str) -> str:
    """The unit name of a D-Bus object path below :data:`UNIT_PATH`."""
    escaped = path.removeprefix(UNIT_PATH)
    if re.search(r"_(?![0-9a-f]{2})", escaped):
        return ""
    raw = re.sub(rb"_(..)", lambda match: bytes.fromhex(match[1].decode()), escaped.encode())
    return raw.decode("utf-8", "replace")


@contextmanager
def _if_known() -> Iterator[None]:
    """Ends the block without an error when systemd does not know the unit."""
    try:
        yield
    except SystemdError as exc:
        if exc.name != NO_SUCH_UNIT:
            raise


class Systemd:
    """A connection to one systemd manager.

    ``on_state`` is called with (unit name, state) for each change of any unit of the manager; parts of a state that a
    signal does not tell are "". ``on_reloaded`` is called when systemd has read all unit files anew. ``on_lost`` is
    called once when the connection breaks. ``on_job`` is called with (unit name, how it ended) when a job that somebody
    else has queued is over and the unit's state has been told.
    """

    def __init__(
        self,
        on_state: Callable[[str, ActiveState], None],
        on_reloaded: Callable[[], None],
        on_lost: Callable[[], None],
        on_job: Callable[[str, Ended], None] = lambda _name, _ended: None,
        user: bool = False,
        call_timeout: float = 25.0,
    ) -> None:
        self.on_state = on_state
        self.on_reloaded = on_reloaded
        self.on_lost = on_lost
        self.on_job = on_job
        self.bus_type = BusType.SESSION if user else BusType.SYSTEM
        self.call_timeout = call_timeout
        self.mask: Callable[[str, str], Awaitable[str]] = lambda _name, text: asyncio.sleep(0, text)
        """Returns what a service of this name has told of itself, without secrets."""
        self._bus: MessageBus | None = None
        self._jobs: dict[str, _Job] = {}
        """Jobs that are awaited, by object path."""
        self._queuing = 0
        """Calls that queue a job and have not read their answer yet."""
        self._finished: dict[str, Ended] = {}
        """Jobs that ended during such calls, by object path: the signal may be handled before an answer is."""
        self._checker: asyncio.Task[None] | None = None
        self._skipped: set[str] = set()
        """Units that were not started the last time because a condition is not met."""
        self._failure = ("", 0.0)
        """The unit whose job failed last, and when."""
        self._watcher: asyncio.Task[None] | None = None

    async def connect(self) -> None:
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                bus = await MessageBus(bus_type=self.bus_type).connect()
        except TimeoutError:
            name = self.bus_type.name.lower()
            raise SystemdError(f"the D-Bus {name} bus does not answer within {CONNECT_SECONDS:.0f} s") from None
        except (OSError, EOFError, ValueError, KeyError) as exc:
            raise SystemdError(f"cannot connect to the D-Bus {self.bus_type.name.lower()} bus: {exc}") from None
        self._bus = bus
        bus.add_message_handler(self._on_message)
        for rule in (
            # Only what all units have: each change is told a second time with the many properties of the unit's type.
            f"type='signal',sender='{SYSTEMD}',path_namespace='{UNIT_PATH.rstrip('/')}',interface='{PROPERTIES}',"
            f"arg0='{UNIT}'",
            f"type='signal',sender='{SYSTEMD}',path='{MANAGER_PATH}',interface='{MANAGER}',member='JobRemoved'",
            f"type='signal',sender='{SYSTEMD}',path='{MANAGER_PATH}',interface='{MANAGER}',member='Reloading'",
        ):
            await self._call(Message(BUS, "/org/freedesktop/DBus", BUS, "AddMatch", signature="s", body=[rule]))
        await self._manager("Subscribe")
        self._watcher = asyncio.create_task(self._watch_connection(bus))

    async def close(self) -> None:
        bus, self._bus = self._bus, None
        if self._watcher is not None:
            self._watcher.cancel()
        if bus is not None:
            bus.disconnect()
        self._fail_jobs()

    def _fail_jobs(self) -> None:
        """Without a connection no signal will tell how jobs end."""
        jobs, self._jobs = self._jobs, {}
        for job in jobs.values():
            if not job.ended.done():
                job.ended.set_exception(SystemdError("the D-Bus connection broke"))
        if self._checker is not None:
            self._checker.cancel()
            self._checker = None

    @property
    def connected(self) -> bool:
        return self._bus is not None

    async def _watch_connection(self, bus: MessageBus) -> None:
        try:
            await bus.wait_for_disconnect()
        except Exception as exc:  # dbus-fast passes on whatever ended its reader
            log.warning("the D-Bus connection broke: %s", exc)
        self._bus = None
        self._fail_jobs()
        self.on_lost()

    async def _call(self, message: Message, patience: float | None = None) -> list[Any]:
        if self._bus is None:
            raise SystemdError("not connected to D-Bus")
        seconds = patience or self.call_timeout
        try:
            async with asyncio.timeout(seconds):
                reply = await self._bus.call(message)
        except TimeoutError:
            # A connection that may be dead is given up: whoever holds it makes a new one, and asks for all states.
            if self._bus is not None:
                self._bus.disconnect()
            raise SystemdError(f"systemd did not answer {message.member} in {seconds:.0f} s") from None
        except (OSError, EOFError) as exc:
            raise SystemdError(f"D-Bus call {message.member} failed: {exc}") from None
        if reply is None:
            raise SystemdError(f"D-Bus call {message.member} had no answer")
        if reply.message_type == MessageType.ERROR:
            text = str(reply.body[0] if reply.body else reply.error_name).removesuffix(".")
            if not text.startswith("Unit "):  # "Unit x.service not found" says it all
                text = f"{message.member}: {text}"
            raise SystemdError(text, reply.error_name or "")
        return list(reply.body)

    async def _manager(
        self, member: str, signature: str = "", body: list[Any] | None = None, patience: float | None = None
    ) -> list[Any]:
        return await self._call(
            Message(SYSTEMD, MANAGER_PATH, MANAGER, member, signature=signature, body=body or []), patience
        )

    def _on_message(self, message: Message) -> None:
        if message.message_type != MessageType.SIGNAL:
            return
        if message.member == "PropertiesChanged" and message.body and message.body[0] == UNIT:
            name = unescape_path(message.path or "")
            changed = message.body[1]
            keys = ("LoadState", "ActiveState", "SubState")
            parts = [str(changed[key].value) if key in changed else "" for key in keys]
            if "ConditionResult" in changed:
                was_tested = "ConditionTimestamp" in changed and changed["ConditionTimestamp"].value
                skipped = was_tested and not changed["ConditionResult"].value
                (self._skipped.add if skipped else self._skipped.discard)(name)
            if name and any(parts):
                self.on_state(name, ActiveState(*parts))
        elif message.member == "JobRemoved" and len(message.body) >= 4:
            _number, path, name, result = map(str, message.body)
            ended = self._ended(name, result)
            if not self._finish(path, ended):
                self.on_job(name, ended)
        elif message.member == "Reloading" and message.body == [False]:
            self.on_reloaded()

    def _ended(self, name: str, result: str) -> Ended:
        """systemd tells of the job that failed, and right after it of those that needed it."""
        if result == "dependency":
            culprit, moment = self._failure
            return Ended(result, culprit if time.monotonic() - moment < CASCADE else "")
        if result != "done":
            self._failure = name, time.monotonic()
        return Ended("condition" if result == "done" and name in self._skipped else result)

    def _finish(self, path: str, ended: Ended) -> bool:
        """Give the result of a job to all who wait for it, or are about to; whether it was known as one of ours."""
        if self._queuing:
            self._finished[path] = ended
        job = self._jobs.pop(path, None)
        if job is not None and not job.ended.done():
            job.ended.set_result(ended)
        return job is not None

    async def _job(self, method: str, name: str, mode: str = "replace") -> asyncio.Future[Ended]:
        """Queue a job; the future tells how it ended, or raises :class:`SystemdError` when the connection breaks.

        systemd merges a job into one that the unit has already, so callers may share the future: shield it.
        """
        bus = self._bus
        self._queuing += 1
        try:
            path = str((await self._manager(method, "ss", [name, mode]))[0])
            ended = self._finished.get(path)
        finally:
            self._queuing -= 1
            if not self._queuing:
                self._finished.clear()
        future: asyncio.Future[Ended] = asyncio.get_running_loop().create_future()
        if ended is not None:
            future.set_result(ended)
            return future
        if self._bus is not bus:
            raise SystemdError("the D-Bus connection broke")
        if self._checker is None or self._checker.done():
            self._checker = asyncio.create_task(self._check_jobs())
        return self._jobs.setdefault(path, _Job(method, name, future)).ended

    async def _check_jobs(self) -> None:
        """End the wait for jobs that are gone without a signal, as when systemd was off the bus to re-execute."""
        while self._jobs:
            await asyncio.sleep(JOB_CHECK_SECONDS)
            awaited = dict(self._jobs)
            try:
                queued = {str(row[4]) for row in (await self._manager("ListJobs"))[0]} if awaited else set()
                for path, job in awaited.items():
                    if path not in queued and path in self._jobs:
                        log.warning("systemd did not tell the end of the job of %s", job.unit)
                        self._finish(path, await self._result_by_state(job))
            except SystemdError as exc:
                log.warning("cannot check systemd's jobs: %s", exc)

    async def _result_by_state(self, job: _Job) -> Ended:
        """How a job has ended, judged by its unit's state; that is passed on, as its signal will be lost as well."""
        state = (await self.states([job.unit]))[job.unit]
        self.on_state(job.unit, state)
        if job.method == "StopUnit":
            return Ended("done" if state.active in ("inactive", "failed") else "canceled")
        if job.method == "ReloadUnit" and state.active == "active":
            result = await self._property(await self._path(job.unit), SERVICE, "ReloadResult")
            return Ended("done" if result == "success" else "failed")
        return Ended("failed" if state.active == "failed" or job.method == "ReloadUnit" else "done")

    async def start(self, name: str) -> asyncio.Future[Ended]:
        return await self._job("StartUnit", name)

    async def stop(self, name: str, mode: str = "replace") -> None:
        """Stop and wait until systemd has; a unit that systemd does not know is stopped.

        Raises :class:`StopCanceledError` when somebody starts the unit meanwhile.

        :param mode: as ``--job-mode`` of systemctl
        """
        with _if_known():
            # how long that may last is TimeoutStopSec's business, not ours
            ended = await asyncio.shield(await self._job("StopUnit", name, mode))
            if ended.result == "canceled":
                raise StopCanceledError(f"another job of systemd canceled the stop of {name}")
            if ended.result not in ("done", "condition", "skipped"):
                log.warning("stop of %s ended with %s", name, ended.result)

    async def reload_unit(self, name: str) -> Ended:
        """Have a unit that runs reload, and wait until it has, or says no ("failed") and runs on."""
        return await asyncio.shield(await self._job("ReloadUnit", name))

    async def reload_failure(self, name: str) -> Literal["harmless", "stopped", "timeout"]:
        """Whether a reload that failed has stopped what ran, as its exit status says, or may have, as it was killed."""
        path = await self._path(name)
        if await self._property(path, SERVICE, "ReloadResult") == "timeout":
            return "timeout"
        statuses = [command[-1] for command in await self._property(path, SERVICE, "ExecReload")]
        return "stopped" if os.EX_UNAVAILABLE in statuses else "harmless"

    async def reload_or_restart(self, name: str) -> None:
        """Queue it for a unit that runs; one that does not reads its files when it starts."""
        await self._manager("ReloadOrTryRestartUnit", "ss", [name, "replace"])

    async def restart(self, name: str) -> None:
        """Queue a restart, unless another job is queued for the unit; nothing is waited for."""
        await self._manager("RestartUnit", "ss", [name, "fail"])

    async def reload(self) -> None:
        await self._manager("Reload", patience=90.0)

    async def is_loaded(self, name: str) -> bool:
        """Whether systemd holds a unit of this name in memory."""
        path = ""
        with _if_known():
            path = await self._path(name)
        return bool(path)

    async def states(self, names: list[str]) -> dict[str, ActiveState]:
        """The states of all these units, in one call. While systemd reloads, the answer waits."""
        body = await self._manager("ListUnitsByNames", "as", [names])
        known = {str(row[0]): ActiveState(str(row[2]), str(row[3]), str(row[4])) for row in body[0]}
        return {name: known.get(name, ActiveState("not-found", "inactive", "dead")) for name in names}

    async def reason(self, name: str) -> str:
        """Why a service has ended, where its program has told systemd (ERRNO= and STATUS= of sd_notify), or ""."""
        return await self.status(name) if await self._property(await self._path(name), SERVICE, "StatusErrno") else ""

    async def status(self, name: str) -> str:
        """What a service has told of itself (STATUS= of sd_notify), or ""."""
        return await self.mask(name, str(await self._property(await self._path(name), SERVICE, "StatusText")))

    async def link(self, paths: list[str]) -> None:
        """Make unit files outside the search path known until the next reboot."""
        await self._manager("LinkUnitFiles", "asbb", [paths, True, True])

    async def enable(self, paths: list[str]) -> None:
        await self._manager("EnableUnitFiles", "asbb", [paths, True, True])

    async def disable(self, names: list[str]) -> None:
        """Remove the links that ``link`` and ``enable`` made."""
        try:
            await self._manager("DisableUnitFiles", "asb", [names, True])
        except SystemdError as exc:
            # A fleetd that was killed may have got that far. Of several, systemd does not say what it has done.
            if exc.name != NO_SUCH_UNIT or len(names) > 1:
                raise

    async def kill(self, name: str) -> None:
        """Send SIGKILL to all processes of a unit; one that is not there is dead already."""
        try:
            await self._manager("KillUnit", "ssi", [name, "all", int(signal.SIGKILL)])
        except SystemdError as exc:
            log.debug("%s", exc)

    async def reset_failed(self, name: str) -> None:
        with _if_known():
            await self._manager("ResetFailedUnit", "s", [name])

    async def reboot(self) -> None:
        """Reboot the machine, unless somebody must not be interrupted, as apt while it installs.

        That is looked up here because logind lets root's wish go before what root's own programs have asked for.
        """
        for what, who, why, mode, _uid, _pid in (await self._logind("ListInhibitors"))[0]:
            if mode == "block" and "shutdown" in what.split(":"):
                raise SystemdError(f"no reboot while {who} must not be interrupted: {why}")
        await self._logind("Reboot", "b", [False])

    async def _logind(self, member: str, signature: str = "", body: list[Any] | None = None) -> list[Any]:
        name = "org.freedesktop.login1"
        message = Message(
            name, "/org/freedesktop/login1", f"{name}.Manager", member, signature=signature, body=body or []
        )
        return await self._call(message)

    async def queued_job_type(self, name: str) -> str:
        """The type of the job that is queued for a unit (start, stop, restart, …), or ""."""
        number, path = await self._property(await self._path(name), UNIT, "Job")
        if not number:
            return ""
        return str(await self._property(str(path), f"{SYSTEMD}.Job", "JobType"))

    async def _path(self, name: str) -> str:
        return str((await self._manager("GetUnit", "s", [name]))[0])

    async def _property(self, path: str, interface: str, name: str) -> Any:
        body = await self._call(Message(SYSTEMD, path, PROPERTIES, "Get", signature="ss", body=[interface, name]))
        return body[0].value
