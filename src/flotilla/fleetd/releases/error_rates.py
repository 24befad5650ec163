# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judges whether a release answers with more errors than the one before it. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ...messages.overview import SLOT_SECONDS, Answers
from ...messages.releases import ROLLED_BACK, Application, ReleaseStatus

#: Errors below which nothing is concluded.
ERRORS_LEAST = 10
#: Seconds over which they have to come. A cold start, and the requests that try a release's addresses, are over sooner.
SPAN_SECONDS = 9.0
#: By how much the share has to be higher: in points, as a factor, and in standard errors.
POINTS, FACTOR, DEVIATIONS = 0.05, 2.0, 4.0
#: Requests to the old release that are compared, where it has had as many within a day; and the fewest that tell much.
BASELINE, BASELINE_LEAST = 2000, 20
#: Seconds before a release in which the old one may have begun to fail, and in which the new one still has to.
LAST_SECONDS = 15.0
#: Seconds that a sample reaches back, and the age from which the answers are points of the day.
_SAMPLE, _RECENT = 6.0, 3 * SLOT_SECONDS


class Share(NamedTuple):
    """How many requests there were, and how many of them got a status from 500."""

    requests: int = 0
    errors: int = 0

    @classmethod
    def of(cls, answers: Iterable[Answers]) -> Share:
        return cls(*(sum(column) for column in list(zip(*answers, strict=True))[1:]))

    @property
    def rate(self) -> float:
        return self.errors / (self.requests or 1)

    def __str__(self) -> str:
        return f"{self.errors} of {self.requests} requests"


def list_old_answers(answers: Iterable[Answers], history: Application, new: ReleaseStatus, now: float) -> list[Answers]:
    """Return the answers of the time before a release, the newest first, without those of releases that failed."""
    failed = [(one.created, one.ended + _SAMPLE) for one in history.releases if one.state == ROLLED_BACK]

    def is_old(one: Answers) -> bool:
        end = now - one.age
        start = end - (SLOT_SECONDS if one.age > _RECENT else 0)
        return end <= new.created and not any(start <= until and since <= end for since, until in failed)

    return sorted(filter(is_old, answers))


def _is_clearly_above(new: Share, old: Share) -> bool:
    if old.requests < BASELINE_LEAST:  # then only a release that fails for most is worse for sure
        return new.rate >= 0.5 and old.rate <= 0.25
    both = (new.errors + old.errors) / (new.requests + old.requests)
    deviation = math.sqrt(both * (1 - both) * (1 / new.requests + 1 / old.requests))
    return new.rate >= max(old.rate + POINTS, old.rate * FACTOR, old.rate + DEVIATIONS * deviation)


def find_rise(new: Sequence[Answers], old: Sequence[Answers]) -> tuple[Share, Share] | None:
    """Return the shares of the new release and of the old one if the first is clearly higher, and still is.

    :param new: the answers since all its replicas are up
    :param old: as :func:`list_old_answers` gives them
    """
    ages, whole = [one.age for one in new if one.errors], Share.of(new)
    if whole.errors < ERRORS_LEAST or max(ages) - min(ages) < SPAN_SECONDS:
        return None
    count, requests = 0, 0
    while count < len(old) and requests < BASELINE:
        count, requests = count + 1, requests + old[count].requests
    usual, last = Share.of(old[:count]), Share.of(one for one in old if one.age <= old[0].age + LAST_SECONDS)
    # what both need, such as a database, may have failed just before
    has_begun_before = last.errors >= 3 and last.rate * FACTOR > whole.rate
    still = Share.of(one for one in new if one.age <= LAST_SECONDS)
    goes_on = still.rate >= usual.rate + POINTS
    return (whole, usual) if goes_on and not has_begun_before and _is_clearly_above(whole, usual) else None
