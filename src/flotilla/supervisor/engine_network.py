# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps the engine's network for this machine's containers, which ``docker network prune`` removes while none runs."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress

from ..common.network import Peer
from .engine import Engine
from .network import mesh
from .network.system import Job

log = logging.getLogger(__name__)

#: Seconds between two looks at a network that no container is in. podman 4.3 has no event for its removal.
LOOK_SECONDS = 5.0


class EngineNetwork:
    """Makes the network by its ``job``, and again whenever it has gone.

    :param own: gives this machine, with its subnet once it has one
    :param is_used: whether a container runs in the network, for which the engine keeps it
    :param repair: puts back what the engine may have changed on the machine while it made the network
    :ivar subnet: for which the engine is known to have the network, or ""
    :ivar outdated: what is wrong with it and cannot be repaired while containers use it, or ""
    """

    def __init__(
        self,
        engine: Engine,
        own: Callable[[], Peer],
        is_used: Callable[[], bool],
        repair: Callable[[], Awaitable[None]],
    ) -> None:
        self._engine, self._own, self._is_used, self._repair = engine, own, is_used, repair
        self.subnet = self.outdated = ""
        self.job = Job("make the network of its containers", self._make)

    @property
    def problem(self) -> str:
        """Why no container can start for lack of the network, or ""."""
        return "" if self._is_used() else self.job.error

    async def _make(self) -> None:
        own = self._own()
        if not own.subnet or self.subnet == own.subnet:
            return
        try:
            self.outdated = await self._engine.ensure_network(own, await mesh.uplink_mtu())
        finally:
            await self._repair()
        self.subnet = own.subnet

    def forget(self) -> None:
        """Have the network compared with what is wanted, and made if it is missing."""
        self.subnet = ""
        self.job.kick()

    async def check(self) -> None:
        """Ask the engine whether it still has the network, and have it made again if not."""
        with suppress(OSError):  # an engine that does not answer is a fault of its own
            if self.subnet and not self._is_used() and not await self._engine.has_network():
                log.warning("the containers' network was removed, and is made again")
                self.forget()

    async def watch(self) -> None:
        """Check for ever."""
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            await self.check()
