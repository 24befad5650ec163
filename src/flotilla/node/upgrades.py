# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Takes a volume's database to a later major version: see ``messages/database_calls.py``.

The old server runs on a copy, so the volume is only read until one exchange gives it the new data. Those have the name
``VOLUME.LABEL`` once they are whole. So the versions under the two names tell how far an upgrade has got. All
functions raise CtlError and OSError.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from ..messages import database_calls as calls
from ..messages.errors import CtlError
from . import images, pool, staging, volume_tasks
from .databases import postgres_upgrade as postgres
from .databases.signatures import find_databases
from .programs import output, run
from .storage import Storage, digest, exchange

_LABEL = "flotilla.upgrade"
#: Name the incoming copies on which the two servers run. A restore may be staging another one.
_OLD, _NEW = "old version", "new version"


def read_majors(call: calls.ReadMajors) -> calls.Majors:
    servers, data = {}, {}
    for pinned in call.images:
        texts = images.inspect(image.id)["Config"].get("Env") if (image := images.find(pinned)) else None
        if server := postgres.describe_image(dict(text.partition("=")[::2] for text in texts or ())):
            servers[pinned] = server
    tops = {one.name: Path(one.bound or one.path) for one in map(Storage, call.volumes) if one.path}
    if plan := call.staged:
        tops |= {restored.volume.name: staging.locate_staged(plan, restored) for restored in plan.volumes}
    for name, top in tops.items():
        found = {folder: postgres.read_major(top.resolve() / folder) for folder in find_databases(top.resolve())}
        data[name] = {folder: major for folder, major in found.items() if major}
    return calls.Majors(servers, data)


def _has(storage: Storage, major: calls.Major) -> bool:
    return bool(storage.path) and postgres.read_major(storage.folder.resolve() / major.folder) == major.number


def check(call: calls.CheckUpgrade | calls.ConvertData) -> None:
    upgrade = call.upgrade
    if not (storage := Storage(upgrade.volume)).can_be_renamed:
        raise CtlError(f"{storage.name} is a mount point, and cannot be exchanged: keep the data in a plain volume")
    if _has(storage, upgrade.new):
        return
    if not _has(storage, upgrade.old):
        raise CtlError(f"{storage.name} has no data of version {upgrade.old.number}: see 'flotilla volume ls'")
    if obstacle := postgres.find_obstacle(storage.folder / upgrade.old.folder):
        raise CtlError(obstacle)
    # in the pool the copy of the old data shares their blocks
    pool.require_room(storage.folder, storage.size() * (1 if storage.subvolume else 2))


@contextlib.contextmanager
def _alone(volume: str) -> Iterator[None]:
    """End an earlier request about a volume's upgrade, and leave nothing unfinished of it or of this one."""

    def clear() -> None:
        if ids := output("docker", "ps", "--all", "--quiet", f"--filter=label={_LABEL}={digest(volume)}").split():
            run("docker", "rm", "--force", "--volumes", *ids)  # they may be ending by themselves
        for copy in (_OLD, _NEW):
            Storage(volume).incoming(copy).remove()

    with volume_tasks.supersede(f"upgrade of {volume}"):
        clear()
        try:
            yield
        finally:
            clear()


def _copy_all_but(source: Path, target: Path, folder: str, owner: os.stat_result) -> None:
    """Copy what a volume has beside its data directory."""
    os.chown(target, owner.st_uid, owner.st_gid)
    target.chmod(0o755)
    for part in Path(folder).parts:
        if others := [str(entry) for entry in source.iterdir() if entry.name not in (part, "lost+found")]:
            target.mkdir(parents=True, exist_ok=True)
            os.chown(target, owner.st_uid, owner.st_gid)
            output("cp", "--archive", "--reflink=auto", f"--target-directory={target}", *others)
        source, target = source / part, target / part


