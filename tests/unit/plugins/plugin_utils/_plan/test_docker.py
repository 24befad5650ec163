# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What role docker refuses, which packages it wants, and where it writes credentials."""

from __future__ import annotations

import base64
import json
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import docker_values
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.docker_files import registry_files, settings
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.docker_values import packages_due

NETWORKS = {
    "core-01": [
        {"interface": "eth0", "network": "192.0.2.0/24"},
        {"interface": "docker0", "network": "10.200.0.0/24"},
        {"interface": "br-0123456789ab", "network": "10.201.0.0/24"},
    ],
    "core-02": [{"interface": "eth0", "network": "192.0.2.0/24"}, {"interface": "tun0", "network": "2001:db8::/32"}],
}


def said(*, pools: t.Sequence[t.Mapping[str, t.Any]] = (), **more: t.Any) -> list[str]:
    """Sentences about pools and other keys of daemon.json, with hosts of two networks."""
    daemon = {**({"default-address-pools": list(pools)} if pools else {}), **more}
    return list(docker_values.network_problems(daemon, NETWORKS, {}))


def test_defaults_have_no_problem():
    assert said(**{"live-restore": True}) == []


def test_networks_that_no_host_uses_are_fine():
    pools = [{"base": "10.200.0.0/16", "size": 24}, {"base": "2001:db9::/32", "size": "64"}]
    assert said(pools=pools, bip="10.202.0.1/24") == []


@pytest.mark.parametrize(
    ("base", "hosts"),
    [
        ("192.0.0.0/16", "192.0.2.0/24 (eth0 of core-01, eth0 of core-02)"),
        ("192.0.2.128/25", "192.0.2.0/24 (eth0 of core-01, eth0 of core-02)"),
        ("2001:db8:7::/48", "2001:db8::/32 (tun0 of core-02)"),
    ],
)
def test_a_pool_that_overlaps_a_network_of_a_host(base, hosts):
    (sentence,) = said(pools=[{"base": base, "size": 28 if "." in base else 64}])
    assert sentence.startswith(f"docker_address_pools has {base}, which overlaps {hosts}: ")


@pytest.mark.parametrize(
    ("route", "is_in_use", "is_refused"),
    [
        ("0.0.0.0/1", False, False),
        ("10.0.0.0/8", False, True),
        ("10.0.0.0/8", True, False),
        ("10.9.1.0/24", True, True),
    ],
)
def test_a_pool_in_use_stays_under_a_wider_route(route, is_in_use, is_refused):
    daemon = {"default-address-pools": [{"base": "10.9.0.0/16", "size": 24}]}
    networks = {"core-01": [{"interface": "tun0", "network": route}]}
    assert bool(list(docker_values.network_problems(daemon, networks, daemon if is_in_use else {}))) == is_refused


def test_the_bridge_is_no_network_of_a_host_and_of_no_pool():
    (sentence,) = said(bip="192.0.2.1/24")
    assert "docker_bridge_address is 192.0.2.1/24, which overlaps 192.0.2.0/24" in sentence
    (sentence,) = said(pools=[{"base": "10.9.0.0/16", "size": 24}], bip="10.9.3.1/24")
    assert "overlaps 10.9.0.0/16, which also supplies container addresses" in sentence


@pytest.mark.parametrize(
    ("pool", "wrong"),
    [
        ({"base": "10.1.0.1/16", "size": 24}, "has the base '10.1.0.1/16', which is not a network"),
        ({"base": "10.1.0.0", "size": 24}, "has the base '10.1.0.0', which is not a network"),
        ({"base": "nonsense/8", "size": 24}, "has the base 'nonsense/8', which is not a network"),
        ({"size": 24}, "has the base None, which is not a network"),
        ("10.1.0.0/16", "has the base None, which is not a network"),
        ({"base": "10.1.0.0/16", "size": 8}, "into networks of /8: give a size from 16 to 31"),
        ({"base": "10.1.0.0/16", "size": 32}, "into networks of /32: give a size from 16 to 31"),
        ({"base": "10.1.0.0/16"}, "into networks of /None: give a size from 16 to 31"),
    ],
)
def test_pools_of_a_wrong_form(pool, wrong):
    (sentence,) = said(pools=[pool])
    assert wrong in sentence


@pytest.mark.parametrize("bip", ["10.1.0.0/24", "10.1.0.1", "x", "10.1.0.1/31"])
def test_a_bridge_address_of_a_wrong_form(bip):
    assert said(bip=bip) == [
        f"docker_bridge_address is {bip!r}: give the bridge's own address and its network, such as 10.201.0.1/24"
    ]


SECRET = "hunter2hunter2"
CA = "-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----"


