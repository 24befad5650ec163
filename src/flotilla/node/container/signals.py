# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Stops a container whose engine does not answer. It would run on beside its replacement on another machine."""

from __future__ import annotations

import contextlib
import json
import os
import select
import signal
from collections.abc import Iterator

from . import network

LEASES = "/run/flotilla-network/leases.json"


def _number(name: str) -> int:
    return int(name) if name.isdigit() else getattr(signal, f"SIG{name.upper().removeprefix('SIG')}", signal.SIGTERM)


def _as_saved(name: str) -> Iterator[tuple[int, str]]:
    """Yield the processes that the supervisor has noted last, for when that does not answer either."""
    with contextlib.suppress(OSError, ValueError), open(LEASES, "rb") as file:  # then nothing is known
        for lease in json.load(file).get("leases", ()):
            # it has ended, or was never started
            with contextlib.suppress(OSError, KeyError), open(f"/proc/{lease['pid']}/cgroup") as groups:
                if lease["names"][0] == name.lower() and lease["container"] in groups.read():
                    yield lease["pid"], lease.get("stop_signal", "")


def stop(name: str, grace: float) -> None:
    """Send the stop signal to the containers of a name, and SIGKILL after so many seconds; wait for their end."""
    for pid, stop_signal in network.processes(name) or _as_saved(name):
        with contextlib.suppress(ProcessLookupError):  # it has ended
            process = os.pidfd_open(pid)
            signal.pidfd_send_signal(process, _number(stop_signal))
            if not select.select([process], [], [], grace)[0]:
                signal.pidfd_send_signal(process, signal.SIGKILL)
                select.select([process], [], [])
