# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla logs``."""

from __future__ import annotations

import sys
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from functools import lru_cache

from ...client.logs import read_logs
from ...client.session import err
from ...messages.errors import UnreachableError, UsageError
from ...messages.logs import TAIL_MAX, Line, LogQuery
from ..fleetctl.times import parse_time
from .context import Context

#: Seconds after which a followed log that has broken off is asked for again, and for which that is tried.
RETRY, PATIENCE = 1.0, 300.0


@lru_cache(4)
def _format_second(second: int) -> tuple[str, str]:
    local = time.localtime(second)
    zone = time.strftime("%z", local)
    return time.strftime("%Y-%m-%dT%H:%M:%S", local), f"{zone[:3]}:{zone[3:]}"


def format_time(moment: int) -> str:
    """Return microseconds since the epoch as RFC 3339, in the local time zone."""
    second, zone = _format_second(moment // 10**6)
    return f"{second}.{moment % 10**6:06d}{zone}"


class Printer:
    """Writes lines as docker compose does: ``web-1  | text``."""

    def __init__(self, with_prefix: bool, with_time: bool) -> None:
        self._with_prefix, self._with_time = with_prefix, with_time
        self._width = 0

    def write(self, lines: Sequence[Line]) -> None:
        names = {key: "-".join(filter(None, key)) for key in {(line[1], line[2]) for line in lines}}
        self._width = max([self._width, *map(len, names.values())])
        prefixes = {key: f"{name:<{self._width}}  | " * self._with_prefix for key, name in names.items()}
        sys.stdout.write(
            "".join(
                f"{prefixes[service, replica]}{f'{format_time(moment)} ' if self._with_time else ''}{text}\n"
                for moment, service, replica, text in lines
            )
        )
        sys.stdout.flush()


def keep_tails(batches: Iterable[Sequence[Line]], count: int) -> list[Line]:
    """Return the last ``count`` lines of each service, in their order."""
    tails: dict[str, deque[tuple[int, Line]]] = {}
    for number, line in enumerate(line for batch in batches for line in batch):
        tails.setdefault(line[1], deque(maxlen=count)).append((number, line))
    return [line for _number, line in sorted(one for tail in tails.values() for one in tail)]


def _read_query(context: Context) -> LogQuery:
    given, now = context.arguments, datetime.now()
    # who asks for a period or a pattern means all of it
    tail = given.tail or ("all" if given.since or given.until or given.grep else "100")
    if tail != "all" and not (tail.isascii() and tail.isdigit() and len(tail) < 10):
        raise UsageError(f"--tail is {tail!r}: give a number of lines, or all")
    times = (("--since", given.since), ("--until", given.until))
    since, until = (parse_time(flag, text, now) * 10**6 if text else 0 for flag, text in times)
    if until and given.follow:
        raise UsageError("--until and --follow cannot be used together")
    if 0 < until < since:
        raise UsageError("--since is later than --until")
    if given.follow and tail != "all" and int(tail) > TAIL_MAX:
        raise UsageError(f"--tail is {tail}: with --follow give at most {TAIL_MAX}, or all")
    return LogQuery(given.services, since, until, None if tail == "all" else int(tail), given.grep, given.follow)


def _follow(context: Context, query: LogQuery) -> Iterator[Sequence[Line]]:
    """Yield lines for ever, also while fleetd restarts. Returns only if no machine takes the query."""
    heard, seen, is_told = 0.0, 0, False
    begun = time.time_ns() // 1000
    while True:
        try:
            for lines in read_logs(context.session.client, context.name, query, lambda text: err(f"warning: {text}")):
                heard, seen, is_told = time.monotonic(), max(seen, lines[-1][0] if lines else 0), False
                yield lines
            return
        except UnreachableError as error:
            if not heard or time.monotonic() > heard + PATIENCE:
                raise
            if not is_told:
                err(f"{error} (trying again)")
        query, is_told = query._replace(since=(seen or begun) + 1, tail=None), True
        time.sleep(RETRY)
        context.session.mend()


def logs_command(context: Context) -> int:
    query, problems = _read_query(context), list[str]()
    printer = Printer(not context.arguments.no_log_prefix, context.arguments.timestamps)
    batches: Iterable[Sequence[Line]]
    if query.follow:
        batches = _follow(context, query)
    elif query.tail and query.tail > TAIL_MAX:
        everything = read_logs(context.session.client, context.name, query._replace(tail=None), problems.append)
        batches = [keep_tails(everything, query.tail)]
    else:
        batches = read_logs(context.session.client, context.name, query, problems.append)
    for lines in batches:
        printer.write(lines)
    for text in problems:
        err(text)
    return int(query.follow or bool(problems))
