# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``node machine-request``: does what a deployment asks of this machine, and prints the report as JSON.

fleetd runs it, with ``{"request": MachineRequest, "files": {NAME: TEXT}}`` as its input.
"""

from __future__ import annotations

import contextlib
import io
import json
import re
import shutil
import socket
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from ..client.errors import CtlError
from ..client.session import Session, out
from ..common import codec
from ..common.machine_requests import ForeignContainer, Listener, MachineReport, MachineRequest, VolumeReport
from ..common.volumes import is_folder
from . import supervisor
from .images import images, pull
from .programs import output, run
from .storage import Storage

#: Programs that proxies, backups and standby copies need, by the Debian packages that have them.
PROGRAMS = {
    "haproxy": "haproxy",
    "lego": "lego",
    "restic": "restic",
    "btrfs-progs": "btrfs",
    "keepalived": "keepalived",
}
UNITS = Path("/run/fleet/units")
#: The end of the name of a container whose application the cluster is taking over.
REPLACED = ".replaced"
#: Tables of nftables that are ours, or in which the supervisor can let its packets through.
_OPEN_TABLES = re.compile(r"flotilla.*|netavark|docker-bridges|filter|nat|mangle|raw")


def _listeners(containers: Sequence[Mapping[str, Any]]) -> tuple[Listener, ...]:
    by_port = {}
    for columns in map(str.split, output("ss", "-Hltnp").splitlines()):
        port, program = int(columns[3].rpartition(":")[2]), re.search('"([^"]*)"', " ".join(columns[5:]))
        by_port[port] = Listener(port, program[1] if program else "")
    for known in containers:
        for inner, bindings in ((known.get("NetworkSettings") or {}).get("Ports") or {}).items():
            ports = [int(one["HostPort"]) for one in bindings or () if inner.endswith("/tcp") and one["HostPort"]]
            by_port |= {
                port: Listener(port, container=known["Name"].lstrip("/")) for port in ports if known["State"]["Running"]
            }
    return tuple(by_port[port] for port in sorted(by_port))


def _foreign(containers: Sequence[Mapping[str, Any]]) -> Iterator[ForeignContainer]:
    for known in containers:
        if not any(label.startswith("flotilla") for label in known["Config"].get("Labels") or ()):
            mounts = known["Mounts"] if known["State"]["Running"] else []
            written = sorted(mount["Name"] for mount in mounts if mount.get("RW") and mount.get("Name"))
            labels = known["Config"].get("Labels") or {}
            is_service = labels.get("com.docker.compose.oneoff") != "True"
            yield ForeignContainer(
                known["Name"].lstrip("/"),
                tuple(written),
                labels.get("com.docker.compose.project", ""),
                labels.get("com.docker.compose.service", "") if is_service else "",
                bool(known["State"]["Running"]),
                {mount["Destination"]: mount.get("Name") or mount["Source"] for mount in known["Mounts"]},
            )


def _inspect(ids: Sequence[str]) -> list[dict[str, Any]]:
    # it fails for a container that has gone since, and still lists the others
    return list(json.loads(run("docker", "inspect", "--type=container", *ids).stdout or "[]")) if ids else []


def _with_resources(report: MachineReport, folders: Sequence[str]) -> MachineReport:
    containers = _inspect(output("docker", "ps", "--all", "--quiet").split())
    return replace(
        report,
        missing_programs=tuple(package for package, program in PROGRAMS.items() if not shutil.which(program)),
        volumes=(
            *sorted(output("docker", "volume", "ls", "--quiet").split()),
            *(path for path in folders if not Storage(path).is_empty()),
        ),
        listeners=_listeners(containers),
        containers=tuple(_foreign(containers)),
    )


def _resolves(host: str) -> bool:
    try:
        return bool(socket.getaddrinfo(host, None))
    except OSError:
        return False


def _blocks_containers(image: str) -> bool:
    """Whether a firewall of the host's own keeps containers from the resolver. Without one, none is started to try."""
    tables = [line.split()[1:] for line in run("nft", "list", "tables").stdout.splitlines()]
    if all(_OPEN_TABLES.fullmatch(name) and (family, name) != ("inet", "filter") for family, name in tables):
        return False
    script = 'nc -w 3 "$(sed -n "s/^nameserver //p" /etc/resolv.conf)" 53 </dev/null || echo blocked'
    config = {"command": ["sh", "-c", script]}
    spec = {"service": "", "name": "flotilla-probe", "image": image, "pull": "never", "config": config}
    try:
        return "blocked" in run(*supervisor.create_one_off({"unit": "", "spec": spec})).stdout
    except OSError:  # the machine lacks that image; a replica that cannot resolve names fails with its own words
        return False


def outdated_units(application: str) -> Iterator[str]:
    """Yield the application's units on this machine that were started before an environment file of theirs changed."""
    for unit in supervisor.ask({"action": "outdated"})["units"]:
        if f"Group={application}" in (UNITS / unit).read_text(errors="replace").splitlines():
            yield unit


def _backup_errors(session: Session, request: MachineRequest, files: Mapping[str, str]) -> Iterator[str]:
    from .volumes import check_settings  # it loads much that other requests do not need

    replicas = [
        {
            "unit": one.unit,
            "container": one.container,
            "settings": json.loads(files[one.file]),
            "anywhere": one.anywhere,
        }
        for one in request.backups
    ]
    try:
        check_settings(session, replicas, elsewhere=request.all_backups)
    except CtlError as error:
        yield str(error)


