# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs a program with a socket for its standard streams; ``child_process`` says why."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Sequence
from contextlib import suppress


def run_on_socket(words: Sequence[str], text: str = "", merges_errors: bool = False) -> tuple[int, str]:
    """Return a program's exit status and output. It must read its input, ``text``, before it writes much."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        stdout = theirs.fileno()
        stdin, stderr = stdout if text else subprocess.DEVNULL, stdout if merges_errors else None
        with subprocess.Popen(words, stdin=stdin, stdout=stdout, stderr=stderr) as process:
            theirs.close()
            output = bytearray()
            with suppress(ConnectionError):  # it has ended without reading its input, and its status tells why
                ours.sendall(text.encode())
                ours.shutdown(socket.SHUT_WR)
                while data := ours.recv(2**16):
                    output += data
    return process.returncode, output.decode(errors="replace")
