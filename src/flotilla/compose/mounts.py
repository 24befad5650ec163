# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Volumes, folders, configs and secrets of a service: what lies on machines, and what is brought to them."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import re
import typing as t

from ..common.volumes import covers
from ..plan import validation
from ..plan.data import SCRATCH, holds_data, machine_mounts, word_of
from ..plan.render.files import JOINED_MAX
from ..spec.container import ContainerConfig, Mount
from ..spec.run_options import parse_volume
from .report import Model, Project, Report
from .source import inner

# files that a folder may have to be brought to machines one by one
_FILES_MAX = 100
_FOLDER_BYTES_MAX = 50_000_000
# binary files that programs read and do not write; any other one in a writable folder may be a database
_ASSETS = re.compile(r"(?i).*\.(avif|bmp|eot|gif|ico|jar|jpe?g|mo|mp[34]|ogg|otf|pdf|png|ttf|wasm|web[mp]|woff2?)")
_DRIVE = re.compile(r"([A-Za-z]):(/.*)")
# what makes git keep an empty folder; PostgreSQL refuses to begin in one that has a file
_PLACEHOLDERS = (".gitkeep", ".keep", ".gitignore")


class UnfitError(Exception):
    """Why a file or a folder of the controller cannot be brought to machines."""


@dataclasses.dataclass
class Mounts:
    """What a container gets to see, in the terms of ``service_list``.

    :ivar others: the mounts that ``volumes`` has no syntax for
    :ivar tmpfs: the options of each file system in memory, by its path
    :ivar origins: names of its volumes, each with what it stands for
    :ivar uncopied: for each volume whose folder has files that cannot be brought to it, the error that says so
    """

    volumes: list[str] = dataclasses.field(default_factory=list)
    others: list[Mount] = dataclasses.field(default_factory=list)
    tmpfs: dict[str, str] = dataclasses.field(default_factory=dict)
    files: list[dict[str, t.Any]] = dataclasses.field(default_factory=list)
    origins: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    uncopied: dict[str, str] = dataclasses.field(default_factory=dict)

    @property
    def config(self) -> ContainerConfig:
        """All its volumes and folders."""
        return ContainerConfig(volumes=[*map(parse_volume, self.volumes), *self.others])

    @property
    def data(self) -> set[str]:
        """The volumes and folders of its machine in which it keeps data, also those in memory."""
        return {one.source for one in machine_mounts(self.config.volumes) if holds_data(one)}

    def keep(self, volume: str, target: str, origin: str) -> None:
        """Mount a volume that the file does not declare; ``origin`` is what it stands for, for errors."""
        self.volumes.append(f"{volume}:{target}")
        self.origins.append((volume, origin))


def _text(path: str) -> str:
    """Return a file's content; bytes that are not UTF-8 become surrogates. Raises UnfitError."""
    try:
        size = os.path.getsize(path)
        if size > JOINED_MAX:
            raise UnfitError(f"{path} is {size} bytes, over the limit of {JOINED_MAX}")
        with open(path, encoding="utf-8", errors="surrogateescape", newline="") as file:
            return file.read()
    except OSError as error:
        raise UnfitError(f"{path}: {error.strerror}") from None


def _mode(path: str) -> str:
    """Whoever the container runs as may read it, and execute what is a program."""
    return "0555" if os.access(path, os.X_OK) else "0444"


def _files_of(path: str) -> t.Iterator[str]:
    """Files in a folder, by their paths below it."""
    for folder, folders, names in os.walk(path, onerror=_unreadable):
        folders.sort()
        yield from (os.path.relpath(os.path.join(folder, name), path) for name in sorted(names))


def _unreadable(error: OSError) -> None:
    raise UnfitError(f"{error.filename}: {error.strerror}")


def _brought(path: str, target: str) -> list[dict[str, t.Any]]:
    """Entries of ``files`` for a file or a folder of the controller."""
    if not os.path.isdir(path):
        return [_entry(path, target)]
    entries: list[dict[str, t.Any]] = []
    for name in _files_of(path):
        if len(entries) == _FILES_MAX:
            raise UnfitError(f"{path} has more than {_FILES_MAX} files")
        entries.append(_entry(os.path.join(path, name), os.path.join(target, name)))
        if sum(len(entry["content"]) for entry in entries) > _FOLDER_BYTES_MAX:
            raise UnfitError(f"{path} has more than {_FOLDER_BYTES_MAX} bytes")
    return entries


