# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Modules of a zip, imported by a Python of its own as Ansible's wrapper does it."""

from __future__ import annotations

import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils import _bytecode

PROGRAM = """
import sys
compiled = []
sys.addaudithook(lambda event, given: compiled.append(given[1]) if event == "compile" else None)
own = {}
exec(open(sys.argv[1]).read(), own)
own["install"](sys.argv[3] == "True", "_payload.zip", sys.argv[2])
sys.path.insert(0, sys.argv[4])
from outer import inner
print(inner.WORD, inner.__file__.partition(".zip")[2], sum("outer" in str(name) for name in compiled))
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    return tmp_path / "run/bytecode"


def call(folder: Path, word: str = "one", make: bool = True) -> list[str]:
    """What the module says, where it lies in the zip, and how many sources were compiled."""
    payload = folder.parent.parent / "ansible_some_payload.zip"
    with zipfile.ZipFile(payload, "w") as archive:
        archive.writestr("outer/__init__.py", "")
        archive.writestr("outer/inner.py", f"WORD = {word!r}")
    argv = [sys.executable, "-c", PROGRAM, _bytecode.__file__, str(folder), str(make), str(payload)]
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout.split()


def test_a_source_is_compiled_once(folder: Path) -> None:
    assert call(folder) == ["one", "/outer/inner.py", "2"]
    assert call(folder) == ["one", "/outer/inner.py", "0"]


def test_another_source_is_not_taken_for_the_one_before(folder: Path) -> None:
    call(folder)
    assert call(folder, "two") == ["two", "/outer/inner.py", "1"]


def test_a_call_that_only_looks_begins_no_cache_but_uses_one(folder: Path) -> None:
    assert call(folder, make=False)[2] == "2"
    assert not folder.parent.exists()
    call(folder)
    assert call(folder, make=False)[2] == "0"


def test_the_folder_above_is_for_all_whatever_the_umask(folder: Path) -> None:
    before = os.umask(0o077)
    try:
        call(folder)
    finally:
        os.umask(before)
    assert (folder.parent.stat().st_mode & 0o777, folder.stat().st_mode & 0o777) == (0o755, 0o700)


def test_a_folder_that_others_may_write_to_is_not_read(folder: Path) -> None:
    call(folder)
    folder.chmod(0o770)
    assert call(folder)[2] == "2"


def test_nor_is_a_link(folder: Path) -> None:
    call(folder)
    folder.symlink_to(folder.rename(folder.with_name("elsewhere")))
    assert call(folder)[2] == "2"


def test_half_a_file_is_made_again(folder: Path) -> None:
    call(folder)
    for path in folder.iterdir():
        os.truncate(path, 20)
    assert call(folder) == ["one", "/outer/inner.py", "2"]
    assert call(folder)[2] == "0"
