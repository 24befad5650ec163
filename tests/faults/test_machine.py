# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Faults of whole machines: F3, F16."""

import os
import signal
import time

import pytest
from faults import oracle
from faults.cluster import CLUSTER, LIGHT, MOVED, PREFIX, TTL, FaultCluster, Host, clock, names, witness
from faults.oracle import Wanted, require
from localhosts import guest
from localhosts.system import write_file
from support.wait import wait

from flotilla.fleetd.leader.loop import takeover_limit

NO_RESTART = "run/systemd/system/fleet.service.d/no-restart.conf"


def _a_machine_dies(cluster: FaultCluster, leader: bool) -> None:
    """F3: its units are elsewhere in time, all others stay, and nothing comes back to it when it is there again."""
    units = {name: witness() for name in names(9)}
    cluster.submit(units)
    placed = {name: hosts[0] for name, hosts in cluster.until_active(units).items()}
    first = cluster.engine_leader()
    # The machine whose member of etcd is the first of all lists, where it can be.
    victim = first if leader else cluster.others(first)[0]
    etcd_led = cluster.etcd_leader() is victim
    moving = sorted(name for name, host in placed.items() if host is victim)
    staying = {name: 1 for name in units if name not in moving}
    before = {key: value for key, value in cluster.invocations().items() if not key.startswith(f"{victim}/")}
    cluster.note(f"{victim} runs {', '.join(moving)}; leads etcd: {etcd_led}")
    assert moving, "the unlucky machine runs nothing"
    killed = cluster.kill(victim)
    # A new leader of etcd gives every lease its whole time again.
    bound = MOVED + (TTL if etcd_led else 0)
    survivor = cluster.others(victim)[0]
    wait("the units are elsewhere", bound + 10, lambda: all(cluster.where(name) for name in moving), 0.2)
    moved = clock()
    cluster.start(victim)
    cluster.whole()
    wanted = {name: Wanted("launched") for name in units}
    converged = cluster.check_converged(wanted)
    runs = cluster.runs()
    for name in moving:
        cluster.note(f"{name} was away for {oracle.longest_gap(runs, name, killed - 1, clock()):.2f} s")
    require(
        oracle.check_gap(runs, moving, killed - 1, moved, bound),
        oracle.check_overlap(runs, units),
        oracle.check_lives(runs, {**staying, **dict.fromkeys(moving, 2)}),
        oracle.check_same(before, cluster.invocations()),
        converged,
        cluster.check_history(),
    )
    assert survivor.is_on


@pytest.mark.quick
def test_f3_a_machine_dies(cluster: FaultCluster) -> None:
    _a_machine_dies(cluster, leader=False)


def test_f3_busy_machines_are_not_taken_for_dead(cluster: FaultCluster) -> None:
    """21 processes spin for three leases, on half of the processors: the others are for the suite in the other lane."""
    units = dict.fromkeys(names(21), "[Service]\nExecStart=/usr/bin/timeout 180 sh -c 'while :; do :; done'\n")
    with guest.limit_processors(CLUSTER, len(os.sched_getaffinity(0)) / 2):
        cluster.submit(units)
        cluster.until_active(units, 60)
        before = cluster.invocations()
        time.sleep(3 * TTL)
        lost = [change.key for change in cluster.history() if "/presence/" in change.key and change.value is None]
        assert lost == []
        require(oracle.check_same(before, cluster.invocations()), cluster.check_history())
        cluster.remove_all_units()


def test_f3_the_leaders_machine_dies(cluster: FaultCluster) -> None:
    _a_machine_dies(cluster, leader=True)


def test_f16_when_most_agents_vanish_the_survivor_is_not_crushed(cluster: FaultCluster) -> None:
    """36 units, and the agents (only they) of two machines gone: a part moves, the rest waits for its machine."""
    units = dict.fromkeys(names(36), LIGHT)
    cluster.submit(units)
    cluster.until_active(units, 60)
    survivor = cluster.engine_leader()
    lost = cluster.others(survivor)
    before = {key: value for key, value in cluster.invocations().items() if key.startswith(f"{survivor}/")}
    everything = cluster.invocations()
    for host in lost:
        write_file(host.root / NO_RESTART, "[Service]\nRestart=no\n")
        host.run("systemctl daemon-reload")
        host.signal("fleet", signal.SIGKILL)  # and nobody may use its socket now, which would start it
    cluster.note(f"killed the agents of {lost}")
    most = takeover_limit(3, 2, len(units))
    try:
        wait("the survivor takes over", MOVED + 10, lambda: len(_active_on(survivor)) >= most, 0.5)
        time.sleep(TTL)
        held = len(_active_on(survivor))
        cluster.note(f"{survivor} runs {held} units; it may hold {most}")
        reasons = [unit.get("reason", "") for unit in survivor.collect("units", "units")]
        waiting = sum("most machines are lost" in reason for reason in reasons)
        cluster.note(f"{waiting} units say that they wait for their machine")
        crushed = [oracle.Violation("L3", f"{survivor} runs {held} units, {most} are allowed")] if held > most else []
        kept = list(oracle.check_same(everything, cluster.invocations()))
    finally:
        for host in lost:
            (host.root / NO_RESTART).unlink()
            host.run("systemctl daemon-reload; systemctl reset-failed; systemctl start fleet")
        cluster.note("the agents are back")
    cluster.whole()
    wanted = dict.fromkeys(units, Wanted("launched"))
    require(
        crushed,
        kept,
        oracle.check_same(before, cluster.invocations()),
        cluster.check_converged(wanted, 60),
        cluster.check_history(),
    )
    assert waiting, "no unit says why it waits"
    moved = oracle.moves(cluster.history(), PREFIX)
    cluster.note(f"{len(moved)} units moved")
    # Their leases end seconds apart: what the first had may have been given to the second.
    assert max(moved.values()) <= 2


def _active_on(host: Host) -> list[str]:
    return [name for name, state in host.active().items() if state == "active"]
