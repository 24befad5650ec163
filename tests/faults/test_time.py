# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Clocks that jump, and machines for which time stood still: F23, F29."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from cryptography.x509 import load_pem_x509_certificate
from faults import oracle
from faults.breaks import frozen, own_clocks, set_clock
from faults.cluster import GRACE, INTERVAL, MOVED, SLACK, TTL, FaultCluster, Host, clock, names, witness
from faults.oracle import Violation, Wanted, require
from support.wait import wait

HOUR, DAY = 3600, 86400
WOKEN = 2 * INTERVAL + SLACK
"""Seconds after which a machine that woke up has stopped what runs elsewhere by then."""


def _units(cluster: FaultCluster) -> dict[str, str]:
    """Units of both kinds on every machine."""
    stop = {name: witness("OnPartition=stop\n") for name in names(6, "t-stop-")}
    run = {name: witness() for name in names(6)}
    for kind in (stop, run):
        cluster.submit(kind)
        cluster.until_active(kind)
    return {**stop, **run}


def _clock_of(host: Host) -> float:
    """How far the clock of a host's fleetd is from ours: it tells when it was started."""
    text = str(host.api("GET", "/metrics").body)
    value = next(line for line in text.splitlines() if line.startswith("process_start_time_seconds"))
    started = clock() - float(host.run("systemctl show -P ExecMainStartTimestampMonotonic fleet")) / 1e6
    return float(value.split()[1]) + started - time.time()


def _months(host: Host) -> float:
    """Seconds that a clock may be ahead while the machine's certificates are good still: eleven months of a year."""
    certificate = load_pem_x509_certificate((host.disk / "etc/flotilla/pki/etcd-client.crt").read_bytes())
    return 0.9 * (certificate.not_valid_after_utc.timestamp() - time.time())


def test_f23_clocks_that_jump_change_nothing(cluster: FaultCluster) -> None:
    """On one machine or on all, by months and back: leases, leadership and tokens live on, and units start."""
    leader, months = cluster.engine_leader(), _months(cluster[0])
    jumps: list[tuple[str, list[Host], float]] = [
        ("the leader is six hours back", [leader], -6 * HOUR),
        ("all are months ahead", cluster.hosts, months),
        ("all go back by five hours", cluster.hosts, months - 5 * HOUR),
        ("one is right, the others are months ahead", [cluster[1]], 0),
    ]
    with own_clocks(cluster.hosts):
        units = _units(cluster)
        before, epoch = cluster.invocations(), cluster.keys()["leader"]
        for number, (what, hosts, seconds) in enumerate(jumps):
            for host in hosts:
                set_clock(host, seconds)
            cluster.note(what)
            time.sleep(TTL + 1)
            assert abs(_clock_of(hosts[0]) - seconds) < 60, "the clock has not jumped"
            fresh = f"t-new-{number}.service"
            units[fresh] = witness()
            cluster.submit({fresh: units[fresh]}, through=cluster.hosts[number % 3])
            cluster.until_active([fresh], 5 + SLACK)
        gone = [c for c in cluster.history() if "/presence/" in c.key and c.value is None]
        require(
            oracle.check_same(before, {key: value for key, value in cluster.invocations().items() if key in before}),
            [Violation("S3", f"revision {change.revision}: {change.key} left etcd") for change in gone],
            [] if cluster.keys()["leader"] == epoch else [Violation("S3", "another engine leads")],
            oracle.check_lives(cluster.runs(), dict.fromkeys(units, 1)),
            cluster.check_converged({name: Wanted("launched") for name in units}),
            cluster.check_history(),
        )


def _sleep(cluster: FaultCluster, host: Host) -> float:
    """Suspend a machine, which then does not answer either, until its units run elsewhere; returns when it woke up."""
    units = set(host.active())

    def have_moved() -> bool:
        states = (state for other in cluster.others(host) for state in other.active().items())
        return units <= {name for name, state in states if state == "active"}

    with frozen(host):
        cluster.cut(host)
        wait("its units run elsewhere", 2 * MOVED + GRACE, have_moved)
        cluster.heal()
    return clock()


