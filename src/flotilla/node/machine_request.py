# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``node machine-request``: answers the calls of a request to this machine, and prints the report as JSON.

fleetd runs it, with ``{"request": MachineRequest, "files": {NAME: TEXT}, "id": TEXT}`` as its input.
"""

from __future__ import annotations

import contextlib
import fcntl
import io
import json
import os
import socket
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any, cast

from ..client.session import Session, out
from ..common import codec
from ..common.layout import RUNTIME
from ..messages import data_calls as data
from ..messages import database_calls as databases
from ..messages import machine_calls as calls
from ..messages import volume_calls as volumes
from ..messages.errors import CtlError
from ..messages.machine_requests import Call, Image, MachineReport, MachineRequest
from ..messages.volumes import UNRECORDED, is_folder
from . import supervisor
from .databases.signatures import find_databases
from .foreign_containers import describe_foreign
from .images import images, pull, put_index_first
from .programs import output, run
from .storage import Storage, is_of_system

#: The end of the name of a container whose application the cluster is taking over.
REPLACED = ".replaced"
#: Each request that runs holds the lock of one byte of this empty file, so none leaves a file behind.
RUNNING = Path(RUNTIME, "requests.lock")


@dataclass
class Context:
    """What the calls of one request share.

    :ivar files: the texts of the cluster's files that the calls name
    :ivar errors: what could not be done, and does not keep later calls from being made
    :ivar pulled: the images that a call has asked registries for
    """

    session: Session
    files: Mapping[str, str]
    errors: list[str] = field(default_factory=list)
    pulled: Sequence[str] = ()

    @contextlib.contextmanager
    def collect_error(self) -> Iterator[None]:
        """Add a CtlError of the block to ``errors``."""
        try:
            yield
        except CtlError as error:
            self.errors.append(str(error))


def _inspect(ids: Sequence[str]) -> list[dict[str, Any]]:
    # it fails for a container that has gone since, and still lists the others
    return list(json.loads(run("docker", "inspect", "--type=container", *ids).stdout or "[]")) if ids else []


def _list_resources(_context: Context, call: calls.ListResources) -> calls.Resources:
    found = codec.decode(calls.Resources, supervisor.ask({"action": "resources"}, call.seconds / 2))
    return replace(
        found,
        volumes=(*found.volumes, *(path for path in call.folders if not Storage(path).is_empty())),
        existing=tuple(filter(os.path.exists, call.folders)),
        system=tuple(filter(is_of_system, call.folders)),
    )


def _find_databases(_context: Context, call: calls.FindDatabases) -> dict[str, dict[str, str]]:
    storages = map(Storage, call.names)
    return {storage.name: find_databases(Path(storage.bound or storage.path)) for storage in storages if storage.path}


def _identify_engine(_context: Context, _call: calls.IdentifyEngine) -> calls.EngineVersion:
    known = json.loads(output("docker", "version", "--format={{json .}}"))
    server = known.get("Server")  # podman's command needs none
    return calls.EngineVersion("docker" if server else "podman", (server or known["Client"])["Version"])


def _resolves(host: str) -> bool:
    try:
        return bool(socket.getaddrinfo(host, None))
    except OSError:
        return False


def _blocks_containers(image: str) -> bool:
    """Whether a firewall of the host's own keeps containers from the resolver. Without one, none is started to try."""
    if not supervisor.ask({"action": "firewall"})["has_firewall"]:
        return False
    script = 'nc -w 3 "$(sed -n "s/^nameserver //p" /etc/resolv.conf)" 53 </dev/null || echo blocked'
    config = {"command": ["sh", "-c", script]}
    spec = {"service": "", "name": "flotilla-probe", "image": image, "pull": "never", "config": config}
    try:
        return "blocked" in run(*supervisor.create_one_off({"unit": "", "spec": spec})).stdout
    except OSError:  # the machine lacks that image; a replica that cannot resolve names fails with its own words
        return False