def _entry(path: str, target: str) -> dict[str, t.Any]:
    if not validation.FILE.fullmatch(target):
        raise UnfitError(f'"{target}" is invalid: file names may contain only letters, digits and _.@+-')
    return {"path": target, "content": _text(path), "mode": _mode(path)}


def _judge_missing(mount: Model, name: str, project: Project, report: Report) -> None:
    """A path that is not to be made. Only the file says so: in the model ``bind: {}`` means either, by version."""
    written = [one for one in report.source.entries(name, "volumes") if inner(one, ["target"]) == mount["target"]]
    asked = [inner(one, ["bind", "create_host_path"]) for one in (*written[-1:], mount)]
    if "false" not in (str(value).lower() for value in asked):
        return
    source, place = str(mount["source"]), f"services.{name}.volumes"
    if source.startswith("/"):
        hint = "restrict the service to machines that have it, with deploy.placement.constraints"
        report.warn(place, f"create_host_path is ignored, so a machine without {source} gets an empty folder: {hint}")
    elif not os.path.exists(project.path(source)):
        report.refuse(place, f"{source} does not exist, and create_host_path is false: create it")


def _absolute(mount: Model, place: str, project: Project, mounts: Mounts, report: Report) -> None:
    """A path of a machine, unless it is that of a file beside the compose file."""
    source, target, read_only = str(mount["source"]), str(mount["target"]), bool(mount.get("read_only"))
    bind = mount.get("bind") or {}
    extra = ",".join(["ro"] * read_only + [bind[key] for key in ("propagation", "selinux") if bind.get(key)])
    if source.startswith(f"{project.folder}/"):
        # As with ${PWD}. Only a file that is read is safe to bring: a machine may have data at such a path.
        if read_only and os.path.isfile(source):
            # a file that cannot be brought is reported below
            with contextlib.suppress(UnfitError):
                mounts.files += _brought(source, target)
                return
        hint = f"write .{source.removeprefix(project.folder)} to use the path on the controller"
        report.warn(place, f"{source} is a path on the machine that runs the service: {hint}")
    mounts.volumes.append(f"{source}:{target}{':' if extra else ''}{extra}")


def _tell_not_copied(source: str, path: str, names: list[str], place: str, project: Project, report: Report) -> None:
    """Warn of what a writable folder has beside the files with these names, and its volume will not."""
    if link := next((name for name in names if os.path.islink(os.path.join(path, name))), ""):
        hint = "if a program needs the link, as certbot does, have it make its files in the container"
        report.warn(place, f"links in {source}, such as {link}, become copies: {hint}")
    owner = os.stat(path).st_uid if os.path.isdir(path) and not names else 0
    if owner not in (0, os.stat(project.folder).st_uid):
        sentence = f"{source} belongs to user {owner}, but its volume to the owner of the image's folder, or else root"
        report.warn(place, f"{sentence}: if the service cannot write there, change the volume's owner on its machine")


def _volume_of(source: str, project: Project) -> str:
    return f"{project.model['name']}_{word_of(source)}"


def _holder(source: str, project: Project) -> str:
    """Return the outermost folder that a service writes to, and that is or holds this one; "" if there is none.

    A folder that has got a volume of its own, before the one around it was mounted, keeps that.
    """
    path = project.path(source)
    written = [
        str(mount["source"])
        for service in project.model["services"].values()
        for mount in service.get("volumes") or []
        if mount["type"] == "bind" and mount.get("source") and not mount.get("read_only")
        if not mount["source"].startswith("/") and covers(project.path(mount["source"]), path)
    ]
    if os.path.isfile(path) or not written:
        return ""
    written.sort(key=lambda one: (len(project.path(one)), one))
    return next((one for one in reversed(written) if _volume_of(one, project) in project.volumes), written[0])


