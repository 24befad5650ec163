# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Descriptions to documents in three dialects, their limits, and old documents to new ones."""

from __future__ import annotations

import base64
import gzip
import json
import random
import string
import time

import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import document as cloud
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import model as models
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import render as renderers
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import schema, targets
from hypothesis import given
from hypothesis import strategies as st

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGuVkSl8 you@example.org"
ADDRESSES = {"public_ipv4": "192.0.2.11", "private_ipv4": "10.0.0.11"}
UNIT = "[Service]\nExecStart=/bin/echo $private_ipv4\n"
CONFIG = {
    "hostname": "core-01",
    "ssh_authorized_keys": [KEY],
    "users": [{"name": "elroy", "groups": ["docker"], "passwd": "$6$x$y"}],
    "write_files": [{"path": "/etc/motd", "content": "on $public_ipv4, not \\$public_ipv4\n", "permissions": "0600"}],
    "coreos": {
        "fleet": {"public_ip": "$public_ipv4", "metadata": 'role=a "b" 50% \\', "verify_units": False},
        "flannel": {"interface": "$private_ipv4"},
        "update": {"reboot_strategy": "off"},
        "units": [
            {"name": "hello.service", "command": "start", "content": UNIT},
            {"name": "docker.service", "enable": True},
            {"name": "old.service", "mask": True},
        ],
    },
}


PLAIN = object()  # ADDRESSES, which pylint wants not to be a default


def render(config, format_, addresses=PLAIN, **options):
    addresses = ADDRESSES if addresses is PLAIN else addresses
    return cloud.render(config, cloud.Request(format_, addresses, **options))


def user_data(config, format_="cloud-init", addresses=PLAIN, **options):
    return yaml.safe_load(render(config, format_, addresses, **options).documents["user-data"])


def problems(config, format_="cloud-init", **options):
    with pytest.raises(cloud.CloudConfigError) as caught:
        render(config, format_, **options)
    return str(caught.value)


def test_yaml_has_no_anchors():
    same = ["one"]
    assert renderers.to_yaml({"a": same, "b": same}) == "a:\n- one\nb:\n- one\n"


def test_coreos_document():
    text = render(CONFIG, "coreos").documents["user-data"]
    assert text.splitlines()[0] == "#cloud-config"
    found = yaml.safe_load(text)
    assert found["write_files"][0] == {
        "path": "/etc/motd",
        # the agent takes the backslash away
        "content": "on 192.0.2.11, not \\$public_ipv4\n",
        "permissions": "0600",
    }
    assert found["coreos"]["units"][0]["content"] == "[Service]\nExecStart=/bin/echo 10.0.0.11\n"
    # the agent writes Environment="FLEET_METADATA=..." without a look at it
    assert found["coreos"]["fleet"]["metadata"] == 'role=a \\"b\\" 50%% \\\\'
    assert "permissions: '0600'" in text
    assert "reboot_strategy: 'off'" in text
    assert "-" not in "".join(
        key for section in found["coreos"].values() if isinstance(section, dict) for key in section
    )


def test_a_coreos_document_can_leave_variables_to_the_agent():
    text = render(CONFIG, "coreos", addresses=None).documents["user-data"]
    assert "on $public_ipv4, not \\$public_ipv4" in text


def ignition_file(document, path):
    entry = next(one for one in document["storage"]["files"] if one["path"] == path)
    source = (entry.get("contents") or entry["append"][0])["source"]
    data = base64.b64decode(source.partition(",")[2])
    return gzip.decompress(data).decode() if (entry.get("contents") or {}).get("compression") else data.decode()


def test_ignition_document():
    document = json.loads(render(CONFIG, "ignition").documents["config.ign"])
    assert document["ignition"] == {"version": "3.3.0"}
    assert document["passwd"]["users"] == [
        {"name": "core", "sshAuthorizedKeys": [KEY]},
        {"name": "elroy", "passwordHash": "$6$x$y", "groups": ["docker"]},
    ]
    assert ignition_file(document, "/etc/motd") == "on 192.0.2.11, not $public_ipv4\n"
    assert ignition_file(document, "/etc/hostname") == "core-01\n"
    assert ignition_file(document, "/etc/flatcar/update.conf") == "REBOOT_STRATEGY=off\n"
    units = {unit["name"]: unit for unit in document["systemd"]["units"]}
    assert units["hello.service"] == {
        "name": "hello.service",
        "contents": "[Service]\nExecStart=/bin/echo 10.0.0.11\n",
    }
    # it has no [Install] section, so a link does what command: start does at each boot
    assert document["storage"]["links"][0]["path"] == "/etc/systemd/system/multi-user.target.wants/hello.service"
    assert units["docker.service"] == {"name": "docker.service", "enabled": True}
    assert units["old.service"] == {"name": "old.service", "mask": True}
    assert units["fleet.service"]["dropins"] == [
        {
            "name": "20-cloudinit.conf",
            "contents": '[Service]\nEnvironment="FLEET_METADATA=role=a \\"b\\" 50%% \\\\"\n'
            'Environment="FLEET_PUBLIC_IP=192.0.2.11"\n',
        }
    ]


