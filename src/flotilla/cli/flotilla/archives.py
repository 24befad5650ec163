# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sends and receives tar archives over streams, with a progress bar on a terminal."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path

from ...client.api import Client
from ...client.ssh import no_program
from ...client.streams import Stream, write_to
from ...messages.errors import CtlError
from ...messages.stream_calls import StreamCall, Target
from ...messages.volumes import size_text

_BAR = 30  # characters
FAILED = "The copy has failed, for the reason above."


class _Progress:
    """``total`` is in bytes; 0 if it is not known."""

    def __init__(self, total: int) -> None:
        self._total, self._done, self._is_live = total, 0, sys.stderr.isatty()
        self._drawn_at = time.monotonic()

    def add(self, size: int) -> None:
        self._done += size
        if self._is_live and time.monotonic() > self._drawn_at + 0.1:
            self._drawn_at, part = time.monotonic(), min(self._done / (self._total or 1), 1.0)
            gauge = f"[{'#' * int(_BAR * part):<{_BAR}}] {part:4.0%}  " * bool(self._total)
            sys.stderr.write(f"\r{gauge}{size_text(self._done)}\x1b[K")
            sys.stderr.flush()

    def close(self) -> None:
        sys.stderr.write("\r\x1b[K" * self._is_live)


def build_tar_command(folder: Path, *words: str) -> list[str]:
    """Return a tar for a folder. GNU's has to be asked for extended attributes and holes; that of macOS need not."""
    try:
        version = subprocess.run(["tar", "--version"], capture_output=True, check=False).stdout  # only its text counts
    except FileNotFoundError:
        raise no_program(["tar"]) from None
    more = ["--acls", "--xattrs", "--xattrs-include=*", "--sparse"] if b"GNU" in version else []
    return ["tar", "--file=-", f"--directory={folder}", "--numeric-owner", *more, *words]


def measure_files(path: Path) -> int:
    """Return the bytes of a file, or of all files in a folder."""
    paths = (os.path.join(top, file) for top, _folders, files in os.walk(path) for file in files)
    return sum(os.lstat(one).st_size for one in (paths if path.is_dir() else [str(path)]))


def upload(client: Client, call: StreamCall, target: Target, source: int, total: int) -> None:
    """Give a call what can be read from a file descriptor. Raises CtlError."""
    with closing(_Progress(total)) as progress:
        if Stream(call, target, source, progress.add).run(client, write_to(2)):
            raise CtlError(FAILED)


def upload_from(client: Client, call: StreamCall, target: Target, words: Sequence[str], total: int) -> None:
    """Give a call the output of a program. Raises CtlError if either fails."""
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as program:
        assert program.stdout is not None
        upload(client, call, target, program.stdout.fileno(), total)
        program.stdout.read()  # the padding of an archive, which its receiver need not wait for
    if program.returncode:
        raise CtlError(FAILED)


def download_to(client: Client, call: StreamCall, target: Target, words: Sequence[str], total: int) -> None:
    """Give a program the output of a call. Raises CtlError if either fails."""
    status = 1
    with subprocess.Popen(words, stdin=subprocess.PIPE) as program, closing(_Progress(total)) as progress:
        assert program.stdin is not None
        write = write_to(program.stdin.fileno())

        def take(data: bytes) -> None:
            write(data)
            progress.add(len(data))

        try:
            with suppress(BrokenPipeError):  # a program that stops reading has said why
                status = Stream(call, target).run(client, take)
        except BaseException:
            program.kill()  # it would complain of what it has got so far
            raise
    if status or program.returncode:
        raise CtlError(FAILED)
