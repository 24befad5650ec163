# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which units would be better off on another machine; nothing moves by itself."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from .host import Host, group_of
from .placement import Placement
from .scheduler_input import SchedulerInput


@dataclass(frozen=True)
class Move:
    """A unit that would be better off on another machine."""

    name: str
    source: str
    target: str


def rebalance(given: SchedulerInput, most: int) -> tuple[Move, ...]:
    """At most ``most`` moves that even out the number of units on machines, each to a machine where the unit fits.

    A unit takes with it what follows it. A move is worth its stop only when the machines differ by more units than go.
    Units that stick, that have data, that follow others or are beside those of their affinity, and one-shot units that
    ran are left where they are.
    """
    planner = Placement(given)
    planner.keep_what_may_stay()
    planner.spread_globals()
    moves: dict[str, Move] = {}
    while len(moves) < most:
        best = _best_move(planner, moves)
        if best is None:
            break
        move, units = best
        moves[move.name] = move
        for name in units:
            planner.hosts[move.source].remove(name)
            planner.put(name, move.target)
    return tuple(moves.values())


def _load(host: Host) -> tuple[int, int, str]:
    """Of machines with as many units, the one with more replicas of one service counts as fuller."""
    return len(host.holds), max(host.groups.values(), default=0), host.machine.id


def _best_move(planner: Placement, moved: Collection[str]) -> tuple[Move, list[str]] | None:
    """The next one, with all units that go; replicas first that share a machine with others of their service."""
    order = sorted(planner.hosts.values(), key=_load)
    for source in reversed(order):
        if len(source.holds) - len(order[0].holds) < 2:
            break
        here = [name for name in source.holds if name in planner.placed and name not in moved]
        for name in sorted(here, key=lambda name: (-source.groups[group_of(name)], name)):
            needs = source.holds[name]
            is_tied = needs.peers or source.affinities.get(needs.affinity, 0) > 1
            units = [] if is_tied else _with_followers(planner, source, name)
            for target in order if units else ():
                if len(source.holds) - len(target.holds) <= len(units):
                    break
                if not planner.refusal(name, needs, target) and all(_fits(source, target, one) for one in units):
                    return Move(name, source.machine.id, target.machine.id), units
    return None


def _with_followers(planner: Placement, host: Host, name: str) -> list[str]:
    """The unit and all that have to be beside it; [] when one of them cannot leave."""
    units = [name]
    for leader in units:
        units += [other for other, needs in host.holds.items() if leader in needs.peers and other not in units]
    return units if all(one in planner.placed and not host.holds[one].returns for one in units) else []


def _fits(source: Host, target: Host, name: str) -> bool:
    needs = source.holds[name]
    return not (target.unfit(needs) or target.conflict(name, needs) or target.no_room(name, needs))