def test_cloud_init_documents():
    rendered = render(CONFIG, "cloud-init")
    found = yaml.safe_load(rendered.documents["user-data"])
    assert found["hostname"] == "core-01"
    assert [user["name"] for user in found["users"]] == ["core", "elroy"]
    assert found["users"][0]["lock_passwd"] is True
    assert (found["users"][1]["lock_passwd"], found["users"][1]["hashed_passwd"]) == (False, "$6$x$y")
    files = {entry["path"]: entry for entry in found["write_files"]}
    assert files["/etc/motd"]["permissions"] == "0600"
    assert files["/etc/systemd/system/hello.service"]["content"] == "[Service]\nExecStart=/bin/echo 10.0.0.11\n"
    assert ["systemctl", "--no-block", "start", "hello.service"] in found["runcmd"]
    assert ["systemctl", "--no-reload", "enable", "docker.service"] in found["runcmd"]
    assert ["ln", "-sfn", "/dev/null", "/etc/systemd/system/old.service"] in found["runcmd"]
    assert found["runcmd"].index(["systemctl", "daemon-reload"]) < found["runcmd"].index(
        ["systemctl", "--no-block", "start", "hello.service"]
    )
    meta = yaml.safe_load(rendered.documents["meta-data"])
    assert meta["local-hostname"] == "core-01"
    assert yaml.safe_load(rendered.documents["network-config"]) == {"version": 2, "config": "disabled"}


def test_a_unit_that_the_system_lacks_keeps_no_other_from_being_enabled():
    """Of several, systemctl enables none then, and a member does not come back after its first boot."""
    names = ["etcd2.service", "flanneld.service", "docker.service", "own.service", "packed.service"]
    config = {
        "packages": ["packed"],
        "write_files": [{"path": "/etc/systemd/system/own.service", "content": f"{UNIT}[Install]\n"}],
        "coreos": {"units": [{"name": name, "command": "start"} for name in names]},
    }
    found = user_data(config)["runcmd"]
    assert [command[-1] for command in found if "enable" in command] == names
    said = {one.key: one.message for one in render(config, "cloud-init").findings}
    assert said.keys() == {"coreos.units[0]", "coreos.units[1]"}
    assert (
        "starts etcd2.service, which neither this document nor any current system provides" in said["coreos.units[0]"]
    )
    assert "starts flanneld.service, which only Flatcar ships" in said["coreos.units[1]"]
    del config["packages"]
    units = json.loads(render(config, "ignition").documents["config.ign"])["systemd"]["units"]
    assert units == [{"name": name, "enabled": True} for name in names]


def test_a_unit_without_install_section_starts_at_each_boot_wherever_its_file_is():
    config = {
        "write_files": [{"path": "/etc/systemd/system/own.service", "content": UNIT}],
        "coreos": {"units": [{"name": "own.service", "command": "start"}, {"name": "a@.service", "content": UNIT},
                             {"name": "a@1.service", "command": "start"}]},
    }  # fmt: skip
    folder = "/etc/systemd/system"
    links = {f"{folder}/multi-user.target.wants/own.service": f"{folder}/own.service",
             f"{folder}/multi-user.target.wants/a@1.service": f"{folder}/a@.service"}  # fmt: skip
    found = json.loads(render(config, "ignition").documents["config.ign"])["storage"]["links"]
    assert {one["path"]: one["target"] for one in found} == links
    commands = user_data(config)["runcmd"]
    assert {command[3]: command[2] for command in commands if command[0] == "ln"} == links
    assert not [command for command in commands if "enable" in command]


def test_the_instance_id_is_that_of_the_content():
    def instance(config):
        return yaml.safe_load(render(config, "cloud-init").documents["meta-data"])["instance-id"]

    assert instance(CONFIG) == instance(json.loads(json.dumps(CONFIG)))
    assert instance(CONFIG) != instance({**CONFIG, "hostname": "core-02"})


def test_a_file_of_somebody_else_is_written_once_that_user_is_there():
    entry = user_data({"write_files": [{"path": "/x", "content": "a", "owner": "etcd:etcd"}]}, addresses={})[
        "write_files"
    ][0]
    assert (entry["owner"], entry["defer"]) == ("etcd:etcd", True)


def test_bytes_and_large_texts_are_packed():
    content = base64.b64encode(bytes(range(256))).decode()
    config = {
        "write_files": [{"path": "/a", "content": content, "encoding": "b64"}, {"path": "/b", "content": "x" * 9000}]
    }
    for entry, expected in zip(
        user_data(config, addresses={})["write_files"], (bytes(range(256)), b"x" * 9000), strict=True
    ):
        assert entry["encoding"] == "gz+b64"
        assert gzip.decompress(base64.b64decode(entry["content"])) == expected
    assert ignition_file(json.loads(render(config, "ignition").documents["config.ign"]), "/b") == "x" * 9000


EVERYTHING = {
    "links": [{"path": "/opt/current", "target": "1.0"}],
    "directories": [{"path": "/var/lib/x", "permissions": "0700", "owner": "etcd"}, {"path": "/srv/y"}],
    "packages": ["etcd-server"],
    "filesystems": [
        {"device": "/dev/vdb", "path": "/var/lib/docker", "format": "ext4", "label": "docker", "wipe": True},
        {"device": "/dev/vdc", "path": "none", "format": "swap"},
    ],
    "networks": [
        {"name": "eth0", "mac": "52:54:00:AA:BB:01", "bond": "bond0"},
        {"name": "eth1", "mac": "52:54:00:AA:BB:02", "bond": "bond0"},
        {"name": "bond0", "bond_mode": "active-backup", "addresses": ["192.0.2.11/24"], "gateway": "192.0.2.1",
         "dns": ["192.0.2.2"], "routes": [{"to": "198.51.100.0/24", "via": "192.0.2.3"}]},
        {"name": "vlan7", "vlan_id": 7, "vlan_link": "bond0", "addresses": ["2001:db8::11/64"], "mtu": 1400},
    ],
}  # fmt: skip


