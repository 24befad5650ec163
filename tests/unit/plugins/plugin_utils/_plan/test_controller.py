# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import base64
import json
import re
import shutil
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import controller
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._variables import FOLDER


@pytest.fixture
def run(tmp_path):
    """Passwords of these users, as one decision sees them."""

    def run(*names, keep=True):
        disk = Disk(str(tmp_path), keep)
        for name in names:
            disk.password("users", name)
        disk.commit()
        return {name: disk.password("users", name) for name in names}

    return run


def test_passwords_are_random_kept_and_for_the_owner_alone(run, tmp_path):
    made = run("root", "app")
    assert list(made) == ["root", "app"]
    assert all(re.fullmatch("[A-Za-z0-9]{40}", password) for password in made.values())
    assert made["root"] != made["app"]
    assert run("app", "root") == made
    assert (tmp_path / "users").stat().st_mode & 0o777 == 0o700
    for name, password in made.items():
        path = tmp_path / "users" / name
        assert path.read_text() == f"{password}\n"
        assert path.stat().st_mode & 0o777 == 0o600
    assert sorted(path.name for path in (tmp_path / "users").iterdir()) == [".gitignore", "app", "root"]


def test_check_mode_keeps_none_and_uses_those_that_are_kept(run, tmp_path):
    assert len(run("root", keep=False)["root"]) == 40
    assert not (tmp_path / "users").exists()
    made = run("root")
    assert run("root", keep=False) == made


def test_all_who_ask_at_the_same_time_get_the_same(run):
    names = [f"user-{number}" for number in range(20)]
    with ThreadPoolExecutor(max_workers=8) as pool:
        found = list(pool.map(lambda number: run(*names), range(8)))
    assert all(one == found[0] for one in found)


def test_an_empty_password_is_no_password(run, tmp_path):
    run("root")
    (tmp_path / "users/root").write_text("")
    with pytest.raises(ValueError, match="is empty: restore it from your backup"):
        run("root")


def test_files_of_the_user_are_beside_the_playbook(tmp_path):
    (tmp_path / "daemon.json").write_text("{}")
    disk = Disk(str(tmp_path), keep=False)
    assert (disk.text("daemon.json"), disk.text("other.json")) == ("{}", "")


@pytest.mark.parametrize(("program", "folder"), [("fleet", "src/flotilla"), ("collection", "roles")])
def test_a_program_has_all_sources_and_nothing_that_python_writes_beside_them(tmp_path, monkeypatch, program, folder):
    ignored = shutil.ignore_patterns("__pycache__", ".*")
    shutil.copytree(Path(FOLDER).resolve().parent / folder, tmp_path / folder, ignore=ignored)
    sources = {path for path in (tmp_path / folder).rglob("*") if path.is_file()}
    (tmp_path / "roles").mkdir(exist_ok=True)
    (tmp_path / folder / "__pycache__").mkdir()
    (tmp_path / folder / "__pycache__/x.cpython-315.pyc.139872").write_bytes(b"\xf3\r\r\n")
    monkeypatch.setattr(controller, "FOLDER", str(tmp_path / "roles"))
    packed = json.loads(zlib.decompress(base64.b64decode(Disk("/", False).program(program))))
    assert {(tmp_path / folder).parent / name for name in packed} == sources


def test_fleet_is_whole_where_ansible_galaxy_has_dropped_a_link(tmp_path, monkeypatch):
    """As it does when it installs the collection from a relative path."""
    whole = Disk("/", False).program("fleet")
    source = Path(FOLDER).resolve().parent
    copied = tmp_path / "cluster"
    (copied / "plugins").mkdir(parents=True)
    (copied / "roles").mkdir()
    (copied / "plugins/module_utils").symlink_to(source / "plugins/module_utils")
    shutil.copytree(source / "src", copied / "src", ignore=shutil.ignore_patterns("common"))
    monkeypatch.setattr(controller, "FOLDER", str(copied / "roles"))
    assert not (copied / "src/flotilla/common").exists()
    assert Disk("/", False).program("fleet") == whole


def test_the_sum_of_a_file(tmp_path):
    (tmp_path / "image").write_bytes(b"abc")
    disk = Disk(str(tmp_path), keep=False)
    assert disk.sha256("image") == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    assert disk.sha256("other") == ""


def test_passwords_of_a_trial_are_kept_when_it_is_committed(tmp_path):
    one, other = Disk(str(tmp_path), True), Disk(str(tmp_path), True)
    first, second = one.password("users", "root"), other.password("users", "root")
    assert not (tmp_path / "users").exists()
    assert not one.commit()
    assert other.commit(), "it has decided with a password that does not count"
    assert (tmp_path / "users/root").read_text().strip() == other.password("users", "root") == first != second
