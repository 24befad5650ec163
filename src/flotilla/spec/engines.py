# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The settings of a container that some engines accept through docker's API, and then ignore."""

from __future__ import annotations

import re

from ..messages.machine_calls import EngineVersion
from .container import ContainerConfig

_NEVER = (999,)
#: By key and engine, the first version that obeys it. findings/README.md has some of the evidence.
_OBEYED_SINCE: dict[str, dict[str, tuple[int, ...]]] = {
    "annotations": {"docker": (24,), "podman": (5,)},
    "cgroup": {"podman": _NEVER},
    "cpu_rt_period": {"podman": _NEVER},
    "cpu_rt_runtime": {"podman": _NEVER},
    "device_cgroup_rules": {"podman": (4, 4)},
    "domainname": {"podman": _NEVER},
    "gpus": {"podman": _NEVER},
    "runtime": {"podman": _NEVER},
}


def _read_version(engine: EngineVersion) -> tuple[int, ...]:
    return tuple(map(int, re.findall("[0-9]+", engine.version)))


def mounts_subpaths(engine: EngineVersion) -> bool:
    """Return whether an engine can mount one file of a volume: ``VolumeOptions.Subpath`` came with API 1.45."""
    return engine.name == "docker" and _read_version(engine) >= (26,)


def list_engine_dependent(config: ContainerConfig) -> list[str]:
    """Return the keys of a configuration that not every engine obeys."""
    return [key for key in _OBEYED_SINCE if getattr(config, key)]


def list_ignored(config: ContainerConfig, engine: EngineVersion) -> list[str]:
    """Return the keys of a configuration that this engine would ignore."""
    version = _read_version(engine)
    return [key for key in list_engine_dependent(config) if version < _OBEYED_SINCE[key].get(engine.name, ())]
