# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Updates of a system that installs them by itself: Zincati's requests to reboot, and an update that has not held.

Flatcar's update_engine asks by /run/reboot-required, as packages do. Zincati asks by the FleetLock protocol
(https://coreos.github.io/zincati/development/fleetlock/protocol), and then reboots by itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import platform
import pwd
from collections.abc import Callable
from pathlib import Path

from aiohttp import web

from ...common.reserved_ports import FLEET_LOCK_PORT
from ...runtime.clock import now
from ...runtime.state_files import StateFiles

log = logging.getLogger(__name__)

#: Seconds for which a request waits for its answer. Zincati waits for 30 minutes.
ANSWER_SECONDS = 600.0
#: Seconds for which a request or a permission counts after its answer. Zincati asks every five minutes, and puts a
#: reboot off for up to ten while somebody is logged in.
VALID_SECONDS = 1200.0
#: Seconds after its first permission from which a Zincati that has not rebooted gets no more, so the drain can end.
PATIENCE_SECONDS = 3600.0
UPDATE_ENGINE = ("update_engine_client", "-status")
_RECORD = "os-update"


def os_version() -> str:
    release = platform.freedesktop_os_release()
    return release.get("VERSION") or release.get("VERSION_ID", "")


def _is_zincati_or_root(port: int, server_port: int) -> bool:
    """Whether one of these owns the connection between these ports of 127.0.0.1. Others must not drain the machine."""
    allowed = {0}
    with contextlib.suppress(KeyError):  # Flatcar has no such user
        allowed.add(pwd.getpwnam("zincati").pw_uid)
    rows = map(str.split, Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()[1:])
    # a socket that its owner has closed has no inode, and shows as root's
    established = [f"0100007F:{port:04X}", f"0100007F:{server_port:04X}", "01"]
    return any(row[1:4] == established and row[9] != "0" and int(row[7]) in allowed for row in rows)


def _refusal(status: int, kind: str, value: str) -> web.Response:
    return web.json_response({"kind": kind, "value": value}, status=status)


async def _check(request: web.Request) -> web.Response | None:
    """Return the refusal of a request that is not of the protocol, or not from Zincati."""
    peer, own = (request.transport and request.transport.get_extra_info(end) for end in ("peername", "sockname"))
    if not peer or not own or peer[0] != "127.0.0.1" or not _is_zincati_or_root(peer[1], own[1]):
        return _refusal(403, "forbidden", "only the users zincati and root may ask")
    if request.headers.get("fleet-lock-protocol") != "true":
        return _refusal(400, "missing_header", "the header fleet-lock-protocol is not true")
    with contextlib.suppress(ValueError, LookupError, TypeError):  # refused below
        given = (await request.json())["client_params"]
        if all(isinstance(given[name], str) and given[name] for name in ("id", "group")):
            return None
    return _refusal(400, "bad_request", "the body needs client_params with id and group")


class OsUpdates:
    """The only client is that of this machine, so its id and group decide nothing.

    :param of_boot: files that a reboot removes
    :param lasting: files that outlive it
    :ivar asked: is set by each request
    :ivar refusal: why the machine may not reboot now, in the words of :class:`~.reboot.Rebooter`
    """

    def __init__(self, of_boot: StateFiles, lasting: StateFiles, port: int = FLEET_LOCK_PORT) -> None:
        self._of_boot, self._lasting, self._port = of_boot, lasting, port
        self._asked_until = 0.0
        self._waiting: list[asyncio.Future[bool]] = []
        self.asked = asyncio.Event()
        self.refusal = ""

    @classmethod
    def of_service(cls, of_boot: StateFiles) -> OsUpdates:
        return cls(of_boot, of_boot.open_lasting("updates"))

    @property
    def is_granted(self) -> bool:
        """Whether Zincati has been told that it may reboot. A restart of fleetd must not release the lock then."""
        return now() < float(self._of_boot.read(_RECORD).get("granted_until", 0))

    @property
    def has_failed(self) -> bool:
        """Whether Zincati has long been free to reboot, and has not."""
        return now() > self._first_granted() + PATIENCE_SECONDS

    @property
    def is_requested(self) -> bool:
        return (now() < self._asked_until and not self.has_failed) or self.is_granted

    def _first_granted(self) -> float:
        return float(self._of_boot.read(_RECORD).get("first_granted") or now())

    def _note_version(self, **grant: float) -> None:
        self._of_boot.write(_RECORD, {"granted_until": 0.0, **grant})
        self._lasting.keep(_RECORD, {"leaves": os_version()})

    def answer(self, may_reboot: bool) -> None:
        """Answer the requests that wait. None is granted later, when the cluster may be less well. Raises OSError."""
        waiting = [one for one in self._waiting if not one.done()]
        may_reboot = may_reboot and not self.has_failed
        if waiting and may_reboot:
            self._note_version(granted_until=now() + VALID_SECONDS, first_granted=self._first_granted())
        for one in waiting:
            one.set_result(may_reboot)

    async def before_reboot(self) -> None:
        """Note the version that this machine leaves, if update_engine has installed another."""
        try:
            pipes = {"stdout": asyncio.subprocess.PIPE, "stderr": asyncio.subprocess.DEVNULL}
            process = await asyncio.create_subprocess_exec("timeout", "30", *UPDATE_ENGINE, **pipes)  # type: ignore[arg-type]
            if b"UPDATE_STATUS_UPDATED_NEED_REBOOT" in (await process.communicate())[0]:
                self._note_version()
        except OSError as error:
            log.warning("a failure of this update would go unnoticed: %s", error)

    def warnings(self) -> tuple[str, ...]:
        version = os_version()
        if self._lasting.read(_RECORD).get("leaves") != version or self._of_boot.read(_RECORD):
            return ()
        hint = "see 'journalctl --boot=-1'; this ends with the next update that succeeds"
        return (f"this machine has fallen back to version {version} of its operating system after an update: {hint}",)

    async def _pre_reboot(self, request: web.Request) -> web.Response:
        if (refusal := await _check(request)) is not None:
            return refusal
        self._waiting.append(decided := asyncio.get_running_loop().create_future())
        self._asked_until = now() + ANSWER_SECONDS + VALID_SECONDS
        self.asked.set()
        try:
            async with asyncio.timeout(ANSWER_SECONDS):
                if await decided:
                    return web.Response()
        except TimeoutError:
            log.info("Zincati has to ask again: %s", self.refusal)
        finally:
            self._waiting.remove(decided)
        return _refusal(423, "failed_lock", self.refusal or "the cluster does not answer")

    async def _steady_state(self, request: web.Request) -> web.Response:
        if (refusal := await _check(request)) is not None:
            return refusal
        # the lock goes once the machine is well
        self._asked_until = 0.0
        if self._of_boot.read(_RECORD):
            self._of_boot.write(_RECORD, {"granted_until": 0.0})
        self.answer(may_reboot=False)
        self.asked.set()
        return web.Response()

    async def run(self, tell: Callable[[tuple[str, ...]], None]) -> None:
        """Tell of an update that has not held, and answer Zincati for ever."""
        application = web.Application(client_max_size=4096)
        application.add_routes(
            [web.post("/v1/pre-reboot", self._pre_reboot), web.post("/v1/steady-state", self._steady_state)]
        )
        runner, warnings = web.AppRunner(application, access_log=None), self.warnings()
        await runner.setup()
        try:
            await web.TCPSite(runner, "127.0.0.1", self._port).start()
        except OSError as error:
            warnings += (f"Zincati cannot ask for reboots at port {self._port} ({error}): free it, and restart fleet",)
        try:
            tell(warnings)
            await asyncio.Event().wait()
        finally:
            self.answer(may_reboot=False)
            await runner.cleanup()
