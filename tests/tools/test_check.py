# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""make check: which files count as changed, and which tests they select."""

import subprocess
from pathlib import Path

import check
import pytest
from dependencies import Graph

PLUGINS = "ansible_collections.flotilla.cluster.plugins"
LAYERS = check.CONVENTIONS["*.py"]
TREE = {
    "plugins/module_utils/_common/unit/file.py": "",
    "plugins/module_utils/_unused.py": "",
    "plugins/plugin_utils/_plan/units.py": "from ...module_utils._common.unit import (\n    file,\n)",
    "plugins/plugin_utils/_plan/other.py": 'FOLDER = f"{ROOT}/roles/etcd/defaults"',
    "plugins/modules/etcd_kv.py": "",
    "roles/etcd/defaults/main.yml": "",
    "roles/fleet/tasks/main.yml": "",
    "src/flotilla/fleetd/agent.py": "def run():\n    from ..common.unit.file import parse",
    "src/flotilla/supervisor/engine.py": "",
    "tests/supervisor/test_engine.py": "from flotilla.supervisor import engine",
    "tests/fleet/test_agent.py": "from flotilla.fleetd import agent",
    "tests/unit/conftest.py": f"import {PLUGINS}.plugin_utils._plan.units\n@pytest.fixture\ndef plan(): ...",
    "tests/unit/test_units.py": "def test_it(plan): ...",
    "tests/unit/test_other.py": f"from {PLUGINS}.plugin_utils._plan import other, deleted",
    "tests/unit/test_kv.py": 'run_module("etcd_kv")',
    "tests/tools/test_tasks.py": 'ROOT.glob("roles/*/tasks/**/*.yml")',
    "tests/faults/test_agent.py": "import flotilla.fleetd.agent",
}


def write(root: Path, files: dict[str, str]) -> None:
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)


def choice(root: Path, changed: str) -> check.Choice:
    write(root, TREE)
    (root / "src/flotilla/common").symlink_to("../../plugins/module_utils/_common")
    files = [*TREE, "src/flotilla/common"]
    return check.choose(Graph(root, files), files, [changed])


@pytest.mark.parametrize(
    ("changed", "tests"),
    [
        ("plugins/module_utils/_common/unit/file.py", "fleet/test_agent unit/test_units"),
        ("plugins/plugin_utils/_plan/deleted.py", "unit/test_other"),
        ("plugins/modules/etcd_kv.py", "tools/test_plugin_docs unit/test_kv"),
        ("roles/etcd/defaults/main.yml", "unit/test_other"),
        ("roles/fleet/tasks/main.yml", "tools/test_tasks"),
        ("tests/unit/conftest.py", "unit/test_kv unit/test_other unit/test_units"),
        ("tests/unit/test_kv.py", "unit/test_kv"),
        ("src/flotilla/supervisor/engine.py", "supervisor/test_engine"),
        (
            "pyproject.toml",
            "fleet/test_agent supervisor/test_engine tools/test_tasks unit/test_kv unit/test_other unit/test_units",
        ),
    ],
)
def test_the_tests_that_depend_on_a_file_are_chosen(tmp_path: Path, changed: str, tests: str) -> None:
    chosen = choice(tmp_path, changed)
    assert [test for test in chosen.tests if test != LAYERS] == [f"tests/{name}.py" for name in tests.split()]
    assert chosen.untested == []


def test_a_file_without_tests_is_named(tmp_path: Path) -> None:
    unused = "plugins/module_utils/_unused.py"
    assert choice(tmp_path, unused) == check.Choice([LAYERS], [unused], [])


def test_slow_suites_are_named_and_not_run(tmp_path: Path) -> None:
    chosen = choice(tmp_path, "src/flotilla/fleetd/agent.py")
    assert chosen == check.Choice(["tests/fleet/test_agent.py", LAYERS], [], ["tests/faults"])


def test_playbooks_run_for_a_change_to_a_role_and_not_for_one_to_a_planner(tmp_path: Path) -> None:
    test, planner = "tests/tools/test_role_tasks.py", "plugins/plugin_utils/_plan/etcd.py"
    write(tmp_path, {test: f"from {PLUGINS}.plugin_utils._plan import etcd\nROLES = 'roles'"})
    graph = Graph(tmp_path, [test])
    assert check.choose(graph, [test], [planner]) == check.Choice([LAYERS], [planner], [test])
    assert test in check.choose(graph, [test], [planner, "roles/etcd/tasks/main.yml"]).tests


def test_the_tests_that_it_knows_by_name_exist() -> None:
    assert [
        test for test in [*check.CONVENTIONS.values(), *check.PLAYBOOK_TESTS] if not (check.ROOT / test).exists()
    ] == []


def test_changes_count_from_main_or_else_from_the_last_commit(tmp_path: Path) -> None:
    def git(*words: str) -> None:
        author = ["-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *author, *words], cwd=tmp_path, check=True, capture_output=True)

    def commit(name: str) -> None:
        write(tmp_path, {name: name})
        git("add", name)
        git("commit", "--message", name)

    git("init", "--initial-branch=main")
    commit("first")
    assert check.changed_files(tmp_path, "") == ("", [])
    commit("second")
    assert check.changed_files(tmp_path, "")[1] == ["second"]
    git("switch", "--create", "work")
    commit("third")
    write(tmp_path, {"new": ""})
    (tmp_path / "first").unlink()
    assert check.changed_files(tmp_path, "")[1] == ["first", "new", "third"]
    assert check.changed_files(tmp_path, "HEAD")[1] == ["first", "new"]
    with pytest.raises(SystemExit, match="BASE is typo"):
        check.changed_files(tmp_path, "typo")
