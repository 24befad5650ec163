# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines that look after themselves: updates that restart services, and the reboots that they ask for.

Part of make test-etcd, as root: three hosts with etcd, docker and fleet, whose window is always open.
"""

import time
from collections.abc import Iterator
from itertools import pairwise

import pytest
from daytwo.etcd import under_load
from support.commands import ROOT
from support.lab import DISTRIBUTION_ETCD, Lab
from support.wait import wait

HOSTS = ["dr-01", "dr-02", "dr-03"]
UNITS = [f"stays@{number}.service" for number in range(1, 7)]
STATEFUL = str(ROOT / "examples/services/stateful.yml")
"""A container that stops when its machine hears nothing of etcd."""
REBOOT_SECONDS = 900
# What unattended-upgrades may do on any morning.
UPGRADE = """cat > /etc/systemd/system/apt-daily-upgrade.service.d/test.conf <<END
[Service]
ExecStart=
ExecStart=/usr/bin/apt-get -y install --reinstall etcd-server containerd docker.io systemd openssl
ExecStart=/usr/bin/apt-get -y install --reinstall ~i~n^libssl3 ~i~n^python3.*-minimal python3-aiohttp
END
systemctl daemon-reload
systemctl start --no-block apt-daily-upgrade.service"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(
        tmp_path_factory.mktemp("lab"), "reboots", "dr-", variables=DISTRIBUTION_ETCD, packages="installed"
    ) as made:
        # one that has booted within the window waits for the next, and hosts have booted when this machine has
        opens = made.on(HOSTS[0], "date +%H:%M").strip()
        made.play("site.yml", fleet_reboot_window=f"{opens}-{opens}")
        text = "[Service]\\nExecStart=/bin/sleep infinity\\n"
        made.on(HOSTS[0], f"printf '{text}' > /root/stays@.service; fleetctl submit /root/stays@.service")
        made.on(HOSTS[0], f"fleetctl start {' '.join(UNITS)}")
        yield made


def in_turn(spans: list[tuple[float, float]]) -> bool:
    """Whether each of these times ended before the next one began."""
    return all(first[1] <= second[0] for first, second in pairwise(sorted(spans)))


def have_rebooted(lab: Lab) -> bool:
    """Whether no machine asks for a reboot any more, and none has the lock. Raises while one is away."""
    asked = [lab.on(host, "! test -e /run/reboot-required || echo asked") for host in lab.hosts]
    return not any(asked) and not lab.etcdctl("get --prefix --keys-only /flotilla/reboot/").strip()


def upgrades(lab: Lab, script: str) -> list[tuple[float, float]]:
    """Has all hosts begin an upgrade that restarts etcd at once; from when to when apt ran on each."""
    member = {host: lab.on(host, "systemctl show --property InvocationID etcd.service") for host in lab.hosts}
    begun, spans = time.time(), []
    for host in lab.hosts:
        lab.on(host, script)
    for host in lab.hosts:
        # systemd gives no answer while it is upgraded
        lab.on(host, "until systemctl is-active apt-daily-upgrade | grep -qx 'inactive\\|failed'; do sleep 1; done")
        assert lab.on(host, "systemctl show --property InvocationID etcd.service") != member[host], lab.on(
            host, "journalctl -u apt-daily-upgrade -n 40"
        )
        said = lab.on(host, f"journalctl --since @{int(begun)} --output short-unix --identifier apt-get").splitlines()
        spans.append((float(said[0].split()[0]), float(said[-1].split()[0])))
    return spans


def test_updates_stop_no_unit_and_take_turns(lab: Lab) -> None:
    lab.play(STATEFUL)
    # a systemd that was upgraded lists them in another order
    running = "systemctl show -P InvocationID 'stays@*' 'counter@*' docker.service fleet.service | sort; docker ps -q"
    before = {host: lab.on(host, running) for host in HOSTS}
    with under_load(lab, "updates of packages"):
        spans = upgrades(lab, UPGRADE)
    assert {host: lab.on(host, running) for host in HOSTS} == before
    assert in_turn(spans)
    lab.play(STATEFUL, gone=True)


def test_machines_reboot_one_after_the_other(lab: Lab) -> None:
    begun = time.time()
    with under_load(lab, "reboots"):
        for host in HOSTS:
            lab.on(host, "touch /run/reboot-required")
        wait("the reboots", REBOOT_SECONDS, lambda: have_rebooted(lab), 2)
    spans = []
    for host in HOSTS:
        # in the words of systemd: when it went down, and when fleetd was back
        log = f"journalctl --since @{int(begun)} --output short-unix _PID=1"
        down = lab.on(host, f"{log} | grep 'Reached target reboot.target'").splitlines()
        back = lab.on(host, f"{log} | grep 'Started fleet.service'").splitlines()
        assert len(down) == 1, down
        spans.append((float(down[0].split()[0]), float(back[-1].split()[0])))
    assert in_turn(spans)
    shown = lab.on(HOSTS[0], "fleetctl list-units --no-legend --fields=unit,active; fleetctl list-machines")
    assert shown.count("active") == len(UNITS)
    assert {(unit, "active") for unit in UNITS} <= {tuple(line.split()) for line in shown.splitlines()}
    assert "drain" not in shown
    starts = [lab.on(host, f"journalctl --since @{int(begun)} | grep -c 'Started stays@' || :") for host in HOSTS]
    # each reboot moves what is there at that time, once
    assert sum(map(int, starts)) <= len(UNITS) * len(HOSTS)
