# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The calls that units make through the script ``replica`` (roles/network/files/replica.sh).

A call is a file with one line, and a named pipe for the answers that its caller holds open. Both stay for as long as
the caller waits, so a supervisor that was killed finds all calls again.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
import struct
import textwrap
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

log = logging.getLogger(__name__)
_TEXT_MAX = 900  # characters, so that a line is written to a pipe in one piece


def shorten(text: str, limit: int = _TEXT_MAX) -> str:
    """Return a text as one line, cut between words: a part of a secret would not be masked."""
    return textwrap.shorten(text, limit, placeholder=" ...", break_long_words=False, break_on_hyphens=False)


class Call:
    """A waiting process of a unit. Raises OSError if it has ended, and ValueError while its line is incomplete.

    :ivar id: differs from that of every other call since the boot
    :ivar ended: set when the caller has ended
    """

    def __init__(self, path: Path) -> None:
        line = path.read_text("ascii")
        pid, self._notify_socket, self.action, self.unit, *self.arguments = line[: line.index("\n")].split()
        self.id, self._pid, self._path = path.name, int(pid), path
        self._answers = os.open(path.with_suffix(".answers"), os.O_WRONLY | os.O_NONBLOCK)
        self.ended = asyncio.Event()
        self.on_end: Callable[[], None] = lambda: None
        # the writing end of a pipe counts as readable once it has no reader
        asyncio.get_running_loop().add_reader(self._answers, self._close)

    def _close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._answers)
        os.close(self._answers)
        _remove_call(self._path)
        self.ended.set()
        self.on_end()

    def _write(self, line: str) -> bool:
        try:
            return not self.ended.is_set() and bool(os.write(self._answers, f"{line}\n".encode(errors="replace")))
        except OSError:
            return False

    def keep_waiting(self) -> bool:
        """Tell the caller that its call is being worked on; returns whether it is still there."""
        return self._write("wait")

    async def extend(self, seconds: float) -> None:
        """Have the caller and systemd wait from now on: the first for as long as at first, systemd so many seconds."""
        if self._write("extend"):
            with suppress(OSError):  # the limit stays as it was
                text = f"EXTEND_TIMEOUT_USEC={int(seconds * 1e6)}"
                await asyncio.to_thread(_send_as, self._pid, self._notify_socket, text)

    def say(self, text: str) -> None:
        """Write a line to the unit's journal."""
        self._write(f"say {shorten(text)}")

    def exit(self, status: int) -> None:
        """Have the caller end with this exit status."""
        self._write(f"exit {status if 0 <= status < 256 else 255}")

    async def notify(self, status: str, *, is_ready: bool = False, is_error: bool = False) -> None:
        """Set the unit's status text in the caller's name, as sd_pid_notify(3) does.

        :param is_error: whether fleetd is to report it as the reason why the unit is not up
        """
        text = f"{'READY=1' * is_ready}\nERRNO={errno.EIO * is_error}\nSTATUS={shorten(status)}"
        try:
            # systemd takes nothing while it reloads
            await asyncio.to_thread(_send_as, self._pid, self._notify_socket, text.lstrip())
        except OSError as error:
            if self.keep_waiting():
                log.warning("cannot tell systemd the state of %s: %s", self.unit, error)


def _send_as(pid: int, address: str, text: str) -> None:
    sender = (socket.SOL_SOCKET, socket.SCM_CREDENTIALS, struct.pack("3i", pid, os.getuid(), os.getgid()))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
        name = f"\0{address[1:]}" if address.startswith("@") else address
        connection.sendmsg([text.encode(errors="replace")], [sender], 0, name)


def _remove_call(path: Path) -> None:
    path.unlink(missing_ok=True)
    path.with_suffix(".answers").unlink(missing_ok=True)


def listen(state: Path, take: Callable[[Call], None]) -> None:
    """Hand each call to ``take``, once: those that are there before this returns, and later ones as they come."""
    (folder := state / "calls").mkdir(parents=True, exist_ok=True)
    with suppress(FileExistsError):  # that of the supervisor before
        os.mkfifo(state / "new-calls", 0o600)
    news, taken = os.open(state / "new-calls", os.O_RDWR | os.O_NONBLOCK), set[str]()

    def take_new() -> None:
        with suppress(BlockingIOError):  # at the first look
            os.read(news, 65536)
        names = {name for name in os.listdir(folder) if "." not in name}
        taken.intersection_update(names)
        calls = list(filter(None, (_open_call(folder / name) for name in names - taken)))
        taken.update(call.id for call in calls)
        for call in sorted(calls, key=lambda one: one.action != "run"):  # the others refer to that
            take(call)

    take_new()
    asyncio.get_running_loop().add_reader(news, take_new)


def _open_call(path: Path) -> Call | None:
    try:
        return Call(path)
    except ValueError:  # its caller is still writing, and tells when it has
        return None
    except OSError as error:
        if error.errno not in (errno.ENXIO, errno.ENOENT):
            raise
        _remove_call(path)
        return None
