# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Values of compose keys as options of ``docker run`` or ``docker build``."""

from __future__ import annotations

import math
import re
import typing as t

_UNITS = {"h": 3600, "m": 60, "s": 1, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}

Value = t.Mapping[str, t.Any]


def seconds(text: str) -> int:
    """Return a duration such as ``1m30s`` in whole seconds, rounded up."""
    parts = re.findall(r"([0-9.]+)(h|ms|m|us|µs|ns|s)", text)
    return math.ceil(sum(float(number) * _UNITS[unit] for number, unit in parts))


def fields(*texts: str) -> str:
    """Return the value of an option such as ``--mount``: these fields as one line of CSV."""
    return ",".join(f'"{text}"' if "," in text else text for text in texts)


def _device(value: Value) -> str:
    if "=" in value["source"]:  # a name of the container device interface, no path
        return str(value["source"])
    return f"{value['source']}:{value['target']}:{value.get('permissions') or 'rwm'}"


def _rate(value: Value) -> str:
    lowered = {key.lower(): inner for key, inner in value.items()}
    return f"{lowered['path']}:{lowered.get('rate', lowered.get('weight'))}"


def _gpu(value: Value) -> str:
    count = value.get("count")
    texts = [f"driver={value['driver']}"] if value.get("driver") else []
    if value.get("device_ids"):
        texts.append(f"device={','.join(value['device_ids'])}")
    else:
        texts.append("all" if count in (None, -1) else f"count={count}")
    if value.get("capabilities"):
        texts.append(f"capabilities={','.join(value['capabilities'])}")
    return fields(*texts)


def _limit(value: t.Any) -> str:
    """docker compose leaves out what is 0."""
    return f"{value.get('soft', 0)}:{value.get('hard', 0)}" if isinstance(value, dict) else str(value)


#: Options whose values have parts of their own.
_OF_PARTS: dict[str, t.Callable[[t.Any], str]] = {
    "--add-host": lambda value: str(value).replace("=", ":", 1),
    "--blkio-weight-device": _rate,
    "--device": _device,
    "--device-read-bps": _rate,
    "--device-read-iops": _rate,
    "--device-write-bps": _rate,
    "--device-write-iops": _rate,
    "--gpus": _gpu,
}


def words(option: str, value: t.Any) -> list[str]:
    """Return ``OPTION=VALUE`` for a value, or for each item of a list or a mapping."""
    if isinstance(value, bool):
        return [option] if value else []
    if isinstance(value, dict):
        return [f"{option}={key}={_limit(inner)}" for key, inner in value.items()]
    text = _OF_PARTS.get(option, str)
    return [f"{option}={text(item)}" for item in (value if isinstance(value, list) else [value])]
