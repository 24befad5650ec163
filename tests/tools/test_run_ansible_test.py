# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What ansible-test is given: Pythons that run, a copy of the checkout, and a stand-in for its download."""

import os
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest
import run_ansible_test as tool
from run_ansible_test import FLOOR, OWN

EXECUTABLE = tool.real_executable(Path(sys.executable))


def script(path: Path, text: str) -> Path:
    """An executable file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)
    return path


def test_broken_shims_are_passed_over(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYENV_ROOT", str(tmp_path / "pyenv"))
    shims = tmp_path / "shims"
    script(shims / f"python{OWN}", "#!/bin/sh\nexit 127\n")
    real = script(tmp_path / "pyenv/versions/x/bin" / f"python{OWN}", f'#!/bin/sh\nexec {EXECUTABLE} "$@"\n')
    assert tool.runs(real, OWN)
    # the executable is asked for its own name, so that no shim is handed on
    assert tool.find_python(OWN, [str(shims), str(real.parent)], tmp_path) == EXECUTABLE


def test_python_of_another_version_is_passed_over(tmp_path: Path) -> None:
    assert not tool.runs(EXECUTABLE, FLOOR)
    assert not tool.runs(tmp_path / "missing", OWN)


def test_path_begins_with_the_own_folder_and_has_no_shims(tmp_path: Path) -> None:
    path = tool.make_path(EXECUTABLE, Path("/own"), ["/a/shims", "/own", "/usr/bin"], tmp_path)
    assert path.split(os.pathsep) == ["/own", str(tmp_path), "/usr/bin"]
    assert os.readlink(tmp_path / f"python{FLOOR}") == str(EXECUTABLE)


def test_copy_has_what_git_would_track_and_links_stay_links(tmp_path: Path) -> None:
    root, copy = tmp_path / "root", tmp_path / "copy"
    script(root / "tool.sh", "#!/bin/sh\n")
    (root / "deleted").write_text("")
    (root / ".gitignore").write_text("ignored\n")
    for command in (["init", "--quiet"], ["add", "deleted", "tool.sh"]):
        subprocess.run(["git", "-C", root, *command], check=True)
    (root / "deleted").unlink()
    (root / "ignored").write_text("")
    (root / "link").symlink_to("tool.sh")
    paths = tool.project_files(root)
    assert paths == [".gitignore", "link", "tool.sh"]
    tool.copy_files(root, paths, copy)
    assert os.readlink(copy / "link") == "tool.sh"
    assert os.access(copy / "tool.sh", os.X_OK)


@pytest.mark.parametrize(
    ("path", "seen"),
    [
        ("plugins/modules/a.py", True),
        ("roles/tools/tasks/main.yml", True),
        ("tools/a.py", False),
        ("a.tar.gz", False),
        ("tests/fleet/test_a.py", False),
        ("tests/unit/plugins/modules/test_a.py", True),
        ("tests/config.yml", True),
        ("tests/fleet/exchanges.json", True),
        # there should be none, but one that is there has to count
        ("tests/sanity/ignore-2.22.txt", True),
    ],
)
def test_ansible_test_sees_what_is_shipped_and_its_own_tests(path: str, seen: bool) -> None:
    assert tool.shipped([path], ["tools", "tests", "*.tar.gz"]) == ([path] if seen else [])


def stand_ins(home: Path) -> list[Path]:
    """What lies where ansible-test looks for its download."""
    return sorted((home / ".ansible/test/cache").glob("*.py"))


def test_stand_in_is_removed_and_a_real_one_kept(tmp_path: Path) -> None:
    with tool.pip_bootstrap(tmp_path):
        (placed,) = stand_ins(tmp_path)
        assert placed.read_text() == tool.BOOTSTRAP
    assert stand_ins(tmp_path) == []
    placed.write_text("real")
    with tool.pip_bootstrap(tmp_path):
        assert placed.read_text() == "real"
    assert placed.read_text() == "real"


def test_stand_in_stays_until_the_last_run_ends(tmp_path: Path) -> None:
    with tool.pip_bootstrap(tmp_path):
        with tool.pip_bootstrap(tmp_path):
            assert len(stand_ins(tmp_path)) == 1
        assert len(stand_ins(tmp_path)) == 1
    assert stand_ins(tmp_path) == []


def test_stand_in_of_a_killed_run_is_used_and_removed(tmp_path: Path) -> None:
    with tool.pip_bootstrap(tmp_path):
        (placed,) = stand_ins(tmp_path)
    placed.write_text(tool.BOOTSTRAP)
    with tool.pip_bootstrap(tmp_path):
        assert stand_ins(tmp_path) == [placed]
    assert stand_ins(tmp_path) == []


def test_stand_in_has_the_name_that_ansible_test_looks_for(tmp_path: Path) -> None:
    source = Path(sysconfig.get_path("purelib"), "ansible_test/_util/target/setup/requirements.py").read_text()
    assert "~/.ansible/test/cache/get_pip_%s.py" in source
    with tool.pip_bootstrap(tmp_path):
        (placed,) = stand_ins(tmp_path)
    assert placed.name.startswith("get_pip_2")


def test_pylint_needs_only_the_package_index_and_uvs_cache_stays_as_it_is(tmp_path: Path) -> None:
    cached, installed = tmp_path / "cached.txt", tmp_path / "installed.txt"
    cached.write_text(text := "astroid==4.0.4\ndill @ https://git.example/dill.zip#sha256=09\nisort==9.0.1\n")
    installed.hardlink_to(cached)
    tool.require_released_dill(installed)
    assert (installed.read_text().split(), cached.read_text()) == (["astroid==4.0.4", tool.DILL, "isort==9.0.1"], text)


def test_units_run_on_the_oldest_python() -> None:
    (call,) = tool.commands("units", ["-v"])
    assert call[-3:] == ["--target-python", f"venv/{FLOOR}", "-v"]


def test_sanity_runs_once_and_imports_on_the_oldest_python_too() -> None:
    whole, oldest = tool.commands("sanity", [])
    assert whole[-2:] == ["--python", OWN]
    assert oldest[-6:] == ["--python", FLOOR, "--test", "compile", "--test", "import"]
