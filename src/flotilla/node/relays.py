# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Joins two sockets by processes that outlive the request, and fleetd. All functions raise OSError.

Every commit passes through two relays, so they are ``cat`` and not Python. A relay holds the lock of a file that has
the id of its process group, for as long as both sockets are open.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import signal
import socket
import struct
import subprocess
import time
from pathlib import Path

#: What takes a relay out of the request's unit. It lasts through a shutdown, until the last copy of volumes is made.
SCOPE: tuple[str, ...] = (
    *("systemd-run", "--quiet", "--collect", "--scope", "--description=relay of a database's log"),
    *("--property=DefaultDependencies=no", "--property=CPUWeight=1000"),
)
# A shell gives its background commands /dev/null as input, unless they have another. systemd-run would expand a "$".
_SCRIPT = (
    "cut -d' ' -f5 /proc/self/stat >&2; exec 3<&0; { cat <&3 2>&-; kill -KILL 0; } & cat <&1 >&3 2>&-; kill -KILL 0"
)
_START_SECONDS = 20


def open_inside(root: Path, path: str, flags: int) -> int:
    """Return a descriptor of a path below a folder that a container controls. Links lead where they do in there."""
    openat2, resolve_in_root, resolve_no_magic_links = 437, 0x10, 0x02  # of openat2(2), on every architecture
    how = struct.pack("QQQ", flags | os.O_CLOEXEC, 0, resolve_in_root | resolve_no_magic_links)
    top = os.open(root, os.O_PATH | os.O_DIRECTORY)
    try:
        call = ctypes.CDLL(None, use_errno=True).syscall
        found = int(call(ctypes.c_long(openat2), top, os.fsencode(path), how, ctypes.c_size_t(len(how))))
        if found < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
        return found
    finally:
        os.close(top)


def connect_inside(root: Path, path: str) -> socket.socket:
    """Return a connection to a socket of a container."""
    descriptor, connection = open_inside(root, path, os.O_PATH), socket.socket(socket.AF_UNIX)
    try:
        connection.connect(f"/proc/self/fd/{descriptor}")
    except OSError:
        connection.close()
        raise
    finally:
        os.close(descriptor)
    return connection


def limit_silence(connection: socket.socket, seconds: int) -> None:
    """Have the kernel send at once, and end a TCP connection when the other machine takes nothing for so long."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    options = {socket.TCP_NODELAY: 1, socket.TCP_KEEPIDLE: 1, socket.TCP_KEEPINTVL: 1}
    for option, value in {**options, socket.TCP_USER_TIMEOUT: 1000 * seconds}.items():
        connection.setsockopt(socket.IPPROTO_TCP, option, value)


def start(file: Path, first: socket.socket, second: socket.socket) -> None:
    """Pass on all that each of two sockets receives to the other, until one is closed."""
    first.setblocking(True)
    second.setblocking(True)
    with file.open("x") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        words = [*SCOPE, "sh", "-c", _SCRIPT]
        streams = {"stdin": first.fileno(), "stdout": second.fileno(), "stderr": lock.fileno()}
        # the outer shell ends at once, so that this process has no child to wait for
        starter = ["sh", "-c", 'exec 3<&0; setsid "$@" <&3 3<&- &', "sh", *words]
        subprocess.run(starter, check=False, **streams)  # type: ignore[call-overload]  # its file tells whether it runs
    end = time.monotonic() + _START_SECONDS
    while not (said := file.read_text()).endswith("\n") and is_running(file) and time.monotonic() < end:
        time.sleep(0.01)
    if not said.strip().isdecimal():
        raise OSError(f"cannot start a relay: {said.strip() or 'it does not answer'}")


def is_running(file: Path) -> bool:
    try:
        with file.open() as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except FileNotFoundError:
        return False
    return False


def stop(file: Path) -> None:
    """Return when a relay passes nothing on any more."""
    while is_running(file):
        # it is starting, or is ending by itself
        with contextlib.suppress(ValueError, ProcessLookupError, FileNotFoundError):
            os.killpg(int(file.read_text()), signal.SIGKILL)
        time.sleep(0.01)
    file.unlink(missing_ok=True)
