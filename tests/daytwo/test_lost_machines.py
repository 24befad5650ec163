# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines that are gone, and new ones in their place: four local hosts, three of them members with a release of etcd.

Part of make test-etcd, as root.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.etcd import ETCD_ONLY
from support.lab import Lab, words
from support.shared import shared

HOSTS = ["dl-01", "dl-02", "dl-03", "dl-04"]


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "etcdlost", "dl-", count=4, packages="installed") as made:
        made.play(ETCD_ONLY, inventory=made.of_members(*HOSTS[:3]))
        made.etcdctl("put /marker there")
        yield made


def members(lab: Lab) -> list[str]:
    """Names of the members that have joined, and a sign that nothing is lost."""
    assert lab.etcdctl("get --print-value-only /marker", HOSTS[1]).strip() == "there"
    lines = lab.etcdctl("member list", HOSTS[1]).splitlines()
    return sorted(line.split(", ")[2] for line in lines if "started" in line)


def test_a_backup_while_the_first_host_is_down(lab: Lab) -> None:
    lab.kill(HOSTS[0])
    lab.play("etcd_backup.yml", inventory=lab.of_members(*HOSTS[:3]), etcd_backup_fetch_to=str(lab.folder))
    (snapshot,) = lab.folder.glob("*.snapshot")
    assert lab.on(HOSTS[1], "ls /var/backups/flotilla/etcd").split() == [snapshot.name]


def test_the_check_names_the_host_that_is_down(lab: Lab) -> None:
    lab.kill(HOSTS[0])
    said = lab.play("etcd_check.yml", fails=True, inventory=lab.of_members(*HOSTS[:3]))
    assert f"{HOSTS[0]}: it cannot be inspected" in words(said)


def a_new_machine_in_the_place_of_one_that_is_gone(lab: Lab) -> None:
    """It has never had etcd; the other one is still in the inventory."""
    lab.kill(HOSTS[0])
    now = lab.of_members(*HOSTS[1:])
    for _ in range(2):
        lab.play("etcd_scale.yml", inventory=now, etcd_scale_remove=[HOSTS[0]])
        assert members(lab) == HOSTS[1:]


def a_new_machine_under_the_name_of_one_that_is_gone(lab: Lab) -> None:
    """It has another address, and what is left on its disk is of no use."""
    lab.kill(HOSTS[3])
    lab.start(HOSTS[0])
    now = lab.of_members(*HOSTS[1:])
    text = now.read_text()
    first, last = (f'ansible_host: "{lab.addresses[number]}"' for number in (0, 3))
    now.write_text(text.replace(first, "ansible_host: 192.0.2.1").replace(last, first))
    lab.play("etcd_replace.yml", inventory=now, etcd_replace_host=HOSTS[3])
    assert members(lab) == HOSTS[1:]
    assert lab.addresses[0] in lab.etcdctl("member list", HOSTS[1])
    lab.play(ETCD_ONLY, inventory=now)


@pytest.mark.destructive
def test_two_machines_are_replaced(lab: Lab) -> None:
    a_new_machine_in_the_place_of_one_that_is_gone(lab)
    a_new_machine_under_the_name_of_one_that_is_gone(lab)
