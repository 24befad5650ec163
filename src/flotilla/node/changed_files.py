# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Finds the files that were changed in place while a backup read them: it may have parts of two versions."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from pathlib import Path

from ..messages.errors import CtlError
from .programs import escape_glob, output, run

#: Seconds by which the clock that stamps files may lag.
_TICK = 0.02


def begin_watching(folders: Iterable[Path]) -> float:
    """Return the time from which changes count. Raises CtlError."""
    time.sleep(2 * _TICK)
    since = time.time() - _TICK
    for folder in folders:  # the next write to a page that a database has mapped then gives its file a new time
        output("sync", "--file-system", str(folder))
    return since


def list_changed(folder: Path, since: float, born_before: float, without: Sequence[str] = ()) -> list[str]:
    """Return the paths in a folder of the files that were written to since a time. Raises CtlError.

    They get a new ctime, so that restic reads them again: a mapped one may have changed after its last mtime.

    :param born_before: younger files, such as uploads, do not count
    :param without: glob patterns for paths that do not count
    """
    ignored = (word for one in without for word in ("!", "-path", f"{escape_glob(str(folder))}/{one}"))
    changed = ("-type", "f", "-newermt", f"@{since:.3f}", "-newerct", f"@{since:.3f}", *ignored)
    actions = ("-exec", "stat", r"--printf=%.3W %n\0", "{}", "+", "-execdir", "touch", "-ach", "{}", "+")
    done = run("env", "LC_ALL=C", "find", str(folder), *changed, *actions)
    if errors := [line for line in done.stderr.splitlines() if not line.endswith("No such file or directory")]:
        raise CtlError(f"cannot tell what has changed in {folder}: {errors[0]}")
    rows = (row.split(" ", 1) for row in done.stdout.split("\0") if row)
    return sorted(path.removeprefix(f"{folder}/") for birth, path in rows if float(birth) < born_before)
