# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``fleetctl machine-request``: does what a deployment asks of this machine, and prints the report as JSON.

fleetd runs it, with ``{"request": MachineRequest, "files": {NAME: TEXT}}`` as its input.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import json
import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..client.errors import CtlError
from ..client.session import Session, out
from ..common import codec
from ..common.machine_requests import ForeignContainer, Image, Listener, MachineReport, MachineRequest
from ..common.reserved_ports import NAMES_PORT

#: Programs that proxies, names and backups need, by the Debian packages that have them.
PROGRAMS = {"haproxy": "haproxy", "iproute2": "ip", "lego": "lego", "nftables": "nft", "restic": "restic"}
UNITS = Path("/run/fleet/units")
INVOCATIONS = Path("/run/systemd/units")
NOTE_IMAGES = "/usr/lib/flotilla/docker-images"
_PROBED_ADDRESS = "198.18.0.1"
_SETTINGS = ("Cmd", "Entrypoint", "Env", "ExposedPorts", "Healthcheck", "StopSignal", "User", "Volumes", "WorkingDir")
_NO_IMAGE = re.compile(r"no such (image|object)|image not known|failed to find image", re.IGNORECASE)


def _run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        words,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        check=False,  # each caller judges the exit status
    )


def _reason(done: subprocess.CompletedProcess[str]) -> str:
    return (done.stderr.strip().splitlines() or [f"{done.args[0]} ended with {done.returncode}"])[-1]


def _output(*words: str) -> str:
    """Return what a command prints. Raises CtlError if it fails: an empty list could be taken for the truth."""
    done = _run(*words)
    if done.returncode:
        raise CtlError(_reason(done))
    return done.stdout


def _image(known: Mapping[str, Any]) -> Image:
    config, digests = known.get("Config") or {}, known.get("RepoDigests") or []
    # podman lists the digest of this architecture's manifest too; Digest is the one that was pulled
    digests = sorted(digests, key=lambda digest: not digest.endswith(known.get("Digest") or "@"))
    content = [(known.get("RootFS") or {}).get("Layers"), *(config.get(key) or None for key in _SETTINGS)]
    return Image(
        f"sha256:{known['Id'].removeprefix('sha256:')}",
        tuple(digests),
        known.get("Created") or "",
        hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest(),
        tuple(sorted(config.get("ExposedPorts") or ())),
        tuple(sorted(config.get("Volumes") or ())),
    )


def images(names: Sequence[str]) -> dict[str, Image]:
    """Return those of the images that this machine has, by name. Raises CtlError if the engine does not answer."""
    if not names:
        return {}
    done = _run("docker", "image", "inspect", "--", *names)
    if not done.returncode and len(found := json.loads(done.stdout)) == len(names):
        return dict(zip(names, map(_image, found), strict=True))
    if done.returncode and not _NO_IMAGE.search(done.stderr):
        raise CtlError(_reason(done))
    if len(names) == 1 or not json.loads(done.stdout or "[]"):
        return {}
    # the answer does not say which of the names it is about
    return {name: image for one in names for name, image in images([one]).items()}


def _pull(name: str) -> Iterator[str]:
    """Pull an image; yields the error, if any."""
    before = images([name])
    done = _run("docker", "pull", "--quiet", "--", name)
    if done.returncode:
        yield f"cannot pull {name}: {_reason(done)}"
    elif (after := images([name])) != before:
        _run(NOTE_IMAGES, after[name].id)  # without the note the image is never removed, which only takes disk space


def _listeners(containers: Sequence[Mapping[str, Any]]) -> tuple[Listener, ...]:
    by_port = {}
    for columns in map(str.split, _output("ss", "-Hltnp").splitlines()):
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
            yield ForeignContainer(known["Name"].lstrip("/"), tuple(written))


def _with_resources(report: MachineReport) -> MachineReport:
    ids = _output("docker", "ps", "--all", "--quiet").split()
    # it fails for a container that has gone since, and still lists the others
    containers = json.loads(_run("docker", "inspect", "--type=container", *ids).stdout or "[]") if ids else []
    unit = _output("systemctl", "show", "--property=LoadState,ActiveState", "flotilla-firewall.service").split()
    firewall = "active" if "ActiveState=active" in unit else "absent" if "LoadState=not-found" in unit else "inactive"
    return replace(
        report,
        missing_programs=tuple(package for package, program in PROGRAMS.items() if not shutil.which(program)),
        firewall=firewall,
        volumes=tuple(sorted(_output("docker", "volume", "ls", "--quiet").split())),
        listeners=_listeners(containers),
        containers=tuple(_foreign(containers)),
    )


def _resolves(host: str) -> bool:
    try:
        return bool(socket.getaddrinfo(host, None))
    except OSError:
        return False


def _blocks_containers(image: str) -> bool:
    """Whether a container gets no answer at all where the proxy for names will listen; a refusal is an answer."""
    route = ("local", _PROBED_ADDRESS, "dev", "lo")
    _run("ip", "route", "replace", *route)
    try:
        done = _run("docker", "run", "--rm", "--pull=never", image, "nc", "-w", "3", _PROBED_ADDRESS, str(NAMES_PORT))
    finally:
        _run("ip", "route", "delete", *route)
    return "timed out" in done.stdout + done.stderr


def outdated_units(application: str) -> Iterator[str]:
    """Yield the application's units on this machine that were started before an environment file of theirs changed."""
    for path in sorted(UNITS.glob("*.service")):
        # systemd makes this link at each start, and removes it when the unit has ended
        started = INVOCATIONS / f"invocation:{path.name}"
        if not started.is_symlink() or f"Group={application}" not in path.read_text(errors="replace").splitlines():
            continue
        command = _output("systemctl", "show", "--property=ExecStart", "--value", path.name)  # specifiers filled in
        files = [name for name in re.findall(r'--env-file=([^" ]+)', command) if not name.startswith("/run/fleet/")]
        if any(os.path.exists(name) and os.stat(name).st_ctime_ns > started.lstat().st_mtime_ns for name in files):
            yield path.name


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
    done = _run("docker", "volume", "rm", "--", name)
    if done.returncode and "no such volume" not in done.stderr.lower():
        yield f"cannot remove the volume {name}: {_reason(done)}"


def answer(session: Session, request: MachineRequest, files: Mapping[str, str]) -> MachineReport:
    """Do what is requested. Raises CtlError or OSError if the machine cannot tell what it has."""
    errors = [error for name in request.pull for error in _pull(name)]
    errors += [error for name in request.remove_volumes for error in _remove_volume(name)]
    errors += _backup_errors(session, request, files) if request.backups else ()
    report = MachineReport(
        errors=tuple(errors),
        images=images(request.images),
        unknown_hosts=tuple(host for host in request.hosts if not _resolves(host)),
        blocks_containers=bool(request.probe_image) and _blocks_containers(request.probe_image),
        outdated=tuple(outdated_units(request.environment_of)) if request.environment_of else (),
    )
    return _with_resources(report) if request.resources else report


def machine_request(session: Session, _arguments: list[str]) -> int:
    given = json.load(sys.stdin)
    # fleetd reads both streams as one, and they must hold the report alone
    with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
        report = answer(session, codec.decode(MachineRequest, given["request"]), given["files"])
    out(json.dumps(codec.encode(report)))
    return 0


def kept_images(session: Session, _arguments: list[str]) -> int:
    """``fleetctl kept-images``: print the names and ids of the images that stored releases need, one on each line."""
    for name in session.client.kept_images():
        out(name)
    return 0
