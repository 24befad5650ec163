# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""restic's own server on this machine, which outlives every host."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from support import go_programs
from support.lab import Lab
from support.restic_repository import create_repository
from support.wait import wait

PORT, PASSWORD = 8000, "first-word"


@dataclass(frozen=True)
class Server:
    """``folder`` has a repository for each application, and ``settings`` are the keys of ``backup`` for it."""

    folder: Path
    settings: dict[str, str]


@contextlib.contextmanager
def serve_backups(lab: Lab, folder: Path) -> Iterator[Server]:
    program = go_programs.build("github.com/restic/rest-server", "0.14.0", ["rest-server"]) / "rest-server"
    command = [str(program), "--no-auth", f"--path={folder}", f"--listen={lab.gateway}:{PORT}"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait("the backup server", 60, lambda: not socket.create_connection((lab.gateway, PORT)).close())
            # midnight must not bring a backup that no test has asked for
            yield Server(
                folder, {"target": f"rest:http://{lab.gateway}:{PORT}", "password": PASSWORD, "times": "*-02-29"}
            )
        finally:
            process.terminate()


@pytest.fixture
def server(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A server that has an empty repository for the application shop."""
    with serve_backups(lab, tmp_path_factory.mktemp("repositories")) as made:
        create_repository(made.folder / "shop", PASSWORD)
        yield made
