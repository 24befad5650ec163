# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A running host is brought to a description, to another one, and through a boot."""

import copy
import json
from collections.abc import Iterator
from typing import Any

import pytest
from support.lab import DISTRIBUTION_ETCD, Lab, changes

HOST = "live-01"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGuVkSl8 you@example.org"
SERVICE = "[Service]\nExecStart=/bin/sleep infinity\n"
CONFIG: dict[str, Any] = {
    "hostname": "renamed-01",
    "users": [{"name": "elroy", "gecos": "Elroy", "ssh_authorized_keys": [KEY], "passwd": "$6$x$y"}],
    "write_files": [
        {"path": "/etc/motd", "content": "on $private_ipv4\n", "permissions": "0640", "owner": "root:elroy"},
    ],
    "directories": [{"path": "/srv/data", "permissions": "0750", "owner": "elroy"}],
    "links": [{"path": "/srv/now", "target": "data"}],
    "coreos": {
        "etcd2": {"name": 'a "b" 50% \\', "discovery": "https://d.example.org/" + "0" * 32, "max_wals": 3},
        "fleet": {"public_ip": "$private_ipv4", "verify_units": False},
        "flannel": {"interface": "$private_ipv4", "etcd_prefix": "/x"},
        "locksmith": {"window_start": "Thu 04:00", "window_length": "1h"},
        "oem": {"id": "local", "name": "Local hosts"},
        "update": {"reboot_strategy": "off", "group": "stable"},
        "units": [
            {"name": "hello.service", "command": "start", "content": SERVICE},
            {"name": "etcd2.service", "command": "start", "content": SERVICE},
            {"name": "old.service", "mask": True},
            {
                "name": "other.service",
                "enable": True,
                "content": SERVICE + "[Install]\nWantedBy=multi-user.target\n",
                "drop_ins": [{"name": "10-a.conf", "content": "[Service]\nNice=5\n"}],
            },
        ],
    },
}


def apply(lab: Lab, config: dict[str, Any], **options: Any) -> str:
    """Bring the host to a description; returns what the play said."""
    play = {"hosts": "machines", "gather_facts": False, "roles": [{"role": "flotilla.cluster.cloud_config"}]}
    variables = {"cloud_config_media": "live", "cloud_config_description": config}
    (lab.folder / "play.yml").write_text(json.dumps([{**play, "vars": variables}]))
    return lab.play(lab.folder / "play.yml", **options)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """The host after the first call."""
    with Lab(tmp_path_factory.mktemp("live"), "cloudtest", "live-", 1, variables=DISTRIBUTION_ETCD) as made:
        seen = apply(made, CONFIG, more=["--check", "--diff"])
        assert changes(seen) == 1
        assert "+on " + made.addresses[0] in seen
        assert made.on(HOST, "test -e /etc/motd.d || ls /srv; id elroy 2>&1", check=False).count("no such user") == 1
        assert changes(apply(made, CONFIG)) == 1
        yield made


@pytest.fixture
def applied(lab: Lab) -> str:
    """The address of the host, to which CONFIG was the last description applied."""
    (play,) = json.loads((lab.folder / "play.yml").read_text())
    if play["vars"]["cloud_config_description"] != CONFIG:
        apply(lab, CONFIG)
    return lab.addresses[0]


def test_the_files_are_those_of_the_original(lab: Lab, applied: str) -> None:
    expected = {
        "/etc/systemd/system/etcd2.service.d/20-cloudinit.conf": "[Service]\n"
        f'Environment="ETCD_DISCOVERY=https://d.example.org/{"0" * 32}"\n'
        'Environment="ETCD_MAX_WALS=3"\nEnvironment="ETCD_NAME=a \\"b\\" 50%% \\\\"\n',
        "/etc/systemd/system/fleet.service.d/20-cloudinit.conf": "[Service]\n"
        f'Environment="FLEET_PUBLIC_IP={applied}"\n',
        "/etc/systemd/system/locksmithd.service.d/20-cloudinit.conf": "[Service]\n"
        'Environment="REBOOT_WINDOW_START=Thu 04:00"\nEnvironment="REBOOT_WINDOW_LENGTH=1h"\n',
        "/etc/systemd/system/flanneld.service.d/20-cloudinit.conf": "[Service]\n"
        f'Environment="FLANNELD_ETCD_PREFIX=/x"\nEnvironment="FLANNELD_IFACE={applied}"\n',
        "/etc/coreos/update.conf": "GROUP=stable\nREBOOT_STRATEGY=off\n",
        "/etc/oem-release": 'ID=local\nVERSION_ID=\nNAME="Local hosts"\nHOME_URL=""\nBUG_REPORT_URL=""\n',
        "/etc/motd": f"on {applied}\n",
        "/etc/hostname": "renamed-01\n",
        "/etc/systemd/system/other.service.d/10-a.conf": "[Service]\nNice=5\n",
    }
    for path, text in expected.items():
        assert lab.on(HOST, f"cat {path}") == text, path
    assert f"COREOS_PRIVATE_IPV4={applied}" in lab.on(HOST, "cat /etc/environment")
    assert lab.on(HOST, "readlink /etc/systemd/system/old.service /srv/now").split() == ["/dev/null", "data"]
    assert lab.on(HOST, "stat -c '%a %U:%G' /etc/motd /srv/data").split("\n")[:2] == [
        "640 root:elroy",
        "750 elroy:elroy",
    ]


