# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Asks this machine's network service for its report."""

from __future__ import annotations

import asyncio
import json

from ..common import codec
from ..common.network import CONTROL_SOCKET, NetworkReport

SECONDS = 30.0
_LINE_MAX = 2**24


async def report(path: str = CONTROL_SOCKET) -> NetworkReport:
    """Return the report once the service has applied what etcd holds now; if it does not answer, that is its error."""
    try:
        async with asyncio.timeout(SECONDS):
            reader, writer = await asyncio.open_unix_connection(path, limit=_LINE_MAX)
            try:
                writer.write(b'{"action": "report"}\n')
                return codec.decode(NetworkReport, json.loads(await reader.readline()))
            finally:
                writer.close()
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", None) or "no answer"
        hint = "see 'journalctl -u flotilla-network' there, or run site.yml"
        return NetworkReport(errors=(f"has no network service that answers ({why}): {hint}",))