@pytest.mark.parametrize(
    ("registry", "wrong"),
    [
        ({"name": "https://registry.example"}, "give it as it appears in image names"),
        ({"name": "registry.example/path"}, "give it as it appears in image names"),
        ({"name": ""}, "give it as it appears in image names"),
        ({"name": "registry.example", "username": "me"}, "registry.example has no password"),
        ({"name": "registry.example", "password": SECRET}, "registry.example has no username"),
        ({"name": "registry.example", "username": "m:e", "password": SECRET}, "contains a colon"),
        ({"name": "registry.example", "ca": "/etc/ssl/ca.crt"}, "is not a PEM certificate"),
    ],
)
def test_registries_of_a_wrong_form(registry, wrong):
    (sentence,) = list(docker_values.registry_problems([registry]))
    assert wrong in sentence
    assert SECRET not in sentence


def test_registries_as_they_should_be():
    names = ("registry.example", "registry.example:5000", "192.0.2.1:5000", "[2001:db8::1]:5000", "docker.io")
    assert list(docker_values.registry_problems([{"name": name, "ca": CA} for name in names])) == []
    (sentence,) = list(docker_values.registry_problems([{"name": "a.example"}] * 2))
    assert "'a.example' more than once" in sentence


@pytest.mark.parametrize(
    ("mirror", "wrong"),
    [
        ("http://mirror.example", "could be altered in transit"),
        ("mirror.example", "give a URL such as"),
        ("ftp://mirror.example", "give a URL such as"),
        ("https://mirror.example", ""),
        ("http://inside.example:5000/", ""),
    ],
)
def test_mirrors(mirror, wrong):
    daemon = {"registry-mirrors": [mirror], "insecure-registries": ["inside.example:5000"]}
    found = list(docker_values.mirror_problems(daemon))
    assert len(found) == (1 if wrong else 0)
    assert all(wrong in sentence for sentence in found)


@pytest.mark.parametrize(
    ("listen", "wrong"),
    [
        ("0.0.0.0:2376", "whose address is not one of the host's"),
        ("[::]:2376", "whose address is not one of the host's"),
        (":2376", "give an address and a port"),
        ("2376", "give an address and a port"),
        ("192.0.2.11:0", "give an address and a port"),
        ("192.0.2.11:70000", "give an address and a port"),
        ("192.0.2.11:2376", ""),
        ("[2001:db8::11]:2376", ""),
        ("", ""),
    ],
)
def test_where_docker_may_listen(listen, wrong):
    found = list(docker_values.listen_problems({}, listen, ["192.0.2.11", "2001:db8::11"]))
    assert len(found) == (1 if wrong else 0)
    assert all(wrong in sentence for sentence in found)


def test_tcp_without_certificates_is_refused():
    (sentence,) = docker_values.listen_problems({"hosts": ["tcp://0.0.0.0:2375"]}, "", ())
    assert 'has the key "hosts"' in sentence
    (sentence,) = docker_values.listen_problems({"tlsverify": False}, "192.0.2.11:2376", ())
    assert "has tlsverify, which docker_listen sets by itself" in sentence


# --- registries -----------------------------------------------------------------------------------------------


def test_credentials_are_for_root_alone():
    registries = [
        {"name": "registry.example:5000", "username": "me", "password": SECRET, "ca": CA},
        {"name": "docker.io", "username": "me", "password": "x:y"},
        {"name": "open.example"},
    ]
    config, authority = registry_files(registries, {"auths": {"other": {"auth": "YQ=="}}, "detachKeys": "x"})
    assert (config["path"], config["mode"], config["sensitive"], config["restart"]) == (
        "/root/.docker/config.json",
        "0600",
        True,
        False,
    )
    content = json.loads(config["content"])
    assert {name: base64.b64decode(entry["auth"]).decode() for name, entry in content.pop("auths").items()} == {
        "registry.example:5000": f"me:{SECRET}",
        "https://index.docker.io/v1/": "me:x:y",
        "other": "a",
    }
    assert content == {"detachKeys": "x"}
    assert authority == {
        "path": "/etc/docker/certs.d/registry.example:5000/ca.crt",
        "content": CA + "\n",
        "restart": False,
    }


def test_a_registry_without_credentials_needs_no_file_for_them():
    assert registry_files([{"name": "open.example"}]) == []
    (file,) = registry_files([], {"detachKeys": "x"}, home="/home/me")
    assert file["path"] == "/home/me/.docker/config.json"


# --- packages -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("wanted", "installed", "due"),
    [
        ("", None, True),
        ("", "5:28.5.1-1~debian.12~bookworm", False),
        ("28.5.1", "5:28.5.1-1~debian.12~bookworm", False),
        ("28.5.1", "28.5.1", False),
        ("28.5.1", "28.5.1+dfsg1-1", False),
        ("28.5.1", "5:28.5.10-1", True),
        ("28.5", "5:28.5.1-1", True),
        ("28.5.1", "5:128.5.1-1", True),
        ("5:28.5.1-1~debian.12~bookworm", "5:28.5.1-1~debian.12~bookworm", False),
        ("5:28.5.1-1~debian.12~bookworm", "5:28.5.1-2~debian.12~bookworm", True),
        ("2815.1", "5:28.5.1-1", True),
    ],
)
def test_packages_with_another_version(wanted, installed, due):
    found = packages_due(
        {"docker-ce": wanted, "bash": ""}, {"bash": "5", **({"docker-ce": installed} if installed else {})}
    )
    assert found == (["docker-ce"] if due else [])


