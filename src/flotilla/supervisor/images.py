# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gets the image of a container that the engine lacks, and has unused ones removed."""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
from weakref import WeakValueDictionary

from ..common.layout import installed
from ..messages.image_names import kept_name
from ..spec.replica import ReplicaSpec
from . import host
from .engine import Engine

log = logging.getLogger(__name__)
SCRIPT = f"{installed().library}/docker-images"
FETCH_SECONDS = 3600
LOOK_SECONDS, LOOKS_AN_HOUR = 300, 12
#: The share of the engine's disk in use from which images go early. By default a notice follows at 0.85.
FILLING = 0.8


class Images:
    """Replicas that need one image at the same time wait for one copy of it."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def provide(self, spec: ReplicaSpec) -> str:
        """Return the name of a spec's image on this machine, after a pull or a copy if needed. Raises OSError."""
        async with self._locks.setdefault(spec.image, asyncio.Lock()):
            for name in () if spec.pull == "always" else dict.fromkeys((spec.image, kept_name(spec.image))):
                if await self._engine.find_image(name, spec.config.platform):
                    return name
            if spec.pull != "never" and not (failure := await self._pull(spec)):
                return spec.image
            try:
                words = installed().node, "fetch-image", spec.image
                return (await host.run_outside(*words, seconds=FETCH_SECONDS)).strip()
            except OSError as error:
                why = error if spec.pull == "never" else failure
                raise OSError(f"this machine lacks the image {spec.image}: {why}") from None

    async def _pull(self, spec: ReplicaSpec) -> str:
        """Pull by docker's command, which knows the machine's logins and their helpers; returns an error or ""."""
        platform = [f"--platform={spec.config.platform}"] if spec.config.platform else []
        before = await self._engine.find_image(spec.image)
        try:
            await host.run_outside("docker", "pull", "--quiet", *platform, "--", spec.image, seconds=FETCH_SECONDS)
        except OSError as error:
            return str(error)
        if (pulled := await self._engine.find_image(spec.image)) != before:
            await _run_script(pulled)
        return ""


async def _run_script(argument: str) -> None:
    try:
        await host.run_outside(SCRIPT, argument, seconds=FETCH_SECONDS)
    except OSError as error:
        log.warning("unused images may stay on the disk: %s", error)


def _is_filling(folder: str) -> bool:
    if not folder:  # the engine does not answer
        return False
    try:
        usage = os.statvfs(host.ROOT + folder)
    except OSError:  # a disk that fails is a fault, which the machine reports elsewhere
        return False
    return usage.f_bavail < (1 - FILLING) * usage.f_blocks


async def prune_images(engine: Engine) -> None:
    """Have the images removed that no kept release needs, for ever: after a week, or sooner if the disk fills."""
    for look in itertools.count(1):
        await asyncio.sleep(LOOK_SECONDS)
        if await asyncio.to_thread(_is_filling, await engine.root()):
            await _run_script("--make-room")
        if look % LOOKS_AN_HOUR == 0:
            await _run_script("--daily")
