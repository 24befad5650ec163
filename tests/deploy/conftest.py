# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the tests of compose files share."""

import os
from pathlib import Path

import pytest
from support import docker_compose
from support.compose_files import Files


@pytest.fixture(scope="session")
def program() -> Path:
    return docker_compose.folder()


@pytest.fixture
def files(program: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Files:
    monkeypatch.setenv("PATH", f"{program}:{os.environ['PATH']}")
    monkeypatch.setattr("flotilla.compose.program.find_newer_compose", lambda _path: None)  # no download
    return Files(tmp_path)
