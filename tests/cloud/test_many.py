# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documents of a thousand machines, by the play that a user writes. What it took is printed."""

import json
import resource
import time
from pathlib import Path

import pytest
from support.commands import ansible_playbook

COUNT = 1000
UNIT = "[Service]\nExecStart=/bin/echo $private_ipv4\n"
DESCRIPTION = {
    "ssh_authorized_keys": ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGuVkSl8 you@example.org"],
    "write_files": [{"path": "/etc/motd", "content": "{{ inventory_hostname }} on $private_ipv4\n"}],
    "coreos": {
        "update": {"reboot_strategy": "off"},
        "locksmith": {"group": "rack-{{ rack }}"},
        "units": [{"name": "hello.service", "command": "start", "content": UNIT}],
    },
}
PLAY = [
    {
        "hosts": "localhost",
        "gather_facts": False,
        "tasks": [
            {"ansible.builtin.import_role": {"name": "flotilla.cluster.cloud_config", "tasks_from": "many"}},
        ],
    }
]


def processor() -> float:
    """Seconds of processor time of all programs that were run, which is the same on a busy machine."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


@pytest.mark.parametrize("format_", ["coreos", "ignition", "cloud-init"])
def test_a_thousand_machines_are_rendered_by_one_play(tmp_path: Path, format_: str) -> None:
    hosts = {
        f"core-{number:04d}": {"ansible_host": f"192.0.{number // 250}.{number % 250 + 1}", "rack": number % 7}
        for number in range(COUNT)
    }
    inventory, play = tmp_path / "inventory.json", tmp_path / "play.yml"
    out = tmp_path / ".cloud-config/flotilla"
    variables = {"cloud_config_format": format_, "cloud_config_target": "http"}
    machines = {"hosts": hosts, "vars": {"cloud_config_description": DESCRIPTION}}
    inventory.write_text(json.dumps({"machines": machines, "all": {"vars": variables}}))
    play.write_text(json.dumps(PLAY))
    print()
    for changed in (1, 0):
        before, began = processor(), time.monotonic()
        said = ansible_playbook("-i", str(inventory), str(play))
        used, took = processor() - before, time.monotonic() - began
        what = "written" if changed else "compared"
        print(f"{format_}: {COUNT} machines {what} in {took:.1f} s, {used:.1f} s of processor time")
        assert f"ok=3    changed={changed}" in said
        # ten seconds are the goal, Ansible's own two included; processors differ
        assert used < 30
    name = {"ignition": "config.ign"}.get(format_, "user-data")
    texts = {host: (out / host / name).read_text() for host in hosts}
    assert len(set(texts.values())) == COUNT
    if format_ != "ignition":
        assert "core-0777 on 192.0.3.28" in texts["core-0777"]
