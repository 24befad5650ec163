# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where the container engine answers, and which one it is."""

from __future__ import annotations

import os

SOCKET = "/run/docker.sock"


def is_podman() -> bool:
    """Whether podman answers at docker's socket."""
    return "podman" in os.path.realpath(SOCKET)
