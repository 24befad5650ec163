# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answers the one request that every deployment sends to every machine, which images it has, by docker's socket.

That spares each machine a start of ``node machine-request``, about 0.15 processor seconds, at each ``up`` and each run
of a git job, also of one that changes nothing. That program answers it where podman is the engine, where anything goes
wrong here, and when it travels with other calls.
"""

from __future__ import annotations

import asyncio
import os
from urllib.parse import quote

import aiohttp

from ..messages.machine_requests import Image

SOCKET = "/run/docker.sock"
SECONDS = 3.0


def is_podman() -> bool:
    """Whether podman answers at docker's socket."""
    return "podman" in os.path.realpath(SOCKET)


async def inspect_images(names: tuple[str, ...]) -> dict[str, Image] | None:
    """Return those of the images that docker has, by name; None if ``node machine-request`` has to tell."""
    if is_podman():
        return None
    found = {}
    # a timeout of aiohttp 3.8, which Debian 12 has, leaves the task marked as cancelled
    no_limit = aiohttp.ClientTimeout(total=None)
    try:
        async with (
            asyncio.timeout(SECONDS),
            aiohttp.ClientSession(connector=aiohttp.UnixConnector(SOCKET), timeout=no_limit) as docker,
        ):
            for name in names:
                async with docker.get(f"http://docker/images/{quote(name)}/json") as response:
                    if response.status != 404:
                        response.raise_for_status()
                        found[name] = Image.from_inspection(await response.json())
    except (aiohttp.ClientError, OSError, ValueError, KeyError):  # that program tells the reason
        return None
    return found
