# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who owns the files that are copied into a volume. Only docker is a stand-in: the volume is a folder."""

import os
import subprocess
from pathlib import Path

import pytest

from flotilla.messages.data_calls import StageVolumes
from flotilla.messages.errors import CtlError
from flotilla.messages.protection import UPLOAD, RestoredVolume, RestorePlan, SavedVolume
from flotilla.messages.volumes import Volume
from flotilla.node import staging, storage
from flotilla.node.owners import adopt_owners
from flotilla.node.storage import Storage

pytestmark = pytest.mark.root


def make(top, entries):
    """Make files, and folders for names that end with a slash, each with ``UID:GID MODE``."""
    for name, access in entries.items():
        path, (owner, mode) = top / name, access.split()
        path.mkdir(exist_ok=True) if name.endswith("/") else path.write_text("data")
        os.chown(path, *map(int, owner.split(":")))
        path.chmod(int(mode, 8))
    return top


def describe(top, names):
    statuses = {name: (top / name).lstat() for name in names}
    return {name: f"{status.st_uid}:{status.st_gid} {status.st_mode & 0o7777:o}" for name, status in statuses.items()}


CASES = {
    "uploads of root": (
        {"./": "1000:1000 755"},
        {"./": "0:0 755", "a/": "0:0 755", "a/b": "0:0 644"},
        {"./": "1000:1000 755", "a/": "1000:1000 755", "a/b": "1000:1000 644"},
    ),
    "a database that a user has copied out": (
        {"./": "70:70 700", "rows": "70:70 600"},
        {"./": "501:20 755", "rows": "501:20 600"},
        {"./": "70:70 700", "rows": "70:70 600"},
    ),
    "a service that has one folder in it": (
        {"./": "0:0 755", "up/": "33:33 750"},
        {"./": "501:20 755", "up/": "501:20 755", "up/a": "501:20 644", "b": "501:20 644"},
        {"./": "0:0 755", "up/": "33:33 750", "up/a": "33:33 644", "b": "0:0 644"},
    ),
    "the user of the old server": (
        {"./": "1000:1000 755"},
        {"./": "0:0 755", "a": "33:33 600"},
        {"./": "1000:1000 755", "a": "1000:1000 600"},
    ),
    "owners that are right": (
        {"./": "0:0 755", "a": "70:70 600"},
        {"./": "0:0 755", "b": "70:70 600", "c": "71:71 600"},
        {"./": "0:0 755", "b": "70:70 600", "c": "71:71 600"},
    ),
    "a folder for everybody": (
        {"./": "0:0 1777"},
        {"./": "501:20 755", "a/": "501:20 755"},
        {"./": "0:0 1777", "a/": "0:0 777"},
    ),
    "a private folder in a shared one": (
        {"./": "1000:1000 775"},
        {"./": "0:0 755", ".ssh/": "0:0 700", "a/": "0:0 755"},
        {".ssh/": "1000:1000 700", "a/": "1000:1000 775"},
    ),
    "a volume that nothing has used": ({"./": "0:0 755"}, {"./": "70:70 700"}, {"./": "70:70 700"}),
    "no program gains another's rights": (
        {"./": "0:0 755", "a": "0:0 644"},
        {"./": "501:20 755", "a": "501:20 4755"},
        {"a": "0:0 755"},
    ),
}


@pytest.mark.parametrize(("old", "new", "wanted"), CASES.values(), ids=CASES)
def test_files_get_the_owners_of_what_they_replace(tmp_path: Path, old, new, wanted) -> None:
    adopt_owners(make(tmp_path / "new", new), make(tmp_path / "old", old))
    assert describe(tmp_path / "new", wanted) == wanted


@pytest.mark.parametrize(("user", "owner"), [("1000:33", "1000:33"), ("1000", "1000:0"), ("www", "501:20")])
def test_without_a_volume_the_services_user_counts(tmp_path: Path, user, owner) -> None:
    adopt_owners(new := make(tmp_path / "new", {"./": "501:20 755", "a": "501:20 644"}), None, user)
    assert describe(new, ["./", "a"]) == {"./": f"{owner} 755", "a": f"{owner} 644"}


def test_no_link_is_followed(tmp_path: Path) -> None:
    outside = make(tmp_path / "outside", {"./": "0:0 700", "a": "0:0 600"})
    (make(tmp_path / "new", {"./": "0:0 755"}) / "link").symlink_to(outside)
    adopt_owners(tmp_path / "new", make(tmp_path / "old", {"./": "33:33 777", "link/": "33:33 777"}))
    assert describe(outside, ["./", "a"]) == {"./": "0:0 700", "a": "0:0 600"}


def test_a_link_changes_hands_and_not_the_file_that_it_names(tmp_path: Path) -> None:
    outside = make(tmp_path / "outside", {"./": "0:0 700", "a": "0:0 4755"})
    new = make(tmp_path / "new", {"./": "0:0 755", "one": "0:0 4755"})
    (new / "link").symlink_to(outside / "a")
    (new / "two").hardlink_to(new / "one")
    adopt_owners(new, make(tmp_path / "old", {"./": "33:33 755"}))
    assert describe(outside, ["a"]) == {"a": "0:0 4755"}
    assert describe(new, ["link", "one", "two"]) == {"link": "33:33 777", "one": "33:33 755", "two": "33:33 755"}


def stage_upload(tmp_path, monkeypatch, entries, **fields):
    """Stage files for the folder media, as ``volume cp`` does, and return where they are."""
    monkeypatch.setattr(storage, "FOLDER_MARKERS", tmp_path / "markers")
    name = str(make(tmp_path / "media", {"./": "1000:1000 755"}))
    staged = make(Storage(name).incoming("token").create(), entries)
    volume = RestoredVolume(Volume(name, "a"), SavedVolume("media", ""), "a", **fields)
    staging.stage_volumes({}, StageVolumes(RestorePlan(UPLOAD, volumes=(volume,), upload="token")))
    return staged


def test_the_service_can_write_to_what_was_uploaded(tmp_path: Path, monkeypatch) -> None:
    staged = stage_upload(tmp_path, monkeypatch, {"./": "0:0 755", "a/": "0:0 755", "a/b": "0:0 644"}, is_foreign=True)
    folder = os.open(staged, os.O_RDONLY)  # the user cannot pass the test's own folders
    try:
        script = "echo more >>a/b && touch new a/new"
        subprocess.run(["sh", "-c", script], cwd=f"/proc/self/fd/{folder}", pass_fds=[folder], user=1000, check=True)
    finally:
        os.close(folder)
    assert (staged / "a/b").read_text() == "datamore\n"


def test_a_volume_that_had_files_must_not_arrive_empty(tmp_path: Path, monkeypatch) -> None:
    with pytest.raises(CtlError, match="media is empty in that copy"):
        stage_upload(tmp_path, monkeypatch, {"a/": "0:0 755"}, needs_files=True)
    stage_upload(tmp_path, monkeypatch, {"a/b": "0:0 644"}, needs_files=True)
