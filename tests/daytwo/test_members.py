# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Members of etcd that are no machines look after themselves as machines do.

Part of make test-etcd, as root: three members, of which the first is a machine.
"""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.test_reboots import REBOOT_SECONDS, have_rebooted, in_turn, upgrades
from support.lab import DISTRIBUTION_ETCD, Lab, unchanged
from support.shared import shared
from support.wait import wait

MACHINE, SECOND, THIRD = HOSTS = ["dm-01", "dm-02", "dm-03"]
UPGRADE = """cat > /etc/systemd/system/apt-daily-upgrade.service.d/test.conf <<END
[Service]
ExecStart=
ExecStart=/usr/bin/apt-get -y install --reinstall etcd-server
END
systemctl daemon-reload
systemctl start --no-block apt-daily-upgrade.service"""
HAS = "find /etc /usr/lib/flotilla -name 'flotilla-member*' -o -name member.conf -o -name member -o -name member-fleetd"


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "members", "dm-", variables=DISTRIBUTION_ETCD, packages="installed") as made:
        opens = made.on(MACHINE, "date +%H:%M").strip()
        made.extra_vars = {"fleet_reboot_window": f"{opens}-{opens}"}
        made.play("site.yml", inventory=made.of_members(MACHINE, group="machines"))
        yield made


def test_a_play_with_a_member_alone_changes_nothing(lab: Lab) -> None:
    inventory = lab.of_members(MACHINE, group="machines")
    assert unchanged(lab.play("site.yml", inventory=inventory, more=["--limit", SECOND]))


def test_updates_take_turns(lab: Lab) -> None:
    assert in_turn(upgrades(lab, UPGRADE))


def test_etcd_is_left_alone_while_another_member_is_down(lab: Lab) -> None:
    morning = "systemctl start apt-daily-upgrade; apt-config dump Unattended-Upgrade::Package-Blacklist"
    lab.on(SECOND, "rm -f /etc/systemd/system/apt-daily-upgrade.service.d/test.conf; systemctl daemon-reload")
    lab.on(THIRD, "systemctl stop etcd")
    assert '"etcd-"' in lab.on(SECOND, morning)
    lab.on(THIRD, "systemctl start etcd")
    assert '"etcd-"' not in lab.on(SECOND, morning)


def test_notices_name_a_member(lab: Lab) -> None:
    lab.on(THIRD, "echo > /etc/flotilla/pki/broken.crt; systemctl restart flotilla-member")
    told = f"{THIRD}/{lab.addresses[2]}: the certificate /etc/flotilla/pki/broken.crt cannot be read"
    wait("the notice", 180, lambda: told in lab.on(MACHINE, "fleetctl notices || :"))
    lab.on(THIRD, "rm /etc/flotilla/pki/broken.crt")


def test_members_reboot_one_after_the_other(lab: Lab) -> None:
    begun = time.time()
    for host in (SECOND, THIRD):
        lab.on(host, "touch /run/reboot-required")
    wait("the reboots", REBOOT_SECONDS, lambda: have_rebooted(lab))
    spans = []
    for host in (SECOND, THIRD):
        log = f"journalctl --since @{int(begun)} --output short-unix _PID=1"
        (down,) = lab.on(host, f"{log} | grep 'Reached target reboot.target'").splitlines()
        back = lab.on(host, f"{log} | grep 'Started etcd.service'")
        spans.append((float(down.split()[0]), float(back.split()[0])))
    assert in_turn(spans)


def a_host_that_has_not_switched_updates_off_gets_them(lab: Lab) -> None:
    """The timer is not started, and apt is told to do nothing by itself: this host upgrades no package."""
    has = "dpkg-query --show --showformat='${db:Status-Status}' unattended-upgrades 2>/dev/null || :"
    inventory, limit = lab.of_members(MACHINE, group="machines"), ["--limit", SECOND]
    assert lab.on(SECOND, has).strip() != "installed"
    lab.on(SECOND, """echo 'APT::Periodic::Enable "0";' >/etc/apt/apt.conf.d/99test""")
    lab.on(SECOND, "systemctl unmask apt-daily-upgrade.timer")
    lab.play("site.yml", inventory=inventory, more=[*limit, "--check"])
    lab.play("site.yml", inventory=inventory, more=limit)
    assert lab.on(SECOND, has).strip() == "installed"
    assert '"1"' in lab.on(SECOND, "apt-config dump APT::Periodic::Unattended-Upgrade")
    assert unchanged(lab.play("site.yml", inventory=inventory, more=limit))


def a_member_that_becomes_a_machine_takes_its_turns_as_one(lab: Lab) -> None:
    lab.play("site.yml", inventory=lab.of_members(MACHINE, SECOND, group="machines"))
    assert lab.on(SECOND, f"{HAS}; systemctl is-active flotilla-member || :").split() == ["inactive"]


def a_reset_leaves_nothing_of_it(lab: Lab) -> None:
    assert lab.on(THIRD, HAS)
    inventory = lab.of_members(MACHINE, SECOND, group="machines")
    lab.play("reset.yml", inventory=inventory, more=["--limit", THIRD], reset_confirm="flotilla")
    assert lab.on(THIRD, f"{HAS} 2>/dev/null; systemctl is-active flotilla-member || :").split() == ["inactive"]


@pytest.mark.destructive
def test_members_become_machines_or_leave(lab: Lab) -> None:
    a_host_that_has_not_switched_updates_off_gets_them(lab)
    a_member_that_becomes_a_machine_takes_its_turns_as_one(lab)
    a_reset_leaves_nothing_of_it(lab)