# --- a docker that is there already -------------------------------------------------------------------------------

DEFAULTS = {"icc": False, "live-restore": True, "log-driver": "json-file", "log-opts": {"max-size": "10m"}}
HOST: dict[str, t.Any] = {
    "containers": 2,
    "volumes": 1,
    "swarm": False,
    "in_use": True,
    "root": "/srv/docker",
    "drivers": ["overlay2"],
    "remapped": False,
    "snapshotter": False,
    "snapshotter_setting": None,
    "images": [],
    "needs_iptables": False,
    "flags": ["host", "containerd"],
    "settings": {"data-root": "/srv/docker"},
}


@pytest.mark.parametrize(
    ("asked", "host", "patch"),
    [
        ({}, {}, DEFAULTS),
        ({"log-driver": "journald"}, {}, {**DEFAULTS, "log-driver": "journald", "log-opts": {}}),
        ({"log-driver": "local"}, {}, {**DEFAULTS, "log-driver": "local"}),
        # nothing changes for containers that are there
        ({}, {"in_use": True}, {}),
        ({"debug": True}, {"in_use": True}, {"debug": True, "live-restore": True}),
        ({"debug": True}, {"in_use": True, "settings": {"live-restore": False}}, {"debug": True}),
        ({"debug": True}, {"in_use": True, "swarm": True}, {"debug": True}),
        # a docker without containers keeps its settings, and options of logs fit their driver
        ({}, {"settings": {"icc": None}}, {key: value for key, value in DEFAULTS.items() if key != "icc"}),
        ({}, {"settings": {"log-driver": "journald"}}, {"icc": False, "live-restore": True}),
        (
            {"log-driver": "json-file"},
            {"settings": {"log-driver": "journald", "log-opts": {"tag": None}}},
            {**DEFAULTS, "log-opts": {"tag": None, "max-size": "10m"}},
        ),
    ],
)
def test_what_a_host_gets_beside_its_own_settings(asked, host, patch):
    assert settings(asked, DEFAULTS, host=host) == patch


@pytest.mark.parametrize(
    ("daemon", "host", "sentence"),
    [
        (
            {"data-root": "/new"},
            {},
            "docker has 2 containers and 1 volume here, and would not find them with data-root",
        ),
        # a variable that was there before and is left out now
        ({}, {"settings": {}}, "with data-root /var/lib/docker, as it has /srv/docker now"),
        ({"storage-driver": "vfs"}, {}, "with storage-driver vfs, as it has overlay2 now"),
        (
            {"userns-remap": "default"},
            {"containers": 0},
            "docker has 1 volume here, and would not find them with userns",
        ),
        ({"features": {"containerd-snapshotter": True}}, {}, "with containerd-snapshotter true, as it has false now"),
        # docker 29 has containerd's store by default, and images alone are worth keeping
        (
            {"features": {"containerd-snapshotter": False}},
            {"snapshotter": True, "containers": 0, "volumes": 0, "images": ["web:1"]},
            "docker has 1 image here, and would not find them with containerd-snapshotter false",
        ),
        ({"storage-driver": "overlay2"}, {"snapshotter": True, "drivers": ["overlayfs"]}, "as it has overlayfs now"),
        # the variable that has switched it on is left out now
        ({}, {"snapshotter": True, "snapshotter_setting": True}, "with containerd-snapshotter false"),
        # somebody has edited daemon.json, and dockerd has not read it yet
        (
            {},
            {
                "snapshotter_setting": True,
                "settings": {**HOST["settings"], "features": {"containerd-snapshotter": None}},
            },
            "with containerd-snapshotter true",
        ),
        ({"firewall-backend": "nftables"}, {"needs_iptables": True}, "reboot"),
        ({"live-restore": True}, {"swarm": True}, "does not start with live-restore"),
        ({"registry-mirrors": []}, {"flags": ["registry-mirror"]}, "dockerd is started with --registry-mirror"),
    ],
)
def test_what_would_lose_containers_is_refused(daemon, host, sentence):
    (said,) = list(docker_values.host_problems(daemon, {**HOST, **host}))
    assert sentence in said


@pytest.mark.parametrize(
    ("daemon", "host"),
    [
        ({}, {}),
        ({"data-root": "/srv/docker", "storage-driver": "overlay2", "icc": True}, {}),
        ({}, {"snapshotter": True, "needs_iptables": True}),
        ({"firewall-backend": "nftables"}, {}),
        ({"features": {"containerd-snapshotter": True}}, {"snapshotter": True}),
        ({"data-root": "/new"}, {"containers": 0, "volumes": 0}),
        ({}, {"settings": {}, "flags": ["data-root"]}),
    ],
)
def test_what_loses_nothing_is_not_refused(daemon, host):
    assert list(docker_values.host_problems(daemon, {**HOST, **host})) == []
