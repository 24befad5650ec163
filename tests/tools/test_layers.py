# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The product's Python files import one another without a circle, also inside of functions, and stay short."""

import ast
import functools
import graphlib
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
FLEET = ROOT / "src/flotilla"
#: The folders of the package, from the top down. Each imports only those of later layers.
LAYERS = (
    ("cli",),
    ("supervisor",),
    ("deploy", "node", "fleetd"),
    ("compose",),
    ("plan",),
    ("spec",),
    ("client", "store"),
    ("etcd", "runtime"),
    ("messages",),
    ("common",),
)


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the statements below a node, at any depth. Expressions hold no imports, and are most of the nodes."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr):
            yield child
            yield from statements(child)


@functools.cache
def imported(path: Path) -> set[Path]:
    """The project's own files that a file imports."""
    found = set()
    for node in statements(ast.parse(path.read_text())):
        if isinstance(node, ast.ImportFrom):
            base = path.parents[node.level - 1] if node.level else ROOT / "src"
            module = base.joinpath(*(node.module or "").split("."))
            for candidate in (module, *(module / alias.name for alias in node.names)):
                files = (candidate.with_suffix(".py"), candidate / "__init__.py")
                found |= {file.resolve() for file in files if file.is_file() and file != path.with_name("__init__.py")}
    return found


def package(path: Path) -> Path:
    """The folder of a subject that a file is in, or the file itself where it stands beside such folders."""
    return path.parent if path.parent.name.startswith("_") else path


def layer_of(path: Path) -> str:
    """The folder of the package that a file is in; the package's own __init__.py counts as common."""
    return path.relative_to(FLEET).parts[0] if FLEET in path.parent.parents else "common"


def circle(folder: Path, unit: Callable[[Path], Path] = Path) -> list[str]:
    """Files below a folder of which each imports the one before, the first being the last; none without a circle.

    :param unit: what counts as one, of which a file is a part
    """
    graph: dict[Path, set[Path]] = {}
    for path in folder.rglob("*.py"):
        own = unit(path.resolve())
        graph.setdefault(own, set()).update({unit(other) for other in imported(path)} - {own})
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return [str(path.relative_to(folder.parent)) for path in error.args[1]]
    return []


@pytest.mark.parametrize("folder", ["plugins", "src/flotilla"])
def test_no_circle(folder: str) -> None:
    assert circle(ROOT / folder) == []


def test_no_circle_between_folders() -> None:
    assert circle(ROOT / "plugins", package) == []
    assert circle(FLEET, lambda path: path if path.parent.name == "plan" else path.parent) == []


def test_imports_run_downwards() -> None:
    depth = {name: number for number, names in enumerate(LAYERS) for name in names}
    upwards = [
        f"{path.relative_to(FLEET)} imports {layer_of(other)}"
        for path in FLEET.rglob("*.py")
        for other in imported(path)
        if layer_of(other) != layer_of(path) and depth[layer_of(other)] <= depth[layer_of(path)]
    ]
    assert upwards == []


@pytest.mark.parametrize(("program", "other"), [("supervisor", "fleetd"), ("fleetd", "client")])
def test_a_program_loads_nothing_of_another(program, other):
    reached, new = set(), set((FLEET / program).rglob("*.py"))
    while new:
        reached |= new
        new = {found for path in new for found in imported(path)} - reached
    assert [path for path in reached if layer_of(path) == other] == []


def test_common_has_only_what_plugins_need_without_the_package():
    common = (FLEET / "common").resolve()
    reached, new = set(), {path for path in (ROOT / "plugins").rglob("*.py") if common not in path.parents}
    while new:
        reached |= new
        new = {found for path in new for found in imported(path) if FLEET not in found.parents} - reached
    assert {path.name for path in common.rglob("*.py") if path not in reached} <= {"__init__.py"}


def test_the_package_never_imports_ansible() -> None:
    files = [*FLEET.rglob("*.py"), *(FLEET / "common").resolve().rglob("*.py")]
    assert [path for path in files if re.search(r"^ *(from|import) ansible", path.read_text(), re.MULTILINE)] == []


@pytest.mark.parametrize("folder", ["plugins", "src", "roles", "tools"])
def test_no_file_is_longer_than_600_lines(folder: str) -> None:
    lengths = {str(path): len(path.read_text().splitlines()) for path in (ROOT / folder).rglob("*.py")}
    assert {path: length for path, length in lengths.items() if length > 600} == {}, "split it where its jobs part"


def test_an_import_in_a_function_closes_a_circle(tmp_path: Path) -> None:
    (tmp_path / "a.py").write_text("from .b import late\n")
    (tmp_path / "b.py").write_text("def late():\n    from . import a\n")
    assert len(circle(tmp_path)) == 3
