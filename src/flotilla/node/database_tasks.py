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
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from ..common import codec
from ..messages import database_calls as calls
from ..messages.errors import CtlError
from .databases import postgres, redis
from .databases.signatures import walk_folders
from .programs import reason
from .storage import Storage, StorageWithoutEngine
from .supervisor import has_engine_fault

#: Seconds for which a server that is up may still recover, or wait for its standby.
PASSWORD_SECONDS = 300


def _docker(deadline: float, *words: str, given: str = "") -> str:
    """Return what the engine's command prints for an input. Raises CtlError and TimeoutExpired."""
    done = subprocess.run(
        ["docker", *words],
        input=given,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=deadline - time.monotonic(),
        check=False,  # a failure is raised below, in its own words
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
        except (CtlError, OSError, ValueError, subprocess.TimeoutExpired) as error:
            why = redis.TOO_SLOW if isinstance(error, subprocess.TimeoutExpired) else error
            unsaved[name] = f"Redis in {name} goes back to its own last save, as {why}"
    return unsaved


def _try_password(unit: str, logins: str, deadline: float) -> bool:
    """Return whether a unit's server has got its password; not while it is still starting."""
    if not (ids := _docker(deadline, "ps", "--quiet", f"--filter=label=flotilla.unit={unit}").split()):
        return False
    try:
        _docker(deadline, "exec", "--interactive", ids[0], "sh", "-c", postgres.SET_PASSWORD, given=logins)
    except CtlError as error:
        if str(error) != postgres.NOT_READY:
            raise
        return False
    return True


def set_password(files: Mapping[str, str], call: calls.SetPassword) -> None:
    """Raises CtlError. ``files`` has the texts of the cluster's files, by name."""
    from ..plan.secrets import Secrets  # each snapshot loads this module

    known = codec.decode(Secrets, json.loads(files[call.file])) if call.file else Secrets()
    values = (own[name].value for own in (known.previous, known.secrets) for name in call.secrets if name in own)
    logins, deadline = "".join(f"{value}\n" for value in values), time.monotonic() + PASSWORD_SECONDS
    try:
        while not _try_password(call.unit, logins, deadline):
            time.sleep(0.2)
    except subprocess.TimeoutExpired:
        raise CtlError(f"it has not answered within {PASSWORD_SECONDS} s") from None
