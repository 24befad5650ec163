# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection and fleet are released together, under one version."""

import shutil
from pathlib import Path

import pytest
import release
import yaml
from support.commands import ROOT, done

import flotilla
from flotilla.common import protocol

VERSION = yaml.safe_load((ROOT / "galaxy.yml").read_text())["version"]
FILES = (
    "galaxy.yml",
    "src/flotilla/__init__.py",
    "plugins/module_utils/_common/protocol.py",
    "changelogs/changelog.yaml",
)


def test_fleet_has_the_version_of_the_collection() -> None:
    assert flotilla.__version__ == protocol.RELEASE == VERSION


def test_the_changelog_ends_with_this_version() -> None:
    releases = yaml.safe_load((ROOT / "changelogs/changelog.yaml").read_text())["releases"]
    assert max(releases, key=release.numbers) == VERSION, "run make release"


def git(folder: Path, *arguments: str) -> str:
    identity = ("-c", "user.name=Test", "-c", "user.email=test@flotilla.example")
    return done("git", *identity, *arguments, cwd=folder, timeout=60)[0].strip()


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """A repository with the files that a release changes."""
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    git(tmp_path, "init")
    git(tmp_path, "add", "--all")
    git(tmp_path, "commit", "--message", "The release")
    return tmp_path


def test_a_new_version_is_set_also_by_a_second_run(clone: Path) -> None:
    for _run in range(2):
        release.begin(clone, "99.0.0")
    assert yaml.safe_load((clone / "galaxy.yml").read_text())["version"] == "99.0.0"
    assert '__version__ = "99.0.0"' in (clone / "src/flotilla/__init__.py").read_text()
    assert 'RELEASE = "99.0.0"' in (clone / "plugins/module_utils/_common/protocol.py").read_text()


@pytest.mark.parametrize(
    ("version", "message"), [("v99", "three numbers"), ("1.9.0", "give a higher one"), ("99.0.0", "not committed")]
)
def test_a_refused_release_changes_nothing(clone: Path, version: str, message: str) -> None:
    (clone / "changelogs/changelog.yaml").write_text("edited")
    with pytest.raises(release.ReleaseError, match=message):
        release.begin(clone, version)
    assert git(clone, "diff", "--name-only") == "changelogs/changelog.yaml"
