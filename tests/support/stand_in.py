# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Prepares compose projects to run side by side on one host, with one stand-in in place of their images.

Every program that the files name is the same script in that image, so commands and health checks stay as they are.
"""

import hashlib
import io
import itertools
import json
import posixpath
import resource
import subprocess
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from flotilla.compose.program import files_of
from support import docker_compose

Json = dict[str, Any]
IMAGE, SHELL, OVERRIDE = "flotilla/stand-in", "/.stand-in/sh", "stand-in.yaml"
#: At this port, and at those of its service, a container answers with the name of its service.
PORT = 61999
# /dev/shm is empty at each start, so whatever comes second is a health check.
_PROGRAM = f"""#!{SHELL}
home=/dev/shm/$(stat -Lc %i /proc/self/ns/mnt)
mkdir $home 2>/dev/null || exit 0
trap exit TERM INT QUIT
echo started >>/tmp/starts
for folder in $STAND_IN_DATA; do echo started >>$folder/by-$STAND_IN_NAME; done 2>/dev/null
test -z "$STAND_IN_ENDS" || exit 0
echo $STAND_IN_NAME >$home/index.html
for port in {PORT} $STAND_IN_PORTS; do httpd -p $port -h $home; done
while :; do sleep 9999 & wait; done
"""
_NOT_ON_LOCAL_HOSTS = {"IPC_LOCK", "SYS_MODULE", "SYS_PACCT", "SYS_RAWIO", "SYS_RESOURCE", "SYS_TIME", "SYSLOG"}
#: Of the tag "checked". No value is an engine's default, so that it shows which ones a container inherits.
_HEALTH_CHECK = {"Test": ["CMD", "sh", "a b"], "Interval": 20 * 10**9, "Timeout": 25 * 10**9, "Retries": 7}


@dataclass(frozen=True)
class Application:
    """A compose project: its folder, the options that name its files, and what docker compose makes of them."""

    folder: Path
    options: Sequence[str]
    model: Json

    @property
    def name(self) -> str:
        return self.folder.name

    @property
    def services(self) -> Json:
        return dict(self.model["services"])

    def is_awaited(self, name: str, condition: str) -> bool:
        """Whether another service depends on this one with that condition."""
        needs = (one.get("depends_on", {}).get(name, {}) for one in self.services.values())
        return any(need.get("condition") == condition for need in needs)

    def list_data(self, name: str) -> list[Json]:
        """Return a service's mounts of volumes and of the project's files."""
        return [one for one in self.services[name].get("volumes", ()) if not one.get("source", "").startswith("/")]


def _read_application(folder: Path, *more: str) -> Application:
    options = [f"--file={posixpath.relpath(path, folder)}" for path in files_of(str(folder), {})] + [*more]
    words = [str(docker_compose.folder() / "docker-compose"), "-p", folder.name, *options, "config", "--format=json"]
    done = subprocess.run([*words, "--no-path-resolution"], cwd=folder, capture_output=True, text=True, check=False)
    assert not done.returncode, f"{folder.name}: {done.stderr}"
    return Application(folder, options, json.loads(done.stdout))


def _lower_limit(name: str, given: Any) -> Any:
    """Return a ulimit that is no higher than this process's: a local host cannot raise one."""
    if isinstance(given, dict):
        return {key: _lower_limit(name, given.get(key, 0)) for key in ("soft", "hard")}
    most = resource.getrlimit(getattr(resource, f"RLIMIT_{name.upper()}"))[1]
    return given if most < 0 or 0 <= given <= most else most


def _override_service(application: Application, name: str, owners: dict[str, str]) -> Iterator[str]:
    """Yield a service's entries of OVERRIDE. ``owners`` has the application of each host port and container name."""

    def claim(wanted: str) -> str:
        others = (str(20000 + n) if wanted.isdigit() else f"{wanted}-{n}" for n in itertools.count())
        is_free = owners.setdefault(wanted, application.name) == application.name
        return wanted if is_free else claim(next(one for one in others if one not in owners))

    service = application.services[name]
    is_checked = "healthcheck" in service or application.is_awaited(name, "service_healthy")
    ports = [one | {key: claim(one[key]) for key in one.keys() & {"published"}} for one in service.get("ports", ())]
    variables = {
        "STAND_IN_NAME": name,
        "STAND_IN_DATA": " ".join(one["target"] for one in application.list_data(name)),
        "STAND_IN_ENDS": "yes" * application.is_awaited(name, "service_completed_successfully"),
        "STAND_IN_PORTS": " ".join(sorted({str(one["target"]) for one in ports})),
    }
    yield f"image: {IMAGE}:{'checked' if is_checked else 'plain'}"
    yield f"environment: {json.dumps(variables)}"
    yield from (f"{key}: !reset null" for key in ("build", "pull_policy") if key in service)
    if ports != service.get("ports", []):
        yield f"ports: !override {json.dumps(ports)}"
    if (added := {one.removeprefix("CAP_") for one in service.get("cap_add", ())}) & _NOT_ON_LOCAL_HOSTS:
        yield f"cap_add: !override {json.dumps(sorted(added - _NOT_ON_LOCAL_HOSTS))}"
    if "container_name" in service:
        yield f"container_name: {claim(service['container_name'])}"
    if (limits := {k: _lower_limit(k, v) for k, v in service.get("ulimits", {}).items()}) != service.get("ulimits", {}):
        yield f"ulimits: !override {json.dumps(limits)}"


