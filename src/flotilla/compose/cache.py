# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps what docker compose has printed, for the next run with the same program, files, words and environment.

An answer may have passwords, so it is kept only in a private folder in memory. A system without one keeps none.
"""

from __future__ import annotations

import hashlib
import json
import os
import stat
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from ..client.private_folder import find_memory_folder
from .install import ComposeError
from .limits import read_file

#: How many answers are kept.
KEPT = 100
#: What a file holds. It is part of each name, so that no version reads a file of another format.
_FORMAT = "JSON: status, output, errors"
#: The one failure that is kept. Files that require a secret of the cluster are first read without it, at each up.
_LACKS_VARIABLE = "is missing a value"


def _describe_version(path: str) -> tuple[int, ...]:
    """Return what changes each time that a file is saved or replaced."""
    try:
        found = os.stat(path)
    except (OSError, ValueError):  # it is missing
        return ()
    return found.st_dev, found.st_ino, found.st_size, found.st_ctime_ns


def _read_input(path: str) -> bytes | str:
    """Return a file's content, or what is there instead. Raises ValueError, OSError or ComposeError."""
    try:
        mode = os.stat(path).st_mode
    except FileNotFoundError:
        return "nothing"
    if stat.S_ISDIR(mode):  # a virtual environment may be called .env
        return "folder"
    if not stat.S_ISREG(mode):
        raise ValueError(f"{path} can be read only once")
    return read_file(path)


def _digest_inputs(program: str, call: object, paths: Iterable[str]) -> str | None:
    """Return a digest of all inputs; None if one of them cannot be known."""
    try:
        with open(program, "rb") as file:
            # a script, or the shim of a version manager, may run anything
            if file.read(2) == b"#!" or not os.path.basename(os.path.realpath(program)).startswith("docker-compose"):
                return None
        inputs = _FORMAT, _describe_version(program), call, [(path, _read_input(path)) for path in sorted(paths)]
    except (OSError, ValueError, ComposeError):  # docker compose says what is wrong
        return None
    return hashlib.sha256(ascii(inputs).encode()).hexdigest()


def _load(path: Path) -> list[Any] | None:
    with suppress(OSError, ValueError):  # nothing is kept
        return list(json.loads(path.read_bytes()))
    return None


def _store(path: Path, outputs: Sequence[object]) -> None:
    from ..common.atomic_file import write_atomic  # it takes long to load

    with suppress(OSError):  # the next command runs docker compose again
        for old in sorted(path.parent.iterdir(), key=os.path.getmtime, reverse=True)[KEPT - 1 :]:
            old.unlink()
        write_atomic(path, json.dumps(outputs), 0o600)


def run_once(
    run: Callable[[], CompletedProcess[str]],
    words: Sequence[str],
    text: str,
    environment: Mapping[str, str],
    paths: Sequence[str],
) -> CompletedProcess[str]:
    """Return the result of a run of docker compose, or that of an earlier one with the same inputs.

    :param words: its command line
    :param text: its standard input
    :param paths: of all files that it may read or look for
    """
    call, versions = (words, text, sorted(environment.items())), [*map(_describe_version, paths)]
    if not (folder := find_memory_folder("compose")) or not (digest := _digest_inputs(words[0], call, paths)):
        return run()
    if outputs := _load(path := Path(folder, digest)):
        return CompletedProcess(words, *outputs)
    done = run()
    # a file that was saved meanwhile may have been read in either version
    is_same = versions == [*map(_describe_version, paths)] and digest == _digest_inputs(words[0], call, paths)
    if is_same and (not done.returncode or _LACKS_VARIABLE in done.stderr):
        _store(path, [done.returncode, done.stdout, done.stderr])
    return done