def _remove_volume(name: str) -> Iterator[str]:
    try:
        if not is_folder(name):
            Storage(name).remove()
    except (CtlError, OSError) as error:
        yield f"cannot remove the volume {name}: {error}"


def _replace_containers(request: MachineRequest) -> None:
    """Stop, remove or bring back containers that no unit has made. Each step may be repeated. Raises CtlError."""

    def present(names: Iterable[str]) -> list[str]:
        both = (name.removesuffix(REPLACED) + suffix for name in names for suffix in ("", REPLACED))
        return [one.name for one in _foreign(_inspect(sorted(set(both))))]

    if names := present(request.stop_containers):
        output("docker", "stop", "--", *names)
        for name in (one for one in names if not one.endswith(REPLACED)):
            # docker would start it at its next start, beside the service that has its volumes by then
            if _inspect([name])[0]["HostConfig"]["RestartPolicy"]["Name"] == "always":
                run("docker", "update", "--restart=unless-stopped", name)  # podman 4 cannot, and starts nothing itself
            output("docker", "rename", name, name + REPLACED)
    if names := present(request.remove_containers):
        output("docker", "rm", "--", *names)
    for name in (one for one in present(request.restore_containers) if one.endswith(REPLACED)):
        output("docker", "rename", name, name.removesuffix(REPLACED))
    if names := present(name for name, starts in request.restore_containers.items() if starts):
        output("docker", "start", "--", *names)


def _work_on_volumes(session: Session, request: MachineRequest) -> tuple[list[VolumeReport], list[str]]:
    """Return the reports of the request's tasks, and errors."""
    try:
        _replace_containers(request)
    except CtlError as error:
        return [], [str(error)]
    if not request.volume_tasks:
        return [], []
    from . import snapshot_tasks, volume_tasks  # they load much that other requests do not need

    actions = {**volume_tasks.actions(session), **snapshot_tasks.ACTIONS}
    reports: list[VolumeReport] = []
    for task in request.volume_tasks:
        try:
            if task.action not in actions:
                raise CtlError(f"does not know how to {task.action} a volume: run site.yml")
            reports.append(actions[task.action](task))
        except (CtlError, OSError, ValueError) as error:
            return reports, [str(error)]
    return reports, []


def _unhealthy_units() -> tuple[str, ...]:
    ids = output("docker", "ps", "--quiet", "--filter=health=unhealthy", "--filter=label=flotilla.unit").split()
    # the container that an update has replaced may still be there, under another name
    current = (known for known in _inspect(ids) if ".old-" not in known["Name"])
    return tuple(sorted({known["Config"]["Labels"]["flotilla.unit"] for known in current}))


def _copy_images(session: Session, request: MachineRequest) -> tuple[int, list[str]]:
    """Fetch and send images; returns the number of bytes received, and errors."""
    from . import image_transfer  # it loads much that other requests do not need

    received, errors = 0, []
    works: list[Callable[[], int | None]] = [
        *(partial(image_transfer.fetch, session, wanted) for wanted in request.fetch),
        *(partial(image_transfer.provide, session, name) for name in request.provide),
        *(partial(image_transfer.deliver, delivery) for delivery in request.deliver),
    ]
    for work in works:
        try:
            received += work() or 0
        except CtlError as error:
            errors.append(str(error))
    return received, errors


def _refusals(request: MachineRequest) -> Iterator[tuple[str, str]]:
    if request.addresses or request.dns_providers or request.hosts:
        from . import floating, lego  # few requests need them

        yield from ((address, floating.refusal(address)) for address in request.addresses)
        yield from [("lego", lego.version_refusal())] if request.hosts or request.dns_providers else ()
        yield from ((name, lego.provider_refusal(name)) for name in request.dns_providers)


def answer(session: Session, request: MachineRequest, files: Mapping[str, str]) -> MachineReport:
    """Do what is requested. Raises CtlError or OSError if the machine cannot tell what it has."""
    has_copies = request.fetch or request.provide or request.deliver
    received, errors = _copy_images(session, request) if has_copies else (0, [])
    errors += [error for name in request.pull for error in pull(name)]
    errors += [error for name in request.remove_volumes for error in _remove_volume(name)]
    errors += _backup_errors(session, request, files) if request.backups else ()
    volume_reports, volume_errors = _work_on_volumes(session, request)
    report = MachineReport(
        errors=(*errors, *volume_errors),
        volume_reports=tuple(volume_reports),
        images=images(request.images),
        fetched_bytes=received,
        refusals={name: why for name, why in _refusals(request) if why},
        unhealthy=_unhealthy_units() if request.health else (),
        unknown_hosts=tuple(host for host in request.hosts if not _resolves(host)),
        blocks_containers=bool(request.probe_image) and _blocks_containers(request.probe_image),
        outdated=tuple(outdated_units(request.environment_of)) if request.environment_of else (),
    )
    return _with_resources(report, request.folders) if request.resources else report


def machine_request(session: Session, _arguments: list[str]) -> int:
    given = json.load(sys.stdin)
    # the output is the report alone
    with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
        report = answer(session, codec.decode(MachineRequest, given["request"]), given["files"])
    out(json.dumps(codec.encode(report)))
    return 0


def kept_images(session: Session, _arguments: list[str]) -> int:
    """``node kept-images``: print the names and ids of the images that stored releases need, one on each line."""
    for name in session.client.kept_images():
        out(name)
    return 0
