# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rule by which a unit with a standby runs on without etcd, and never twice. Pure: all times are arguments.

The *holder* is the machine that runs the unit, and its *promiser* the machine with the standby copy.

1. The holder names each unit's promiser in etcd, while it is present, before it relies on it. Before it names another
   one or none, it gives up what the earlier one has promised.
2. The unit runs while its machine has its lease or a promise. A promise counts from before it was asked for, and only
   if it arrives while the unit may still run. So it prolongs, and never revives.
3. The promiser notes each promise before it gives it, and keeps it for longer than the holder counts on it. Without
   its notes, as after a reboot, it assumes that it has just given one.
4. Nothing that a missing holder has named is started or restored elsewhere until its promiser has said that the last
   promise is over, and the fence's grace has passed since that and since the lease. A missing promiser says nothing.

When the promiser says so, the holder has neither lease nor promise, so by 2 it has begun to stop for good. By 1 the
leader has asked the right machine, wherever the standby is by then. Whether a promise is given at all
(:func:`is_willing`) decides only how soon a failover comes.

Times are seconds on the clock of leases, which counts a suspend. No time of one machine is compared with another's.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from ...store.promises import Promiser

#: For so long the holder counts on a promise, which is enough for a restart of either fleetd.
PROMISE_SECONDS = 8.0
#: For so long the promiser keeps it, so its clock may be a quarter faster than the holder's.
KEPT_SECONDS = 1.25 * PROMISE_SECONDS
#: So long a machine that is alive may need to register again, when etcd has ended its lease.
RETURN_SECONDS = 8.0
#: The parts of a lease's time that are left when the promiser begins to promise, and when the holder begins to ask.
_WILLING_BELOW, _ASKING_BELOW = 0.7, 0.5


@dataclass(frozen=True)
class Held:
    """What a holder relies on, by unit: its promiser, and until when that has promised."""

    promisers: Mapping[str, Promiser] = field(default_factory=dict)
    until: Mapping[str, float] = field(default_factory=dict)

    def covers(self, unit: str, now: float) -> bool:
        """Whether a unit may run without the machine's lease."""
        return now < self.until.get(unit, -math.inf)

    def list_running(self, lease_end: float, now: float) -> dict[str, Promiser]:
        """Return the promisers of the units that may still run, by lease or promise."""
        return {
            unit: promiser for unit, promiser in self.promisers.items() if now < lease_end or self.covers(unit, now)
        }

    def narrow(self, wanted: Mapping[str, Promiser]) -> Held:
        """Return what may be relied on while etcd is told of the ``wanted`` promisers, whether or not that works."""
        kept = {unit: promiser for unit, promiser in self.promisers.items() if wanted.get(unit) == promiser}
        return Held(kept, {unit: end for unit, end in self.until.items() if unit in kept})

    def prolong(self, promised: Collection[Promiser], asked: float, lease_end: float, now: float) -> Held:
        """Return it with promises that were asked for at ``asked``, and have arrived ``now``."""
        units = (unit for unit, promiser in self.list_running(lease_end, now).items() if promiser in promised)
        ends = {unit: max(asked + PROMISE_SECONDS, self.until.get(unit, -math.inf)) for unit in units}
        return replace(self, until={**self.until, **ends})


@dataclass(frozen=True)
class Given:
    """Until when a promiser keeps its promises: for all applications, and beyond that for each one."""

    for_all: float
    until: Mapping[str, float] = field(default_factory=dict)

    def give(self, applications: Iterable[str], now: float) -> Given:
        return replace(self, until={**self.until, **dict.fromkeys(applications, now + KEPT_SECONDS)})

    def count_left(self, application: str, now: float) -> float:
        """Return the seconds for which the last promise still holds; less than 0 for one that is over."""
        return max(self.for_all, self.until.get(application, -math.inf)) - now


def recall(noted: Given | None, now: float) -> Given:
    """Return what a fleetd that starts has to keep."""
    return noted or Given(now + KEPT_SECONDS)


def count_until_asking(lease_left: float, ttl: float) -> float:
    """Return the seconds until a holder asks for promises, unless its lease is renewed; 0 or less: it does."""
    return lease_left - _ASKING_BELOW * ttl


def is_willing(lease_left: float, ttl: float, since_lapse: float) -> bool:
    """Whether a machine promises: it misses etcd too, or has until a moment ago. With a quorum it takes over instead.

    :param since_lapse: seconds since it was last asked while its own lease had run out
    """
    return lease_left < _WILLING_BELOW * ttl or since_lapse < RETURN_SECONDS


def find_stop_time(left: float, grace: float, now: float) -> float:
    """Return by when a missing holder has stopped, given its promiser's answer; infinity if it has to be asked again.

    :param left: what :meth:`Given.count_left` was at some moment after the holder went missing, and before ``now``
    """
    return math.inf if left > 0 else now + left + grace
