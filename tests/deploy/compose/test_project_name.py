# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A name that is told without docker compose is the one that docker compose gives."""

import os
from pathlib import Path

import pytest
from support import docker_compose

from flotilla.compose.config import Selection, read_config
from flotilla.compose.project_name import find_plain_name

SERVICES = "services:\n  web:\n    image: a\n    environment:\n      name: other\n"


@pytest.mark.parametrize(
    ("files", "is_plain"),
    [
        ({"compose.yaml": SERVICES}, True),
        ({"docker-compose.yml": f"# a shop\n---\nname: 'shop' # its name\n{SERVICES}", ".env": "A=b"}, True),
        ({"compose.yaml": f"name: shop\n{SERVICES}", "compose.override.yaml": "name: mine\n"}, True),
        ({"compose.yaml": f"name: ${{WHO:-shop}}\n{SERVICES}"}, False),
        ({"compose.yaml": f'"name": shop\n{SERVICES}'}, False),
        ({"compose.yaml": f"name:\n  shop\n{SERVICES}"}, False),
        ({"compose.yaml": f"x-a: &a {{name: shop}}\n<<: *a\n{SERVICES}"}, False),
        ({"compose.yaml": "{name: shop, services: {web: {image: a}}}"}, False),
        ({"compose.yaml": "  name: shop\n  services: {web: {image: a}}"}, False),
        ({"compose.yaml": SERVICES, ".env": "COMPOSE_PROJECT_NAME=shop"}, False),
    ],
)
def test_the_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, files: dict[str, str], is_plain: bool) -> None:
    for name in [name for name in os.environ if name.startswith("COMPOSE_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PATH", docker_compose.path())
    (folder := tmp_path / "_My Shop.v2").mkdir()
    for name, text in files.items():
        (folder / name).write_text(text)
    assert find_plain_name([str(folder)]) == (read_config(Selection([str(folder)])).name if is_plain else "")
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", "other")
    assert not find_plain_name([str(folder)])
