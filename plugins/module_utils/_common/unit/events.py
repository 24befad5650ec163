# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The event stream of fleet's HTTP API, which says when to look again, for ``fleetctl`` and the modules.

A server without one (upstream's) is asked every quarter of a second, as upstream's fleetctl does.
"""

from __future__ import annotations

import contextlib
import json
import math
import queue
import threading
import time
from collections.abc import Callable, Iterable
from typing import TypeVar

from .api import FEW

POLL = 0.25  # seconds between two looks at a server that has no event stream
FIRST_LOOK = 0.5  # seconds after which to look again, in case a change came before the stream began
SETTLE = 0.05  # seconds in which events of many units are taken together
LOOK = 5.0  # seconds after which to look again even if no event came
LINGER, LINGER_MOST = 0.1, 3.0  # seconds by which each unit without news puts off the look at the others, and all
DEAF = 1.0  # seconds after which a Ctrl-C is heard at the latest

T = TypeVar("T")


def taken(events: queue.SimpleQueue[T], seconds: float | None) -> T:
    """What comes next in ``seconds``, or ever; else ``queue.Empty``.

    A signal that comes right before Python begins to wait is handled when the wait ends: no wait is longer than DEAF.
    """
    end = math.inf if seconds is None else time.monotonic() + seconds
    while True:
        left = max(end - time.monotonic(), 0)
        try:
            return events.get(timeout=min(left, DEAF))
        except queue.Empty:
            if left <= DEAF:
                raise


class Events:
    """Kinds and names in the lines of an event stream, read by a thread. It ends with the stream or the process."""

    def __init__(self, lines: Iterable[bytes] | None, first_look: float = FIRST_LOOK) -> None:
        """:param lines: None when the server has no event stream"""
        self._events: queue.SimpleQueue[tuple[str, str] | None] = queue.SimpleQueue()
        self._pause = first_look
        self.open = lines is not None
        self._thread = threading.Thread(target=self._read, args=(lines,), daemon=True)
        if self.open:
            self._thread.start()

    def _read(self, lines: Iterable[bytes]) -> None:
        with contextlib.suppress(ValueError):  # no JSON: as good as lost
            for line in lines:
                if line.strip():
                    event = json.loads(line)
                    self._events.put((str(event.get("kind", "")), str(event.get("name", ""))))
        self._events.put(None)

    def pause(self, wanted: set[str], seconds: float, settle: float = SETTLE) -> None:
        """Until something happens to these units, or of these kinds, or there may be reason to look.

        A look at many units costs as much as the start of a container. As long as some have no news, it could only
        show that others have failed, which can wait a little.
        """
        if not self.open:
            time.sleep(min(seconds, POLL))
            return
        pause, self._pause = min(seconds, self._pause), LOOK
        end = time.monotonic() + pause
        silent = {name for name in wanted if "." in name}  # no kind has a dot

        def matters(kind: str, name: str) -> bool:
            silent.discard(name)
            return kind in wanted or name in wanted

        if self.expect(matters, pause, settle) and self.open and len(silent) > FEW:
            linger = min(LINGER * len(silent), LINGER_MOST, end - time.monotonic())
            self.expect(lambda *event: matters(*event) and not silent, linger, settle)

    def expect(self, wanted: Callable[[str, str], bool], seconds: float, settle: float) -> bool:
        """Until ``settle`` seconds after an event whose kind and name are wanted; False: there was none in time."""
        end = time.monotonic() + seconds
        happened = False
        while (left := end - time.monotonic()) > 0 or not self._events.empty():
            try:
                event = taken(self._events, left)
            except queue.Empty:
                break
            if event is None:
                self.open = False
                break
            if wanted(*event):
                # What comes right behind it is taken in the same look.
                if not happened:
                    end = min(end, time.monotonic() + settle)
                happened = True
        return happened
