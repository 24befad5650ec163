# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds the images of compose files on one machine, and copies them to the others, over ssh."""

from __future__ import annotations

import shlex
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from typing import IO

from ...client.errors import CtlError
from ...client.session import Session, err, local_machine_id
from ...client.ssh import AS_ROOT, Ssh, no_program
from ...common.releases import ClusterMachine
from ...deploy.compose.context import Context
from ...deploy.spec.deployment import Build

# The image is noted, so that it is removed one day; without the note it only takes disk space.
_NOTE = "{{ /usr/lib/flotilla/docker-images {} >/dev/null 2>&1 || :; }}"


class SshBuilder:
    """The :data:`~...deploy.apply.Builder` of the command."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def _run(
        self, machine: ClusterMachine, what: str, script: str, stdin: IO[bytes] | None, stdout: IO[bytes] | None
    ) -> None:
        """Run a shell script as root on a machine. Raises CtlError, which says that it could not do ``what``."""
        words = [*AS_ROOT, "sh", "-c", script]
        if machine.id != local_machine_id():
            words = Ssh.from_options(self._session.options).command(machine.address, [shlex.join(words)])
        try:
            done = subprocess.run(words, stdin=stdin or subprocess.DEVNULL, stdout=stdout or sys.stderr, check=False)
        except FileNotFoundError:
            raise no_program(words) from None
        if done.returncode:
            raise CtlError(f"Nothing was changed. {machine.name} could not {what}: see the lines above")

    def _build(self, build: Build, machine: ClusterMachine) -> None:
        err(f"Building {build.name} on {machine.name}")
        words = ["docker", "build", f"--tag={build.name}", f"--file={build.dockerfile}", *build.options, "-"]
        with tempfile.TemporaryFile() as context:
            Context(build.src, build.dockerfile, build.inline).pack(context)
            context.seek(0)
            # podman's default, the OCI format, has no HEALTHCHECK; docker ignores the variable
            script = f"BUILDAH_FORMAT=docker {shlex.join(words)} && {_NOTE.format(shlex.quote(build.name))}"
            self._run(machine, f"build {build.name}", script, context, None)

    def __call__(self, build: Build, having: Sequence[ClusterMachine], lacking: Sequence[ClusterMachine]) -> None:
        if not having:
            having, lacking = lacking[:1], lacking[1:]
            self._build(build, having[0])
        if not lacking:
            return
        name = shlex.quote(build.name)
        with tempfile.TemporaryFile() as archive:
            self._run(having[0], f"save {build.name}", f"docker save {name} | gzip -1", None, archive)
            for machine in lacking:
                err(f"Copying {build.name} to {machine.name}")
                archive.seek(0)
                self._run(
                    machine, f"load {build.name}", f"docker load >/dev/null && {_NOTE.format(name)}", archive, None
                )
