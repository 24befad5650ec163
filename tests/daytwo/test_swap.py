# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host that is new to the inventory takes the place of etcd's leader, with authentication and the firewall on.

Part of make test-etcd, as root: four hosts with etcd, docker and fleet.
"""

import json
import re
from collections.abc import Iterator

import pytest
from support.lab import Lab

HOSTS = ["dw-01", "dw-02", "dw-03", "dw-04"]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("lab"), "etcdswap", "dw-", count=4, packages="installed") as made:
        three = made.folder / "three.yml"
        three.write_text(re.sub(rf" +{HOSTS[3]}:.*\n( +ansible_host:.*\n)?", "", made.inventory.read_text()))
        made.play("site.yml", inventory=three)
        yield made


def members(lab: Lab) -> dict[str, int]:
    """The ids of those that vote, by name."""
    listed = json.loads(lab.etcdctl("member list -w json"))["members"]
    return {one["name"]: one["ID"] for one in listed if not one.get("isLearner")}


def test_a_new_host_in_the_place_of_the_leader(lab: Lab) -> None:
    lab.etcdctl(f"move-leader {members(lab)[HOSTS[2]]:x}")
    staying = [*HOSTS[:2], HOSTS[3]]
    lab.play("etcd_scale.yml", inventory=lab.of_members(*staying), etcd_scale_remove=HOSTS[2])
    assert sorted(members(lab)) == staying
    assert lab.addresses[3] in lab.on(HOSTS[2], "nft list chain inet flotilla guarded")