def _load(upgrade: calls.Upgrade, old: Path, new: Path, work: Path) -> None:
    """Run both scripts as the owner of the data, whom neither image need know."""
    owner, shared, users = old.stat(), work / "shared", work / "passwd"
    shared.mkdir()
    os.chown(shared, owner.st_uid, owner.st_gid)
    users.write_text(f"postgres:x:{owner.st_uid}:{owner.st_gid}::{shared}:/bin/sh\n")
    users.chmod(0o644)

    def build_command(major: calls.Major, script: str, data: Path, *folders: Path) -> list[str]:
        if not (image := images.find(major.image)):
            raise CtlError(f"lacks the image {major.image}")
        return [
            *("docker", "run", "--rm", "--interactive", f"--label={_LABEL}={digest(upgrade.volume)}"),
            *("--network=none", "--cap-drop=ALL", "--security-opt=no-new-privileges", "--no-healthcheck"),
            *("--shm-size=1g", f"--user={owner.st_uid}:{owner.st_gid}", f"--volume={users}:/etc/passwd:ro,z"),
            *(f"--volume={folder}:{folder}:z" for folder in (shared, *folders)),
            *(f"--workdir={shared}", "--entrypoint=sh", "--", image.id, "-c", script, "sh", str(shared), str(data)),
            *postgres.choose_options(major.command),
        ]

    serving = build_command(upgrade.old, postgres.SERVE_OLD, old, old)
    loading = build_command(upgrade.new, postgres.LOAD_NEW, new / upgrade.new.folder, old, new)
    with (
        (work / "errors").open("w") as errors,
        subprocess.Popen(serving, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors) as server,
    ):
        if not (server.stdout and server.stdout.readline()):
            server.wait()
            why = postgres.find_reason((work / "errors").read_text(errors="replace"))
            raise CtlError(f"version {upgrade.old.number} does not start on a copy of the data: {why}")
        done = run(*loading)
        server.communicate()
    if done.returncode:
        raise CtlError(f"version {upgrade.new.number} does not take the data: {postgres.find_reason(done.stderr)}")


def _discard_converted(call: calls.ConvertData | calls.UndoUpgrade) -> None:
    """Remove new data that have never been in the volume."""
    if _has(aside := Storage(call.aside), call.upgrade.new) and not aside.marker():
        aside.remove()


def convert(call: calls.ConvertData) -> None:
    upgrade = call.upgrade
    with _alone(upgrade.volume):
        with volume_tasks.locked(upgrade.volume) as storage:
            if _has(storage, upgrade.new):
                return
            _discard_converted(call)
        check(call)
        storage.require_unmounted()
        data, incoming = storage.folder / upgrade.old.folder, storage.provide_incoming(_NEW)
        old, new = storage.provide_incoming(_OLD).folder.resolve(), incoming.folder.resolve()
        output("cp", "--archive", "--reflink=auto", "--no-target-directory", str(data), str(old))
        _copy_all_but(storage.folder, new, upgrade.old.folder, data.stat())
        with tempfile.TemporaryDirectory(dir=volume_tasks.STATE) as work:
            Path(work).chmod(0o711)
            _load(upgrade, old, new, Path(work))
        output("sync", "--file-system", str(new))
        incoming.rename(call.aside)


def _exchange(call: calls.InstallUpgrade | calls.UndoUpgrade, wanted: calls.Major) -> None:
    """Give the volume the data of a version, and have the others set aside. Its marker stays, and so its record."""
    with volume_tasks.locked(call.upgrade.volume) as storage:
        if not _has(storage, wanted):
            if not _has(aside := Storage(call.aside), wanted):
                raise CtlError(f"has no data of version {wanted.number} for {storage.name}: see 'flotilla volume ls'")
            storage.require_unmounted()
            exchange(storage.entry, aside.entry)
        if (aside := Storage(call.aside)).path and not aside.marker():
            aside.mark_as_copy(storage.name, call.label, call.application)


def install(call: calls.InstallUpgrade) -> None:
    _exchange(call, call.upgrade.new)


def undo(call: calls.UndoUpgrade) -> None:
    with _alone(call.upgrade.volume):
        _discard_converted(call)
        _exchange(call, call.upgrade.old)