def _bind(mount: Model, place: str, project: Project, mounts: Mounts, report: Report) -> None:
    """A path beside the compose file, which is on the controller. One folder is one folder for all services."""
    source, target, read_only = str(mount["source"]), str(mount["target"]), bool(mount.get("read_only"))
    holder = _holder(source, project)
    below = os.path.relpath(project.path(source), project.path(holder)) if holder else "."
    if not holder or (below == "." and not read_only):
        _own_folder(mount, _volume_of(holder or source, project), place, project, mounts, report)
        return
    volume, mode = _volume_of(holder, project), ":ro" * read_only
    if below == ".":
        mounts.volumes.append(f"{volume}:{target}{mode}")
    else:
        mounts.others.append(Mount(volume, target.rstrip("/"), read_only, below))


def _own_folder(mount: Model, volume: str, place: str, project: Project, mounts: Mounts, report: Report) -> None:
    """Files that are brought to the machine, and for a writable folder the volume that holds them."""
    source, target, read_only = str(mount["source"]), str(mount["target"]), bool(mount.get("read_only"))
    path, unfit = project.path(source), ""
    try:
        files = _brought(path, target) if os.path.exists(path) else []
    except UnfitError as error:
        files, unfit = [], str(error)
    binary = [file["path"] for file in files if re.search("[\udc80-\udcff]", file["content"])]
    if not read_only and (data := [name for name in binary if not _ASSETS.fullmatch(name)]):
        files, unfit = [], f"{data[0]} is not a text file, and may be a database: add :ro if it is none"
    if read_only or os.path.isfile(path):
        if not unfit and not files:
            # docker compose creates a folder that is missing
            mounts.tmpfs[target] = "ro,mode=755"
        elif unfit:
            hint = "copy it into the service's image with build"
            report.refuse(place, f"{source} cannot be copied to the machines: {unfit}; {hint}")
        elif not read_only:
            report.warn(place, f"{source} is mounted read-only: add :ro if that is intended")
        mounts.files += files
        return
    mounts.keep(volume, target, path)
    files = [file for file in files if os.path.relpath(file["path"], target) not in _PLACEHOLDERS]
    mounts.files += [{**file, "writable": True} for file in files]
    _tell_not_copied(source, path, [os.path.relpath(file["path"], target) for file in files], place, project, report)
    if unfit:
        hint = f"bring it with 'flotilla volume cp {source} {volume}:', or start empty with --new-volumes"
        mounts.uncopied[volume] = report.sentence(place, f"{source} is not copied to its volume ({unfit}): {hint}")
    elif files:
        report.warn(
            place,
            f"the files from {source} are copied into the volume {volume}, which pins the service to one machine: add"
            " :ro if it writes nothing there",
        )


def _nameless(target: str, name: str, project: Project, mounts: Mounts, report: Report) -> None:
    """A volume without a name. docker compose hands it on to the next container, and here it goes with its own."""
    service, place = project.model["services"][name], f"services.{name}.volumes"
    if SCRATCH.fullmatch(target):
        mounts.others.append(Mount("", target.rstrip("/")))
    elif (service.get("scale") or (service.get("deploy") or {}).get("replicas") or 1) > 1:
        # with a name, replicas on one machine would write to the same
        mounts.others.append(Mount("", target.rstrip("/")))
        report.warn(place, f"data in {target} is lost when a container is replaced: name the volume to keep it")
    else:
        volume = f"{project.model['name']}_{name}_{word_of(target)}"
        mounts.keep(volume, target, f"{target} of service {name}")


def _volume(mount: Model, service: str, project: Project, mounts: Mounts, report: Report) -> None:
    """A volume of docker, by its name or without one."""
    source, target, extra = mount.get("source"), str(mount["target"]), mount.get("volume") or {}
    if not source and (drive := _DRIVE.fullmatch(target)):
        source, target = drive[1], drive[2]
        report.warn(
            f"services.{service}.volumes",
            f'docker compose reads "{source}:" as a drive letter and uses an anonymous volume. Here it is a volume'
            " name: use a longer name",
        )
    if not source:
        _nameless(target, service, project, mounts, report)
        return
    definition = (project.model.get("volumes") or {}).get(source) or {}
    name, driver, driver_opts = (
        definition.get("name") or f"{project.model['name']}_{source}",
        definition.get("driver"),
        definition.get("driver_opts"),
    )
    mounts.origins.append((name, "the volume of that name"))
    flags = ["ro"] * bool(mount.get("read_only")) + ["nocopy"] * bool(extra.get("nocopy"))
    if driver not in (None, "local") or driver_opts:
        options = tuple(f"{key}={value}" for key, value in (driver_opts or {}).items())
        nocopy = ("nocopy",) * ("nocopy" in flags)
        mounts.others.append(Mount(name, target.rstrip("/"), "ro" in flags, "", driver or "local", options, nocopy))
    else:
        mounts.volumes.append(":".join([name, target, *([",".join(flags)] if flags else [])]))


