# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells people outside the cluster: by their command, and by a heartbeat whose absence they notice."""

from __future__ import annotations

import asyncio
import base64
import json
import logging
import secrets
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

import aiohttp

from ... import etcd as e
from ...common import codec
from ...runtime.clock import now
from ...runtime.state_files import StateFiles
from ..streams.processes import start_process
from . import notice_list, outbox
from .notices import ETCD_FULL, Notice, describe_stall

log = logging.getLogger(__name__)

COMMAND_SECONDS = 60
#: Seconds between two heartbeats, and that one may take.
HEARTBEAT_SECONDS, HEARTBEAT_TIMEOUT = 60.0, 10.0
RETRY_FIRST, RETRY_MOST = 60.0, 900.0  # seconds after which the command is tried again when it has failed
DISK_SECONDS = 2.0  # for which a disk may delay an alarm
#: A host's warning. The leader makes a notice of it, which its own command may be able to send.
UNDELIVERED = "fleet_notify_command keeps failing here, and alarms wait: 'journalctl -t fleet-notify' there tells why"
_RECORD = "outbox"


def command_line(path: str, text: str) -> list[str]:
    """Return the call that runs the command in a file as a unit of its own, without any right, on a text.

    It may hold a password, so systemd hands the file over, and nobody sees its content in a list of processes.
    """
    return [
        *("systemd-run", "--quiet", "--collect", "--wait", f"--unit=fleet-notify-{secrets.token_hex(4)}"),
        *("--property=DynamicUser=yes", f"--property=RuntimeMaxSec={COMMAND_SECONDS}"),
        *("--property=TimeoutStopSec=5", "--property=SyslogIdentifier=fleet-notify"),
        f"--property=LoadCredential=command:{path}",
        f"--property=StandardInputData={base64.b64encode(f'{text}{chr(10)}'.encode()).decode()}",
        f"--setenv=FLEET_NOTICES={json.dumps({'text': text})}",
        *("/bin/sh", "-c", '. "$CREDENTIALS_DIRECTORY/command"'),
    ]


async def run_command(path: str, text: str) -> bool:
    """Return whether the command has taken the text."""
    try:
        # Not in a thread: fleetd could not end before that, and a restart of a minute costs the machine its lease.
        async with asyncio.timeout(COMMAND_SECONDS + 30), start_process(command_line(path, text)) as process:
            said, status = await process.errors.read(), await process.wait()
    except OSError as error:
        log.warning("cannot run the command in %s: %s", path, str(error) or "systemd-run does not end")
        return False
    if status:
        log.warning("the command in %s ended with %d: %s", path, status, said.decode(errors="replace").strip())
    return status == 0


async def send_heartbeat(path: str) -> str:
    """Request the URL in a file. Returns "", or why that has failed, without the URL, which is a secret."""
    # a timeout of aiohttp 3.8, which Debian 12 has, leaves the task marked as cancelled
    no_limit = aiohttp.ClientTimeout(total=None)
    try:
        url = await asyncio.to_thread(Path(path).read_text, "utf-8")
        async with (
            asyncio.timeout(HEARTBEAT_TIMEOUT),
            aiohttp.ClientSession(timeout=no_limit) as session,
            session.get(url.strip()) as response,
        ):
            return "" if response.status < 400 else f"it answers with status {response.status}"
    except TimeoutError:
        return f"it does not answer within {HEARTBEAT_TIMEOUT:g} s"
    except aiohttp.ClientConnectorError as error:
        return f"there is no connection to {error.host} ({type(error.os_error).__name__})"
    except (aiohttp.ClientError, OSError, ValueError) as error:
        return f"it cannot be requested ({type(error).__name__})"


async def try_write(client: e.Etcd, key: str) -> e.EtcdError | None:
    """Return why etcd takes no write to a key, or None. Nothing is written.

    No key has the revision 1. The transaction needs a quorum all the same, and a full etcd refuses it for its put.
    """
    try:
        await client.txn([e.if_mod(key, 1)], [e.op_put(key, "")])
    except e.EtcdError as error:
        return error
    return None