def _list_outdated_units(_context: Context, _call: calls.ListOutdatedUnits) -> tuple[str, ...]:
    return tuple(supervisor.ask({"action": "outdated"})["units"])


def _probe_firewall(_context: Context, call: calls.ProbeFirewall) -> bool:
    return _blocks_containers(call.image)


def _find_unknown_hosts(_context: Context, call: calls.FindUnknownHosts) -> tuple[str, ...]:
    return tuple(host for host in call.hosts if not _resolves(host))


def _check_floating_addresses(_context: Context, call: calls.CheckFloatingAddresses) -> dict[str, str]:
    from . import floating

    return {address: why for address in call.addresses if (why := floating.refusal(address))}


def _check_lego(_context: Context, call: calls.CheckLego) -> dict[str, str]:
    from . import lego

    reasons = {"lego": lego.version_refusal(), **{name: lego.provider_refusal(name) for name in call.dns_providers}}
    return {name: why for name, why in reasons.items() if why}


def _remove_volume(context: Context, call: calls.RemoveVolume) -> None:
    from . import volume_tasks

    try:
        # a machine that is back after a failover may be renaming this volume
        with volume_tasks.take_over(call.volume) as storage:
            marker = storage.marker() if is_folder(call.volume) else None
            if is_folder(call.volume) and not (marker and marker.record and marker.record.copy_of):
                storage.forget()  # the machine's owner may have further uses for it
                return
            if Path(UNRECORDED, call.volume).exists():
                # the supervisor may be removing this copy too; any other error comes again below
                with contextlib.suppress(CtlError, OSError):
                    Storage(call.volume).remove()
            Storage(call.volume).remove()
    except (CtlError, OSError) as error:
        context.errors.append(f"cannot remove the volume {call.volume}: {error}")


def _find_foreign(names: Iterable[str]) -> list[str]:
    """Return the names that these containers have now, renamed or not, so that each call may be repeated."""
    both = (name.removesuffix(REPLACED) + suffix for name in names for suffix in ("", REPLACED))
    return [one.name for one in describe_foreign(_inspect(sorted(set(both))))]


def _stop_containers(_context: Context, call: calls.StopContainers) -> None:
    """Stop and rename. A failure ends the request: the next call would copy volumes that are being written to."""
    if names := _find_foreign(call.containers):
        output("docker", "stop", "--", *names)
    for name in (one for one in names if not one.endswith(REPLACED)):
        # docker would start it at its next start, beside the service that has its volumes by then
        if _inspect([name])[0]["HostConfig"]["RestartPolicy"]["Name"] == "always":
            run("docker", "update", "--restart=unless-stopped", name)  # podman 4 cannot, and starts nothing itself
        output("docker", "rename", name, name + REPLACED)


def _restore_containers(context: Context, call: calls.RestoreContainers) -> None:
    with context.collect_error():
        for name in (one for one in _find_foreign(call.containers) if one.endswith(REPLACED)):
            # the failed release may have left a stopped replica under the old name
            ours = (
                "--filter=label=flotilla.unit",
                f"--filter=name=^{name.removesuffix(REPLACED).replace('.', '[.]')}$",
            )
            if ids := output("docker", "ps", "--all", "--quiet", *ours).split():
                run("docker", "rm", "--volumes", *ids)  # the supervisor may be faster; one that stays is refused below
            output("docker", "rename", name, name.removesuffix(REPLACED))
        if names := _find_foreign(call.start):
            output("docker", "start", "--", *names)


def _remove_containers(context: Context, call: calls.RemoveContainers) -> None:
    with context.collect_error():
        if names := _find_foreign(call.containers):
            output("docker", "rm", "--", *names)


