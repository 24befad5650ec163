# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hands unit files to systemd in batches: linking, enabling and reloading cost the same for one as for fifty."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path

from ..host.systemd import Systemd

GATHER = 0.005  # seconds in which unit files that come together are handed to systemd in one call

OWN_UNITS, PACKAGED_UNITS = Path("/etc/systemd/system"), Path("/lib/systemd/system")  # count before and after fleet's


class Installer:
    """Makes unit files known to systemd, and unknown."""

    def __init__(self, systemd: Systemd) -> None:
        self.systemd = systemd
        self._links: list[tuple[str, bool, bool, asyncio.Future[None]]] = []
        self._disables: list[tuple[str, asyncio.Future[None]]] = []
        self._task: asyncio.Task[None] | None = None

    async def own_unit(self, service: str, ours: Path) -> Path | None:
        """The file of a unit that is not fleet's, and that systemd would report and stop in place of fleet's."""
        first, packaged = OWN_UNITS / service, PACKAGED_UNITS / service
        if first.is_file() and not first.resolve().is_relative_to(ours):
            return first
        runs = packaged.is_file() and (await self.systemd.states([service]))[service].active == "active"
        return packaged if runs else None

    async def install(self, path: Path, enable: bool, reload: bool) -> None:
        """Make the file known; ``enable``: it has an [Install] section, ``reload``: systemd holds an older one."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._links.append((str(path), enable, reload, future))
        await self._result(future)

    async def disable(self, name: str) -> None:
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._disables.append((name, future))
        await self._result(future)

    async def _result(self, future: asyncio.Future[None]) -> None:
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run())
        await future

    async def _run(self) -> None:
        while self._links or self._disables:
            await asyncio.sleep(GATHER)
            links, self._links = self._links, []
            disables, self._disables = self._disables, []
            await self._each(self.systemd.disable, disables)
            _finish(future for _name, future in disables)
            await self._each(self.systemd.link, [(path, future) for path, _e, _r, future in links])
            await self._each(self.systemd.enable, [(path, future) for path, enable, _r, future in links if enable])
            reloads = [future for _p, _e, reload, future in links if reload and not future.done()]
            if reloads:
                try:
                    await self.systemd.reload()
                except Exception as exc:  # whatever it is, the waiters have to get it
                    _fail(reloads, exc)
            _finish(future for _p, _e, _r, future in links)

    async def _each(
        self, call: Callable[[list[str]], Awaitable[None]], items: list[tuple[str, asyncio.Future[None]]]
    ) -> None:
        """One call for all; if it fails, one for each, so that a bad file fails alone."""
        items = [(item, future) for item, future in items if not future.done()]
        if not items:
            return
        try:
            await call([item for item, _future in items])
        except Exception as exc:  # whatever it is, the waiters have to get it
            if len(items) == 1:
                _fail([items[0][1]], exc)
                return
            for item in items:
                await self._each(call, [item])


def _finish(futures: Iterable[asyncio.Future[None]]) -> None:
    for future in futures:
        if not future.done():
            future.set_result(None)


def _fail(futures: Iterable[asyncio.Future[None]], error: Exception) -> None:
    for future in futures:
        if not future.done():
            future.set_exception(error)
