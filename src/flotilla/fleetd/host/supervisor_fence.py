# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells the supervisor of a fence. It is apart from the other requests, as ``fleetd --fence`` must import little."""

from __future__ import annotations

import json
import os
import socket
from contextlib import suppress

from ...common.layout import RUNTIME
from ...common.network import CONTROL_SOCKET


def skip_draining(unit: str) -> None:
    """Have the supervisor stop a fenced unit's containers without waiting for their requests. It never blocks."""
    if os.path.exists(f"{RUNTIME}/replicas/{unit}"):
        # without the supervisor nothing is drained
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as connection:
            connection.connect(CONTROL_SOCKET)
            connection.send(json.dumps({"action": "fence", "unit": unit}).encode() + b"\n")
