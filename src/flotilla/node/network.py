# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``node await-network SECONDS``: ends with 0 once this machine reaches all others, for role network."""

from __future__ import annotations

import time

from ..client.session import Session
from ..common import codec
from ..common.network import NetworkReport
from ..messages.errors import CtlError, UsageError
from .supervisor import ask

PAUSE = 0.2


def await_network(_session: Session, arguments: list[str]) -> int:
    if len(arguments) != 1 or not arguments[0].isdecimal():
        raise UsageError("give the seconds to wait")
    end = time.monotonic() + int(arguments[0])
    while True:
        try:
            problems = codec.decode(NetworkReport, ask({"action": "report"}, int(arguments[0]) or 1)).problems()
        except OSError as error:
            raise CtlError(str(error)) from None
        if not problems:
            return 0
        if time.monotonic() > end:
            raise CtlError(f"this machine {'; '.join(problems)}")
        time.sleep(PAUSE)
