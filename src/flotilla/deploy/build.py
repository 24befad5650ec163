# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds the image of a compose file on one machine. The others fetch it from there."""

from __future__ import annotations

import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence

from ..client.errors import CtlError
from ..client.ssh import no_program
from ..common.layout import OPT, USR
from ..common.releases import ClusterMachine
from ..compose.context import Context
from ..spec.deployment import Build

#: Builds an image, on the given machine if it can choose. Raises CtlError.
Builder = Callable[[Build, ClusterMachine], None]


def build_script(build: Build) -> str:
    """Return the shell command that builds an image from the packed folder on its standard input."""
    words = ["docker", "build", f"--tag={build.name}", f"--file={build.dockerfile}", *build.options, "-"]
    # podman's default, the OCI format, has no HEALTHCHECK; docker ignores the variable
    return f"BUILDAH_FORMAT=docker {shlex.join(words)}"


def note_script(build: Build) -> str:
    """Return the shell command that has the image removed one day. If it fails, the image only takes disk space."""
    path = f"PATH={OPT.library}:{USR.library}:$PATH"
    return f"{{ {path} docker-images {shlex.quote(build.name)} >/dev/null 2>&1 || :; }}"


def run_build(build: Build, command: Callable[[Sequence[str]], list[str]] = list) -> None:
    """Build an image, with the engine's output on standard error. Raises CtlError.

    :param command: returns the call that runs these words as root where the image is built; by default, here
    """
    words = command(["sh", "-c", f"{build_script(build)} && {note_script(build)}"])
    with tempfile.TemporaryFile() as context:
        Context(build.src, build.dockerfile, build.inline).pack(context)
        context.seek(0)
        try:
            done = subprocess.run(words, stdin=context, stdout=sys.stderr, check=False)
        except FileNotFoundError:
            raise no_program(words) from None
    if done.returncode:
        raise CtlError(f"Nothing was changed. The build of {build.name} failed: see the lines above")
