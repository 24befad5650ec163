# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume cp``: a folder of this computer into a new volume, a volume into a folder, or one into another.

A folder travels as a tar archive over ssh. It becomes the volume only once both ends have succeeded.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from ...client.errors import CtlError, UsageError
from ...client.session import err, local_machine_id, out
from ...client.ssh import Ssh, as_root, no_program
from ...common.layout import USR
from ...common.machine_requests import COPY, DISCARD, INSPECT, INSTALL, VolumeTask
from ...common.volume_moves import matching
from ...common.volumes import VOLUME_NAME, Volume, size_text
from .context import Context
from .volumes import chosen, do

_BAR = 30  # characters


def _draw(done: int, total: int) -> None:
    part = min(done / total, 1.0) if total else 1.0
    sys.stderr.write(f"\r[{'#' * int(_BAR * part):<{_BAR}}] {part:4.0%}  {size_text(done)}\x1b[K")
    sys.stderr.flush()


def _start(words: Sequence[str], **pipes: int) -> subprocess.Popen[bytes]:
    try:
        return subprocess.Popen(words, stdin=pipes.get("stdin", subprocess.DEVNULL), stdout=pipes.get("stdout"))
    except FileNotFoundError:
        raise no_program(list(words)) from None


def pipe(sender: Sequence[str], receiver: Sequence[str], total: int) -> None:
    """Pass the output of one program to another, with a progress bar on a terminal. Raises CtlError if one fails."""
    done, drawn_at, is_live = 0, 0.0, sys.stderr.isatty()
    with _start(sender, stdout=subprocess.PIPE) as source, _start(receiver, stdin=subprocess.PIPE) as target:
        assert source.stdout is not None
        assert target.stdin is not None
        # a receiver that stops reading has said why
        with contextlib.suppress(BrokenPipeError), source.stdout, target.stdin:
            while part := source.stdout.read(1 << 18):
                target.stdin.write(part)
                done += len(part)
                if is_live and time.monotonic() > drawn_at + 0.1:
                    drawn_at = time.monotonic()
                    _draw(done, total)
    if is_live:
        sys.stderr.write("\r\x1b[K")
    if source.returncode or target.returncode:
        raise CtlError("The copy has failed, for the reason above.")


def _archive(context: Context, machine: str, direction: str, name: str) -> list[str]:
    words = as_root([USR.node, "volume-archive", direction, name])
    if machine == local_machine_id():
        return words
    address = context.session.machine(machine).primary_ip
    return Ssh.from_options(context.session.options).command(address, [shlex.join(words)])


def _tar(folder: Path, *words: str) -> list[str]:
    """GNU tar has to be asked for extended attributes and holes; that of macOS takes them by itself."""
    version = subprocess.run(["tar", "--version"], capture_output=True, check=False).stdout  # only its text counts
    more = ["--acls", "--xattrs", "--xattrs-include=*", "--sparse"] if b"GNU" in version else []
    return ["tar", "--file=-", f"--directory={folder}", "--numeric-owner", *more, *words]


def _new_volume(context: Context, name: str, machine: str) -> Volume:
    """Return the record that a copy to this name fills: one that exists, or one for a machine, by its id, or any."""
    if not VOLUME_NAME.fullmatch(name):
        raise UsageError(f"{name!r} is neither the name of a volume nor an absolute path")
    known = matching(context.cluster.volume_statuses(), name, "")
    if elsewhere := [one.host for one in known if not one.volume.machine.startswith(machine)]:
        raise CtlError(f"{name} is on {elsewhere[0]} already: remove it first with 'flotilla volume rm {name}'")
    if known:
        status = chosen(context, name, machine)
        if status.volume.target:
            raise CtlError(f"{name} is moving: wait for that")
        return status.volume
    usable = [one.id for one in context.session.machines().values() if not one.draining]
    if not (machine or usable):
        raise CtlError("all machines are drained: choose one with --machine")
    return Volume(name, machine or min(usable))


def _fill(context: Context, volume: Volume, task: VolumeTask) -> None:
    (report,) = do(context, volume.machine, task)
    context.cluster.record_volume(Volume(volume.name, volume.machine, used=True, size=report.size))
    out(f"{volume.name} on {context.session.short_name(volume.machine)} has {size_text(report.size)}.")


def _copy_in(context: Context, folder: Path, name: str, machine: str) -> None:
    if not folder.is_dir():
        raise CtlError(f"{folder} is no folder: give one, or end the name of a volume with a colon")
    volume = _new_volume(context, name, machine)
    total = sum(os.lstat(os.path.join(top, file)).st_size for top, _folders, files in os.walk(folder) for file in files)
    try:
        pipe(_tar(folder, "--create", "."), _archive(context, volume.machine, "import", name), total)
    except (CtlError, KeyboardInterrupt):
        # at worst the next copy removes what is left
        with contextlib.suppress(CtlError):
            do(context, volume.machine, VolumeTask(DISCARD, name))
        raise
    _fill(context, volume, VolumeTask(INSTALL, name, volume.generation))


def _source(context: Context, name: str, machine: str) -> tuple[str, str]:
    """Return machine and name of what is copied. On a machine that is given, the cluster need not know it."""
    if machine and not matching(context.cluster.volume_statuses(), name, machine, context.given_name):
        return machine, name
    return chosen(context, name, machine).volume.key


def _copy_out(context: Context, name: str, folder: Path, machine: str) -> None:
    machine, name = _source(context, name, machine)
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CtlError(f"{folder} is not empty, and nothing is copied over files: give a new folder")
    (report,) = do(context, machine, VolumeTask(INSPECT, name))
    if not report.exists:
        raise CtlError(f"{name} does not exist on {context.session.short_name(machine)}")
    if report.writers:
        err(
            f"warning: {', '.join(report.writers)} writes to {name}, so the copy of a database may be unusable: stop it"
        )
    folder.mkdir(parents=True, exist_ok=True)
    pipe(_archive(context, machine, "export", name), _tar(folder, "--extract", "--preserve-permissions"), report.size)
    out(f"{folder} has the files of {name}.")


def cp_command(context: Context) -> int:
    given = context.arguments
    source, target = given.source, given.destination
    if not (source.endswith(":") or target.endswith(":")):
        raise UsageError("end the name of a volume with a colon, as in: flotilla volume cp ./pgdata shop_pgdata:")
    machine = context.session.machine(given.machine).id if given.machine else ""
    try:
        if not source.endswith(":"):
            _copy_in(context, Path(source), target[:-1], machine)
        elif not target.endswith(":"):
            _copy_out(context, source[:-1], Path(target), machine)
        else:
            machine, name = _source(context, source[:-1], machine)
            volume = _new_volume(context, target[:-1], machine)
            _fill(context, volume, VolumeTask(COPY, volume.name, volume.generation, source=name))
    except OSError as error:
        raise CtlError(f"cannot copy: {error}") from None
    return 0
