# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Makes the list of notices of the problems that last. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from .notices import Notice, make_line
from .outbox import name_cause

OVER = 90.0
"""Seconds after which a problem that is not seen any more is over: a fleetd that restarts has no warnings for a while,
and a unit that ends again and again is up in between."""
MOST = 100  # notices in the list: it is one value in etcd
MOST_SHOWN = 5  # at a login
_MORE = Notice("command", "more", "", public=True)  # of that kind, as it is not sent


class Seen(NamedTuple):
    """A problem with the moments (seconds of a clock that never jumps) at which it was seen first and last."""

    notice: Notice
    first: float
    last: float


def recall(notices: Iterable[Notice], told: Mapping[str, str], moment: float, time: float) -> dict[str, Seen]:
    """Return what a process begins with that did not see the problems of these notices itself.

    :param told: the texts by key of what the command has heard of, which may be more than the list has
    """
    unlisted = (
        Notice(key.partition(" ")[0], key.partition(" ")[2], text, since=int(time)) for key, text in told.items()
    )
    return {notice.key: Seen(notice, moment, moment) for notice in (*unlisted, *notices) if notice.key != _MORE.key}


def observe(
    seen: Mapping[str, Seen], problems: Iterable[Notice], moment: float, time: float, away: Iterable[str] = ()
) -> dict[str, Seen]:
    """What is known of problems after another look.

    ``time`` is that of the calendar. Of machines that are ``away`` nobody knows whether their problems are over.
    """
    silent = set(away)
    after = {
        key: one._replace(last=moment) if one.notice.machine in silent else one
        for key, one in seen.items()
        if moment - one.last < OVER or one.notice.machine in silent
    }
    for problem in problems:
        known = after.get(problem.key)
        first, since = (known.first, known.notice.since) if known else (moment, int(time))
        # Of what was told already nobody waits for more: it has no time to last.
        lasts = min(problem.lasts, known.notice.lasts) if known else problem.lasts
        notice = replace(problem, text=make_line(problem.text), since=since, lasts=lasts)
        after[problem.key] = Seen(notice, first, moment)
    # those of jobs come from records, which do not come and go
    return {key: one for key, one in after.items() if one.notice.kind != "job" or one.last == moment}


def due(seen: Mapping[str, Seen], present: Iterable[str] = ()) -> tuple[Notice, ...]:
    """What is to be told, the oldest first. Nobody is asked to do something about machines that are ``present``."""
    back = {f"machine {machine} gone" for machine in present}
    lasting = [one.notice for key, one in seen.items() if one.last - one.first >= one.notice.lasts and key not in back]
    return tuple(sorted(lasting, key=lambda notice: (notice.since, notice.key)))


def shorten(notices: Sequence[Notice]) -> tuple[Notice, ...]:
    """Return the list as it is shown. If it is too long, the causes with the most notices lose some."""
    if len(notices) <= MOST:
        return tuple(notices)
    counts, ranks = Counter[str](), {}
    for notice in notices:
        counts[cause := name_cause(notice.key)] += 1
        ranks[notice.key] = counts[cause]
    shown = set(sorted(ranks, key=ranks.__getitem__)[: MOST - 1])
    more = replace(_MORE, text=f"and {len(notices) - len(shown)} more", since=notices[-1].since)
    return (*(notice for notice in notices if notice.key in shown), more)


def login_text(notices: Sequence[Notice]) -> str:
    """What a machine shows at a login; "" when there is nothing to do."""
    if not notices:
        return ""
    lines = ["This cluster needs attention (fleetctl notices):"]
    lines += [f"* {notice.text}" for notice in notices[:MOST_SHOWN]]
    if len(notices) > MOST_SHOWN:
        lines.append(f"* and {len(notices) - MOST_SHOWN} more")
    return "\n".join(lines) + "\n"
