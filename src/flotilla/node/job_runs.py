# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``node begin-run``: the condition of a scheduled job's unit."""

from __future__ import annotations

import os
from urllib.parse import urlencode

from ..client.session import Session
from ..common.unit.api import error_message
from ..messages.errors import CtlError, UsageError

#: Seconds for fleetd, which may be restarting, and for etcd.
SECONDS = 60.0


def begin_run(session: Session, arguments: list[str]) -> int:
    """Have fleetd record the run. If that fails systemd skips it, and fleetd makes it up later."""
    if len(arguments) != 1:
        raise UsageError("give the unit of one job")
    query = urlencode({"unit": arguments[0], "invocation": os.environ.get("INVOCATION_ID", "")})
    status, body = session.client.exchange_within("POST", f"/job-runs?{query}", None, SECONDS)
    if status >= 300:
        raise CtlError(f"the run does not begin now: {error_message(body)}")
    return 0
