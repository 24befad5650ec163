# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives the containers of an application with a standby the folder by which a database's commits wait for it.

No spec names that folder, so that no running container is replaced for it.
"""

from __future__ import annotations

import contextlib

from ..common.layout import UNIT_FILES
from ..common.unit.file import parse_unit, requirements
from ..messages.commit_logs import SETTINGS_FOLDER, SETTINGS_MOUNT
from ..node.databases import postgres_servers
from ..node.databases.signatures import find_databases
from ..spec.container import Mount
from . import host
from .inspection import Inspection


def _has_standby(unit: str) -> bool:
    try:
        return bool(unit and requirements(unit, parse_unit(host.locate(f"{UNIT_FILES}/{unit}").read_bytes())).standby)
    except FileNotFoundError:  # fleetd has not made it
        return False


def provide(application: str, unit: str) -> list[Mount]:
    """Make the folder and return its mount, if a unit has a standby. Raises OSError."""
    if not (application and _has_standby(unit)):
        return []
    host.locate(source := f"{SETTINGS_FOLDER}/{application}").mkdir(parents=True, exist_ok=True)
    host.locate(source).chmod(0o755)
    return [Mount(source, SETTINGS_MOUNT, read_only=True)]


def is_needed_by(container: Inspection) -> bool:
    """Whether a stopped container has to be replaced, as its database could not stream without the mount."""
    if container.pid or any(one.target == SETTINGS_MOUNT for one in container.mounts):
        return False
    volumes = [one.source for one in container.mounts if one.volume] if _has_standby(container.unit) else []
    with contextlib.suppress(OSError):  # its start says what is wrong with them
        return any(postgres_servers.NAME in find_databases(host.locate(source)).values() for source in volumes)
    return False