def test_what_goes_beyond_coreos_in_cloud_init():
    rendered = render(EVERYTHING, "cloud-init")
    found = yaml.safe_load(rendered.documents["user-data"])
    assert found["packages"] == ["etcd-server"]
    assert found["bootcmd"][-1] == ["install", "-d", "-m", "0755", "-o", "root", "-g", "root", "/srv/y"]
    assert "fs_setup" not in found
    assert [command[3:] for command in found["bootcmd"] if command[0] == "sh" and "blkid" in command[2]] == [
        ["/dev/vdb", "mkfs.ext4", "-q", "-L", "docker", "/dev/vdb"],
        ["/dev/vdc", "mkswap", "/dev/vdc"],
    ]
    assert [command[2:] for command in found["bootcmd"] if command[0] == "cloud-init-per"] == [
        ["flotilla_dev_vdb", "wipefs", "--all", "/dev/vdb"]
    ]
    assert ["ln", "-sfn", "1.0", "/opt/current"] in found["runcmd"]
    assert found["runcmd"][0] == ["install", "-d", "-m", "0700", "-o", "etcd", "-g", "etcd", "/var/lib/x"]
    assert found["mounts"][1] == ["/dev/vdc", "none", "swap", "sw", "0", "0"]
    network = yaml.safe_load(rendered.documents["network-config"])
    assert network["bonds"]["bond0"] == {
        "dhcp4": False,
        "addresses": ["192.0.2.11/24"],
        "routes": [{"to": "0.0.0.0/0", "via": "192.0.2.1"}, {"to": "198.51.100.0/24", "via": "192.0.2.3"}],
        "nameservers": {"addresses": ["192.0.2.2"]},
        "interfaces": ["eth0", "eth1"],
        "parameters": {"mode": "active-backup"},
    }
    assert network["vlans"]["vlan7"]["link"] == "bond0"
    assert network["ethernets"]["eth0"]["match"] == {"macaddress": "52:54:00:aa:bb:01"}
    # the network's files are cloud-init's own to write
    assert not [entry for entry in found.get("write_files", ()) if "/systemd/network/" in entry["path"]]


def test_what_goes_beyond_coreos_in_ignition():
    config = {key: value for key, value in EVERYTHING.items() if key != "packages"}
    document = json.loads(render(config, "ignition").documents["config.ign"])
    assert document["storage"]["links"] == [{"path": "/opt/current", "target": "1.0", "overwrite": True}]
    assert document["storage"]["directories"][0] == {
        "path": "/var/lib/x", "mode": 0o700, "user": {"name": "etcd"}, "group": {"name": "etcd"}
    }  # fmt: skip
    assert document["storage"]["filesystems"][0]["wipeFilesystem"] is True
    mount = next(unit for unit in document["systemd"]["units"] if unit["name"] == "var-lib-docker.mount")
    assert "What=/dev/vdb\nType=ext4" in mount["contents"]
    assert ignition_file(document, "/etc/systemd/network/10-bond0.netdev").endswith("[Bond]\nMode=active-backup\n")
    assert "VLAN=vlan7\n" in ignition_file(document, "/etc/systemd/network/10-bond0.network")
    assert "packages: is unsupported in Ignition" in problems(EVERYTHING, "ignition")


# What the settings come to, and the user's own files of the same paths.
OVERLAPPING = {
    "hostname": "core-01",
    "manage_etc_hosts": "localhost",
    "groups": ["etcd", "etcd"],
    "write_files": [
        {"path": "/etc/hostname", "content": "own\n"},
        {"path": "/etc//hosts", "content": "own\n"},
        {"path": "/etc/flatcar/update.conf", "content": "own\n"},
        {"path": "/etc/systemd/network/10-eth0.network", "content": "own\n"},
    ],
    "links": [{"path": "/etc/systemd/system/multi-user.target.wants/a.service", "target": "../b.service"}],
    "directories": [{"path": "/srv/data/"}],
    "networks": [{"name": "eth0", "dhcp": True}],
    "filesystems": [{"device": f"/dev/vd{letter}", "format": "swap"} for letter in "bc"],
    "coreos": {
        "update": {"group": "stable"},
        "units": [{"name": "a.service", "command": "start", "content": "[Service]\nExecStart=/bin/true\n"}],
    },
}


def test_the_users_own_files_win_over_those_of_settings():
    storage = json.loads(render(OVERLAPPING, "ignition").documents["config.ign"])["storage"]
    paths = [one["path"] for one in storage["files"]]
    assert sorted(paths) == sorted({*paths})
    own = [one["path"] for one in storage["files"] if one.get("contents", {}).get("source") == "data:;base64,b3duCg=="]
    assert own == ["/etc/hostname", "/etc/hosts", "/etc/flatcar/update.conf", "/etc/systemd/network/10-eth0.network"]
    assert [one["target"] for one in storage["links"]] == ["../b.service"]


@pytest.mark.parametrize(
    ("config", "words"),
    [
        (
            {"links": [{"path": "/a", "target": "b"}], "directories": [{"path": "/a"}]},
            "directories[0].path: is /a, which links[0] already uses; keep one of them",
        ),
        (
            {"write_files": [{"path": "/a"}], "directories": [{"path": "//a/"}]},
            "directories[0].path: is /a, which write_files[0] already uses",
        ),
        (
            {"links": [{"path": "/a", "target": "b"}], "write_files": [{"path": "/a/c/d"}]},
            "write_files[0].path: is /a/c/d, but links[0] makes /a a symlink; use the link's target path",
        ),
        (
            {"filesystems": [{"device": "/dev/vdb", "path": path} for path in ("/a", "/b")]},
            "filesystems[1].device: is /dev/vdb, which filesystems[0] already uses",
        ),
    ],
)
def test_two_things_cannot_be_in_one_place(config, words):
    for format_ in ("ignition", "cloud-init"):
        assert words in problems(config, format_)


