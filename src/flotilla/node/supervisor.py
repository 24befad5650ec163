# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks this machine's supervisor."""

from __future__ import annotations

import json
import socket
import time
from typing import Any

from ..common.network import CONTROL_SOCKET

#: Seconds for which it may be away, as while it is upgraded.
PATIENCE = 60.0


def _exchange(request: dict[str, Any], seconds: float) -> dict[str, Any]:
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answers:
        connection.settimeout(seconds)
        connection.connect(CONTROL_SOCKET)
        connection.sendall(json.dumps(request).encode() + b"\n")
        return dict(json.loads(answers.readline()))


def ask(request: dict[str, Any], patience: float = PATIENCE, seconds: float = 0.0) -> dict[str, Any]:
    """Return the supervisor's answer. Raises OSError if it refuses, or is away for ``patience`` seconds.

    :param seconds: that its work may take beyond that
    """
    end = time.monotonic() + patience
    while True:
        try:
            answer = _exchange(request, 1.5 * patience + seconds)
        except (OSError, ValueError) as error:
            if time.monotonic() > end:
                hint = "see 'journalctl -u flotilla-supervisor', or run site.yml"
                raise OSError(f"the machine's supervisor does not answer ({error}): {hint}") from None
            time.sleep(0.2)
            continue
        if "error" in answer:
            raise OSError(answer["error"])
        return answer


def has_engine_fault() -> bool:
    """Whether the engine is known not to answer."""
    try:
        return bool(_exchange({"action": "engine"}, 1.0).get("engine_fault"))
    except (OSError, ValueError):  # the engine itself is asked then
        return False


def create_one_off(encoded: object) -> list[str]:
    """Create the container of an encoded ``OneOff``, and return the command that runs it. Raises OSError."""
    container = ask({"action": "create", "one_off": encoded}, seconds=3600)["container"]
    return ["docker", "start", "--attach", "--interactive", container]
