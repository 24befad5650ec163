# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describes the containers that the cluster has not made. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ..messages.machine_requests import ForeignContainer


def is_foreign(labels: Iterable[str] | None) -> bool:
    """Whether a container with these labels is none of ours."""
    return not any(label.startswith("flotilla") for label in labels or ())


def describe_foreign(containers: Sequence[Mapping[str, Any]]) -> Iterator[ForeignContainer]:
    """Yield the foreign ones among these answers of ``docker inspect``."""
    for known in containers:
        if is_foreign(known["Config"].get("Labels")):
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
                labels.get("com.docker.compose.container-number", "1"),
                known["Config"].get("Hostname", ""),
            )