def test_systemd_reads_settings_as_they_were_meant(lab: Lab, applied: str) -> None:
    shown = lab.on(HOST, "xargs -0n1 < /proc/$(systemctl show -P MainPID etcd2.service)/environ | grep ETCD_NAME")
    # xargs -n1 prints each variable with echo, which keeps quotes and backslashes
    assert shown.strip() == 'ETCD_NAME=a "b" 50% \\'


def test_units_and_users_are_there(lab: Lab, applied: str) -> None:
    assert lab.on(HOST, "systemctl is-active hello etcd2").split() == ["active", "active"]
    assert lab.on(HOST, "systemctl is-enabled other").strip() == "enabled"
    assert lab.on(HOST, "cat ~elroy/.ssh/authorized_keys").strip() == KEY
    assert "elroy:$6$x$y:" in lab.on(HOST, "cat /etc/shadow")
    assert lab.on(HOST, "hostname").strip() == "renamed-01"


def test_a_second_call_changes_nothing(lab: Lab, applied: str) -> None:
    before = lab.on(HOST, "systemctl show -P InvocationID hello etcd2")
    assert changes(apply(lab, CONFIG)) == 0
    assert lab.on(HOST, "systemctl show -P InvocationID hello etcd2") == before


def test_it_outlives_a_boot(lab: Lab, applied: str) -> None:
    lab.stop(HOST)
    lab.start(HOST)
    assert lab.on(HOST, "systemctl is-active hello etcd2 other").split() == ["active"] * 3
    assert changes(apply(lab, CONFIG)) == 0


def test_only_the_unit_whose_settings_change_is_restarted(lab: Lab, applied: str) -> None:
    before = lab.on(HOST, "systemctl show -P InvocationID hello etcd2").split()
    config = copy.deepcopy(CONFIG)
    config["coreos"]["etcd2"]["name"] = "renamed"
    assert changes(apply(lab, config)) == 1
    after = lab.on(HOST, "systemctl show -P InvocationID hello etcd2").split()
    assert after[0] == before[0]
    assert after[1] != before[1]


def test_a_call_that_was_killed_is_made_up_for(lab: Lab, applied: str) -> None:
    manifest = "/var/lib/flotilla/cloud-config.json"
    before = lab.on(HOST, "systemctl show -P InvocationID hello")
    # what is left of a call that had written hello.service and died before it told systemd
    lab.on(HOST, f'sed -i \'s/"pending": \\[\\]/"pending": ["hello.service"]/\' {manifest}; grep -c pending {manifest}')
    assert changes(apply(lab, CONFIG)) == 1
    assert lab.on(HOST, "systemctl show -P InvocationID hello") != before
    assert changes(apply(lab, CONFIG)) == 0


def test_what_is_dropped_is_removed(lab: Lab, applied: str) -> None:
    config = {"users": [{"name": "elroy"}], "write_files": [{"path": "/etc/other", "content": "x"}]}
    assert changes(apply(lab, config)) == 1
    units = "/etc/systemd/system"
    gone = ["/srv/now", f"{units}/hello.service", f"{units}/old.service", f"{units}/etcd2.service.d"]
    gone.append(f"{units}/multi-user.target.wants/hello.service")
    for path in gone:
        assert lab.on(HOST, f"test -e {path} -o -L {path} || echo gone").strip() == "gone", path
    # the distribution's own, where it has one
    assert f"on {applied}" not in lab.on(HOST, "cat /etc/motd", check=False)
    assert lab.on(HOST, "systemctl is-active hello etcd2", check=False).split() == ["inactive", "inactive"]
    assert lab.on(HOST, "cat ~elroy/.ssh/authorized_keys").strip() == ""
    # what the user's own data is stays
    assert lab.on(HOST, "stat -c %a /srv/data").strip() == "750"
    assert changes(apply(lab, config)) == 0


def test_what_cannot_be_is_told_before_anything_is_changed(lab: Lab) -> None:
    config = {"packages": ["jq"], "write_files": [{"path": "/etc/motd2", "content": "$public_ipv6"}]}
    output = apply(lab, config, fails=True)
    assert "packages: is for a first boot" in output
    assert "contains $public_ipv6, but that address is unknown" in output
    assert lab.on(HOST, "ls /etc/motd2 2>&1 || true").count("No such file") == 1
