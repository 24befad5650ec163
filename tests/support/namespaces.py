# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Network namespaces that have no way out, for tests of what the kernel does with real packets."""

import ctypes
import os
import socket
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

T = TypeVar("T")
NEW_NETWORK = 0x40000000


class Namespace:
    """A new network namespace. It has no name, and ends with its last socket and :meth:`close`."""

    def __init__(self) -> None:
        self._libc = ctypes.CDLL(None, use_errno=True)
        with ThreadPoolExecutor(1) as thread:
            assert thread.submit(self._libc.unshare, NEW_NETWORK).result() == 0
            self._file = thread.submit(os.open, "/proc/thread-self/ns/net", os.O_RDONLY).result()
        self.path = f"/proc/{os.getpid()}/fd/{self._file}"

    def close(self) -> None:
        os.close(self._file)

    def call(self, work: Callable[[], T]) -> T:
        with ThreadPoolExecutor(1) as thread:
            assert thread.submit(self._libc.setns, self._file, NEW_NETWORK).result() == 0
            return thread.submit(work).result()

    def run(self, program: str, *lines: str) -> None:
        words = [program, "--file" if program == "nft" else "-batch", "-"]
        self.call(lambda: subprocess.run(words, input="\n".join([*lines, ""]), text=True, check=True))

    def open(self, *kind: int) -> socket.socket:
        made = self.call(lambda: socket.socket(*kind))
        made.settimeout(20)
        return made
