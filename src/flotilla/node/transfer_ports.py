# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hands out the ports at which this machine receives images and volumes."""

from __future__ import annotations

import fcntl
import os
from socket import AF_INET, SOCK_STREAM, socket

from ..common import reserved_ports
from ..common.layout import RUNTIME

STATE = RUNTIME
REPLICA_PORTS = range(reserved_ports.STREAM_PORT + 1, reserved_ports.REPLICA_PORTS[1] + 1)


def next_replica_port() -> int:
    """Return a free port of REPLICA_PORTS. Raises OSError if there is none.

    They are handed out in turn, so that transfers which start at the same time get different ones.
    """
    os.makedirs(STATE, mode=0o755, exist_ok=True)
    with open(f"{STATE}/last-port", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        last = int(file.read() or 0)
        for port in sorted(REPLICA_PORTS, key=lambda one: one <= last):
            probe = socket(AF_INET, SOCK_STREAM)
            try:
                probe.bind(("", port))
            except OSError:
                continue
            finally:
                probe.close()
            file.truncate(0)
            file.write(str(port))
            return port
    raise OSError(
        f"all ports from {REPLICA_PORTS[0]} to {REPLICA_PORTS[-1]} are taken: end the programs that listen there"
    )
