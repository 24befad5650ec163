# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible renders the values of a mapping, never its keys: a template there is taken as it stands."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parent.parent.parent
FILES = sorted(
    path for folder in ("roles", "playbooks", "examples", "molecule") for path in (ROOT / folder).rglob("*.yml")
)


def templated_keys(node: yaml.Node | None) -> Iterator[str]:
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from templated_keys(item)
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            if "{{" in str(key.value):
                yield f"line {key.start_mark.line + 1}: {key.value}"
            yield from templated_keys(value)


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(ROOT)))
def test_no_key_is_a_template(path: Path) -> None:
    assert [found for document in yaml.compose_all(path.read_text()) for found in templated_keys(document)] == []
