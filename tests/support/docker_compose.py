# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker compose for tests: that of Debian 13, unpacked into a cache outside the checkout.

DOCKER_COMPOSE names a folder with another C(docker-compose) to run the tests with.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from pathlib import Path

DEBIAN = Path(__file__).resolve().parents[2] / "findings/debian.bash"
FOLDER = Path(os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache"))) / "flotilla/docker-compose-trixie"


def folder() -> Path:
    """The folder of the program C(docker-compose). Raises OSError when it cannot be had."""
    if other := os.environ.get("DOCKER_COMPOSE"):
        return Path(other)
    program = FOLDER / "docker-compose"
    if not program.exists():
        FOLDER.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=FOLDER.parent) as place:
            command = ["bash", "-ec", f". {DEBIAN}; debian13 docker-compose"]
            done = subprocess.run(command, cwd=place, capture_output=True, text=True, timeout=600, check=False)
            if done.returncode:
                raise OSError(f"docker compose for tests cannot be had: {done.stderr.strip()[-300:]}")
            Path(place, "programs/usr/bin/docker-compose").resolve().rename(program)
    return FOLDER