KEPT = {
    "coreos": {
        "flannel": {"interface": "eth0", "etcd_prefix": "/a b"},
        "units": [
            {"name": "10-x.network", "drop_ins": [{"name": "a.conf", "content": "[Network]\nDNS=192.0.2.1\n"}]},
            {"name": "20-y.network", "mask": True},
            {"name": "z.service", "runtime": True, "content": "[Service]\nExecStart=/bin/true\n"},
        ],
    }
}


def test_nothing_that_the_original_has_below_run_is_lost_elsewhere():
    flannel = '[Service]\nEnvironment="FLANNELD_ETCD_PREFIX=/a b"\nEnvironment="FLANNELD_IFACE=eth0"\n'
    ignition = json.loads(render(KEPT, "ignition").documents["config.ign"])
    units = {one["name"]: one for one in ignition["systemd"]["units"]}
    assert units["flanneld.service"]["dropins"] == [{"name": "20-cloudinit.conf", "contents": flannel}]
    assert units["z.service"]["contents"].startswith("[Service]")
    assert ignition_file(ignition, "/etc/systemd/network/10-x.network.d/a.conf") == "[Network]\nDNS=192.0.2.1\n"
    masked = {"path": "/etc/systemd/network/20-y.network", "target": "/dev/null", "overwrite": True}
    assert masked in ignition["storage"]["links"]
    found = user_data(KEPT)
    files = {one["path"]: one["content"] for one in found["write_files"] if one["path"] != "/etc/environment"}
    assert files == {
        "/etc/systemd/network/10-x.network.d/a.conf": "[Network]\nDNS=192.0.2.1\n",
        "/etc/systemd/system/z.service": "[Service]\nExecStart=/bin/true\n",
        "/etc/systemd/system/flanneld.service.d/20-cloudinit.conf": flannel,
    }
    assert ["ln", "-sfn", "/dev/null", "/etc/systemd/network/20-y.network"] in found["runcmd"]


def test_what_goes_beyond_coreos_is_refused_there_but_for_the_network():
    for key in ("links", "directories", "filesystems", "packages"):
        assert f"{key}: is unsupported in a CoreOS cloud-config" in problems({key: EVERYTHING[key]}, "coreos")
    found = user_data({"networks": EVERYTHING["networks"]}, "coreos")
    assert [unit["name"] for unit in found["coreos"]["units"]][:2] == ["10-bond0.netdev", "10-vlan7.netdev"]


def test_an_interface_known_by_its_mac_alone_gets_a_name():
    config = {"networks": [{"mac": "52:54:00:AA:BB:01", "dhcp": True}]}
    entry = yaml.safe_load(render(config, "cloud-init").documents["network-config"])["ethernets"]["nic525400aabb01"]
    assert entry["set-name"] == "nic525400aabb01"
    assert renderers.boot_arguments(models.build(config).networks) == [
        "ifname=nic525400aabb01:52:54:00:aa:bb:01",
        "ip=nic525400aabb01:dhcp",
    ]


def test_a_vlan_is_not_taken_for_the_interface_it_is_on():
    """networkd takes the first file that matches, and a VLAN has its parent's MAC address."""
    mac = "52:54:00:AA:BB:01"
    config = {"networks": [{"name": "lan0", "mac": mac}, {"name": "storage", "vlan_id": 7, "vlan_link": "lan0"}]}
    units = {unit.name: unit.content for unit in models.network_units(models.build(config).networks)}
    assert units["10-lan0.network"].startswith(f"[Match]\nMACAddress={mac}\nType=ether wlan\n\n")
    assert units["10-storage.network"].startswith("[Match]\nName=storage\n\n")


@pytest.mark.parametrize("target", sorted(targets.TARGETS))
def test_a_network_reaches_the_machine_or_is_refused(target):
    config = {"networks": [{"name": "eth0", "addresses": ["192.0.2.11/24"]}]}
    request = cloud.Request("cloud-init", ADDRESSES, target)
    if target not in ("none", "qemu", "iso", "nocloud", "config-drive"):
        assert "networks: cannot be passed through" in problems(config, target=target)
        return
    files = cloud.layout(cloud.render(config, request), request)
    name = "openstack/latest/network_data.json" if target == "config-drive" else "network-config"
    assert b"192.0.2.11" in files[name]
    # their documents hold it themselves
    assert render(config, "coreos", target=target)
    assert render(config, "ignition", target=target)


def test_a_config_drive_cannot_name_bonds_and_vlans():
    said = problems({"networks": EVERYTHING["networks"]}, target="config-drive")
    assert "networks[2].bond_mode: is unsupported on a config drive" in said
    assert "networks[3].vlan_id: is unsupported on a config drive" in said


