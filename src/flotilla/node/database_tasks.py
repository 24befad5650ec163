# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a machine does in the containers of running databases: see ``messages/database_calls.py``."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from ..messages import database_calls as calls
from ..messages.errors import CtlError
from .databases import redis
from .databases.signatures import walk_folders
from .programs import reason
from .storage import Storage, StorageWithoutEngine
from .supervisor import has_engine_fault


def _docker(deadline: float, *words: str, given: str = "") -> str:
    """Return what the engine's command prints for an input. Raises CtlError and TimeoutExpired."""
    done = subprocess.run(
        ["docker", *words],
        input=given,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=deadline - time.monotonic(),
        check=False,
    )
    if done.returncode:
        raise CtlError(reason(done))
    return done.stdout


def _find_container(process: Path) -> str:
    """Both engines name a control group after the container."""
    if not (ids := re.findall("[0-9a-f]{64}", (process / "cgroup").read_text())):
        raise CtlError("it runs in no container")
    return str(ids[-1])


def _save(server: redis.Server, deadline: float) -> None:
    if not server.address:
        raise CtlError("its title has no address: remove set-proc-title and proc-title-template")
    (known,) = json.loads(_docker(deadline, "inspect", "--type=container", _find_container(server.process)))
    variables = dict(text.partition("=")[::2] for text in known["Config"]["Env"] or ())
    words = ("exec", "--interactive", known["Id"], "sh", "-c", redis.SAVE, "sh", *server.address)
    _docker(deadline, *words, given=redis.list_logins(known["Args"] or (), variables))


def _list_servers(volumes: Sequence[str]) -> Iterator[tuple[str, redis.Server]]:
    """Yield each server that works in one of these volumes, with its name. It may not have written a file yet."""
    servers = {}
    for server in redis.list_servers():
        with contextlib.suppress(OSError):  # it has ended
            servers[server] = (server.process / "cwd").stat()
    kind = StorageWithoutEngine if servers and has_engine_fault() else Storage
    for name in volumes if servers else ():
        with contextlib.suppress(CtlError, OSError):  # the snapshot says what is wrong with a volume
            storage = kind(name)
            for folder, _kind in walk_folders(Path(storage.bound or storage.path)) if storage.path else ():
                own = folder.stat()
                yield from ((name, server) for server, place in servers.items() if os.path.samestat(own, place))


def save(call: calls.SaveDatabases) -> dict[str, str]:
    deadline, unsaved = time.monotonic() + redis.SAVE_SECONDS, {}
    for name, server in _list_servers(call.volumes):
        try:
            _save(server, deadline)
        except (CtlError, OSError, subprocess.TimeoutExpired) as error:
            why = redis.TOO_SLOW if isinstance(error, subprocess.TimeoutExpired) else error
            unsaved[name] = f"Redis in {name} goes back to its own last save, as {why}"
    return unsaved
