# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Connects broken streams again while etcd cannot end their logs, so that commits do not stall until it is back.

Each of the two machines goes by the call that has begun the stream. ``fleetd/data/log_rule.py`` has the rule.
"""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from ..common import codec
from ..messages import data_calls as calls
from ..messages.commit_logs import RECEIVED, SERVED
from ..messages.errors import CtlError
from . import log_tasks, received_logs

#: Seconds between two tries.
_PAUSE = 0.5


def _try(file: Path) -> None:
    """Raises the error of the last database that has one: one that is down holds up no other."""
    record = json.loads(file.read_bytes())
    if file.name == RECEIVED:
        received_logs.receive_again(codec.decode(calls.ReceiveLog, record))
        return
    served, failure = codec.decode(log_tasks.Served, record), None
    for server in served.call.servers:
        try:
            log_tasks.serve_again(served, server)
        except (CtlError, OSError) as error:
            failure = error
    if failure:
        raise failure


def _keep_trying(end: float, file: Path) -> str:
    """Return why the last try has failed, or ""."""
    failure = ""
    while time.monotonic() < end and file.exists():
        try:
            _try(file)
            failure = ""
        except (CtlError, OSError, ValueError) as error:
            failure = str(error)
        time.sleep(_PAUSE)
    return failure


def resume(call: calls.ResumeLogs) -> None:
    """Raises CtlError for the streams that are still broken at the end."""
    files = [file for name in (SERVED, RECEIVED) for file in received_logs.STATE.glob(f"*/{name}")]
    with ThreadPoolExecutor(len(files) or 1) as threads:
        failures = list(filter(None, threads.map(partial(_keep_trying, time.monotonic() + call.patience), files)))
    if failures:
        raise CtlError("; ".join(failures))
