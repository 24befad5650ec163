# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Faults of the engine and of what it is asked to do: F8, F22."""

import os
import signal
import time

import pytest
from faults import oracle
from faults.cluster import INTERVAL, PREFIX, SLACK, TTL, FaultCluster, Host, names, witness
from faults.oracle import Wanted, require
from support.wait import wait

from flotilla.etcd import Etcd

ENGINE_TTL = 5
"""Seconds that leadership lasts: five reconcile intervals of one second."""


def _leads(cluster: FaultCluster) -> Host | None:
    try:
        return cluster.engine_leader()
    except AssertionError:
        return None


def test_f8_a_paused_leader_wakes_up_as_nobody(cluster: FaultCluster) -> None:
    """A leader that is paused between a decision and its write, and wakes when others lead, is refused the write."""
    with cluster.fleetd_with("no_watchdog", "slow_engine"):
        _pause_leader(cluster)


def _pause_leader(cluster: FaultCluster) -> None:
    units = {name: witness() for name in names(4)}
    cluster.submit(units)
    cluster.until_active(units, 60)
    leader = cluster.engine_leader()
    other = cluster.others(leader)[0]
    run = leader.root / "run/fleet"
    (run / "hold").touch()
    late = {name: witness() for name in names(4, "t-late-")}
    cluster.submit(late, through=other)
    wait("the engine has decided", 10, (run / "deciding").exists, 0.02)
    pid = leader.signal("fleet", signal.SIGSTOP)
    cluster.note(f"paused the engine on {leader}")
    try:
        wait("another leader", 3 * ENGINE_TTL + SLACK, lambda: _leads(cluster) not in (None, leader), 0.2)
        # The new one places them, on two machines as the third is lost; what the old one decided is wrong now.
        time.sleep(TTL)
        cluster.until_active(late, 60)
        cluster.desire("t-00.service", "inactive", through=other)
        cluster.destroy("t-late-01.service", through=other)
        time.sleep(1)
    finally:
        (run / "hold").unlink()
        os.kill(pid, signal.SIGCONT)
        cluster.note("it goes on")
    tried = wait("the old leader tries to write", 10, lambda: (run / "written").read_text().split())
    (run / "deciding").unlink()
    (run / "written").unlink()
    time.sleep(3)
    cluster.note(f"what the old leader wrote was {', '.join(tried)}")
    left = [name for name in [*units, *late] if name not in ("t-00.service", "t-late-01.service")]
    wanted = {name: Wanted("launched") for name in left} | {"t-00.service": Wanted("inactive")}
    require(cluster.check_history(), cluster.check_converged(wanted, 30))
    assert "applied" not in tried


@pytest.mark.quick
def test_f22_a_unit_that_fits_nowhere_says_why_and_runs_when_it_fits(cluster: FaultCluster) -> None:
    name = "t-00.service"
    cluster.submit({name: witness("MachineMetadata=colour=red\n")})

    def reason() -> str:
        answer = cluster[0].api("GET", f"/fleet/v1/units/{name}")
        return str(answer.body.get("reason", ""))

    told = wait("a reason", 2 * INTERVAL + SLACK, reason)
    assert "none of 3 machines fits: 3 lacks metadata colour=red" in told
    assert told in cluster[1].run(f"fleetctl list-units --fields unit,reason 2>&1; fleetctl start {name} 2>&1 || :", 30)
    assert not any(cluster.active().values())
    begun = time.monotonic()
    patch = [{"op": "add", "path": f"/{cluster[2].machine}/metadata/colour", "value": "red"}]
    assert cluster[1].api("PATCH", "/fleet/v1/machines", patch).status == 204
    wait("it runs", 2 * INTERVAL + SLACK, lambda: cluster.where(name) == [cluster[2]])
    cluster.note(f"placed {time.monotonic() - begun:.2f} s after the machine fits")
    require(
        cluster.check_converged({name: Wanted("launched")}),
        oracle.check_lives(cluster.runs(), {name: 1}),
        cluster.check_history(),
    )


@pytest.mark.quick
def test_leases_that_etcd_ends_all_at_once_move_nothing(cluster: FaultCluster) -> None:
    """It does so when it has stood still. The engine's own machine comes first here, and all others at its heels."""
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before, own = cluster.invocations(), cluster.engine_leader().machine

    async def revoke(client: Etcd) -> None:
        for kv in sorted((await client.prefix(f"{PREFIX}presence/")).kvs, key=lambda kv: own not in kv.key):
            await client.lease_revoke(kv.lease)

    cluster.etcd(revoke)
    cluster.whole()
    require(
        cluster.check_converged({name: Wanted("launched") for name in units}),
        oracle.check_same(before, cluster.invocations()),
        cluster.check_history(),
    )
