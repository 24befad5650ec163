# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plays and tasks of all playbooks and roles, as they are written."""

import dataclasses
import functools
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from support.commands import ROOT

PLAYBOOKS = sorted(ROOT.glob("playbooks/*.yml"))
FILES = sorted(
    [*ROOT.glob("playbooks/**/*.yml"), *ROOT.glob("roles/*/tasks/**/*.yml"), *ROOT.glob("roles/*/handlers/*")]
)
SECTIONS = ("pre_tasks", "tasks", "post_tasks", "handlers", "block", "rescue", "always")


@dataclasses.dataclass(frozen=True)
class Step:
    """A play, a block or a task.

    :ivar own: its keywords
    :ivar inherited: the same over those of the blocks and the play around it in this file; ``vars`` are merged
    """

    file: Path
    own: dict[str, Any]
    inherited: dict[str, Any]

    def __repr__(self) -> str:
        return f"{self.file.relative_to(ROOT)}: {self.own.get('name')}"


def _steps(file: Path, items: list[dict[str, Any]], outer: dict[str, Any]) -> Iterator[Step]:
    for own in items:
        inherited = {**outer, **own, "vars": {**outer.get("vars", {}), **own.get("vars", {})}}
        yield Step(file, own, inherited)
        for section in SECTIONS:
            yield from _steps(file, own.get(section, []), inherited)


@functools.cache
def steps() -> list[Step]:
    """Return every play, block and task of the collection."""
    return [step for file in FILES for step in _steps(file, yaml.load(file.read_text(), yaml.CSafeLoader) or [], {})]
