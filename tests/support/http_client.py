# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A client that requests a page at a steady rate, and records the answers and the failures."""

import threading
import time

from support.lab import get


def page(address: str, port: int, path: str = "/", seconds: float = 5) -> str:
    """A page without the white space around it. Raises OSError."""
    return get(address, port, path, seconds).strip()


class Client:
    """Asks an address again and again, whatever becomes of the questions before."""

    def __init__(self, address: str, port: int, path: str = "/", pause: float = 0.05, patience: float = 2) -> None:
        self._pause = pause
        self._where = (address, port, path, patience)
        self.answers: list[tuple[float, str]] = []
        self.failures: list[tuple[float, str]] = []
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._asking: list[threading.Thread] = []

    def _run(self) -> None:
        due = time.monotonic()
        while not self._end.is_set():
            thread = threading.Thread(target=self._ask)
            thread.start()
            self._asking.append(thread)
            due += self._pause
            time.sleep(max(0.0, due - time.monotonic()))

    def _ask(self) -> None:
        begun = time.monotonic()
        try:
            self.answers.append((begun, page(*self._where)))
        except OSError as exc:
            self.failures.append((begun, str(exc)))

    def __enter__(self) -> Client:
        self._thread.start()
        return self

    def __exit__(self, *_exception: object) -> None:
        self._end.set()
        self._thread.join()
        for thread in self._asking:
            thread.join()
