# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Links and disks that are bad rather than gone: F11, F15, F24. And what ssh does when a machine is another one."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from faults import oracle
from faults.breaks import bad_link, slow_disk
from faults.lab import CLUSTER, PREFIX, ROOT, SLACK, TTL, Lab, clock, names, witness
from faults.oracle import Violation, Wanted, require
from localhosts.guest import DISKS


def _undisturbed(lab: Lab, units: dict[str, str], before: dict[str, str]) -> None:
    """Nothing was taken for dead, and no unit has noticed anything."""
    gone = [c for c in lab.history() if "/presence/" in c.key and c.value is None]
    require(
        [Violation("S3", f"revision {change.revision}: {change.key} left etcd") for change in gone],
        oracle.check_same(before, {key: value for key, value in lab.invocations().items() if key in before}),
        oracle.check_lives(lab.runs(), dict.fromkeys(units, 1)),
        lab.check_converged({name: Wanted("launched") for name in units}, 60),
        lab.check_history(),
    )


def test_f11_a_slow_disk_under_etcds_leader_ends_no_lease(lab: Lab) -> None:
    """Each write to it takes two seconds, for ten leases; units that are new meanwhile start all the same."""
    units = {name: witness() for name in names(6)}
    lab.submit(units)
    lab.until_active(units)
    before, leader = lab.invocations(), lab.etcd_leader()
    with slow_disk(leader, 2):
        lab.note(f"the disk of {leader} is slow, whose etcd leads")
        begun = clock()
        for number in range(3):
            name = f"t-new-{number}.service"
            units[name] = witness()
            lab.submit({name: units[name]}, through=lab.others(leader)[0])
            lab.until_active([name], 20 + SLACK)
        lab.note(f"three new units took {clock() - begun:.1f} s")
        time.sleep(max(0.0, begun + 10 * TTL - clock()))
        lab.note(f"etcd is led by {lab.etcd_leader()}")
    lab.whole()
    _undisturbed(lab, units, before)


def test_f15_a_link_that_goes_on_and_off_moves_a_unit_once_at_most(lab: Lab) -> None:
    """Off for two seconds, which a lease outlives, then for longer than one, with two seconds between."""
    victim = lab.others(lab.engine_leader(), lab.etcd_leader())[-1]
    units = {name: witness() for name in names(6)}
    lab.submit(units)
    placed = lab.until_active(units)
    before = oracle.engine_writes(lab.history(), PREFIX)
    for seconds in [2] * 15 + [TTL + 2] * 5:
        lab.cut(victim)
        time.sleep(seconds)
        lab.heal()
        time.sleep(2)
    lab.whole()
    moved = [name for name in units if placed[name] == [victim]]
    require(
        lab.check_converged({name: Wanted("launched") for name in units}, 60),
        oracle.check_lives(lab.runs(), {name: 2 if name in moved else 1 for name in units}),
        lab.check_history(),
    )
    # a move takes one assignment away, and writes another and the target; a reason may come before it
    assert oracle.engine_writes(lab.history(), PREFIX) - before <= 4 * len(moved)


@contextlib.contextmanager
def _lease(lab: Lab, seconds: int) -> Iterator[None]:
    """Machines have leases of this length."""
    files = [host.root / "etc/fleet/fleet.conf" for host in lab.hosts]
    kept = [path.read_text() for path in files]

    def restart() -> None:
        lab.each(lambda host: host.run("systemctl restart fleet", timeout=60))
        lab.whole()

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


def test_f24_a_link_that_loses_a_third_is_slow_and_nothing_else(lab: Lab) -> None:
    """30 % of what a machine sends is lost, the rest comes 100 ms late; its lease is 30 s."""
    victim = lab.others(lab.engine_leader(), lab.etcd_leader())[-1]
    with _lease(lab, 30):
        units = {name: witness() for name in names(6)}
        lab.submit(units)
        lab.until_active(units)
        before = lab.invocations()
        with bad_link(victim, 0.3, 0.1):
            lab.note(f"the link of {victim} is bad")
            time.sleep(60)
            begun = clock()
            units["t-new.service"] = witness(f"MachineID={victim.machine}\n")
            lab.submit({"t-new.service": units["t-new.service"]}, through=lab.others(victim)[0])
            lab.until_active(["t-new.service"], 30 + SLACK)
            lab.note(f"a unit started there within {clock() - begun:.1f} s")
        lab.whole()
        _undisturbed(lab, units, before)


def _fleetctl(lab: Lab, folder: Path, known_hosts: str) -> subprocess.CompletedProcess[str]:
    """fleetctl on this machine, by way of the first host, with ssh's configuration of the hosts."""
    kept = DISKS / CLUSTER
    (folder / "known_hosts").write_text(known_hosts)
    config = (kept / "ssh_config").read_text().replace(f"{kept}/known_hosts", f"{folder}/known_hosts")
    (folder / "config").write_text(config)
    ssh = folder / "ssh"
    ssh.write_text(f'#!/bin/sh\nexec /usr/bin/ssh -F {folder}/config "$@"\n')
    ssh.chmod(0o755)
    code = "import sys; from flotilla_fleet.ctl.main import main; sys.exit(main())"
    return subprocess.run(
        [sys.executable, "-c", code, f"--tunnel={lab[0].address}", "list-machines", "--no-legend", "--full"],
        env={**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT / "fleet")},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_fleetctl_does_not_trust_a_machine_whose_key_has_changed(lab: Lab, tmp_path: Path) -> None:
    known = (DISKS / CLUSTER / "known_hosts").read_text()
    done = _fleetctl(lab, tmp_path, known)
    assert sorted(line.split()[0] for line in done.stdout.splitlines()) == sorted(host.machine for host in lab.hosts)
    first, second = (line.split() for line in known.splitlines()[:2])
    refused = _fleetctl(lab, tmp_path, " ".join([first[0], *second[1:]]) + "\n")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "Host key verification failed" in refused.stderr