#: The function for each call about data, by name: only its module is imported, as a process starts for each request.
DATA_FUNCTIONS: Mapping[type[Call[Any]], str] = {
    volumes.InspectVolume: "volume_tasks.inspect",
    volumes.MarkVolumes: "volume_tasks.mark",
    volumes.CheckVolumes: "volume_tasks.check",
    volumes.RunCommand: "volume_tasks.run_command",
    volumes.ServeVolumes: "volume_tasks.serve",
    volumes.ReceiveVolumes: "volume_tasks.receive",
    volumes.CopyVolumes: "volume_tasks.copy",
    volumes.DiscardMove: "volume_tasks.discard",
    volumes.KeepAside: "volume_tasks.keep_aside",
    volumes.EnterPool: "snapshot_tasks.enter_pool",
    volumes.SendSnapshot: "snapshot_tasks.send_snapshot",
    volumes.ReceiveSnapshot: "snapshot_tasks.receive_snapshot",
    volumes.PromoteSnapshot: "snapshot_tasks.promote",
    volumes.DropSnapshots: "snapshot_tasks.drop_snapshots",
    volumes.MeasureRoom: "snapshot_tasks.measure_room",
    data.ListData: "inventory.list_data",
    data.CheckStandbys: "inventory.check_standbys",
    data.HashSnapshot: "inventory.hash_snapshot",
    data.FindOlderFiles: "trials.find_older_files",
    data.MeasureMemory: "trials.measure_memory",
    volumes.PrepareFreeze: "frozen.prepare",
    volumes.FreezeVolumes: "frozen.freeze",
    data.ListBackups: "backups.list_backups",
    data.SaveVolumes: "backups.save_volumes",
    data.CommitBackup: "backups.commit_backup",
    data.CheckRepository: "backups.check_repository",
    data.SaveRelease: "saved_release.save_release",
    data.ReadSecrets: "saved_release.read_secrets",
    data.StageVolumes: "staging.stage_volumes",
    data.InstallVolumes: "staging.install_volumes",
    data.DiscardStaged: "staging.discard_staged",
    databases.SaveDatabases: "database_tasks.save",
    databases.SetPassword: "database_tasks.set_password",
    databases.ReadMajors: "upgrades.read_majors",
    databases.CheckUpgrade: "upgrades.check",
    databases.ConvertData: "upgrades.convert",
    databases.InstallUpgrade: "upgrades.install",
    databases.UndoUpgrade: "upgrades.undo",
    data.SurveyDatabases: "log_tasks.survey",
    data.ServeLog: "log_tasks.serve",
    data.RequireLog: "log_tasks.require",
    data.AwaitLogBreak: "log_tasks.await_break",
    data.ReleaseLog: "log_tasks.release",
    data.ReceiveLog: "received_logs.receive",
    data.ResumeLogs: "resumed_logs.resume",
    data.MeasureLog: "received_logs.measure",
    volumes.SurveyWindows: "recovery_windows.survey",
    data.SpoolLog: "spools.spool_log",
    data.ArchiveLogs: "log_archive.archive",
    data.FindLogWindows: "log_archive.find_windows",
}


def load_function(kind: type[Call[Any]]) -> Callable[..., object]:
    """Return the function of a call about data."""
    module, _dot, name = DATA_FUNCTIONS[kind].partition(".")
    return cast("Callable[..., object]", getattr(import_module(f".{module}", __package__), name))


def _work_on_data(context: Context, call: Call[Any]) -> object:
    """Return the result of a call about data; its empty one after an error, of its own or of an earlier call."""
    function = load_function(type(call))
    if isinstance(call, (data.StageVolumes, databases.SetPassword)):
        function = partial(function, context.files)
    elif call.files:
        from .restic import Repository

        function = partial(function, Repository.from_settings(context.files[call.files[0]]))
    try:
        return call.empty if context.errors else function(call)
    except (CtlError, OSError, ValueError) as error:
        context.errors.append(str(error))
        return call.empty