def prepare(folders: Sequence[Path]) -> list[Application]:
    """Write OVERRIDE into each project's folder, and return the projects with it."""
    owners = {"22": "the host"}
    for application in map(_read_application, folders):
        blocks = (
            "\n    ".join([f"  {name}:", *_override_service(application, name, owners)])
            for name in application.services
        )
        (application.folder / OVERRIDE).write_text("\n".join(["services:", *blocks, ""]))
    return [_read_application(folder, f"--file={OVERRIDE}") for folder in folders]


def _pack(files: Mapping[str, bytes | None]) -> bytes:
    """Return a tar archive of programs; None stands for a folder that everybody may write to."""
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        parents = {str(parent) for name in files for parent in Path(name).parents[:-1]}
        for name in sorted({*files, *parents}):
            entry, content = tarfile.TarInfo(name.lstrip("/")), None if name in parents else files[name]
            entry.type, entry.size = tarfile.DIRTYPE if content is None else tarfile.REGTYPE, len(content or b"")
            entry.mode = 0o1777 if files.get(name, b"") is None else 0o755
            archive.addfile(entry, io.BytesIO(content or b""))
    return packed.getvalue()


def _list_files(application: Application) -> Iterator[str]:
    """Yield the paths of the programs that a project names, and of a file below each folder that it mounts."""
    for name, service in application.services.items():
        test = service.get("healthcheck", {}).get("test", [])
        entrypoint = service.get("entrypoint", ["sh"])
        words = ["sh"] if entrypoint is None else entrypoint or service["command"]
        for program in (words[0], *(test[1:2] if test[:1] == ["CMD"] else ())):
            yield posixpath.join(service.get("working_dir", "/") if "/" in program else "/bin", program)
        for mount in application.list_data(name):
            is_file = mount["type"] == "bind" and (application.folder / mount["source"]).is_file()
            # podman fills a volume in memory from the image, and docker does not
            if not is_file and "tmpfs" not in str(application.model.get("volumes", {}).get(mount.get("source"))):
                yield f"{mount['target']}/of-image"


def build_image(applications: Sequence[Application], busybox: bytes) -> bytes:
    """Return the stand-in for these projects, as ``docker load`` takes it."""
    paths = ["/bin/sh", "/bin/bash", "/usr/bin/env", *(path for one in applications for path in _list_files(one))]
    services = [service for one in applications for service in one.services.values()]
    named = {word for one in services for word in (*one.get("user", "").split(":"), *one.get("group_add", ()))}
    users = list(enumerate(["root", *sorted(word for word in named - {"", "root"} if not word.isdigit())]))
    layer = _pack(
        {
            **{posixpath.normpath(path): _PROGRAM.encode() for path in paths},
            SHELL: busybox,
            "/tmp": None,
            "/etc/passwd": "".join(f"{name}:x:{n}:{n}::/:/bin/sh\n" for n, name in users).encode(),
            "/etc/group": "".join(f"{name}:x:{n}:\n" for n, name in users).encode(),
        }
    )
    plain = {"Entrypoint": ["/bin/sh"], "Cmd": ["of-image"], "Env": ["PATH=/bin", "OF_IMAGE=1"]}
    root = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}
    tags = {"plain": plain, "checked": {**plain, "Healthcheck": _HEALTH_CHECK}}
    documents: Json = {
        tag: {"architecture": "amd64", "os": "linux", "rootfs": root, "config": tags[tag]} for tag in tags
    }
    documents["manifest.json"] = [{"Config": tag, "RepoTags": [f"{IMAGE}:{tag}"], "Layers": ["layer"]} for tag in tags]
    return _pack({"layer": layer, **{name: json.dumps(one).encode() for name, one in documents.items()}})