def test_a_gateway_outside_the_prefix_gets_a_direct_route_in_every_format():
    """tests/cloud/test_networks.py has the real programs and the kernel judge these."""
    interface = {"name": "lan0", "addresses": ["203.0.113.5/32", "2001:db8::5/64"], "gateway": "172.31.1.1"}
    config = {"networks": [{**interface, "routes": [{"to": "default", "via": "fe80::1"}]}]}
    networks = models.build(config).networks
    text = models.network_units(networks)[0].content
    assert "[Route]\nDestination=0.0.0.0/0\nGateway=172.31.1.1\nGatewayOnLink=yes\n" in text
    assert "[Route]\nDestination=::/0\nGateway=fe80::1\n" in text
    assert "LinkLocalAddressing=no" not in text
    entry = yaml.safe_load(renderers.network_config(networks))["ethernets"]["lan0"]
    assert (entry["gateway4"], entry["gateway6"]) == ("172.31.1.1", "fe80::1")
    assert entry["routes"] == [{"to": "172.31.1.1/32", "via": "0.0.0.0", "scope": "link"}]
    assert [one["gateway"] for one in renderers.network_data(networks)["networks"]] == ["172.31.1.1", "fe80::1"]
    assert renderers.boot_arguments(networks) == [
        "ip=203.0.113.5::172.31.1.1:255.255.255.255::lan0:none",
        "ip=[2001:db8::5]::[fe80::1]:64::lan0:none",
        "rd.route=172.31.1.1/32::lan0",
    ]


def test_name_servers_of_an_interface_with_dhcp_reach_cloud_init():
    config = {"networks": [{"name": "lan0", "dhcp": True, "dns": ["192.0.2.53"]}]}
    assert user_data(config)["bootcmd"][-1][-1] == "192.0.2.53"
    assert renderers.network_data(models.build(config).networks)["networks"][0]["dns_nameservers"] == ["192.0.2.53"]


def test_the_first_boot_has_the_same_addresses():
    model = models.build(EVERYTHING)
    assert renderers.boot_arguments(model.networks, "core-01") == [
        "ifname=eth0:52:54:00:aa:bb:01",
        "ifname=eth1:52:54:00:aa:bb:02",
        "bond=bond0:eth0,eth1:mode=active-backup",
        "ip=192.0.2.11::192.0.2.1:255.255.255.0:core-01:bond0:none",
        "rd.route=198.51.100.0/24:192.0.2.3:bond0",
        "nameserver=192.0.2.2",
        "vlan=vlan7:bond0",
        "ip=[2001:db8::11]:::64:core-01:vlan7:none",
    ]


@pytest.mark.parametrize(
    ("network", "words"),
    [
        ({"name": "a", "addresses": ["192.0.2.1"]}, "without a prefix length"),
        ({"name": "a", "addresses": ["192.0.2.300/24"]}, "use the form 192.0.2.11/24"),
        ({"name": "a", "gateway": "here"}, "give an IP address"),
        ({"name": "a", "addresses": ["192.0.2.2/24"], "gateway": "fe80::1"}, "a has no IPv6 address"),
        ({"name": "a", "dhcp": True, "routes": [{"via": "192.0.2.1"}]}, "routes[0].to: is ''; give a network"),
        ({"name": "a", "dhcp": True, "routes": [{"to": "::/0", "via": "192.0.2.1"}]}, "give an IPv6 address"),
        ({"name": "a", "dhcp": True, "addresses": ["192.0.2.1/24"]}, "cannot be combined with addresses"),
        ({"name": "a", "bond": "b"}, "no interface of that name has a bond_mode"),
        ({"name": "a", "bond_mode": "802.3ad"}, "a bond without members"),
        ({"name": "a", "vlan_id": 5000, "vlan_link": "a"}, "allowed: 1 to 4094"),
        ({"name": "a", "vlan_id": 5, "vlan_link": "b"}, "name the interface that the VLAN is on"),
        ({"mac": "aa:bb"}, "six pairs of hexadecimal digits"),
        ({"addresses": []}, "has no name"),
    ],
)
def test_interfaces_that_cannot_be(network, words):
    assert words in problems({"networks": [network]})


def test_two_interfaces_with_one_address():
    two = [{"name": name, "addresses": ["192.0.2.1/24"]} for name in ("eth0", "eth1")]
    assert "contains 192.0.2.1, which eth0 already uses" in problems({"networks": two})


def test_an_unknown_address_is_an_error_where_nothing_would_put_it_in():
    for format_ in ("ignition", "cloud-init"):
        assert "contains $public_ipv4, but that address is unknown" in problems(CONFIG, format_, addresses=None)
    assert "give an IPv4 address" in problems(
        CONFIG, addresses={"public_ipv4": "2001:db8::1", "private_ipv4": "10.0.0.1"}
    )
    assert "is not a cloud-config variable" in problems({}, addresses={"ipv4": "192.0.2.1"})


def test_every_section_has_the_originals_variables():
    """A sample of each section, and all that is irregular."""
    expected = {
        "etcd": {"snapshot_count": "ETCD_SNAPSHOTCOUNT", "trace": "ETCD_TRACE", "cors": "ETCD_CORS"},
        "etcd2": {"snapshot_count": "ETCD_SNAPSHOT_COUNT", "wal_dir": "ETCD_WAL_DIR", "cors": "ETCD_CORS"},
        "fleet": {"etcd_cafile": "FLEET_ETCD_CAFILE", "agent_ttl": "FLEET_AGENT_TTL"},
        "locksmith": {"endpoint": "LOCKSMITHD_ENDPOINT", "window_start": "REBOOT_WINDOW_START"},
        "flannel": {"interface": "FLANNELD_IFACE", "etcd_endpoints": "FLANNELD_ETCD_ENDPOINTS"},
    }
    for section, names in expected.items():
        for key, variable in names.items():
            assert schema.SECTIONS[section].keys[key].env == variable
    counts = {name: len(section.keys) for name, section in schema.SECTIONS.items()}
    assert counts == {"etcd": 49, "etcd2": 41, "fleet": 17, "locksmith": 9, "flannel": 11}


