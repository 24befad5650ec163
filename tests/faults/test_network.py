# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Links and disks that are bad rather than gone: F11, F15, F24. And what ssh does when a machine is another one."""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from faults import oracle
from faults.breaks import bad_link, slow_disk
from faults.cluster import CLUSTER, PREFIX, SLACK, TTL, FaultCluster, clock, names, witness
from faults.oracle import Violation, Wanted, require
from localhosts.guest import DISKS
from support.commands import ROOT
from support.wait import wait


def _undisturbed(cluster: FaultCluster, units: dict[str, str], before: dict[str, str]) -> None:
    """Nothing was taken for dead, and no unit has noticed anything."""
    gone = [c for c in cluster.history() if "/presence/" in c.key and c.value is None]
    require(
        [Violation("S3", f"revision {change.revision}: {change.key} left etcd") for change in gone],
        oracle.check_same(before, {key: value for key, value in cluster.invocations().items() if key in before}),
        oracle.check_lives(cluster.runs(), dict.fromkeys(units, 1)),
        cluster.check_converged({name: Wanted("launched") for name in units}, 60),
        cluster.check_history(),
    )


def test_f11_a_slow_disk_under_etcds_leader_ends_no_lease(cluster: FaultCluster) -> None:
    """Each write to it takes two seconds, for three leases; units that are new meanwhile start all the same."""
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    cluster.until_active(units)
    before, leader = cluster.invocations(), cluster.etcd_leader()

    def submit(name: str) -> bool:
        cluster.submit({name: units[name]}, through=cluster.others(leader)[0])
        return True

    with slow_disk(leader, 2):
        cluster.note(f"the disk of {leader} is slow, whose etcd leads")
        begun = clock()
        for number in range(3):
            name = f"t-new-{number}.service"
            units[name] = witness()
            # while etcd elects another leader, the answer may be 503
            wait("a good answer", 20 + SLACK, partial(submit, name))
            cluster.until_active([name], 20 + SLACK)
        cluster.note(f"three new units took {clock() - begun:.1f} s")
        time.sleep(max(0.0, begun + 3 * TTL - clock()))
        cluster.note(f"etcd is led by {cluster.etcd_leader()}")
    cluster.whole()
    _undisturbed(cluster, units, before)


def test_f15_a_link_that_goes_on_and_off_moves_a_unit_once_at_most(cluster: FaultCluster) -> None:
    """Off for two seconds, which a lease outlives, then for longer than one, with two seconds between."""
    victim = cluster.others(cluster.engine_leader(), cluster.etcd_leader())[-1]
    units = {name: witness() for name in names(6)}
    cluster.submit(units)
    placed = cluster.until_active(units)
    before = oracle.engine_writes(cluster.history(), PREFIX)
    for seconds in [2] * 2 + [TTL + 2] * 2:
        cluster.cut(victim)
        time.sleep(seconds)
        cluster.heal()
        time.sleep(2)
    cluster.whole()
    moved = [name for name in units if placed[name] == [victim]]
    require(
        cluster.check_converged({name: Wanted("launched") for name in units}, 60),
        oracle.check_lives(cluster.runs(), {name: 2 if name in moved else 1 for name in units}),
        cluster.check_history(),
    )
    # a move takes one assignment away, and writes another and the target; a reason may come before it
    assert oracle.engine_writes(cluster.history(), PREFIX) - before <= 4 * len(moved)


@contextlib.contextmanager
def _lease(cluster: FaultCluster, seconds: int) -> Iterator[None]:
    """Machines have leases of this length."""
    files = [host.root / "etc/fleet/fleet.conf" for host in cluster.hosts]
    kept = [path.read_text() for path in files]

    def restart() -> None:
        cluster.each(lambda host: host.run("systemctl restart fleet", timeout=60))
        cluster.whole()

    try:
        for path, text in zip(files, kept, strict=True):
            assert f"agent_ttl={TTL}s" in text
            path.write_text(text.replace(f"agent_ttl={TTL}s", f"agent_ttl={seconds}s"))
        restart()
        yield
    finally:
        for path, text in zip(files, kept, strict=True):
            path.write_text(text)
        restart()


def test_f24_a_link_that_loses_a_third_is_slow_and_nothing_else(cluster: FaultCluster) -> None:
    """30 % of what a machine sends is lost, the rest comes 100 ms late; its lease is 30 s."""
    victim = cluster.others(cluster.engine_leader(), cluster.etcd_leader())[-1]
    with _lease(cluster, 30):
        units = {name: witness() for name in names(6)}
        cluster.submit(units)
        cluster.until_active(units)
        before = cluster.invocations()
        with bad_link(victim, 0.3, 0.1):
            cluster.note(f"the link of {victim} is bad")
            time.sleep(30)
            begun = clock()
            units["t-new.service"] = witness(f"MachineID={victim.machine}\n")
            cluster.submit({"t-new.service": units["t-new.service"]}, through=cluster.others(victim)[0])
            cluster.until_active(["t-new.service"], 30 + SLACK)
            cluster.note(f"a unit started there within {clock() - begun:.1f} s")
        cluster.whole()
        _undisturbed(cluster, units, before)


def _fleetctl(cluster: FaultCluster, folder: Path, known_hosts: str) -> subprocess.CompletedProcess[str]:
    """fleetctl on this machine, by way of the first host, with ssh's configuration of the hosts."""
    kept = DISKS / CLUSTER
    (folder / "known_hosts").write_text(known_hosts)
    config = (kept / "ssh_config").read_text().replace(f"{kept}/known_hosts", f"{folder}/known_hosts")
    (folder / "config").write_text(config)
    ssh = folder / "ssh"
    ssh.write_text(f'#!/bin/sh\nexec /usr/bin/ssh -F {folder}/config "$@"\n')
    ssh.chmod(0o755)
    code = "import sys; from flotilla.cli.fleetctl.main import main; sys.exit(main())"
    return subprocess.run(
        [sys.executable, "-c", code, f"--tunnel={cluster[0].address}", "list-machines", "--no-legend", "--full"],
        env={**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT / "src")},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_fleetctl_does_not_trust_a_machine_whose_key_has_changed(cluster: FaultCluster, tmp_path: Path) -> None:
    known = (DISKS / CLUSTER / "known_hosts").read_text()
    done = _fleetctl(cluster, tmp_path, known)
    assert sorted(line.split()[0] for line in done.stdout.splitlines()) == sorted(
        host.machine for host in cluster.hosts
    )
    first, second = (line.split() for line in known.splitlines()[:2])
    refused = _fleetctl(cluster, tmp_path, " ".join([first[0], *second[1:]]) + "\n")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "Host key verification failed" in refused.stderr
