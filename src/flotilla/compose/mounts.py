# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Volumes, folders, configs and secrets of a service: what lies on machines, and what is brought to them."""

from __future__ import annotations

import dataclasses
import os
import re
import typing as t

from ..plan.data import SCRATCH, holds_data, machine_mounts, word_of
from ..spec.container import ContainerConfig, Mount
from ..spec.run_options import parse_volume
from .project_paths import Brought, ProjectPaths
from .report import Model, Project, Report
from .source import inner

_DRIVE = re.compile(r"([A-Za-z]):(/.*)")


@dataclasses.dataclass
class Mounts:
    """What a container gets to see, in the terms of ``service_list``.

    :ivar others: the mounts that ``volumes`` has no syntax for
    :ivar tmpfs: the options of each file system in memory, by its path
    :ivar origins: names of its volumes, each with what it stands for
    :ivar required: the paths of the machine that are not to be made
    :ivar brought: what it gets of the project
    """

    volumes: list[str] = dataclasses.field(default_factory=list)
    others: list[Mount] = dataclasses.field(default_factory=list)
    tmpfs: dict[str, str] = dataclasses.field(default_factory=dict)
    origins: list[tuple[str, str]] = dataclasses.field(default_factory=list)
    required: list[str] = dataclasses.field(default_factory=list)
    brought: Brought = dataclasses.field(default_factory=Brought)

    @property
    def config(self) -> ContainerConfig:
        """All its volumes and folders."""
        return ContainerConfig(volumes=[*map(parse_volume, self.volumes), *self.others])

    @property
    def data(self) -> set[str]:
        """The volumes and folders of its machine in which it keeps data, also those in memory."""
        copies = {one.volume for one in self.brought.files if not one.is_data}
        return {one.source for one in machine_mounts(self.config.volumes) if holds_data(one)} - copies

    def keep(self, volume: str, target: str, origin: str) -> None:
        """Mount a volume that the file does not declare; ``origin`` is what it stands for, for errors."""
        self.volumes.append(f"{volume}:{target}")
        self.origins.append((volume, origin))


def _must_exist(mount: Model, name: str, report: Report) -> bool:
    """Whether a path is not to be made. Only the file says so: in the model ``bind: {}`` means either, by version."""
    written = [one for one in report.source.entries(name, "volumes") if inner(one, ["target"]) == mount["target"]]
    asked = [inner(one, ["bind", "create_host_path"]) for one in (*written[-1:], mount)]
    return "false" in (str(value).lower() for value in asked)


def _require(source: str, name: str, project: Project, mounts: Mounts, report: Report) -> None:
    """Have machines asked for a path that is not to be made, or look for it in the project."""
    if source.startswith("/"):
        mounts.required.append(os.path.normpath(source))
    elif not os.path.exists(project.path(source)):
        report.refuse(f"services.{name}.volumes", f"{source} does not exist, and create_host_path is false: create it")


def _bind(mount: Model, name: str, project: Project, paths: ProjectPaths, report: Report) -> list[str]:
    """Add a path of the project to ``paths``; for a path of the machine, return its entry of ``volumes``."""
    source, target, read_only = str(mount["source"]), str(mount["target"]), bool(mount.get("read_only"))
    bind, place = mount.get("bind") or {}, f"services.{name}.volumes"
    if source.startswith(f"{project.folder}/"):
        # As with ${PWD}. Only a file that is read is safe to bring: a machine may have data at such a path.
        relative = f".{source.removeprefix(project.folder)}"
        if read_only and os.path.isfile(source):
            source = relative
        else:
            hint = f"write {relative} to use the path on the controller"
            report.warn(place, f"{source} is a path on the machine that runs the service: {hint}")
    if source.startswith("/"):
        extra = ",".join(["ro"] * read_only + [bind[key] for key in ("propagation", "selinux") if bind.get(key)])
        return [f"{source}:{target}{':' if extra else ''}{extra}"]
    if source.startswith("~"):
        hint = "write a relative path to confirm that, or an absolute one for a folder of the machine"
        report.warn(place, f"{source} is copied from this computer into the cluster: {hint}")
    if bind.get("propagation") not in (None, "private", "rprivate"):
        report.warn(place, f"{bind['propagation']} is ignored for {source}: mount a /path of the machine")
    paths.add_mount(source, target, read_only)
    return []


def _nameless(target: str, name: str, project: Project, mounts: Mounts) -> None:
    """A volume without a name. That of a single replica gets one, and so is data."""
    service = project.model["services"][name]
    # with a name, replicas would write to the same
    if SCRATCH.fullmatch(target) or (service.get("scale") or (service.get("deploy") or {}).get("replicas") or 1) > 1:
        mounts.others.append(Mount("", target.rstrip("/")))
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
        _nameless(target, service, project, mounts)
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


def read(name: str, project: Project, report: Report) -> Mounts:
    """Return the volumes, files and options for a service's ``volumes``, ``configs`` and ``secrets``."""
    service: Model = project.model["services"][name]
    paths = ProjectPaths(name, project, report)
    mounts, place = Mounts(brought=paths.brought), f"services.{name}.volumes"
    for mount in service.get("volumes") or []:
        if mount["type"] == "bind" and not mount.get("source"):
            report.refuse(place, f"{mount['target']} has no source: specify the file or folder to mount")
        elif mount["type"] == "bind":
            if _must_exist(mount, name, report):
                _require(str(mount["source"]), name, project, mounts, report)
            mounts.volumes += _bind(mount, name, project, paths, report)
        elif mount["type"] == "volume":
            _volume(mount, name, project, mounts, report)
        elif mount["type"] == "tmpfs":
            mounts.tmpfs[mount["target"]] = _memory(mount)
        else:
            report.refuse(place, f"type {mount['type']} is unsupported: use volume, bind or tmpfs")
    for kind in ("configs", "secrets"):
        for given in service.get(kind) or []:
            paths.add_given(kind, given)
    mounts.others += paths.brought.mounts
    mounts.origins += paths.brought.origins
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
