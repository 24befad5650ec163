# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What Vagrant does in Debian's own box, which has neither cloud-init nor anything that members need."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.commands import ROOT, ansible_playbook
from support.lab import DISTRIBUTION_ETCD, Lab


@pytest.fixture
def box(tmp_path: Path) -> Iterator[Lab]:
    with Lab(tmp_path, "vagrantbox", "core-", 1, variables=DISTRIBUTION_ETCD) as made:
        yield made


def test_a_member_does_not_wait_for_others_that_are_made_after_it(box: Lab, tmp_path: Path) -> None:
    address = box.addresses[0]
    # VirtualBox brings up one machine after the other
    hosts = {"core-01": {"ansible_host": address}, "core-02": {"ansible_host": "192.0.2.2"}}
    hosts["core-03"] = {"ansible_host": "192.0.2.3"}
    inventory, play = tmp_path / "machines.json", tmp_path / "documents.yml"
    inventory.write_text(json.dumps({"machines": {"hosts": hosts}, "etcd": {"hosts": dict.fromkeys(hosts)}}))
    play.write_text((ROOT / "vagrant/documents.yml").read_text())
    ansible_playbook("-i", str(inventory), str(play), "-e", "etcd_source=distribution")

    hand_over = {
        "hosts": "core-01",
        "gather_facts": False,
        "tasks": [
            {"copy": {"src": f"{tmp_path}/seeds/core-01/", "dest": "/tmp/flotilla-documents/", "mode": "0600"}},
            {"script": {"cmd": f"{ROOT}/vagrant/lib/documents.sh"}},
        ],
    }
    play.write_text(json.dumps([hand_over]))
    box.play(play)
    assert box.on("core-01", "systemctl is-active docker etcd", check=False).split() == ["active", "activating"]
    assert box.on("core-01", "ls /usr/sbin/policy-rc.d 2>&1", check=False).endswith("No such file or directory\n")

    # the installation leaves no kernel, no idle HAProxy and no options of apt
    box.on("core-01", "while systemctl list-jobs | grep -q flotilla-packages; do sleep 1; done")
    assert "linux-image" not in box.on("core-01", "dpkg-query --show")
    states = box.on("core-01", "systemctl is-active haproxy; systemctl is-enabled haproxy", check=False)
    assert states.split() == ["inactive", "disabled"]
    assert "flotilla-first-boot" not in box.on("core-01", "ls /etc/apt/apt.conf.d")
