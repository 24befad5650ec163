# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds out within seconds that a machine has stopped answering, where connections depend on that."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress

from ...common.network import READY
from . import probe
from .view import View

log = logging.getLogger(__name__)

#: Seconds between two probes, which is also the time for an answer. A machine is silent after ``MISSES`` without one.
SECONDS, MISSES = 1.0, 2
_SIZE = 64


def list_watched(view: View) -> set[str]:
    """Return the ids of the other machines whose silence would change where connections go. Pure.

    These are absent and had containers, or have a replica behind a published port that has others elsewhere.
    """
    hosts: dict[str, set[str]] = {}
    for machine, endpoints in view.endpoints.items():
        for one in (one for one in endpoints if one.state == READY and one.service in view.published):
            hosts.setdefault(one.service, set()).add(machine)
    absent = {machine for machine, endpoints in view.endpoints.items() if endpoints and machine not in view.present}
    return absent.union(*(some for some in hosts.values() if len(some) > 1)) & view.peers.keys() - {view.machine}


class Silence:
    """``changed`` is called after each change of ``machines``, the ids of the silent ones."""

    def __init__(self, view: Callable[[], View], changed: Callable[[], None]) -> None:
        self._view, self._changed = view, changed
        self.machines: frozenset[str] = frozenset()
        self._has_news = asyncio.Event()

    def kick(self) -> None:
        """Have it look whether there are machines to watch."""
        self._has_news.set()

    async def run(self) -> None:
        """Watch for ever. A machine without power tells nobody, so it has to be asked."""
        misses = Counter[str]()
        while True:
            self._has_news.clear()
            view, begun = self._view(), time.monotonic()
            gateways = {machine: view.peers[machine].gateway for machine in list_watched(view)}
            with suppress(OSError):  # without a socket nothing is known of the others
                answered = await probe.ping(((one, _SIZE) for one in gateways.values()), SECONDS) if gateways else {}
                misses = Counter({one: misses[one] + 1 for one in gateways if (gateways[one], _SIZE) not in answered})
            if (silent := frozenset(one for one, count in misses.items() if count >= MISSES)) != self.machines:
                for machine in silent - self.machines:
                    log.info("%s is silent", view.peers[machine].name)
                self.machines = silent
                self._changed()
            await asyncio.sleep(begun + SECONDS - time.monotonic())
            if not gateways:
                await self._has_news.wait()
