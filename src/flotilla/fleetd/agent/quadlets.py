# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Services of Quadlets, made by podman's own generator.

It is run here for one Quadlet and its parts at a time, instead of by systemd for all that there are: what it refuses is
known before anything is stopped, and a new unit needs no ``daemon-reload``.
"""

from __future__ import annotations

import asyncio
import re
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from ...common.atomic_file import write_atomic
from ...common.unit.name import is_part, is_quadlet
from ...common.unit.quadlet import local_files, refusals, services, sources
from ...store.model import Assignment
from .states import NotUpError

GENERATOR = Path("/usr/lib/systemd/system-generators/podman-system-generator")
AT_ONCE = 4  # generators that run side by side
LOOK_SECONDS = 30.0
RUN_SECONDS = 60.0  # after which the generator is killed; it takes milliseconds


async def _run(program: Path, *arguments: str, folder: str = "") -> tuple[str, str, int]:
    """Output, errors and exit status of the generator. Raises :class:`NotUpError` when it does not end."""
    process = await asyncio.create_subprocess_exec(
        program,
        *arguments,
        env={"QUADLET_UNIT_DIRS": folder, "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    try:
        async with asyncio.timeout(RUN_SECONDS):
            output, errors = await process.communicate()
    except TimeoutError:
        with suppress(ProcessLookupError):
            process.kill()
        raise NotUpError(f"podman's generator {program} did not end within {RUN_SECONDS:g} s") from None
    return output.decode("utf-8", "replace"), errors.decode("utf-8", "replace"), process.returncode or 0


class Quadlets:
    """Has the services in a folder. ``release`` is that of podman, "" without one that knows Quadlets."""

    def __init__(self, directory: Path, program: Path = GENERATOR) -> None:
        self.directory = directory
        self.program = program
        self.release = ""
        self._changed_at = 0.0
        self._slots = asyncio.Semaphore(AT_ONCE)
        self._made: dict[str, tuple[str, dict[str, str]]] = {}
        """What was made last of each unit, with the digest of what it was made of."""

    async def follow(self, tell: Callable[[str], None]) -> None:
        """Tell the release of podman whenever it is another one, for ever."""
        while True:
            if await self.look():
                tell(self.release)
            await asyncio.sleep(LOOK_SECONDS)

    async def look(self) -> bool:
        """Ask podman's generator for its release when its file has changed; whether that is another one."""
        try:
            changed_at = self.program.stat().st_mtime
            if changed_at == self._changed_at:
                return False
            release = (await _run(self.program, "-version"))[0].strip()
        except (OSError, NotUpError):
            changed_at, release = 0.0, ""
        before, self.release, self._changed_at = self.release, release, changed_at
        return release != before

    async def make(self, want: Assignment) -> dict[str, str]:
        """The text of each service that a Quadlet needs, its own first; {} for any other unit.

        Raises :class:`NotUpError` with what podman has against it.
        """
        if not is_quadlet(want.name):
            return {}
        digest, made = self._made.get(want.name, ("", {}))
        if digest != want.digest:
            async with self._slots:
                made = await self._make(want)
            self._made[want.name] = (want.digest, made)
        return made

    def write(self, services: Mapping[str, str]) -> dict[Path, bool]:
        """Write the files; whether each was not like this, in the order of the services."""
        changed = {}
        for service, text in services.items():
            path = self.directory / service
            self.directory.mkdir(mode=0o755, exist_ok=True)
            changed[path] = not path.is_file() or path.read_text("utf-8") != text
            if changed[path]:
                write_atomic(path, text)
        return changed

    def forget(self, name: str) -> None:
        self._made.pop(name, None)

    def remove(self, service: str) -> None:
        (self.directory / service).unlink(missing_ok=True)

    async def _make(self, want: Assignment) -> dict[str, str]:
        if paths := local_files(want.options):
            raise NotUpError(
                f"it names {', '.join(paths)}, which no machine has: deploy it with fleetctl, or give a path"
            )
        files = sources(want.name, want.options)
        with tempfile.TemporaryDirectory(prefix="quadlet-") as folder:
            for name, text in files.items():
                (Path(folder) / name).write_text(text, encoding="utf-8", errors="surrogateescape")
            try:
                output, errors, status = await _run(self.program, "-dryrun", folder=folder)
            except OSError as exc:
                raise NotUpError(f"this machine has no podman that knows Quadlets: {exc}") from None
        made = services(output)
        if status or want.name not in made:
            told = refusals(errors, files) or errors.strip().splitlines()[-1:]
            raise NotUpError(f"podman {self.release} refuses it: {'; '.join(told) or 'it does not say why'}")
        parts = [made[name] for name in files if name in made and is_part(name) and name != want.name]
        # podman takes a relative path for one in the folder from which it has read the file
        for name, (_service, text) in made.items():
            if path := re.search(rf"{re.escape(folder)}([^\s,:\"]*)", text):
                raise NotUpError(
                    f"{name} needs .{path[1] or '/'} beside its file, which no machine has: give a path that machines"
                    " have, or for a build the URL of a git repository"
                )
        return dict([made[want.name], *parts])