class Sender:
    """Keeps a host's outbox, and runs the command until that is empty. It needs neither etcd nor a disk that works.

    :param command: the path of the file with the command; "" for none
    :param name: of this host
    :param lasting: where the outbox outlives a reboot
    :param is_member: whether this host is one of etcd. Only those speak without a leader, so that few say the same
    """

    def __init__(self, command: str, name: str, lasting: StateFiles, is_member: bool) -> None:
        self.command, self._name, self._lasting, self._is_member = command, name, lasting, is_member
        self.outbox = self._saved = lasting.load(_RECORD, outbox.Outbox) or outbox.Outbox()
        self.failures = 0
        """Of the command, in a row."""
        self.on_sent: Callable[[], Awaitable[object]] = lambda: asyncio.sleep(0)
        self._stalls = notice_list.recall((), self.outbox.own, now(), time.time())
        self._failed_at, self._failed_keys = 0.0, set[str]()
        self._sending: asyncio.Task[None] | None = None
        self._saving: asyncio.Task[None] | None = None

    @property
    def is_overdue(self) -> bool:
        return bool(self.command) and outbox.is_overdue(self.outbox, time.time())

    @property
    def warnings(self) -> tuple[str, ...]:
        """What the leader is to know of a host that does not lead."""
        return (UNDELIVERED,) if self.is_overdue and self.failures else ()

    @property
    def stalls(self) -> tuple[Notice, ...]:
        """Why etcd has taken no writes for a while, as far as this host is the one to say so."""
        return notice_list.due(self._stalls)

    async def watch_etcd(self, client: e.Etcd, own_key: str, leader_key: str, leads: bool = False) -> bool:
        """Return whether etcd is proved to take writes. If it does not, that is posted when it has lasted.

        :param own_key: one that the client may write
        """
        if not (leads or self._stalls or (self.command and self._is_member)):
            return False
        if (error := await try_write(client, own_key)) is None:
            self._stalls = {}
        else:
            stall = describe_stall(self._name, error)
            is_full = stall.key == ETCD_FULL
            speaks = (leads or not await _has_leader(client, leader_key)) if is_full else self._is_member
            if speaks:
                self._stalls = notice_list.observe(self._stalls, [stall], now(), time.time())
        if self.command:
            texts = {notice.key: notice.text for notice in self.stalls}
            self.outbox = outbox.post_own(self.outbox, texts, int(time.time()))
        return error is None

    async def flush(self, seconds: float) -> None:
        """Save the outbox, and send what it has unless a failure is too recent. It goes on after so many seconds."""
        await self._save()
        if self.command and self.outbox.messages and (self._sending is None or self._sending.done()):
            # news may mean that what kept the command from working is over
            has_news = any(_identify(message) not in self._failed_keys for message in self.outbox.messages)
            pause = RETRY_FIRST if has_news else min(RETRY_FIRST * 2 ** min(self.failures - 1, 10), RETRY_MOST)
            if not self.failures or now() >= self._failed_at + pause:
                self._sending = asyncio.create_task(self._send())
        if self._sending:
            await asyncio.wait([self._sending], timeout=seconds)

    async def _send(self) -> None:
        while self.outbox.messages:
            text, messages = outbox.choose_call(self.outbox, time.time(), self.failures)
            if not await run_command(self.command, text):
                self.failures += 1
                self._failed_at, self._failed_keys = now(), set(map(_identify, self.outbox.messages))
                return
            self.failures, self.outbox = 0, outbox.remove_sent(self.outbox, messages)
            await self._save()
            await self.on_sent()

    async def _save(self) -> None:
        if not self.outbox.messages:
            self.failures = 0  # another leader has taken them
        if self.outbox is not self._saved and (self._saving is None or self._saving.done()):
            self._saving = asyncio.create_task(self._write())
        if self._saving:
            await asyncio.wait([self._saving], timeout=DISK_SECONDS)

    async def _write(self) -> None:
        """Write until the disk has the outbox. What fails is tried again by the next :meth:`flush`."""
        while (current := self.outbox) is not self._saved:
            if (record := codec.encode(current)) != codec.encode(self._saved):
                try:
                    await asyncio.to_thread(self._lasting.write, _RECORD, record)
                except OSError as error:
                    log.warning("cannot save the alarms, which are sent all the same: %s", error)
                    return
            self._saved = current


def _identify(message: outbox.Message) -> str:
    return f"{message.key} {message.is_over}"


async def _has_leader(client: e.Etcd, key: str) -> bool:
    """Return whether a machine is known to lead. A full etcd gives no lease, so none can begin to."""
    try:
        return await client.get(key) is not None
    except e.EtcdError:
        return False
