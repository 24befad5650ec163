# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which Python files of the checkout depend on which other files, as far as their source text shows it.

A file depends on what it imports, and a test on each conftest.py whose fixtures it uses. Files that are read or run
rather than imported are found by their names in string literals; see ``_names``.
"""

import fnmatch
import os
import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

COLLECTION = "ansible_collections.flotilla.cluster."
#: Where absolute imports begin: pytest's pythonpath, and the folder that some tests add to it.
IMPORT_ROOTS = ("src", "tools", "tests", "tests/fleet")
# Patterns, since parsing all files would take longer than most of their tests. A match too many only runs a test more.
_IMPORT = re.compile(r"^ *(?:from (\.*)([\w.]*) )?import (\([^)]*|.*)", re.MULTILINE)
_LITERAL = re.compile(r"""(?:["']|\}/)(\.?\w[\w.@*/-]*?)/?(?=["'{])""")
_FIXTURE_OR_TEST = re.compile(r"(?:@[\w.]*fixture.*\n(?:async )?def (\w+)|def test_\w+|usefixtures)\(([^)]*)")


@dataclass(frozen=True)
class Source:
    """What a Python file refers to.

    :ivar imports: paths of the modules that it may import, relative to the checkout and without ".py"
    :ivar literals: its strings that have the form of a path, a glob or a name
    :ivar fixtures: the names of the fixtures that it defines
    :ivar arguments: the words in the signatures of its tests and fixtures, among which are the fixtures that it uses
    """

    imports: frozenset[str]
    literals: frozenset[str]
    fixtures: frozenset[str]
    arguments: frozenset[str]


def _modules(path: str, dots: str, package: str, imported: str) -> Iterator[str]:
    """The paths that "from DOTS PACKAGE import IMPORTED" may mean, with the packages above them."""
    own = os.path.normpath(os.path.join(path, *[".."] * (len(dots) or 1)))
    starts = [own] if dots else [own, *IMPORT_ROOTS]
    for word in re.findall(r"[\w.]+", imported):
        name = f"{package}.{word}".lstrip(".")
        parts = name.removeprefix(COLLECTION).split(".")
        for start in [""] if name.startswith(COLLECTION) else starts:
            for length in range(1, len(parts) + 1):
                module = "/".join([start, *parts[:length]]).lstrip("/")
                yield from (module, f"{module}/__init__")


def parse(path: str, text: str) -> Source:
    """Find the references in the text of a Python file."""
    functions = _FIXTURE_OR_TEST.findall(text)
    return Source(
        frozenset(module for statement in _IMPORT.findall(text) for module in _modules(path, *statement)),
        frozenset(_LITERAL.findall(text)),
        frozenset(name for name, _arguments in functions if name),
        frozenset(re.findall(r"\w+", " ".join(arguments for _name, arguments in functions))),
    )


def _names(reader: str, literals: Collection[str], path: str) -> bool:
    """Whether the file ``reader`` names another file in one of its string literals.

    Tests name a plugin as Ansible does. Any other file is named by its path or its file name; one that is not a Python
    module also by a folder above it or a glob, from the root of the checkout or from the reader's folder.
    """
    parts = path.split("/")
    if path.endswith(".py") and parts[0] == "plugins":
        name = parts[-1].removesuffix(".py")
        is_plugin = len(parts) == 3 and not name.startswith("_")
        return (
            is_plugin and reader.startswith("tests/") and (name in literals or f"flotilla.cluster.{name}" in literals)
        )
    if fnmatch.fnmatch(parts[-1], "test_*.py") or parts[-1] == "conftest.py":
        return False
    if path in literals or parts[-1] in literals:
        return True
    if path.endswith(".py") and parts[0] in (*IMPORT_ROOTS, "molecule"):
        return False
    return any(
        f"{candidate}/".startswith(f"{literal}/")
        or ("*" in literal and fnmatch.fnmatchcase(candidate, literal.replace("**/", "")))
        for candidate in {path, path.removeprefix(f"{os.path.dirname(reader)}/")}
        for literal in literals
    )


def _fixtures(path: str, sources: dict[str, Source]) -> Iterator[str]:
    """The files conftest.py above a file whose fixtures it uses."""
    for folder in PurePosixPath(path).parents:
        conftest = sources.get(f"{folder}/conftest.py")
        if conftest and conftest.fixtures & (sources[path].arguments - sources[path].fixtures):
            yield f"{folder}/conftest.py"


class Graph:
    """The dependencies among ``files``, which are paths relative to ``root``."""

    def __init__(self, root: Path, files: Iterable[str]) -> None:
        paths = list(files)
        # fleet has parts of the collection as symbolic links
        links = {
            path: os.path.relpath((root / path).resolve(), root.resolve())
            for path in paths
            if (root / path).is_symlink()
        }
        self._sources = {
            path: parse(path, (root / path).read_text()) for path in paths if path.endswith(".py") and path not in links
        }
        self._users: dict[str, set[str]] = {}
        for path, source in self._sources.items():
            for used in (*(f"{module}.py" for module in source.imports), *_fixtures(path, self._sources)):
                link = next((link for link in links if f"{used}/".startswith(f"{link}/")), None)
                self._users.setdefault(links[link] + used[len(link) :] if link else used, set()).add(path)

    def dependents(self, path: str) -> set[str]:
        """The file itself, which may have been deleted, and all that depend on it directly or through others."""
        found, todo = set[str](), [path]
        if os.path.basename(path) == "conftest.py":
            todo += [other for other in self._sources if other.startswith(f"{os.path.dirname(path)}/")]
        while todo:
            current = todo.pop()
            if current not in found:
                found.add(current)
                todo += self._users.get(current, ())
                todo += [one for one, source in self._sources.items() if _names(one, source.literals, current)]
        return found