def test_zero_false_and_nothing_are_left_out():
    settings = {"disable_engine": False, "token_limit": 0, "metadata": "", "verify_units": True, "verbosity": 1}
    assert models.section_variables("fleet", {**settings, "engine_reconcile_interval": 2.0}) == (
        ("FLEET_ENGINE_RECONCILE_INTERVAL", "2"),
        ("FLEET_VERBOSITY", "1"),
        ("FLEET_VERIFY_UNITS", "true"),
    )


def test_update_conf_and_environment_keep_what_they_do_not_know():
    existing = "GROUP=alpha\nX=1\nREBOOT_STRATEGY=reboot\n"
    assert models.update_conf({"server": "https://u", "reboot_strategy": "off"}) == (
        "REBOOT_STRATEGY=off\nSERVER=https://u\n"
    )
    assert models.environment_file({"REBOOT_STRATEGY": "off", "SERVER": "https://u"}, existing) == (
        "GROUP=alpha\nX=1\nREBOOT_STRATEGY=off\nSERVER=https://u\n"
    )
    assert models.environment_file({"A": "1", "B": "2"}, "B=x\nLANG=C\n") == "B=2\nLANG=C\nA=1\n"


@pytest.mark.parametrize(
    ("target", "limit"),
    [("ec2", 16384), ("brightbox", 16384), ("openstack", 65535), ("rackspace", 65535), ("vmware", 65536),
     ("azure", 65535), ("digitalocean", 65536), ("gce", 262144), ("virtualbox", 1024)],
)  # fmt: skip
def test_a_document_that_is_too_large_is_refused(target, limit):
    random.seed(1)
    noise = "".join(random.choices(string.ascii_letters, k=limit * 2))
    config = {"write_files": [{"path": "/x", "content": noise}]}
    assert f"allows {limit}" in problems(config, "coreos", target=target)
    assert render({}, "coreos", target=target).payload.size < limit


def test_what_can_be_packed_is_packed_where_that_is_understood():
    config = {"write_files": [{"path": "/x", "content": "x" * 20000}]}
    rendered = render(config, "coreos", target="ec2")
    assert rendered.payload.encoding == "gzip+base64"
    assert gzip.decompress(base64.b64decode(rendered.payload.text)).decode() == rendered.documents["user-data"]
    assert "DigitalOcean allows 65536" in problems(
        {"write_files": [{"path": "/x", "content": "x" * 70000}]}, "coreos", target="digitalocean"
    )


@pytest.mark.parametrize(
    ("format_", "target", "options", "how"),
    [
        ("cloud-init", "ec2", {}, "aws ec2 run-instances --user-data fileb://user-data.gz"),
        ("cloud-init", "openstack", {}, "openstack server create --user-data user-data.gz"),
        ("cloud-init", "digitalocean", {}, "doctl compute droplet create NAME --user-data-file user-data"),
        ("cloud-init", "vmware", {}, "guestinfo.userdata with the text of user-data.gz.b64, and"
         " guestinfo.userdata.encoding=gzip+base64"),
        ("ignition", "gce", {}, "gcloud compute instances create NAME --metadata-from-file user-data=config.ign"),
        ("ignition", "vmware", {}, "guestinfo.ignition.config.data with the text of config.ign.b64, and"
         " guestinfo.ignition.config.data.encoding=base64"),
        ("ignition", "ec2", {"stub_url": "https://a/b"}, "aws ec2 run-instances --user-data fileb://stub"),
    ],
)  # fmt: skip
def test_the_command_names_a_file_that_holds_what_it_hands_over(format_, target, options, how):
    # too large for most places, but for packing
    config = {"write_files": [{"path": f"/{number}", "content": "x" * 4000} for number in range(15)]}
    request = cloud.Request(format_, ADDRESSES, target, **options)
    rendered = cloud.render(config, request)
    assert cloud.described(rendered, request, secret=False)["how"] == how
    name = rendered.payload.name
    data = cloud.layout(rendered, request)[name]
    assert name in how
    assert name in cloud.LAYOUT_NAMES
    assert len(data) <= targets.TARGETS[target].limit
    data = base64.b64decode(data) if name.endswith(".b64") else data
    data = gzip.decompress(data) if ".gz" in name else data
    assert data.decode() == rendered.documents[name.partition(".gz")[0].removesuffix(".b64")]


def test_clouds_that_want_base64_get_it():
    payload = render(CONFIG, "coreos", target="openstack").payload
    assert payload.encoding == "base64"
    assert base64.b64decode(payload.text).startswith(b"#cloud-config")


def test_every_cloud_of_the_walkthrough_has_a_way():
    for name in ("ec2", "gce", "azure", "digitalocean", "rackspace", "openstack", "brightbox", "vmware", "qemu", "iso"):
        assert targets.TARGETS[name].how


def test_a_stub_fetches_what_is_too_large():
    random.seed(2)
    config = {"write_files": [{"path": "/x", "content": "".join(random.choices(string.ascii_letters, k=9000))}]}
    assert "allows 1024" in problems(config, "ignition", target="virtualbox")
    rendered = render(config, "ignition", target="virtualbox", stub_url="https://config.example.org/a.ign")
    replace = json.loads(rendered.payload.text)["ignition"]["config"]["replace"]
    assert replace["source"] == "https://config.example.org/a.ign"
    assert replace["verification"]["hash"].startswith("sha512-")
    assert render(config, "cloud-init", stub_url="https://a/b").payload.text == "#include\nhttps://a/b\n"
    assert "unsupported in format coreos" in problems(config, "coreos", stub_url="https://a/b")
    assert "stub_url is 'x'" in problems(config, "ignition", stub_url="x")


