# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds a container image on the host of a task, from a folder of the controller."""

from __future__ import annotations

import tempfile
import typing as t

from . import _package  # noqa: F401  # pylint: disable=unused-import

# isort: split
from ...src.flotilla.compose.context import pack
from ...src.flotilla.deploy.build import build_script, note_script
from ...src.flotilla.messages.errors import CtlError
from ...src.flotilla.spec.deployment import Build


def run_on_host(action: t.Any, what: str, script: str) -> None:
    """Run a shell command as the task's user. Raises CtlError with ``what`` and the end of the command's output.

    The command itself is not shown, as the arguments of a build may hold passwords.
    """
    done = action._low_level_execute_command(f"set -e; {script}")
    if done["rc"]:
        raise CtlError(f"{what} failed:\n{(done['stdout'] + done['stderr']).strip()[-2000:]}")


def build_on_host(action: t.Any, build: Build, temporary: bool = False) -> None:
    """Send the folder to the action's host, and build the image there. Raises CtlError.

    :param temporary: whether the image is removed when no release has needed it for a week
    """
    shell = action._connection._shell
    remote = shell.join_path(shell.tmpdir or action._make_tmp_path(), "context.tar")
    with tempfile.NamedTemporaryFile(prefix="flotilla-context-") as packed:
        try:
            pack(build, t.cast("t.IO[bytes]", packed))
        except OSError as error:
            raise CtlError(f"cannot read {error.filename}: {error.strerror}") from None
        packed.flush()
        action._transfer_file(packed.name, remote)
    script = f"{build_script(build)} <{shell.quote(remote)}{f'; {note_script(build)}' if temporary else ''}"
    run_on_host(action, f"The build of {build.image or build.name}", script)
