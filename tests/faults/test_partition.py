# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cuts between machines: F4, F5, F7."""

import json
import random
import time
from collections.abc import Iterable

from faults import oracle
from faults.cluster import GRACE, INTERVAL, MOVED, SLACK, TTL, FaultCluster, Host, clock, names, witness
from faults.oracle import Violation, Wanted, require
from support.wait import wait

HEALED = 2 * INTERVAL + SLACK
"""Seconds after healing in which two copies may run still."""
ANSWER = 5.0
"""Seconds that the API may take to say that it cannot."""


def _check_refusal(host: Host) -> list[Violation]:
    """The API without etcd answers in time, with 503 and a reason."""
    answer = host.api("GET", "/fleet/v1/units")
    if answer.status == 503 and answer.seconds < ANSWER and answer.message:
        return []
    told = f"{host} answered {answer.status} {answer.message!r} after {answer.seconds:.1f} s, not 503 with a reason"
    return [Violation("S7", told)]


def _placed(cluster: FaultCluster, units: Iterable[str]) -> dict[str, Host]:
    return {name: hosts[0] for name, hosts in cluster.until_active(units).items()}


def test_f4_a_minority_keeps_run_units_until_it_hears_that_they_moved(cluster: FaultCluster) -> None:
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    placed = _placed(cluster, units)
    victim = cluster.others(cluster.engine_leader())[-1]
    moving = sorted(name for name, host in placed.items() if host is victim)
    assert moving
    before = cluster.invocations()
    etcd_led = cluster.etcd_leader() is victim
    cut = cluster.cut(victim)
    bound = MOVED + (TTL if etcd_led else 0)
    others = cluster.others(victim)
    wait(
        "the units run elsewhere too",
        bound + 10,
        lambda: all(any(host.active().get(name) == "active" for host in others) for name in moving),
        0.2,
    )
    refused = _check_refusal(victim)
    time.sleep(max(0.0, cut + 3 * TTL - clock()))
    staying = {key: value for key, value in before.items() if key.partition("/")[2] not in moving}
    kept = {key: value for key, value in before.items() if key.startswith(f"{victim}/")}
    during = cluster.invocations()
    healed = cluster.heal()
    wait("one copy of each", HEALED + 20, lambda: all(len(cluster.where(name)) == 1 for name in moving), 0.2)
    converged = cluster.check_converged({name: Wanted("launched") for name in units})
    runs = cluster.runs()
    for name in moving:
        cluster.note(f"{name} ran twice for {oracle.overlap_seconds(runs, name):.2f} s")
        assert cluster.where(name) != [victim]
    require(
        oracle.check_same(kept, during),
        oracle.check_same(staying, cluster.invocations()),
        # From the earliest moment at which the lease may end until a little after healing.
        oracle.check_overlap(runs, units, [(cut + TTL - TTL / 3 - 1, healed + HEALED)]),
        oracle.check_gap(runs, units, cut, clock() - 1, 1.5),
        oracle.check_lives(runs, {name: 2 if name in moving else 1 for name in units}),
        refused,
        converged,
        cluster.check_history(),
    )


def test_f5_a_minority_stops_its_stop_units_before_they_start_elsewhere(cluster: FaultCluster) -> None:
    """Also those that take longer to stop than there is time. The machine that is cut off leads."""
    cut_off_stop_units(cluster, cluster.engine_leader())


def test_f5_a_member_that_comes_back_causes_no_election(cluster: FaultCluster) -> None:
    """Elections can outlast the leases of the majority, whose stop units would then be stopped."""
    leader = cluster.etcd_leader()

    def term() -> int:
        return int(json.loads(leader.etcdctl("endpoint status --write-out json", local=True))[0]["Status"]["raftTerm"])

    before = term()
    cluster.cut(cluster.others(leader)[0])
    time.sleep(TTL)
    cluster.heal()
    cluster.whole()
    assert term() == before