def _inspect_images(context: Context, call: calls.InspectImages) -> dict[str, Image]:
    found = images(call.images)
    return {name: put_index_first(name, image) if name in context.pulled else image for name, image in found.items()}


def _pull_images(context: Context, call: calls.PullImages) -> None:
    context.errors += [error for name in call.images for error in pull(name, call.platforms.get(name, ""))]
    context.pulled = call.images


def _check_public_images(_context: Context, call: calls.CheckPublicImages) -> object:
    from ..runtime.registries import check_public

    return check_public(call.images, call.others)


def _fetch_images(context: Context, call: calls.FetchImages) -> int:
    from . import image_transfer

    received = 0
    for wanted in call.images:
        with context.collect_error():
            received += image_transfer.fetch(context.session, wanted)
    return received


def _measure_fetch(_context: Context, call: calls.MeasureFetch) -> int:
    from . import image_transfer

    return image_transfer.measure_fetch(call.image)


def _provide_images(context: Context, call: calls.ProvideImages) -> None:
    from . import image_transfer

    for name in call.images:
        with context.collect_error():
            image_transfer.provide(context.session, name)


def _deliver_image(context: Context, call: calls.DeliverImage) -> None:
    from . import image_transfer

    with context.collect_error():
        image_transfer.deliver(call.delivery)


#: Each function imports what only it needs, as a process starts for each request.
HANDLERS: Mapping[type[Call[Any]], Callable[[Context, Any], object]] = {
    calls.InspectImages: _inspect_images,
    calls.PullImages: _pull_images,
    calls.CheckPublicImages: _check_public_images,
    calls.FetchImages: _fetch_images,
    calls.MeasureFetch: _measure_fetch,
    calls.ProvideImages: _provide_images,
    calls.DeliverImage: _deliver_image,
    calls.ListOutdatedUnits: _list_outdated_units,
    calls.ListResources: _list_resources,
    calls.FindDatabases: _find_databases,
    calls.FindUnknownHosts: _find_unknown_hosts,
    calls.IdentifyEngine: _identify_engine,
    calls.ProbeFirewall: _probe_firewall,
    calls.CheckFloatingAddresses: _check_floating_addresses,
    calls.CheckLego: _check_lego,
    calls.StopContainers: _stop_containers,
    calls.RestoreContainers: _restore_containers,
    calls.RemoveContainers: _remove_containers,
    calls.RemoveVolume: _remove_volume,
    **dict.fromkeys(DATA_FUNCTIONS, _work_on_data),
}


def answer(session: Session, request: MachineRequest, files: Mapping[str, str]) -> MachineReport:
    """Make the calls in their order. Raises CtlError or OSError if the machine cannot tell what it has, or go on."""
    context = Context(session, files)
    results = {call.name: HANDLERS[type(call)](context, call) for call in request.calls}
    return MachineReport(errors=tuple(context.errors), results=results)


@contextlib.contextmanager
def _run_alone(request_id: str) -> Iterator[None]:
    """Wait for an earlier run of a request: a fleetd that was restarted repeats those that are still open."""
    RUNNING.parent.mkdir(parents=True, exist_ok=True)
    with open(RUNNING, "w", opener=partial(os.open, mode=0o600)) as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX, 1, zlib.crc32(request_id.encode()))
        yield


def machine_request(session: Session, _arguments: list[str]) -> int:
    try:
        given = json.load(sys.stdin)
        request = calls.decode_request(given["request"])
    except ValueError as error:
        raise CtlError(f"not a request for a machine: {error}") from None
    alone = _run_alone(given["id"]) if given.get("id") else contextlib.nullcontext()
    # the output is the report alone
    with alone, contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
        report = answer(session, request, given["files"])
    out(json.dumps(codec.encode(report)))
    return 0


def kept_images(session: Session, _arguments: list[str]) -> int:
    """``node kept-images``: print the names and ids of the images that stored releases need, one on each line."""
    for name in session.client.kept_images():
        out(name)
    return 0
