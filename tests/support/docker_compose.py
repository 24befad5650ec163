# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docker compose for tests: that of Debian 13, unpacked into a cache outside the checkout.

DOCKER_COMPOSE names a folder with another C(docker-compose) to run the tests with.
"""

import os
from pathlib import Path

from support import debian


def folder() -> Path:
    """The folder of the program C(docker-compose). Raises OSError when it cannot be had."""
    if other := os.environ.get("DOCKER_COMPOSE"):
        return Path(other)
    return (debian.unpack("docker-compose", suite="trixie") / "usr/bin/docker-compose").resolve().parent


def path() -> str:
    """A value for PATH in which that program comes first."""
    return f"{folder()}{os.pathsep}{os.environ['PATH']}"