def _memory(mount: Model) -> str:
    """Return the options of a file system in memory."""
    tmpfs = mount.get("tmpfs") or {}
    texts = [f"size={tmpfs['size']}"] if tmpfs.get("size") else []
    texts += [f"mode={tmpfs['mode']:o}"] if tmpfs.get("mode") else []
    return ",".join(["ro"] * bool(mount.get("read_only")) + texts)


def _content(kind: str, name: str, project: Project) -> str:
    """The text of a config or a secret. Raises UnfitError."""
    definition = (project.model.get(kind) or {}).get(name) or {}
    if definition.get("file"):
        return _text(project.path(definition["file"]))
    if definition.get("environment"):
        variable = definition["environment"]
        if variable not in project.variables:
            raise UnfitError(f"variable {variable} has no value: set it in the environment or in .env")
        text = str(project.variables[variable])
    else:
        text = str(definition.get("content") or "")
    if len(text.encode()) > JOINED_MAX:
        raise UnfitError(f"the content is {len(text.encode())} bytes, over the limit of {JOINED_MAX}")
    return text


def _given(service: Model, project: Project, mounts: Mounts, report: Report) -> None:
    """Configs and secrets."""
    for kind, folder in (("configs", "/"), ("secrets", "/run/secrets/")):
        for entry in service.get(kind) or []:
            name, mode = entry["source"], entry.get("mode") or 0o444
            mode = mode if isinstance(mode, int) else int(mode, 8)  # docker compose 2.26 gives a number
            if entry.get("uid") or entry.get("gid"):
                mode |= mode >> 6 & 4  # the file is root's, and only this container sees it
            try:
                text = _content(kind, name, project)
            except UnfitError as error:
                report.refuse(f"{kind}.{name}", str(error))
                continue
            path = os.path.join(folder, entry.get("target") or name)
            mounts.files.append({"path": path, "content": text, "mode": f"{mode:04o}"})


def read(name: str, project: Project, report: Report) -> Mounts:
    """Return the volumes, files and options for a service's ``volumes``, ``configs`` and ``secrets``."""
    service: Model = project.model["services"][name]
    mounts, place = Mounts(), f"services.{name}.volumes"
    for mount in service.get("volumes") or []:
        if mount["type"] == "bind" and not mount.get("source"):
            report.refuse(place, f"{mount['target']} has no source: specify the file or folder to mount")
        elif mount["type"] == "bind":
            _judge_missing(mount, name, project, report)
            (_absolute if mount["source"].startswith("/") else _bind)(mount, place, project, mounts, report)
        elif mount["type"] == "volume":
            _volume(mount, name, project, mounts, report)
        elif mount["type"] == "tmpfs":
            mounts.tmpfs[mount["target"]] = _memory(mount)
        else:
            report.refuse(place, f"type {mount['type']} is unsupported: use volume, bind or tmpfs")
    _given(service, project, mounts, report)
    return mounts


def external(model: Model, used: t.Collection[str]) -> dict[str, str]:
    """Map the key of each volume with ``external: true`` to its name on machines.

    :param used: names of those that count
    """
    volumes = {
        key: one.get("name") or key for key, one in (model.get("volumes") or {}).items() if inner(one, ["external"])
    }
    return {key: name for key, name in volumes.items() if name in used}


def refuse_clashes(mounted: t.Mapping[str, Mounts], report: Report) -> None:
    """Refuse what is apart in the file and would be one volume, such as the folder ./data and the volume data."""
    first: dict[str, str] = {}
    for name, mounts in mounted.items():
        for volume, origin in mounts.origins:
            if first.setdefault(volume, origin) != origin:
                sentence = f"{first[volume]} and {origin} would both be the volume {volume}: rename one of them"
                report.refuse(f"services.{name}.volumes", sentence)
