# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which machines get the network, and what keeps them from it."""

from __future__ import annotations

import dataclasses
import json
import typing as t
from pathlib import Path

import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.module_utils._common.network import SETTINGS_FILE
from ansible_collections.flotilla.cluster.plugins.module_utils._common.reserved_ports import NETWORK_PROBE
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cloud_config, network, reset, tags
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import FOLDER
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.etcd import Options
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host
from ansible_collections.flotilla.cluster.plugins.plugin_utils._variables import ROLES
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host, three

DISK = Memory()  # packs the programs once


def planned(hosts: Cluster, name: str = "core-01", by_group: bool = True) -> network.NetworkPlan:
    return network.plan_network(hosts.hosts[name], hosts, DISK, by_group)


def written(plan: network.NetworkPlan) -> str:
    """Return the text of the machine's settings."""
    assert plan.problems == []
    (text,) = (one["content"] for one in plan.services[0]["files"] if one["path"] == SETTINGS_FILE)
    return str(text)


def having(**texts: str) -> dict[str, t.Any]:
    return {"paths": {name: {"kind": "file", "text": text, "target": ""} for name, text in texts.items()}}


HAS_FLEET = having(fleet_role="")
JOINED = having(fleet_role="", network_role=written(planned(three())))


def test_a_new_cluster_gets_it():
    plan = planned(three(), "core-02")
    assert json.loads(written(plan)) == {
        "container_range": "10.68.0.0/14",
        "service_range": "10.67.0.0/16",
        "subnet_size": 24,
        "address": "192.0.2.12",
        "port": 51871,
        "private_ports": [2379, 2380, 2382],
    }
    assert "wireguard-tools" in plan.packages
    assert "private_ports" not in written(planned(three(fleet_coreos_compat=True)))


def test_a_cluster_that_went_without_gets_it_once_the_variable_is_gone():
    assert planned(three(HAS_FLEET)).services
    assert planned(three(HAS_FLEET, network_enabled=False), by_group=False).services


@pytest.mark.parametrize("variables", [{"network_enabled": False}, {"docker_rootless_user": "core"}], ids=str)
def test_a_cluster_can_go_without(variables):
    assert planned(three(**variables)) == network.NetworkPlan([])


def test_it_cannot_be_switched_off_again():
    (problem,) = planned(three(JOINED, network_enabled=False)).problems
    assert problem.startswith("network_enabled is false, but")


@pytest.mark.parametrize(
    ("variables", "words"),
    [
        ({"network_address": "core.example"}, "give the IP address"),
        ({"network_port": 0}, "give a UDP port"),
        ({"network_enabled": True, "docker_rootless_user": "core"}, "such containers cannot join"),
    ],
)
def test_what_is_refused(variables, words):
    (problem,) = planned(three(**variables)).problems
    assert words in problem


def test_machines_have_to_agree():
    (problem,) = planned(cluster(host(1), host(2, network_encryption=False))).problems
    assert problem.startswith("network_encryption differs from that of core-02")
    # only WireGuard has a port for each machine
    assert planned(cluster(host(1), host(2, network_port=5))).problems == []
    plain = cluster(host(1, network_encryption=False), host(2, network_encryption=False, network_port=5))
    assert planned(plain).problems[0].startswith("network_port differs")


def test_only_one_machine_may_accept_no_connection():
    closed = [host(number, network_incoming=False) for number in (1, 2)]
    assert planned(cluster(closed[0], host(2), host(3))).problems == []
    (problem,) = planned(cluster(*closed, host(3))).problems
    assert problem.startswith("it cannot meet core-02,")
    (problem,) = planned(cluster(host(network_incoming=False, network_encryption=False))).problems
    assert "only WireGuard passes NAT" in problem


@pytest.mark.parametrize(
    ("had", "listener", "user"),
    [
        ({}, {}, "openvpn"),
        (JOINED, {}, "openvpn"),
        ({}, {"process": "", "pid": 0}, "the kernel"),
        (JOINED, {"process": "", "pid": 0}, ""),
        (JOINED, {"unit": "flotilla-tunnel.service"}, ""),
        ({}, {"process": NETWORK_PROBE}, ""),
        ({}, {"proto": "tcp"}, ""),
    ],
)
def test_a_port_that_is_taken(had, listener, user):
    entry = {"proto": "udp", "port": 51871, "address": "0.0.0.0", "process": "openvpn", "pid": 9, "unit": ""}
    problems = planned(three({**had, "listening": [{**entry, **listener}]})).problems
    assert problems == ([f"the UDP port 51871 is used by {user}: set another network_port"] if user else [])


def test_the_documents_of_a_first_boot_have_it():
    tasks = yaml.safe_load(Path(FOLDER, "cloud_config/tasks/decide.yml").read_text("utf-8"))
    (asked,) = (one["flotilla.cluster.cluster_plan"] for one in tasks if "flotilla.cluster.cluster_plan" in one)
    member = plans.plan_cluster(three(), DISK, asked["roles"], options=Options(first_boot=True)).hosts["core-01"]
    document = cloud_config.of_services(member.services)
    assert {SETTINGS_FILE, "/usr/lib/flotilla/supervisor", "/usr/lib/flotilla/replica"} <= {
        one["path"] for one in document["write_files"]
    }
    started = [one["name"] for one in document["coreos"]["units"] if one.get("command") == "start"]
    assert started[:2] == [network.SOCKET, network.UNIT]
    assert "wireguard-tools" in member.packages
    (unit,) = (one["content"] for one in member.network.services[0]["files"] if one["path"].endswith(network.UNIT))
    assert "\nConfigurationDirectory=wireguard/flotilla\n" in unit  # systemd makes the key's folder


@pytest.mark.parametrize(
    "variables", [{}, {"network_enabled": False}, {"network_service_range": "none"}], ids=["as set up", "off", "wrong"]
)
def test_a_reset_removes_it(variables):
    hosts = cluster(host(1, JOINED, **variables))
    present = dataclasses.asdict(
        plans.plan_cluster(hosts, DISK, ROLES[1:], options=Options(report=True)).hosts["core-01"]
    )
    services = reset.plan_reset(hosts.hosts["core-01"], hosts, DISK, present).services
    (gone,) = (one for one in services if one["name"] == network.UNIT)
    assert set(gone["restore"]) == {one["path"] for one in planned(three()).services[0]["files"]}
    assert gone["sockets"] == [network.SOCKET]
    absent = {path for one in services for path in one["absent"]}
    assert {"/var/lib/flotilla/network", "/etc/wireguard/flotilla"} <= absent
    assert "/etc/wireguard" not in absent  # the host may have tunnels of its own


def without(role: str, one: Host) -> plans.ClusterPlan:
    return plans.plan_cluster(cluster(one), DISK, ROLES, left_out=tags.left_out(ROLES, ["all"], [role]))


def test_on_a_new_machine_the_tags_fleet_and_network_need_each_other():
    assert any("would have no network" in text for text in without("network", host()).problems)
    assert any("the network runs on what role fleet installs" in text for text in without("fleet", host()).problems)
    assert without("network", host(network_enabled=False)).problems == []


def test_a_machine_that_has_it_is_left_alone_without_the_tag():
    plan = without("network", host(1, having(network_role=JOINED["paths"]["network_role"]["text"])))
    assert plan.problems == []
    assert network.UNIT not in [one["name"] for one in plan.hosts["core-01"].services]