# --- migration ----------------------------------------------------------------------------------------------------

ARTICLE = b"""#cloud-config

coreos:
  etcd2:
    # generate a new token for each unique cluster
    discovery: https://discovery.example.org/00000000000000000000000000000000
    advertise-client-urls: http://$public_ipv4:2379
    initial-advertise-peer-urls: http://$private_ipv4:2380
  fleet:
    public-ip: $public_ipv4
  update: {reboot-strategy: off, group: alpha}
  units:
    - name: etcd2.service
      command: start
      enable: true
    - name: flanneld.service
      drop-ins:
      - name: 50-network-config.conf
        content: |
          [Service]
          ExecStartPre=/usr/bin/etcdctl set /coreos.com/network/config '{ "drop-ins": "10.1.0.0/16" }'
write_files:
  - path: /etc/motd
    permissions: 0644  # for all
    content: drop-ins
"""


def test_an_articles_document_is_migrated_line_by_line():
    found = cloud.migrate(ARTICLE)
    assert "# generate a new token" in found.document
    assert "permissions: '0644'  # for all" in found.document
    assert '{ "drop-ins": "10.1.0.0/16" }' in found.document
    assert "content: drop-ins" in found.document
    assert "enable" not in found.document
    assert cloud.lint.check_text(found.document.encode()).errors == []
    assert {one["rule"] for one in found.changes} == {
        "hyphenated-key",
        "unquoted-octal",
        "unquoted-boolean",
        "enable-race",
    }
    assert yaml.safe_load(found.document)["coreos"]["update"] == {"reboot_strategy": "off", "group": "alpha"}


COMMENTED = """# cloud-config
ssh-authorized-keys:
  # mine
  - KEY
  # again
  - KEY # too
  - KEY
users: # all
  - {name: a, ssh-authorized-keys: ["KEY", "KEY"]} # a
coreos:
  etcd2: {"listen-peer-urls": http://192.0.2.1:2380} # colon
  units:
    - {name: etcd2.service, enable: true, command: start} # b
    - {enable: true, name: fleet.service} # c
    - enable: yes # d
      name: etcd.service
      command: start
    - name: locksmithd.service
      command: start
      # e
      enable: true
write-files:
  - path: /x # f
    permissions: 420 # g
    content: |
      # no comment
""".replace("KEY", KEY)
MENDED = """#cloud-config
# cloud-config
ssh_authorized_keys:
  # mine
  - KEY
  # again
   # too
users: # all
  - {name: a, ssh_authorized_keys: ["KEY"]} # a
coreos:
  etcd2: {listen_peer_urls: 'http://192.0.2.1:2380'} # colon
  units:
    - {name: etcd2.service, command: start} # b
    - {command: start, name: fleet.service} # c
    - enable: false # d
      name: etcd.service
      command: start
    - name: locksmithd.service
      command: start
      # e
write_files:
  - path: /x # f
    permissions: '0420' # g
    content: |
      # no comment
""".replace("KEY", KEY)


def test_comments_outlive_a_migration():
    found = cloud.migrate(COMMENTED.encode())
    assert found.document == MENDED
    assert "rewritten" not in {one["rule"] for one in found.changes}


def test_what_cannot_be_mended_in_place_is_written_anew_and_told():
    twice = "    reboot-strategy: reboot # why\n"
    found = cloud.migrate(f"#cloud-config\ncoreos:\n  update:\n{twice}{twice}".encode())
    message = "was rewritten from scratch; comments were lost on line 4, 5"
    assert found.changes[-1] == {"rule": "rewritten", "line": 0, "key": "", "message": message}
    assert yaml.safe_load(found.document)["coreos"]["update"] == {"reboot_strategy": "reboot"}


def migrated(text):
    """Migrate a document that then has no errors and has kept its first comment; return its data and the changes."""
    found = cloud.migrate(f"#cloud-config\n# why\n{text}".encode())
    checked = cloud.lint.check_text(found.document.encode())
    assert checked.errors == []
    assert "# why" in found.document
    assert cloud.migrate(found.document.encode()).changes == []
    return checked.data, found.changes


@pytest.mark.parametrize(
    ("more", "strategy"),
    [
        ("", "reboot"),
        ("  etcd2: {name: a}\n", "etcd-lock"),
        ("  units: [{name: etcd-member.service, command: start}]\n", "etcd-lock"),
    ],
)
def test_best_effort_becomes_what_it_meant(more, strategy):
    data, _changes = migrated(f"coreos:\n  update:\n    reboot-strategy: best-effort\n{more}")
    assert data["coreos"]["update"] == {"reboot_strategy": strategy}


def test_a_unit_that_includes_the_systems_own_becomes_a_drop_in():
    data, _changes = migrated("""\
coreos:
  units:
  - name: docker.service
    content: |
      .include /usr/lib/systemd/system/docker.service
      [Service]
      Nice=1

    drop-ins: [{name: 10-a.conf, content: "[Unit]"}]
  # next
  - name: b.service
write_files:
  - path: /etc/systemd/system/sshd.socket
    permissions: 0644
    content: |
      .include /lib/systemd/system/sshd.socket
      [Socket]
""")
    drop_ins = [
        {"name": "00-migrated.conf", "content": "[Service]\nNice=1\n"},
        {"name": "10-a.conf", "content": "[Unit]"},
    ]
    assert data["coreos"]["units"] == [{"name": "docker.service", "drop_ins": drop_ins}, {"name": "b.service"}]
    assert data["write_files"] == [
        {"path": "/etc/systemd/system/sshd.socket.d/00-migrated.conf", "permissions": "0644", "content": "[Socket]\n"}
    ]


