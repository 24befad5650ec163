# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A folder with a compose file, and the command ``flotilla`` in it, for a cluster of local hosts."""

import json
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from support import docker_compose
from support.lab import PROGRAMS, Lab


class Project:
    """:arg name: of the application"""

    def __init__(self, lab: Lab, folder: Path, name: str = "shop") -> None:
        self.lab, self.folder, self.name = lab, folder, name
        self.program = PROGRAMS / "flotilla"
        folder.mkdir(exist_ok=True)

    def write(self, files: Mapping[str, str | bytes]) -> None:
        for name, content in files.items():
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).write_bytes(content.encode() if isinstance(content, str) else content)

    def start(self, *words: str, **pipes: Any) -> subprocess.Popen[Any]:
        """Start the command, with the arguments of ``Popen``."""
        cluster = {"PATH": docker_compose.path(), "FLEETCTL_CLUSTER": str(self.lab.folder / "pki/fleetctl.conf")}
        command = [str(self.program), "-p", self.name, *words]
        return subprocess.Popen(command, cwd=self.folder, env={**os.environ, **cluster}, **pipes)

    def flotilla(self, *words: str, fails: bool | None = False) -> str:
        """Run the command and return its output; it may succeed or fail if ``fails`` is None."""
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with self.start(*words, **pipes, text=True) as process:
            try:
                said = str(process.communicate(timeout=600)[0])
            finally:
                process.kill()
        assert fails in (None, bool(process.returncode)), said
        return said

    def remove(self) -> None:
        """Leave nothing for the next test, also after a ``down``: no volume, and no history to be compared with."""
        said = self.flotilla("down", "--volumes", "--yes", fails=None)
        assert f"\n{self.name} is removed." in f"\n{said}" or f"has no application {self.name}" in said, said

    def up(self, *words: str, fails: bool = False, **services: Any) -> str:
        if services:
            self.write({"compose.yaml": json.dumps({"services": services})})
        # with --wait a test follows the watch all the same
        return self.flotilla("up", "-d", *(words or ["--monitor=0"]), fails=fails)
