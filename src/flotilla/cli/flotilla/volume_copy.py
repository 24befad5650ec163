# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``flotilla volume cp``: a folder of this computer into a volume, a volume into a folder, or one into another.

A folder travels as a tar archive, in a stream. It becomes the volume only once both ends have succeeded. The cluster
fills a volume as it restores one: its services stop for the exchange, and what it has had is set aside.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace
from pathlib import Path

from ...client.session import err, out
from ...deploy.data_operations import fetch_restore_plan, make_request
from ...deploy.volumes import matching
from ...messages.data_calls import DiscardStaged
from ...messages.errors import CtlError, UsageError
from ...messages.machine_requests import MachineRequest
from ...messages.protection import RESTORE, UPLOAD, VOLUME, OperationRequest, RestorePlan
from ...messages.stream_calls import ExportVolume, ImportVolume, Target
from ...messages.volume_calls import InspectVolume
from ...messages.volumes import STANDBY, VOLUME_NAME, Volume, VolumeStatus, is_folder
from . import archives
from .backups import run_operation, try_addresses
from .context import Context, confirm
from .volumes import chosen, take_inventory


def _plan_copy(context: Context, request: OperationRequest) -> RestorePlan:
    """Return what a copy to a volume does, after asking if that has data. Raises CtlError."""
    plan = fetch_restore_plan(context.cluster, request)
    if plan.volumes[0].replaces:
        err("\n".join(plan.lines))
        confirm(context, "Copy?")
    return plan


def _exchange(context: Context, request: OperationRequest) -> None:
    try_addresses(context, run_operation(context, request).application)


def _copy_in(context: Context, folder: Path, request: OperationRequest) -> None:
    if not folder.is_dir():
        raise CtlError(f"{folder} is no folder: give one, or end the name of a volume with a colon")
    plan = _plan_copy(context, request)
    (machine,) = plan.machines
    call, words = ImportVolume(request.destination, plan.upload), archives.build_tar_command(folder, "--create", ".")
    try:
        archives.upload_from(
            context.session.client, call, Target(machine=machine), words, archives.measure_files(folder)
        )
    except (CtlError, KeyboardInterrupt):
        # at worst what is left stands in 'volume ls'
        with contextlib.suppress(CtlError):
            context.cluster.ask(MachineRequest.of(DiscardStaged(plan), machines=[machine]))
        raise
    _exchange(context, replace(request, machine=machine))


def _copy_out(context: Context, source: VolumeStatus, folder: Path) -> None:
    volume = source.volume
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CtlError(f"{folder} is not empty, and nothing is copied over files: give a new folder")
    if not source.present:
        raise CtlError(f"{volume.name} is on {source.host}, which is not present: bring that machine back")
    call, size = ExportVolume(volume.copy_of, volume.application), volume.size
    if source.kind != STANDBY:
        reports = context.cluster.ask(MachineRequest.of(InspectVolume(volume.name), machines=[volume.machine]))
        if why := reports[0].failure if reports else "it is not present":
            raise CtlError(f"{source.host}: {why}")
        report = reports[0].get(InspectVolume)
        call, size = ExportVolume(volume.name), report.size
        if not report.exists:
            raise CtlError(f"{volume.name} does not exist on {context.session.short_name(volume.machine)}")
        if writers := ", ".join(report.writers):
            err(f"warning: {writers} writes to {volume.name}, so the copy of a database may be unusable: stop it")
    folder.mkdir(parents=True, exist_ok=True)
    words = archives.build_tar_command(folder, "--extract", "--preserve-permissions")
    archives.download_to(context.session.client, call, Target(machine=volume.machine), words, size)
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
        _exchange(context, request.pin(_plan_copy(context, request)))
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
