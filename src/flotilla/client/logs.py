# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads the logs of an application from ``GET /applications/NAME/logs``."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing

from ..common.unit.api import PREFIX
from ..messages.errors import UnreachableError
from ..messages.logs import Line, LogQuery
from .api import STREAM_TIMEOUT, Client


def read_logs(
    client: Client, application: str, query: LogQuery, on_problem: Callable[[str], None]
) -> Iterator[Sequence[Line]]:
    """Yield lines in order of time. Raises UnreachableError if the answer breaks off, and CtlError for a refusal."""
    path = f"{PREFIX}/applications/{application}/logs?{query.to_query()}"
    with closing(client.open_lines(path, STREAM_TIMEOUT)) as stream:
        for text in stream.lines():
            record = json.loads(text) if text else {}
            if "end" in record:
                return
            if "problem" in record:
                on_problem(record["problem"])
            yield record.get("lines", ())
    raise UnreachableError("the connection to the cluster has broken before the end of the logs")
