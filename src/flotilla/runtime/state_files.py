# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Small files under /run that let a restarted fleetd go on where it was; a reboot forgets them, as it should."""

from __future__ import annotations

import json
import logging
import os
from pathlib import Path
from typing import Any, TypeVar

from ..common import codec
from ..common.atomic_file import write_atomic

log = logging.getLogger(__name__)
T = TypeVar("T")


class StateFiles:
    """Named JSON records in one directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    def open_lasting(self, name: str) -> StateFiles:
        """Return the files in the unit's ``StateDirectory=`` of this name, which outlive a reboot; else some here."""
        given = [Path(path) for path in os.environ.get("STATE_DIRECTORY", "").split(":")]
        return StateFiles(next((path for path in given if path.name == name), self.directory / "lasting"))

    def _path(self, name: str) -> Path:
        return self.directory / f"{name}.json"

    def read(self, name: str) -> dict[str, Any]:
        """The record, or {} when there is none or it cannot be read."""
        try:
            value = json.loads(self._path(name).read_text(encoding="utf-8"))
        except (OSError, ValueError):
            return {}
        return value if isinstance(value, dict) else {}

    def load(self, name: str, kind: type[T]) -> T | None:
        """Return the dataclass that a record was encoded from; None when there is none or it cannot be read."""
        try:
            return codec.decode(kind, self.read(name))
        except ValueError:
            return None

    def write(self, name: str, record: dict[str, Any]) -> None:
        write_atomic(self._path(name), json.dumps(record, sort_keys=True), 0o600)

    def keep(self, name: str, record: dict[str, Any]) -> None:
        """Write what only helps the next fleetd; a full disk is told and otherwise nothing."""
        try:
            self.write(name, record)
        except OSError as exc:
            log.warning("cannot write %s: %s", self._path(name), exc)

    def remove(self, name: str) -> None:
        self._path(name).unlink(missing_ok=True)

    def names(self, prefix: str) -> list[str]:
        """Names of the records that begin with the prefix."""
        return sorted(path.stem for path in self.directory.glob(f"{prefix}*.json"))
