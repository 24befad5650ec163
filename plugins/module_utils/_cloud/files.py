# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A directory of documents: what has to be written and removed there, and doing so."""

from __future__ import annotations

import os
import re
import typing as t

from .._host import files as _files
from .._host.command import HostError
from .._host.diff import difference
from .._host.model import PathState

HIDDEN = "(not shown: it holds secrets)\n"
BINARY = "(not shown: it is compressed)\n"


class WritePlan(t.NamedTuple):
    """Relative paths to write with their contents, to give the right mode, to remove; and what Ansible shows of it."""

    write: dict[str, bytes]
    fix: list[str]
    remove: list[str]
    differences: list[dict[str, str]]

    @property
    def paths(self) -> list[str]:
        return sorted({*self.write, *self.fix, *self.remove})


class Writer:
    """One directory.

    :param mode: of files, in octal
    :param hide: never show contents
    :raises ValueError: for a mode that is none
    """

    def __init__(self, directory: str, mode: str, hide: bool) -> None:
        if not re.fullmatch(r"0?[0-7]{3}", mode):
            raise ValueError(f"mode is {mode!r}; give three or four octal digits in quotes, such as '0600'")
        self.directory, self.mode, self.hide = directory, int(mode, 8), hide

    @property
    def directory_mode(self) -> int:
        """The mode of files, with the right to enter for whoever may read."""
        return self.mode | (self.mode & 0o444) >> 2

    def plan(self, files: t.Mapping[str, bytes], owned: t.Iterable[str]) -> WritePlan:
        """What to do so that the directory has these files, and no others of those that are ours.

        :raises HostError: when something else is in the way
        """
        write: dict[str, bytes] = {}
        fix, differences = [], []
        for name, content in files.items():
            present = self._look(name, True)
            if present.kind not in ("file", "absent"):
                raise HostError(f"{name} already exists as a {present.kind}; move it out of the way")
            before = present.content
            if before != content:
                write[name] = content
                differences.append(self._shown(name, before, content))
            elif present.mode != self.mode:
                fix.append(name)
                differences.append(difference(name, f"mode: {present.mode:04o}\n", f"mode: {self.mode:04o}\n"))
        remove = [name for name in owned if name not in files and self._look(name, False).kind == "file"]
        differences += [difference(name, "present\n", "absent\n") for name in remove]
        return WritePlan(write, fix, remove, differences)

    def _look(self, name: str, with_content: bool) -> PathState:
        try:
            return _files.look(os.path.join(self.directory, name), with_content)
        except OSError as error:
            raise HostError(f"{name} cannot be read: {error.strerror}") from error

    def _shown(self, name: str, before: bytes | None, after: bytes) -> dict[str, str]:
        return difference(name, self._text(before or b""), self._text(after))

    def _text(self, content: bytes) -> str:
        if self.hide and content:
            return HIDDEN
        return BINARY if content.startswith(b"\x1f\x8b") else content.decode("utf-8", "replace")

    def stage(self, plan: WritePlan, sync: bool) -> t.Iterator[tuple[str, str]]:
        """Write new contents beside their files; yields both names."""
        for name, content in plan.write.items():
            path = os.path.join(self.directory, name)
            if not os.path.isdir(os.path.dirname(path)):
                os.makedirs(os.path.dirname(path), self.directory_mode)
            yield _files.stage(path, content, self.mode, sync=sync), path

    def tidy(self, plan: WritePlan) -> None:
        """Do the rest of a plan."""
        for name in plan.fix:
            os.chmod(os.path.join(self.directory, name), self.mode)
        for name in plan.remove:
            os.unlink(os.path.join(self.directory, name))


def apply(work: t.Sequence[tuple[Writer, WritePlan]]) -> None:
    """Carry out plans, each by its writer. Each file is replaced whole, also for a machine that loses power.

    :raises HostError: when that fails
    """
    few = sum(len(plan.write) for _writer, plan in work) <= _files.FEW
    staged: list[tuple[str, str]] = []
    place = ""
    try:
        for writer, plan in work:
            place = writer.directory
            staged += writer.stage(plan, sync=few)
        if not few:
            os.sync()
        _files.place(staged)
        for writer, plan in work:
            place = writer.directory
            writer.tidy(plan)
    except OSError as error:
        raise HostError(f"{place}: {error.filename}: {error.strerror}") from error
