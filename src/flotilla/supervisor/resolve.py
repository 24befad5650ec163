# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Completes a replica's spec with what only its machine knows: its number, secrets, files and folders."""

from __future__ import annotations

import asyncio
import json
import os
import posixpath
import re
import socket
from dataclasses import replace
from typing import Any

from ..common.journal import UNIT_FIELD
from ..common.layout import REPLICA_DEFAULTS, RUNTIME, installed
from ..common.unit.name import expand, instance_of
from ..common.unit.records import FILES
from ..messages.commit_logs import SETTINGS_FOLDER
from ..runtime.docker_api import is_podman
from ..spec.container import ContainerConfig, Mount, map_texts
from ..spec.replica import SECRET_PREFIX, ReplicaSpec, reveal_secrets
from . import files, host, volume_parts
from .engine import Engine
from .inspection import OWN_LABELS, REPLICA_SERVICE_LABEL

DAEMON_SETTINGS, CLIENT_SETTINGS = "/etc/docker/daemon.json", "/root/.docker/config.json"
# systemd makes it for a docker that was started without a limit on its lines. With one, a container that says much
# would silence all others.
UNLIMITED = "/run/systemd/units/log-rate-limit-burst:docker.service"
SELINUX = "/sys/fs/selinux/enforce"
_OURS = (f"{RUNTIME}/", "/run/flotilla-network/", "/run/fleet/files/")


def _read_text(path: str, key: str) -> str:
    try:
        return host.locate(path).read_bytes().decode("utf-8-sig", "replace")
    except OSError as error:
        raise OSError(f"cannot read {path}, which {key} names: {error.strerror}") from None


def parse_variables(text: str) -> dict[str, str]:
    """Return the variables of a file as ``docker run --env-file`` reads them: quotes are part of a value."""
    lines = (line.lstrip().removesuffix("\r").partition("=") for line in text.split("\n"))
    return {name: value for name, equals, value in lines if equals and not name.startswith("#")}


def _expand_specifiers(text: str, unit: str, machine: str) -> str:
    def find_value(match: re.Match[str]) -> str:
        name = socket.gethostname()
        return {"%%": "%", "%H": name, "%l": name.partition(".")[0], "%m": machine}.get(
            match[0], expand(match[0], unit)
        )

    return re.sub("%.", find_value, text)


def _check_files(spec: ReplicaSpec) -> None:
    """Raise OSError if a spec names a file of the cluster that belongs to another application."""
    groups = (spec.application, *spec.file_groups)
    for path in (posixpath.normpath(f"/{one.lstrip('/')}") for one in spec.paths):
        if path.startswith(f"{FILES}/") and path.removeprefix(f"{FILES}/").partition("/")[0] not in groups:
            raise OSError(f"{path} is a file of another application: have an administrator deploy this one")


def resolve_texts(spec: ReplicaSpec, unit: str, machine: str) -> ReplicaSpec:
    """Return a spec with specifiers and secrets filled in, and with the variables of its files. Raises OSError."""
    expanded = map_texts(spec, lambda text: _expand_specifiers(text, unit, machine))
    spec = replace(expanded, project_files=spec.project_files)  # a percent sign in their paths is literal
    _check_files(spec)
    variables: dict[str, str] = {}
    for path in spec.config.env_file:
        variables |= parse_variables(_read_text(path, "environment_files"))
    config = map_texts(spec.config, lambda text: reveal_secrets(text, variables))
    plain = {name: value for name, value in variables.items() if not name.startswith(SECRET_PREFIX)}
    hostname = config.hostname and spec.hostnames.get(instance_of(unit), config.hostname)[:64]  # the kernel's limit
    labels = {key: value for key, value in config.labels.items() if key not in OWN_LABELS}
    config = replace(config, environment={**plain, **config.environment}, hostname=hostname, labels=labels)
    _check_files(spec := replace(spec, config=config))  # a secret may have changed a path
    if any(":" in one.target for one in config.mounts if not one.source):  # podman would take it for SOURCE:TARGET
        raise OSError('the path of a volume without a name, or of a tmpfs, has a ":": choose another')
    return replace(spec, file_groups=())


def _read_settings(path: str) -> dict[str, Any]:
    try:
        return dict(json.loads(host.locate(path).read_bytes()))
    except (OSError, ValueError, TypeError):  # docker has its defaults then
        return {}


