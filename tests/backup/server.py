# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hosts, and restic's server for their backups."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

from support import go_programs
from support.lab import Lab
from support.restored import restore

PORT = 8000


def url(lab: Lab) -> str:
    return f"rest:http://{lab.gateway}:{PORT}"


@contextlib.contextmanager
def cluster_with_server(folder: Path) -> Iterator[Lab]:
    """Three machines as site.yml makes them. The server runs here, and keeps its data in ``folder``/repositories."""
    program = go_programs.build("github.com/restic/rest-server", "0.14.0", ["rest-server"]) / "rest-server"
    with restore(folder) as lab:
        command = [str(program), "--no-auth", f"--path={folder}/repositories", f"--listen={lab.gateway}:{PORT}"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
            try:
                yield lab
            finally:
                server.terminate()
