# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Values of compose keys as the configuration of a container, or as options of ``docker build``."""

from __future__ import annotations

import math
import typing as t

from ..spec.container import FIELDS, ContainerConfig, Device, DiskLimit, Gpus, Ulimit, merge_configs
from ..spec.run_options import parse_option, parse_seconds, parse_size

Value = t.Mapping[str, t.Any]


def seconds(text: str) -> int:
    """Return a duration such as ``1m30s`` in whole seconds, rounded up."""
    return math.ceil(parse_seconds(text.removeprefix("-") or "0"))


def _read_device(value: Value) -> Device:
    if "=" in value["source"]:  # a name of the container device interface, no path
        return Device(value["source"])
    return Device(value["source"], value.get("target") or value["source"], value.get("permissions") or "rwm")


def _read_disk_limit(value: Value) -> DiskLimit:
    lowered = {key.lower(): inner for key, inner in value.items()}
    return DiskLimit(lowered["path"], parse_size(str(lowered.get("rate", lowered.get("weight")))))


def _read_gpus(value: Value) -> Gpus:
    ids, capabilities = (tuple(value.get(key) or ()) for key in ("device_ids", "capabilities"))
    return Gpus(value.get("driver") or "", int(value.get("count") or -1), ids, capabilities)


def _read_limits(value: t.Any) -> tuple[int, int]:
    """Return the soft and the hard limit. docker compose leaves out what is 0."""
    return (int(value.get("soft", 0)), int(value.get("hard", 0))) if isinstance(value, dict) else (int(value),) * 2


def _read_text(option: str, text: str) -> ContainerConfig:
    try:
        return parse_option(option, text)
    except ValueError as error:
        raise ValueError(f'"{text}" is invalid: {error}') from None


def read_config(option: str, value: t.Any) -> ContainerConfig:
    """Return what a key sets that stands for this option of ``docker run``. Raises ValueError."""
    items, field = value if isinstance(value, list) else [value], FIELDS[option]
    if not any(isinstance(item, dict) for item in items):
        return merge_configs(*(_read_text(option, str(item)) for item in items))
    typed: t.Any
    if field == "ulimits":
        typed = tuple(Ulimit(name, *_read_limits(limits)) for name, limits in value.items())
    elif isinstance(value, dict):
        typed = {key: str(inner) for key, inner in value.items()}
    else:
        typed = tuple(map({"devices": _read_device, "gpus": _read_gpus}.get(field, _read_disk_limit), items))
    return ContainerConfig(**{field: typed})


def words(option: str, value: t.Any) -> list[str]:
    """Return ``OPTION=VALUE`` of ``docker build`` for a value, or for each item of a list or a mapping."""
    if isinstance(value, dict):
        texts = {k: ":".join(map(str, _read_limits(v))) if isinstance(v, dict) else v for k, v in value.items()}
        return [f"{option}={key}={text}" for key, text in texts.items()]
    items = map(str, value if isinstance(value, list) else [value])
    return [f"{option}={item.replace('=', ':', 1) if option == '--add-host' else item}" for item in items]
