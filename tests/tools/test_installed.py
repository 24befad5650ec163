# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection as ansible-galaxy installs it: no link and no path that it names is dead there."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.collection import install
from support.commands import ROOT
from support.markdown import dead_links, links

SHIPPED = "docs|examples|extensions|src/flotilla|inventories|playbooks|plugins|roles|vagrant"
MADE = ("vagrant/boxes", "vagrant/seeds", "vagrant/user-data")
"""What commands or their users make."""
FOR_DEVELOPERS = ("CONTRIBUTING.md", "docs/design.md", "docs/testing.md")
"""Pages about the work in a clone."""


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install(tmp_path_factory.mktemp("collections"))


def texts(installed: Path) -> Iterator[tuple[str, str]]:
    """The relative path and the text of each file that people read, or whose messages they read."""
    for path in sorted(installed.rglob("*")):
        if path.suffix in (".md", ".py", ".yml", ".yaml", ".j2", ".sh", ".rb", ".sample") and path.is_file():
            yield str(path.relative_to(installed)), path.read_text(encoding="utf-8")


def paths(tops: str, text: str) -> set[str]:
    """The paths in a text that begin with one of these folders; they may have wildcards."""
    return {path.rstrip("./") for path in re.findall(rf"(?<![\w./}}$>~-])(?:{tops})/[\w@./*-]+", text)}


def test_no_link_is_dead(installed: Path) -> None:
    pages = sorted(installed.rglob("*.md"))
    assert sum(len(links(page)) for page in pages) > 100
    assert [f"{page.relative_to(installed)}: {link}" for page in pages for link in dead_links(page, installed)] == []


def test_a_dead_link_is_found(tmp_path: Path) -> None:
    (tmp_path / "outside.md").touch()
    page = tmp_path / "collection/page.md"
    page.parent.mkdir()
    page.write_text("# A `b`\n[a](#a-b) [b](#c) ![c](gone.png) [d](../outside.md) [e](https://a.example/) `[f](code)`")
    assert dead_links(page, page.parent) == ["#c", "gone.png", "../outside.md"]


def test_paths_in_pages_comments_and_messages_are_there(installed: Path) -> None:
    named = [(name, path) for name, text in texts(installed) for path in paths(SHIPPED, text)]
    assert len(named) > 100
    # a file of the example project, say, may name its neighbours
    dead = [
        f"{name}: {path}"
        for name, path in named
        if not path.startswith(MADE) and not any([*installed.glob(path), *(installed / name).parent.glob(path)])
    ]
    assert dead == []


def test_pages_say_that_tools_are_in_a_clone(installed: Path) -> None:
    """The folder tools is not shipped."""
    pages = {name: text for name, text in texts(installed) if name.endswith(".md") and name not in FOR_DEVELOPERS}
    paragraphs = [(name, paragraph) for name, text in pages.items() for paragraph in text.split("\n\n")]
    assert [
        (name, paths("tools", text)) for name, text in paragraphs if paths("tools", text) and "clone" not in text
    ] == []


def test_paths_of_the_clone_that_the_collection_names_are_there(installed: Path) -> None:
    named = [(name, path) for name, text in texts(installed) for path in paths("findings|tests|tools", text)]
    own = [(name, path) for name, path in named if not name.startswith("examples/") and "tests/output" not in path]
    assert [f"{name}: {path}" for name, path in own if not any(ROOT.glob(path))] == []
