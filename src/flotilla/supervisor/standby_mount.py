# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives the containers of an application with a standby the folder by which a database's commits wait for it.

No spec names that folder, so that no running container is replaced for it.
"""

from __future__ import annotations

import contextlib

from ..messages.commit_logs import SETTINGS_FOLDER, SETTINGS_MOUNT
from ..messages.volumes import POOL_FOLDER
from ..node.databases import postgres_servers
from ..node.databases.signatures import find_databases
from ..spec.container import Mount
from . import host
from .inspection import Inspection


def provide(application: str, unit: str) -> list[Mount]:
    """Make the folder and return its mount, if a unit has a standby. Raises OSError.

    One whose data are in the pool for their backups gets it too: nothing restarts that when it gets a standby.
    """
    needs, pool = host.read_needs(unit), host.locate(f"{POOL_FOLDER}/{application}")
    if not (application and (needs.standby or (needs.data and any(pool.glob("live-*"))))):
        return []
    host.locate(source := f"{SETTINGS_FOLDER}/{application}").mkdir(parents=True, exist_ok=True)
    host.locate(source).chmod(0o755)
    return [Mount(source, SETTINGS_MOUNT, read_only=True)]


def is_needed_by(container: Inspection) -> bool:
    """Whether a stopped container has to be replaced, as its database could not stream without the mount."""
    if container.pid or any(one.target == SETTINGS_MOUNT for one in container.mounts):
        return False
    volumes = [one.source for one in container.mounts if one.volume] if host.read_needs(container.unit).standby else []
    with contextlib.suppress(OSError):  # its start says what is wrong with them
        return any(postgres_servers.NAME in find_databases(host.locate(source)).values() for source in volumes)
    return False
