# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The real HAProxy for tests without hosts: that of Debian 12, unpacked into a cache outside the checkout.

HAPROXY names another program to run the tests with.
"""

import contextlib
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from support import debian
from support.wait import wait

PACKAGES = ("haproxy", "liblua5.3-0", "libopentracing-c-wrapper0", "libopentracing1")


def _answers(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_haproxy(*arguments: str | Path) -> subprocess.Popen[bytes]:
    """Start it in the foreground. Raises OSError if it cannot be had."""
    root = debian.unpack(*PACKAGES, suite="bookworm")
    environment = {**os.environ, "LD_LIBRARY_PATH": ":".join(map(str, root.glob("usr/lib/*-linux-gnu")))}
    program = os.environ.get("HAPROXY") or root / "usr/sbin/haproxy"
    return subprocess.Popen([program, "-db", *arguments], env=environment)


@contextlib.contextmanager
def running_haproxy(file: Path, port: int) -> Iterator[None]:
    """Run it with a configuration, from when a port of 127.0.0.1 answers. Raises OSError if it cannot be had."""
    with start_haproxy("-f", file) as process:
        try:
            wait("HAProxy", 60, lambda: process.poll() is not None or _answers(port), pause=0.05)
            assert process.poll() is None, "HAProxy has refused its configuration"
            yield
        finally:
            process.kill()
