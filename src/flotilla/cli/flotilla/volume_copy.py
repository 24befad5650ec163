# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume cp``: a folder of this computer into a volume, a volume into a folder, or one into another.

A folder travels as a tar archive over ssh. It becomes the volume only once both ends have succeeded. The cluster
fills a volume as it restores one: its services stop for the exchange, and what it has had is set aside.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from ...client.errors import CtlError, UsageError
from ...client.session import err, local_machine_id, out
from ...client.ssh import Ssh, as_root, no_program
from ...common.data_calls import DiscardStaged
from ...common.layout import USR
from ...common.machine_requests import INSPECT, MachineRequest, VolumeTask
from ...common.protection import RESTORE, UPLOAD, VOLUME, OperationRequest, RestorePlan, make_request
from ...common.volume_moves import matching
from ...common.volumes import STANDBY, VOLUME_NAME, Volume, VolumeStatus, is_folder, size_text
from .backups import run_operation
from .context import Context, confirm
from .volumes import chosen, do, take_inventory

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


def _archive(context: Context, machine: str, *arguments: str) -> list[str]:
    words = as_root([USR.node, "volume-archive", *arguments])
    if machine == local_machine_id():
        return words
    address = context.session.machine(machine).primary_ip
    return Ssh.from_options(context.session.options).command(address, [shlex.join(words)])


def _tar(folder: Path, *words: str) -> list[str]:
    """GNU tar has to be asked for extended attributes and holes; that of macOS takes them by itself."""
    version = subprocess.run(["tar", "--version"], capture_output=True, check=False).stdout  # only its text counts
    more = ["--acls", "--xattrs", "--xattrs-include=*", "--sparse"] if b"GNU" in version else []
    return ["tar", "--file=-", f"--directory={folder}", "--numeric-owner", *more, *words]


def _plan_copy(context: Context, request: OperationRequest) -> RestorePlan:
    """Return what a copy to a volume does, after asking if that has data. Raises CtlError."""
    plan = context.cluster.begin_operation(replace(request, dry_run=True)).plan
    if plan.volumes[0].replaces:
        err("\n".join(plan.lines))
        confirm(context, "Copy?")
    return plan


def _copy_in(context: Context, folder: Path, request: OperationRequest) -> None:
    if not folder.is_dir():
        raise CtlError(f"{folder} is no folder: give one, or end the name of a volume with a colon")
    plan = _plan_copy(context, request)
    (machine,) = plan.machines
    total = sum(os.lstat(os.path.join(top, file)).st_size for top, _folders, files in os.walk(folder) for file in files)
    try:
        pipe(
            _tar(folder, "--create", "."), _archive(context, machine, "import", request.destination, plan.upload), total
        )
    except (CtlError, KeyboardInterrupt):
        # at worst what is left stands in 'volume ls'
        with contextlib.suppress(CtlError):
            context.cluster.ask(MachineRequest.of(DiscardStaged(plan), machines=[machine]))
        raise
    run_operation(context, replace(request, machine=machine))


def _copy_out(context: Context, source: VolumeStatus, folder: Path) -> None:
    volume = source.volume
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CtlError(f"{folder} is not empty, and nothing is copied over files: give a new folder")
    if not source.present:
        raise CtlError(f"{volume.name} is on {source.host}, which is not present: bring that machine back")
    words, size = ["export-standby", volume.copy_of, volume.application], volume.size
    if source.kind != STANDBY:
        (report,) = do(context, volume.machine, VolumeTask(INSPECT, volume.name))
        words, size = ["export", volume.name], report.size
        if not report.exists:
            raise CtlError(f"{volume.name} does not exist on {context.session.short_name(volume.machine)}")
        if writers := ", ".join(report.writers):
            err(f"warning: {writers} writes to {volume.name}, so the copy of a database may be unusable: stop it")
    folder.mkdir(parents=True, exist_ok=True)
    pipe(_archive(context, volume.machine, *words), _tar(folder, "--extract", "--preserve-permissions"), size)
    out(f"{folder} has the files of {volume.name}.")


def _copy(context: Context, source: str, target: str, machine: str) -> None:
    statuses = take_inventory(context)
    known = matching(statuses, target[:-1], "", context.given_name)
    destination = known[0].volume.name if known else target[:-1].rstrip("/")
    request = replace(make_request("", RESTORE), origin=UPLOAD, destination=destination, machine=machine)
    if not source.endswith(":"):
        _copy_in(context, Path(source), request)
        return
    # the cluster need not know a folder of a machine that is given
    name = source[:-1].rstrip("/")
    found = (
        VolumeStatus(Volume(name, machine)) if machine and is_folder(name) else chosen(context, statuses, name, machine)
    )
    if target.endswith(":"):
        request = replace(request, origin=VOLUME, source=found.volume.name, machine=found.volume.machine)
        run_operation(context, request.pin(_plan_copy(context, request)))
    else:
        _copy_out(context, found, Path(target))


def cp_command(context: Context) -> int:
    given = context.arguments
    if not (names := [word[:-1].rstrip("/") for word in (given.source, given.destination) if word.endswith(":")]):
        raise UsageError("end the name of a volume with a colon, as in: flotilla volume cp ./pgdata shop_pgdata:")
    if invalid := [name for name in names if not VOLUME_NAME.fullmatch(name)]:
        raise UsageError(f"{invalid[0]!r} is neither the name of a volume nor an absolute path")
    try:
        _copy(
            context, given.source, given.destination, context.session.machine(given.machine).id if given.machine else ""
        )
    except OSError as error:
        raise CtlError(f"cannot copy: {error}") from None
    return 0
