# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""F14: power fails everywhere. Late addresses and disks, a machine that stays away, jobs that were done."""

import time

from faults import oracle
from faults.cluster import SLACK, FaultCluster, Host, clock, names, on, witness
from faults.oracle import Wanted, require
from localhosts.system import write_file
from support.wait import wait

from flotilla.fleetd.leader.loop import BOOT_SECONDS

LATE = 10
"""Seconds after the start of etcd at which a host gets its address, or its disk."""
JOB = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo %n >>/var/lib/witness/jobs'\n"
JOBS = {
    "t-job.service": JOB,
    "t-everywhere.service": JOB + "[X-Fleet]\nGlobal=true\n",
    "t-stays.service": JOB + "RemainAfterExit=yes\n",
}
ADDRESS = """\
address=$(ip -o -4 address show dev host0 | awk '{print $4}'); gateway=$(ip route | awk '/^default/ {print $3}')
ip address flush dev host0
(sleep %d; ip address add "$address" dev host0; ip route add default via "$gateway") &
"""
DISK = """\
mount -t tmpfs none /var/lib/etcd
(sleep %d; umount -l /var/lib/etcd) &
"""


def _late(host: Host, script: str) -> None:
    """Run this on the host, which is off, at its next boot before etcd is started."""
    write_file(
        host.disk / "usr/local/bin/late",
        "#!/bin/bash\nrm /etc/systemd/system/etcd.service.d/late.conf\n" + script % LATE,
        0o755,
    )
    unit = "[Unit]\nWants=late.service\nAfter=late.service\n"
    write_file(host.disk / "etc/systemd/system/etcd.service.d/late.conf", unit)
    late = "[Unit]\nAfter=network-online.target\n[Service]\nType=oneshot\nRemainAfterExit=yes\n"
    write_file(host.disk / "etc/systemd/system/late.service", f"{late}ExecStart=/usr/local/bin/late\n")


def _ran(cluster: FaultCluster) -> dict[str, int]:
    """How often each job ran since the hosts were made, on all together."""
    lines = [path.read_text() for host in cluster.hosts if (path := host.disk / "var/lib/witness/jobs").exists()]
    return {name: "".join(lines).count(name) for name in JOBS}


def test_f14_power_comes_back_late_and_to_two_of_three(cluster: FaultCluster) -> None:
    """Units return to their machines, those of the one that stays away move, and nothing is started twice."""
    units = {name: witness() for name in names(9)}
    before = _ran(cluster)
    cluster.submit({**units, **JOBS})
    placed = {name: hosts[0] for name, hosts in cluster.until_active(units).items()}
    wait("the jobs are done", 30, lambda: sum(_ran(cluster).values()) == sum(before.values()) + len(cluster.hosts) + 2)
    wait("that is known", 30, lambda: cluster.keys("target")["target/t-job.service"].count(b'"done":0') == 0)
    assigned = f"assign/{cluster[0].machine}/t-everywhere.service"
    wait("that is known of each machine", 30, lambda: b'"done":true' in cluster.keys("assign")[assigned])
    done = _ran(cluster)
    killed = clock()
    cluster.each(cluster.kill)
    first, second, absent = cluster.hosts
    _late(first, ADDRESS)
    _late(second, DISK)
    cluster.start(second)
    # its etcd does not get through its start, and whoever logs in needs fleetd most
    answer = wait("an answer", 30 + SLACK, lambda: (one := second.api("GET", "/fleet/v1/machines")).status and one)
    assert (answer.status, "etcd" in answer.message) == (503, True)
    cluster.start(first)
    mine = [name for name, host in placed.items() if host is not absent]
    cluster.until_active(mine, LATE + 60)
    back = clock()
    cluster.note(f"units are back {back - killed:.1f} s after the power cut")
    assert {name: cluster.where(name) for name in mine} == {name: [placed[name]] for name in mine}, "they moved"
    cluster.until_active(units, BOOT_SECONDS + 30)
    cluster.note(f"those of {absent} run elsewhere {clock() - killed:.1f} s after the power cut")
    time.sleep(2)
    require(
        oracle.check_lives(cluster.runs(), dict.fromkeys(units, 1), since=killed),
        oracle.check_overlap(cluster.runs(), units),
        cluster.check_history(),
    )
    cluster.start(absent)
    cluster.whole()
    again = {name: count - done[name] for name, count in _ran(cluster).items()}
    assert again == {"t-job.service": 0, "t-everywhere.service": 0, "t-stays.service": 1}
    for name in JOBS:
        cluster.destroy(name)
    require(cluster.check_converged({name: Wanted("launched") for name in units}))


def test_at_a_shutdown_etcd_and_docker_stop_after_the_units(cluster: FaultCluster) -> None:
    """Also for a unit that is ordered after neither of them."""
    host = cluster[1]
    last = "ExecStop=/bin/sh -c 'sleep 3; systemctl is-active etcd docker >/var/lib/witness/at-stop'\n"
    cluster.submit({"t-last.service": witness(on(host), last)})
    cluster.until_active(["t-last.service"])
    host.run("rm -f /var/lib/witness/at-stop; systemctl poweroff", check=False)
    wait("it is off", 30 + SLACK, lambda: not host.is_on)
    assert (host.disk / "var/lib/witness/at-stop").read_text().split() == ["active", "active"]
