# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The table of suites, tests/suites.toml: which suites a change needs, and which files each suite depends on.

As a program it checks the table against the checkout, for ``make lint``.
"""

import glob
import re
import sys
import tomllib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import groupby
from os.path import dirname
from pathlib import Path
from typing import Self

from checkout import project_files

TABLE = Path("tests/suites.toml")
#: What the gate may take for a change in one folder, with this many lanes and processors.
GATE_MINUTES, LANES, PROCESSORS = 60, 3, 2


def _expand(pattern: str) -> Iterator[str]:
    """Yield the patterns that one with braces stands for, as in a shell."""
    if match := re.search(r"\{([^{}]*)\}", pattern):
        for choice in match[1].split(","):
            yield from _expand(pattern[: match.start()] + choice + pattern[match.end() :])
    else:
        yield pattern


@cache
def _compile(pattern: str) -> re.Pattern[str]:
    return re.compile("|".join(glob.translate(one, recursive=True, include_hidden=True) for one in _expand(pattern)))


def _matches(path: str, patterns: Iterable[str]) -> bool:
    return any(_compile(pattern).match(path) for pattern in patterns)


@dataclass(frozen=True)
class Suite:
    """An entry of ``[suites]``, where its keys are explained."""

    budget: tuple[float, float]
    files: Sequence[str] = ()
    part_of: str = ""
    alone: bool = False


@dataclass(frozen=True)
class Table:
    """The content of the table."""

    always: Sequence[str]
    harness: Sequence[str]
    suites: Mapping[str, Suite]
    groups: Mapping[str, Sequence[str]]
    paths: Mapping[str, Sequence[str]]

    @classmethod
    def parse(cls, text: str) -> Self:
        """Return the table in a text. Raises ValueError if it is malformed, or names a suite that it lacks."""
        try:
            content = tomllib.loads(text)
            content["suites"] = {name: Suite(**keys) for name, keys in content["suites"].items()}
            table = cls(**content)
        except (KeyError, TypeError, ValueError) as error:
            raise ValueError(f"{TABLE} is malformed: {error}") from error
        wholes = [suite.part_of for suite in table.suites.values() if suite.part_of]
        for names in (table.always, wholes, *table.groups.values(), *table.paths.values()):
            if unknown := table.resolve(names) - table.suites.keys():
                raise ValueError(f"{TABLE} names {min(unknown)}, which is in neither [suites] nor [groups]")
        return table

    def resolve(self, names: Iterable[str]) -> set[str]:
        """Return the suites that these names of suites and groups stand for."""
        return set().union(*(self.resolve(self.groups[name]) if name in self.groups else {name} for name in names))

    def drop_parts(self, names: Collection[str]) -> list[str]:
        """Return these suites without those that another of them includes, the longest first."""
        wholes = (name for name in names if self.suites[name].part_of not in names)
        return sorted(wholes, key=lambda name: (-self.suites[name].budget[0], name))

    def select(self, changed: Iterable[str]) -> list[str]:
        """Return the suites that a change to these paths needs."""
        names = set[str]()
        for path in changed:
            names.update(self.always)
            names.update(name for name, suite in self.suites.items() if _matches(path, suite.files))
            names.update(*(row for pattern, row in self.paths.items() if _matches(path, [pattern])))
        return self.drop_parts(self.resolve(names))

    def find_inputs(self, name: str, files: Iterable[str]) -> list[str]:
        """Return those of the files on which the result of a suite depends."""
        if name in self.always:
            return list(files)
        # a whole stands in for its parts, so what selects a part must void the whole
        included = {name, *(part for part, suite in self.suites.items() if suite.part_of == name)}
        rows = [pattern for pattern, row in self.paths.items() if included & self.resolve(row)]
        product = rows or [pattern for pattern, row in self.paths.items() if self.resolve(row) - {"site"}]
        patterns = [*product, *self.harness, *self.suites[self.suites[name].part_of or name].files]
        return [path for path in files if _matches(path, patterns)]

    def estimate_minutes(self, names: Iterable[str]) -> float:
        """Return how long these suites take together, by their budgets."""
        suites = [self.suites[name] for name in names]
        shared = [suite.budget for suite in suites if not suite.alone]
        minutes = [own for own, _processor in shared]
        in_lanes = max(0, *minutes, sum(minutes) / LANES, sum(processor for _own, processor in shared) / PROCESSORS)
        return in_lanes + sum(suite.budget[0] for suite in suites if suite.alone)

    def find_faults(self, files: Sequence[str], targets: Collection[str]) -> Iterator[str]:
        """Yield what is wrong with the table, for a checkout with these files and these targets in its Makefile."""
        patterns = [*self.paths, *(pattern for suite in self.suites.values() for pattern in suite.files)]
        for path in files:
            if not _matches(path, patterns):
                yield f"{path} is in no row: add it to [paths], with the suites that would notice if it broke"
        for pattern in (*patterns, *self.harness):
            if not any(map(_compile(pattern).match, files)):
                yield f"{pattern} matches no file: correct it, or delete it"
        for name in self.suites.keys() - targets:
            yield f"{name} is no target of the Makefile"
        for name in {name for name in targets if name.startswith("test-")} - {*self.suites, *self.groups, "test-all"}:
            yield f"the target {name} is missing from [suites], so no release would run it"
        for folder, paths in groupby(sorted(files, key=dirname), key=dirname):
            # the top folders hold single files that have nothing in common
            for change in [[path] for path in paths] if folder in ("", "tools", "tests/support") else [list(paths)]:
                if (minutes := self.estimate_minutes(self.select(change))) > GATE_MINUTES:
                    changed = change[0] if len(change) == 1 else folder
                    yield f"a change in {changed} needs {minutes:.0f} minutes, over {GATE_MINUTES}: make suites cheaper"


def main() -> int:
    """Print the faults of the table, and return 1 if it has any."""
    phony = re.findall(r"(?m)^\.PHONY:(.*)", Path("Makefile").read_text())
    try:
        table = Table.parse(TABLE.read_text())
    except ValueError as error:
        sys.exit(str(error))
    faults = list(table.find_faults(project_files(Path.cwd()), " ".join(phony).split()))
    for fault in faults:
        print(f"{TABLE}: {fault}", file=sys.stderr)
    return int(bool(faults))


if __name__ == "__main__":
    sys.exit(main())
