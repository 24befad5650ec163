# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A database that runs on promises never has a second writer, in generated histories; under a broken rule it has.

All decisions are those of ``fleetd/cluster/promise_rule.py``. The leader takes the data over in the first moment
in which the rule lets it, which stands for a failover to any standby, a restore, and a start with new volumes.
"""

import math
import random
from collections.abc import Iterator
from dataclasses import replace

import pytest
from support.seed import HISTORIES, SEED

from flotilla.fleetd.cluster import promise_rule as rule
from flotilla.store.promises import Promiser

TTL, TICK, UNIT, SHOP = 5.0, 0.25, "db.service", "shop"


class TwoWritersError(AssertionError):
    """Its text is the history."""


class Machine:
    """Has a clock with its own speed and beginning. ``lease_end`` is on that clock, and ends the lease in etcd too."""

    def __init__(self, name: str, dice: random.Random) -> None:
        self.name, self.speed, self.now = name, dice.choice([0.9, 1.0, 1.1]), dice.uniform(0, 1000)
        self.has_quorum, self.is_paused, self.lease_end = True, False, self.now + TTL
        self.given, self.lapsed_at = rule.recall(None, self.now), -math.inf

    @property
    def is_present(self) -> bool:
        return self.now < self.lease_end

    @property
    def reaches_etcd(self) -> bool:
        return self.has_quorum and not self.is_paused

    def restart(self) -> None:
        self.given, self.lapsed_at, self.is_paused = rule.recall(self.given, self.now), -math.inf, False

    def reboot(self) -> None:
        self.now, self.lease_end, self.given = 0.0, -math.inf, None
        self.restart()

    def promise(self) -> bool:
        self.lapsed_at = self.lapsed_at if self.is_present else self.now
        if is_willing := rule.is_willing(self.lease_end - self.now, TTL, self.now - self.lapsed_at):
            self.given = self.given.give([SHOP], self.now)
        return is_willing


class History:
    def __init__(self, seed: str) -> None:
        self.dice = dice = random.Random(seed)
        self.home, *self.standbys = self.machines = [Machine(name, dice) for name in ("home", "first", "second")]
        self.grace, self.time = dice.choice([0.5, 0.5, 10.0]), 0.0
        self.log = [f"seed {seed}, grace {self.grace}, speeds {[machine.speed for machine in self.machines]}"]
        self.standby = self.standbys[0]
        """The one that the leader has chosen."""
        self.named: Machine | None = None
        """The one in the holder's record."""
        self.held, self.is_fenced, self.is_off = rule.Held(), False, False
        self.requests: list[tuple[float, Machine, float]] = []
        self.answers: list[tuple[float, Machine, float]] = []
        """On their way: when they arrive, the promiser, and when the holder has asked."""
        self.delay_there = self.delay_back = 0.0
        self.loses_confirmations = False
        self.lost_at = self.stop_time = self.taken_at = math.inf
        self.writes_until, self.has_run_on_promise = 0.0, False

    def disturb(self) -> str:
        dice = self.dice
        machine = dice.choice([self.home, self.named or self.standby, self.named or self.standby, *self.standbys])
        weights = {"no quorum": 4, "quorum": 5, "blip": 1, "cut": 1, "link": 3, "standby": 2, "etcd's answers": 1}
        weights |= {"pause": 1, "restart": 2, "reboot": 2, "leader": 1}
        match event := dice.choices([*weights], [*weights.values()])[0]:
            case "no quorum":
                self.home.has_quorum = self.standbys[0].has_quorum = self.standbys[1].has_quorum = False
            case "quorum" | "cut":
                machine.has_quorum = event == "quorum"
            case "blip":  # the holder has etcd for just long enough to hear of another standby
                self.standby, self.home.has_quorum = dice.choice(self.standbys), True
                self.standby.has_quorum = True
                self.tick()
                self.home.has_quorum = False
            case "link":
                self.delay_there, self.delay_back = dice.choices([0.0, 3.0, 6.0, math.inf], [4, 1, 1, 1], k=2)
                return f"requests take {self.delay_there} s, and answers {self.delay_back} s"
            case "standby":
                machine = self.standby = dice.choice(self.standbys)
            case "etcd's answers":
                self.loses_confirmations = not self.loses_confirmations
            case "pause":
                machine.is_paused = not machine.is_paused
            case "restart" | "reboot":
                self.restart(machine, is_reboot=event == "reboot")
            case "leader":
                self.lost_at = self.stop_time = math.inf
        return f"{event}: {machine.name}"

    def restart(self, machine: Machine, is_reboot: bool) -> None:
        machine.reboot() if is_reboot else machine.restart()
        if machine is self.home:  # its requests still arrive, but nobody takes the answers
            self.requests, self.answers = [(at, other, -math.inf) for at, other, _asked in self.requests], []
        if machine is self.home and is_reboot:
            self.held, self.is_fenced = rule.Held(), True

    def tick(self) -> None:
        self.time += TICK
        for machine in self.machines:
            machine.now += TICK * machine.speed
        home = self.home
        self.is_fenced |= not home.is_present
        self.pass_messages()
        for machine in self.machines:
            if machine.reaches_etcd:
                machine.lease_end = machine.now + TTL
        if home.reaches_etcd:
            self.is_fenced, self.is_off = False, self.taken_at < math.inf  # it has read its assignments
            self.name_promiser()
        if not self.is_off and (not self.is_fenced or self.held.covers(UNIT, home.now)):
            self.writes_until = self.time + self.grace / 2  # when the fence would kill it
            self.has_run_on_promise |= self.is_fenced
        self.lead()
        if self.writes_until > self.taken_at:
            raise TwoWritersError("\n".join([*self.log, f"{self.time}: the data were taken over at {self.taken_at}"]))

    def name_promiser(self) -> None:
        wanted = {UNIT: Promiser(SHOP, self.standby.name)} if self.standby.is_present else {}
        self.held = self.held.narrow(wanted)
        self.named = self.standby if wanted else None
        if not self.loses_confirmations:
            self.held = replace(self.held, promisers=wanted)

    def pass_messages(self) -> None:
        home = self.home
        lease_end = -math.inf if self.is_fenced else home.lease_end
        if not home.is_paused and rule.count_until_asking(lease_end - home.now, TTL) <= 0:
            asked = {promiser.machine for promiser in self.held.list_running(lease_end, home.now).values()}
            self.requests += [(self.time + self.delay_there, to, home.now) for to in self.standbys if to.name in asked]
        for request in [one for one in self.requests if one[0] <= self.time and not one[1].is_paused]:
            self.requests.remove(request)
            if request[1].promise() and request[2] > -math.inf:
                self.answers.append((self.time + self.delay_back, *request[1:]))
        for answer in [one for one in self.answers if one[0] <= self.time and not home.is_paused]:
            self.answers.remove(answer)
            self.held = self.held.prolong([Promiser(SHOP, answer[1].name)], answer[2], lease_end, home.now)

    def lead(self) -> None:
        """The leader always has a quorum, which is the worst case."""
        if self.home.is_present:
            self.lost_at = self.stop_time = math.inf
            return
        self.lost_at = min(self.lost_at, self.time)
        if self.named and self.named.reaches_etcd and self.stop_time == math.inf:
            left = self.named.given.count_left(SHOP, self.named.now)
            self.stop_time = rule.find_stop_time(left, self.grace, self.time)
        if self.time >= max(self.lost_at + self.grace, self.stop_time if self.named else 0.0):
            self.taken_at = min(self.taken_at, self.time)

    def run(self) -> History:
        for _step in range(20):
            for _tick in range(self.dice.choice([1, 2, 8, 16, 30, 60])):
                self.tick()
            if self.time > self.taken_at + 20:
                break
            self.log.append(f"{self.time}: {self.disturb()}")
        return self


