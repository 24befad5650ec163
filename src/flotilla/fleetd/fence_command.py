# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``fleetd --fence``: stop units with ``OnPartition=stop`` in place of a fleetd that hangs or cannot start.

It imports no library and little else: another machine starts those units within seconds.
"""

from __future__ import annotations

import logging
import subprocess
import sys
import time
from collections.abc import Collection, Sequence
from typing import Any

from ..common.unit.name import name_timer
from ..runtime.clock import now, promised_until, trusted_until
from ..runtime.state_files import StateFiles
from ..store.model import LAUNCHED, LOADED
from .host.supervisor_fence import skip_draining

log = logging.getLogger(__name__)

LATER = "later"
"""Instead of a service's result, when :func:`fence_later` asks."""


def run(state_files: StateFiles, service_result: str, grace: float, command: Sequence[str]) -> None:
    """Fence now, and have systemd run this ``command`` again for what may run a while yet. ``grace`` is in seconds."""
    deadline, promised, moment = trusted_until(state_files), promised_until(state_files), now()
    if must_fence(service_result, deadline, moment):
        spared = {unit: end for unit, end in promised.items() if not must_fence(service_result, end, moment)}
        if spared:
            fence_later(min(spared.values()) - moment, command)
        fence(state_files, grace, spared)
    elif service_result not in ("", "success", LATER):
        fence_later(deadline - moment, command)


def make_command(config: str) -> list[str]:
    """Return the command line of ``fleetd --fence``."""
    return [sys.argv[0], "-config", config, "--fence"]


def must_fence(service_result: str, deadline: float, moment: float) -> bool:
    """Whether a fleetd that ended this way leaves its ``OnPartition=stop`` units to nobody.

    ``deadline`` is until when its lease or a promise surely lasted and ``moment`` is now, both in seconds since boot.
    One that ended otherwise than by its watchdog is started again at once and looks after its units itself, unless it
    cannot start: :func:`fence_later`.
    """
    if service_result in ("", "success"):
        return False
    return service_result == "watchdog" or deadline <= moment


def fence_later(seconds: float, command: Sequence[str]) -> None:
    """Have systemd decide again when the lease is over: the fleetd that is started now may hang before it is ready."""
    # no timer, which each daemon-reload would start anew (findings/systemd-timer-reload.sh)
    delayed = ["sh", "-c", f'sleep {max(seconds, 0.1):.1f} && exec "$@"', "sh", *command]
    subprocess.run(
        ["systemd-run", "--quiet", "--collect", f"--setenv=SERVICE_RESULT={LATER}", "--", *delayed],
        check=False,
        timeout=10,
    )


def _service_of(record: dict[str, Any]) -> str:
    """What systemd calls the unit of a record."""
    return str([*record.get("services", ()), record.get("name")][0])


def _must_stop(record: dict[str, Any]) -> bool:
    """Whether the unit of a record is fenced and may be running: a scheduled job runs while it is only loaded."""
    return record.get("fenced") is True and (record.get("job") == LAUNCHED or record.get("is_job") is True)


def fence(state_files: StateFiles, grace: float, spared: Collection[str] = ()) -> None:
    """Stop what must not run beside a copy elsewhere: fleetd hangs, and nobody else on this machine will do it.

    What does not stop within half of the ``grace`` (seconds) is killed. The ``spared`` units are left alone.
    """
    records = {name: state_files.read(name) for name in state_files.names("unit-")}
    fenced = {name: r for name, r in records.items() if _must_stop(r) and r.get("name") not in spared}
    units = set(map(_service_of, fenced.values()))
    stops = {}
    for record_name, record in fenced.items():
        unit = _service_of(record)
        log.warning("stopping %s, because fleetd does not look after it", unit)
        skip_draining(unit)
        # the timer first, or it could start the job again
        timers = units & {name_timer(unit)} if record.get("is_job") else ()
        stops[record_name] = subprocess.Popen(["systemctl", "stop", "--", *timers, unit])
    end = time.monotonic() + grace / 2
    if units:  # so that no stop waits for that of another unit, as in agent/fencing.py
        hurry = ["systemctl", "--job-mode=ignore-dependencies", "stop", "--no-block", "--", *sorted(units)]
        subprocess.run(hurry, check=False)
    for record_name, process in stops.items():
        unit = _service_of(fenced[record_name])
        try:
            process.wait(max(0.0, end - time.monotonic()))
        except subprocess.TimeoutExpired:
            log.warning("%s does not stop, killing it", unit)
            subprocess.run(["systemctl", "kill", "-s", "KILL", "--", unit], check=False, timeout=grace / 2)
            process.wait(grace / 2)
        state_files.write(record_name, {**fenced[record_name], "job": LOADED})