def cut_off_stop_units(cluster: FaultCluster, victim: Host) -> None:
    """The body of F5."""
    quick = {name: witness("OnPartition=stop\n") for name in names(6)}
    slow = {name: witness("OnPartition=stop\n", slow=15) for name in names(3, "t-slow-")}
    run = {name: witness() for name in names(3, "t-run-")}
    units = {**quick, **slow, **run}
    fenced = sorted({**quick, **slow})
    # one kind after the other, so that each machine gets its share of both
    for kind in (slow, quick, run):
        cluster.submit(kind)
        cluster.until_active(kind)
    placed = _placed(cluster, units)
    moving = sorted(name for name, host in placed.items() if host is victim)
    assert set(moving) & set(quick)
    assert set(moving) & set(slow)
    etcd_led = cluster.etcd_leader() is victim
    before = {key: value for key, value in cluster.invocations().items() if not key.startswith(f"{victim}/")}
    cut = cluster.cut(victim)
    bound = MOVED + GRACE + (TTL if etcd_led else 0)
    others = cluster.others(victim)
    wait(
        "the units run elsewhere",
        bound + 10,
        lambda: all(any(host.active().get(name) == "active" for host in others) for name in moving),
        0.2,
    )
    moved = clock()
    time.sleep(max(0.0, cut + 3 * TTL - clock()))
    healed = cluster.heal()
    converged = cluster.check_converged({name: Wanted("launched") for name in units})
    runs = cluster.runs()
    for name in sorted(set(moving) & set(fenced)):
        cluster.note(f"{name} was away for {oracle.longest_gap(runs, name, cut, moved):.2f} s")
    require(
        oracle.check_overlap(runs, fenced),
        oracle.check_overlap(runs, run, [(cut + TTL - TTL / 3 - 1, healed + HEALED)]),
        oracle.check_gap(runs, fenced, cut - 1, moved, bound + 1),
        oracle.check_lives(runs, {name: 2 if name in moving else 1 for name in units}),
        oracle.check_same(before, cluster.invocations()),
        converged,
        cluster.check_history(),
    )


def test_f5_cuts_at_any_moment_of_starting_and_stopping(cluster: FaultCluster, seed: random.Random) -> None:
    """Stop units are submitted or destroyed in the moment of the cut, each time at another host."""
    wanted: dict[str, Wanted] = {}
    for round_ in range(2):
        victim = cluster.hosts[round_]
        through = cluster.others(victim)[0]
        text = witness("OnPartition=stop\n", slow=seed.choice([0, 1, 4]))
        fresh = [f"t-{round_}-{number}.service" for number in range(4)]
        cluster.submit(dict.fromkeys(fresh, text), through=through)
        wanted.update({name: Wanted("launched") for name in fresh})
        gone = sorted(wanted)[: round_ * 2]
        for name in gone:
            cluster.destroy(name, through)
            del wanted[name]
        time.sleep(seed.uniform(0, 0.5))
        cut = cluster.cut(victim)
        time.sleep(seed.uniform(0.5, 2.5) * TTL)
        cluster.heal()
        cluster.note(f"round {round_}: cut {victim} for {clock() - cut:.1f} s")
        require(cluster.check_converged(wanted, 60))
    runs = cluster.runs()
    require(oracle.check_overlap(runs, oracle.units_in(runs)), cluster.check_history())


def test_f7_without_a_majority_nothing_changes(cluster: FaultCluster) -> None:
    no_majority(cluster)


def no_majority(cluster: FaultCluster) -> None:
    """The body of F7: all machines cut from each other, then two members of etcd stopped."""
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before, begun = cluster.invocations(), clock()
    for host in cluster.hosts:
        cluster.cut(host)
    time.sleep(2 * TTL)
    refused = [violation for host in cluster.hosts for violation in _check_refusal(host)]
    kept = list(oracle.check_same(before, cluster.invocations()))
    healed = cluster.heal()
    wait("the API works", TTL + SLACK, lambda: cluster[0].api("GET", "/fleet/v1/units").status == 200)
    cluster.note(f"the API worked {clock() - healed:.2f} s after healing")
    cluster.whole()
    time.sleep(TTL)
    require(kept, refused, cluster.check_converged({name: Wanted("launched") for name in units}))

    two = cluster.others(cluster.etcd_leader())
    cluster.each(lambda host: host.run("systemctl stop etcd"), two)
    cluster.note(f"stopped etcd on {two}")
    time.sleep(TTL + 1)
    refused = [violation for host in cluster.hosts for violation in _check_refusal(host)]
    cluster.each(lambda host: host.run("systemctl start etcd"), two)
    cluster.whole()
    submitted = clock()
    cluster.submit({"t-new.service": witness()})
    cluster.until_active(["t-new.service"], TTL + SLACK)
    cluster.note(f"a new unit ran {clock() - submitted:.2f} s after etcd was whole")
    time.sleep(TTL)
    runs = cluster.runs()
    wanted = {name: Wanted("launched") for name in [*units, "t-new.service"]}
    require(
        oracle.check_same(before, cluster.invocations()),
        oracle.check_lives(runs, dict.fromkeys(units, 1)),
        oracle.check_gap(runs, units, begun + 1, clock() - 1, 1.5, "S3"),
        refused,
        cluster.check_converged(wanted),
        cluster.check_history(),
    )