def test_f29_a_machine_that_wakes_up_stops_what_runs_elsewhere(cluster: FaultCluster) -> None:
    """Its lease ended while it slept: it stops its stop units at once, and the others when it hears that they moved."""
    units = _units(cluster)
    victim = cluster.others(cluster.engine_leader())[-1]
    mine = sorted(cluster.active()[victim.name])
    assert any("stop" in name for name in mine)
    before = {key: value for key, value in cluster.invocations().items() if not key.startswith(f"{victim}/")}
    slept = clock()
    woke = _sleep(cluster, victim)
    cluster.note(f"{victim} slept for {woke - slept:.1f} s")
    converged = cluster.check_converged({name: Wanted("launched") for name in units}, 60)
    runs = cluster.runs()
    for name in mine:
        late = max(run.last for run in runs if run.unit == name and run.host == victim.name) - woke
        cluster.note(f"{name} ran for {max(0.0, late):.2f} s after {victim} woke up")
    require(
        # What sleeps does not run, although its life goes on.
        oracle.check_overlap(runs, units, [(slept + TTL / 2, woke + WOKEN)]),
        oracle.check_lives(runs, {name: 2 if name in mine else 1 for name in units}),
        oracle.check_same(before, cluster.invocations()),
        converged,
        cluster.check_history(),
    )


def test_f23_a_machine_comes_back_whose_lease_etcd_forgot_to_end(cluster: FaultCluster) -> None:
    """The clock of etcd's leader is set back just when the machine falls silent. etcd 3.4 then keeps its lease."""
    leader = cluster.etcd_leader()
    victim = cluster.others(leader)[-1]
    with own_clocks([leader]):
        units = _units(cluster)
        assert any("stop" in name for name in cluster.active()[victim.name])
        with frozen(victim):
            cluster.cut(victim)
            set_clock(leader, -6 * HOUR)
            time.sleep(2 * TTL)
            cluster.heal()
        woke = clock()
        converged = cluster.check_converged({name: Wanted("launched") for name in units}, 40 + SLACK)
        cluster.note(f"all was well {clock() - woke:.1f} s after it woke up")
        require(converged, cluster.check_history())


@contextmanager
def _without_watchdogs(host: Host) -> Iterator[None]:
    """Keep systemd from restarting fleetd when a frozen host wakes: a new process would have the right clock again."""
    host.run("systemctl service-watchdogs no")
    try:
        yield
    finally:
        host.run("systemctl service-watchdogs yes")


def test_f23_a_machine_that_wakes_in_another_year_comes_back_when_its_clock_is_right(cluster: FaultCluster) -> None:
    """Until then no certificate is good there: it says so, starts nothing, and the others go on."""
    victim = cluster.others(cluster.engine_leader())[-1]
    with own_clocks([victim]), _without_watchdogs(victim):
        units = _units(cluster)
        mine = sorted(cluster.active()[victim.name])
        before = {key: value for key, value in cluster.invocations().items() if not key.startswith(f"{victim}/")}
        slept = clock()
        set_clock(victim, 40 * 365 * DAY)
        _sleep(cluster, victim)
        # A machine that slept for long has no connection any more.
        victim.run("ss --kill --no-header state established '( dport = :2379 )'")
        told = wait("it says why", 20 + SLACK, lambda: _refusal(victim))
        cluster.note(f"{victim} says: {told}")
        set_clock(victim, 0)
        right = clock()
        converged = cluster.check_converged({name: Wanted("launched") for name in units}, 60)
        cluster.note(f"all was well {clock() - right:.1f} s after the clock was right")
        runs = cluster.runs()
        require(
            oracle.check_overlap(runs, units, [(slept + TTL / 2, right + TTL + WOKEN)]),
            oracle.check_lives(runs, {name: 2 if name in mine else 1 for name in units}),
            oracle.check_same(before, cluster.invocations()),
            converged,
            cluster.check_history(),
        )


def _refusal(host: Host) -> str:
    """Why a machine's API cannot answer, when that is a certificate."""
    answer = host.api("GET", "/fleet/v1/units")
    return answer.message if answer.status == 503 and "certificate" in answer.message else ""