def run_histories(count: int) -> Iterator[History]:
    return (History(f"{SEED}-{number}").run() for number in range(count))


def test_there_are_never_two_writers() -> None:
    histories = list(run_histories(80 * HISTORIES))
    telling = [history for history in histories if history.has_run_on_promise and history.taken_at < math.inf]
    assert len(telling) > len(histories) / 5, "too few have both a promise and a takeover"


_prolong = rule.Held.prolong
BROKEN = {
    "no margin for drift": (rule, "KEPT_SECONDS", rule.PROMISE_SECONDS),
    "a promise is forgotten at a restart": (
        *(rule, "recall"),
        lambda noted, now: rule.Given(noted.for_all if noted else now + rule.KEPT_SECONDS),
    ),
    "a promise is forgotten at a reboot": (rule, "recall", lambda noted, _now: noted or rule.Given(-math.inf)),
    "a takeover does not wait": (rule, "find_stop_time", lambda _left, _grace, now: now),
    "no grace follows a promise": (rule, "find_stop_time", lambda left, _grace, now: math.inf if left > 0 else 0.0),
    "a promise counts from its arrival": (
        *(rule.Held, "prolong"),
        lambda held, promised, _asked, lease_end, now: _prolong(held, promised, now, lease_end, now),
    ),
    "a late promise revives": (rule.Held, "list_running", lambda held, _lease_end, _now: held.promisers),
    "an earlier promiser still counts": (rule.Held, "narrow", lambda held, _wanted: held),
}


@pytest.mark.parametrize("variant", BROKEN)
def test_a_broken_rule_has_two_writers(variant: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(*BROKEN[variant])
    with pytest.raises(TwoWritersError):
        list(run_histories(20_000))
