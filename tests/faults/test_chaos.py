# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""F32: chance decides what breaks, where and for how long, and every invariant holds all the while.

``make chaos``: CHAOS_RUNS seeds (1) from TEST_SEED on, each with CHAOS_SECONDS of faults (60; in the suite 15).
"""

import os
import random

import pytest
from faults import oracle
from faults.breaks import own_clocks
from faults.chaos import broken, plan
from faults.cluster import GRACE, MOVED, PREFIX, SLACK, TTL, FaultCluster, clock, witness
from faults.oracle import Wanted, require
from faults.test_etcd import Writer
from support.seed import SEED

RUNS = int(os.environ.get("CHAOS_RUNS", "1"))
SECONDS = float(os.environ.get("CHAOS_SECONDS", "15"))
HEALED = MOVED + TTL
"""Seconds after healing in which a machine may not have heard yet that a unit moved: etcd's leader may be new, too."""
WELL = 2 * HEALED + GRACE + SLACK
"""L1: seconds after healing until everything is as it should be."""


@pytest.mark.parametrize("number", range(RUNS))
def test_f32_random_faults_break_no_invariant(cluster: FaultCluster, number: int) -> None:
    print(f"TEST_SEED={SEED + number}", flush=True)
    random_faults(cluster, SEED + number, SECONDS)


def random_faults(cluster: FaultCluster, seed: int, seconds: float) -> None:
    """The body of F32."""
    with own_clocks(cluster.hosts):
        with Writer(cluster, 2) as writer:
            wanted, stop, healed = _rounds(cluster, seed, seconds)
        good = sum(200 <= call.status < 300 for call in writer.calls)
        cluster.note(f"{good} of {len(writer.calls)} writes were acknowledged")
        runs, history = cluster.runs(), cluster.history()
    machines = {host.name: host.machine for host in cluster.hosts}
    frozen = [(begin, end + SLACK + 2) for begin, end, kinds in healed if "freeze" in kinds]
    require(
        oracle.check_overlap(runs, stop, frozen),
        oracle.check_overlap(runs, wanted - stop, [(begin, end + HEALED) for begin, end, _kinds in healed]),
        oracle.check_reasons(runs, wanted - stop, history, PREFIX, machines),
        oracle.check_acknowledged(writer.calls, history, PREFIX),
        oracle.check_history(history, PREFIX),
    )


def _rounds(
    cluster: FaultCluster, seed: int, seconds: float
) -> tuple[set[str], set[str], list[tuple[float, float, set[str]]]]:
    """Break and heal; after each round all is as wanted. Returns units, those that stop, and when what was broken."""
    chance, wanted, told = random.Random(seed), dict[str, Wanted](), []
    ever: set[str] = set()
    written = {f"t-w-{number}.service": Wanted("inactive") for number in range(5)}
    for number, round_ in enumerate(plan(seed, len(cluster.hosts), seconds)):
        # Some units are just starting or stopping when it breaks.
        fresh = {f"t-{number}-{kind}.service": kind for kind in ("run", "stop")}
        fresh |= {f"t-{number}-{kind}-slow.service": kind for kind in ("run", "stop") if number == 0}
        for name, kind in fresh.items():
            cluster.submit({name: witness(f"OnPartition={kind}\n", slow=2 if "slow" in name else 0)})
        for name in chance.sample(sorted(wanted), len(wanted) // 4):
            cluster.destroy(name)
            del wanted[name]
        wanted |= dict.fromkeys(fresh, Wanted("launched"))
        ever |= set(fresh)
        begin = clock()
        with broken(cluster, round_):
            pass
        told.append((begin, clock(), {fault.kind for fault in round_.faults}))
        cluster.note("healed")
        cluster.whole(60 + SLACK)
        require(cluster.check_converged({**wanted, **written}, WELL))
        cluster.note(f"round {number}: well {clock() - told[-1][1]:.1f} s after healing")
    return ever, {name for name in ever if "stop" in name}, told