def _inline_profile(option: str) -> str:
    match = re.fullmatch("seccomp[=:](?!unconfined$|builtin$)(.+)", option)
    return f"seccomp={_read_text(match[1], 'security_opt')}" if match and not is_podman() else option


def _list_default_options(config: ContainerConfig) -> list[str]:
    """Return the security options that give a container docker's defaults in place of those of role docker."""
    own = {re.split("[=:]", option)[0] for option in config.security_opt}
    defaults = () if is_podman() else _read_settings(REPLICA_DEFAULTS).get("security_opt", ())
    return [option for option in defaults if option.partition("=")[0] not in own]


def apply_client_settings(config: ContainerConfig) -> ContainerConfig:
    """Return a configuration with what docker's clients add: proxies, and the text of a seccomp profile."""
    proxies = (_read_settings(CLIENT_SETTINGS).get("proxies") or {}).get("default") or {}
    named = {key.replace("Proxy", "_proxy"): str(value) for key, value in proxies.items()}
    environment = {**named, **{name.upper(): value for name, value in named.items()}, **config.environment}
    options = [*map(_inline_profile, config.security_opt), *_list_default_options(config)]
    return replace(config, environment=environment, security_opt=options)


def choose_logging(config: ContainerConfig, name: str, unit: str) -> ContainerConfig:
    """Return the settings that bring a container's output to its unit's journal, unless the user has any.

    ``logs.py`` copies it there within a budget, unless docker is set to write there itself.
    """
    if config.log_driver or config.log_options:
        return ContainerConfig()
    if is_podman():
        return ContainerConfig(log_driver="k8s-file", log_options={"max-size": "50m"})
    settings = _read_settings(DAEMON_SETTINGS)
    if (driver := settings.get("log-driver") or "json-file") == "json-file":
        # by itself docker never rotates a log
        rotation = {"max-size": "10m", "max-file": "3"}
        return ContainerConfig(log_driver=driver, log_options=rotation | (settings.get("log-opts") or {}))
    if driver != "journald" or not os.path.lexists(UNLIMITED):
        return ContainerConfig()
    options = {"tag": name, "labels": f"{UNIT_FIELD},{REPLICA_SERVICE_LABEL}"}
    return ContainerConfig(log_driver="journald", log_options=options, labels={UNIT_FIELD: unit})


def relabel(mount: Mount) -> Mount:
    """Return a mount so that SELinux, where it is on, lets the container use the folders that we give it."""
    is_needed = mount.source.startswith((*_OURS, f"{SETTINGS_FOLDER}/")) and os.path.exists(SELINUX)
    return replace(mount, flags=(*mount.flags, "z")) if is_needed else mount


def _provide_path(mount: Mount) -> None:
    # a socket or a secret that is missing must not become a folder
    is_required = mount.must_exist or mount.source.startswith(("/run/", "/var/run/", "/dev/") if is_podman() else _OURS)
    if is_required and not os.path.lexists(host.locate(mount.source)):
        raise OSError(f"this machine has no {mount.source}, which volumes names: create it, or correct the path")
    # docker makes a missing folder at each start, podman only when it creates the container
    if is_podman() and not os.path.lexists(path := host.locate(mount.source)):
        path.mkdir(0o755, parents=True, exist_ok=True)


async def provide_mounts(spec: ReplicaSpec, engine: Engine, lock: asyncio.Lock) -> list[Mount]:
    """Make what a container mounts, which a boot may have removed, and return all as the engine takes it.

    Raises OSError. ``lock`` is held while something is made that replicas may share.
    """
    mounts = []
    for mount in spec.config.volumes:
        if mount.source.startswith("/"):
            mounts.append(replace(mount, source=installed().relocated(mount.source)))
            await asyncio.to_thread(_provide_path, mounts[-1])
            continue
        # One with options may be any folder of the machine, so it is not its application's to use again.
        is_plain = not mount.options and mount.driver == "local"
        owner = spec.find_owner(mount.source) if is_plain else ""
        if mount.source and (owner or not is_plain):
            async with lock:
                await engine.provide_volume(mount, owner)
        mounts.append(
            Mount(volume_parts.provide_mount_point(mount), mount.target, mount.read_only) if mount.part else mount
        )
    return mounts + [Mount(files.join_parts(one), one.path, read_only=True) for one in spec.files]