def test_repeated_entries_become_one_and_commands_keep_their_order():
    data, changes = migrated("""\
users:
  - name: elroy
  - name: elroy
coreos:
  units:
    - name: a.service
      command: start
    - name: b.service
      enable: true
    - name: c.service
      command: restart
    - name: a.service # again
      command: start
    - name: b.service
      command: start
    - name: c.service
      command: restart
""")
    assert data["users"] == [{"name": "elroy"}]
    assert data["coreos"]["units"] == [
        {"name": "a.service", "command": "start"},
        {"name": "b.service", "enable": True, "command": "start"},
        {"name": "c.service", "command": "restart"},
    ]
    assert changes[-1]["message"].endswith("comments were lost on line 14")


@pytest.mark.parametrize(
    ("units", "rule"),
    [
        ("[{name: a.service, command: stop}, {name: a.service, command: start}]", "duplicate-unit"),
        ("[{name: a.service}, {name: a.service, comand: start}]", "unknown-key"),
        ("[{name: a.service, content: .include /usr/lib/systemd/system/b.service}]", "unit-include"),
    ],
)
def test_what_a_migration_cannot_know_stays_an_error(units, rule):
    found = cloud.migrate(f"#cloud-config\ncoreos:\n  units: {units}\n".encode())
    assert rule in {one.rule for one in cloud.lint.check_text(found.document.encode()).errors}


def test_writing_a_document_anew_does_not_hide_an_empty_discovery():
    with pytest.raises(cloud.CloudConfigError, match="discovery: is empty"):
        cloud.migrate(b"#cloud-config\nusers: [{name: a}, {name: a}]\ncoreos:\n  etcd2:\n    discovery:\n")


def test_a_document_that_is_rendered_for_coreos_keeps_its_comments():
    def again(text, addresses=None):
        document = f"#cloud-config\n# why\n{text}".encode()
        checked = cloud.lint.check_text(document)
        return cloud.render_checked(checked, cloud.Request("coreos", addresses), document=document)

    motd = "write_files: [{path: /etc/motd, content: 'on $public_ipv4'}] # it\n"
    assert again(motd).documents["user-data"] == f"#cloud-config\n# why\n{motd}"
    assert "on 192.0.2.11'}] # it\n" in again(motd, ADDRESSES).documents["user-data"]
    # the agent would put the % into the unit as it is
    found = again("coreos: {flannel: {etcd_prefix: /a}, locksmith: {group: 50%}}\n")
    assert "group: 50%%" in found.documents["user-data"]
    assert found.findings[-1].message == "was rewritten from scratch; comments were lost on line 2"


def test_a_migrated_document_needs_no_migration():
    once = cloud.migrate(ARTICLE)
    twice = cloud.migrate(once.document.encode())
    assert (twice.changes, twice.document) == ([], once.document)


def test_packed_documents_are_opened_by_migration():
    assert cloud.migrate(gzip.compress(ARTICLE)).changes[0]["rule"] == "wrapping"


@pytest.mark.parametrize("document", [b"#!/bin/sh\n", b"#cloud-config\na: [", b'{"ignition": {"version": "3.3.0"}}'])
def test_what_is_no_cloud_config_is_not_migrated(document):
    with pytest.raises(cloud.CloudConfigError):
        cloud.migrate(document)


# --- properties ---------------------------------------------------------------------------------------------------

TEXTS = st.text(st.characters(exclude_categories=["Cs", "Cc"], include_characters="\n\t"), max_size=60)


@given(TEXTS.filter(lambda text: "_ipv" not in text))
def test_any_text_reaches_the_file(text):
    config = {"write_files": [{"path": "/x", "content": text}]}
    for format_ in ("coreos", "cloud-init"):
        entry = user_data(config, format_, addresses={}, allow_secrets=True)["write_files"][0]
        content = entry.get("content", "")
        if entry.get("encoding"):
            content = gzip.decompress(base64.b64decode(content)).decode()
        assert content == text
    document = json.loads(render(config, "ignition", addresses={}, allow_secrets=True).documents["config.ign"])
    assert ignition_file(document, "/x") == text


@given(st.text(st.characters(exclude_categories=["Cs", "Cc"]), min_size=1, max_size=40))
def test_any_setting_is_read_by_systemd_as_it_was_written(value):
    line = models.section_drop_in([("X", value)]).splitlines()[1]
    assert line.startswith('Environment="X=')
    inner = line[len('Environment="X=') : -1]
    read = inner.replace("%%", "%").replace('\\"', '"').replace("\\\\", "\\")
    assert read == value


def test_a_thousand_machines_are_rendered_in_seconds():
    began = time.thread_time()
    for number in range(100):
        addresses = {"public_ipv4": f"192.0.2.{number}", "private_ipv4": f"10.0.0.{number}"}
        for format_ in cloud.MAIN:
            render({**CONFIG, "hostname": f"core-{number}"}, format_, addresses=addresses)
    # 1,000 machines in under 10 s, all three formats
    assert time.thread_time() - began < 10
