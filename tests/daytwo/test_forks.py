# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""More hosts than Ansible works for at a time, as from the sixth on with its defaults."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from support.lab import Lab
from support.wait import wait


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    with Lab(tmp_path, "forks", "fo-", 4, packages="installed") as made:
        yield made


def test_a_machine_that_left_loses_its_user(lab: Lab) -> None:
    first, last = lab.hosts[0], lab.hosts[-1]
    lab.inventory = lab.of_members(*lab.hosts[:3])
    lab.play("site.yml", more=["--forks=2"])
    machine = lab.machine_id(last)
    assert machine in lab.etcdctl("user list")
    lab.on(last, "systemctl stop fleet.socket fleet.service")
    wait("the machine to be gone", 60, lambda: machine not in lab.on(first, "fleetctl list-machines --full"))
    lab.inventory.write_text(yaml.safe_dump(without(yaml.safe_load(lab.inventory.read_text()), last)))
    lab.play("site.yml", more=["--forks=2"])
    assert machine not in lab.etcdctl("user list")


def without(inventory: object, host: str) -> object:
    if not isinstance(inventory, dict):
        return inventory
    return {key: without(value, host) for key, value in inventory.items() if key != host}
