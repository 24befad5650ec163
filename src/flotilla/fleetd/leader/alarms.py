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
import subprocess
from pathlib import Path

import aiohttp

from ...runtime.clock import now
from ...runtime.state_files import StateFiles

log = logging.getLogger(__name__)

COMMAND_SECONDS = 60
#: Seconds between two heartbeats, and that one may take.
HEARTBEAT_SECONDS, HEARTBEAT_TIMEOUT = 60.0, 10.0
#: Seconds without a quorum after which a member of etcd says so. An election or a member's restart is over sooner.
OUTAGE_SECONDS = 25.0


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


def run_command(path: str, text: str) -> bool:
    """Return whether the command has taken the text. It blocks."""
    try:
        done = subprocess.run(
            command_line(path, text),
            capture_output=True,
            timeout=COMMAND_SECONDS + 30,
            check=False,  # the caller counts a failure, and tries again
            text=True,
        )
    except (OSError, subprocess.TimeoutExpired) as exc:
        log.warning("cannot run the command in %s: %s", path, exc)
        return False
    if done.returncode:
        log.warning("the command in %s ended with %d: %s", path, done.returncode, done.stderr.strip())
    return done.returncode == 0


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


class OutageAlarm:
    """What a member of etcd sends while there is no quorum, and so no leader: once, and once when that is over.

    :param command: the path of the file with the command
    :param name: of this host
    """

    def __init__(self, command: str, name: str, state_files: StateFiles) -> None:
        self._command, self._name, self._state_files = command, name, state_files
        self._is_told = state_files.read("outage").get("told") is True
        self._since: float | None = None
        self._sending: asyncio.Future[bool] | None = None

    def observe(self, problem: str) -> None:
        """Take note of why etcd cannot be used now; "" if it can."""
        self._since = (now() if self._since is None else self._since) if problem else None
        is_due = self._since is not None and now() - self._since >= OUTAGE_SECONDS
        if (is_due, bool(problem)) == (not self._is_told,) * 2 and (self._sending is None or self._sending.done()):
            # first, as a message that may have been sent is not sent again
            self._is_told = is_due
            self._state_files.keep("outage", {"told": is_due})
            text = f"{self._name} reaches no quorum of etcd, so nothing is restarted elsewhere or deployed"
            hint = "bring the other machines back; 'systemctl status etcd' on each member tells more"
            text = f"new: {text} ({problem}): {hint}" if is_due else f"over: {text}"
            self._sending = asyncio.ensure_future(asyncio.to_thread(run_command, self._command, text))
