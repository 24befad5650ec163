# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Programs of a host, run without a shell and with a deadline."""

from __future__ import annotations

import os
import shlex
import subprocess
import typing as t

COMMAND_TIMEOUT = 30
_ENVIRONMENT = {"LC_ALL": "C", "SYSTEMD_COLORS": "0", "SYSTEMD_PAGER": "", "SYSTEMD_LESS": ""}


class HostError(Exception):
    """Something could not be done on the host; the message is one sentence for the user."""


class CommandResult(t.NamedTuple):
    rc: int
    stdout: str
    stderr: str


def run(
    argv: t.Sequence[str],
    timeout: float = COMMAND_TIMEOUT,
    environment: t.Mapping[str, str] | None = None,
    stdin: str = "",
) -> CommandResult:
    """Run a command without a shell. A missing program gives rc 127, one that takes too long rc 124."""
    try:
        # module.run_command knows no deadline
        done = subprocess.run(  # pylint: disable=ansible-bad-function
            list(argv),
            input=stdin.encode(),
            capture_output=True,
            timeout=timeout,
            check=False,
            env={**os.environ, **_ENVIRONMENT, **(environment or {})},
        )
    except FileNotFoundError:
        return CommandResult(127, "", f"{argv[0]}: no such program")
    except OSError as error:
        return CommandResult(126, "", f"{argv[0]}: {error.strerror}")
    except subprocess.TimeoutExpired:
        return CommandResult(124, "", f"{argv[0]} did not finish within {timeout:g} s")
    return CommandResult(
        done.returncode, done.stdout.decode("utf-8", "replace"), done.stderr.decode("utf-8", "replace")
    )


def must(
    argv: t.Sequence[str],
    doing: str,
    timeout: float = COMMAND_TIMEOUT,
    environment: t.Mapping[str, str] | None = None,
    stdin: str = "",
) -> CommandResult:
    """Run a command that has to succeed; `doing` says what for. Raises HostError."""
    result = run(argv, timeout, environment, stdin)
    if result.rc != 0:
        said = (result.stderr.strip() or result.stdout.strip()).replace("\n", " ")
        raise HostError(f"{doing} failed: '{shlex.join(argv)}' ended with {result.rc}: {said.rstrip('.')}")
    return result
