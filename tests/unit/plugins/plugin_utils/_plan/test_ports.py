# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which ports the preflight tries between hosts, and what it advises for those that are closed."""

from __future__ import annotations

import dataclasses
import typing as t

from ansible_collections.flotilla.cluster.plugins.module_utils._common.reserved_ports import NETWORK_PROBE
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import ports
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.cluster import plan_cluster
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

ROLES = ["bootstrap", "pki", "etcd", "docker", "fleet", "network", "firewall"]
ALL = [("tcp", 2379), ("tcp", 2380), ("tcp", 2382), ("udp", 51871)]


def files(**texts: str) -> dict[str, t.Any]:
    return {name: {"kind": "file", "text": text, "target": ""} for name, text in texts.items()}


def listening(process: str, address: str, *numbers: int) -> list[dict[str, t.Any]]:
    entry = {"proto": "tcp", "address": address, "process": process, "pid": 9, "unit": f"{process}.service"}
    return [{**entry, "port": number} for number in numbers]


def probes(hosts: Cluster, roles: t.Sequence[str] = tuple(ROLES)) -> dict[str, ports.Probe]:
    return {name: one.probe for name, one in plan_cluster(hosts, Memory(), roles).hosts.items()}


def short(some: t.Iterable[t.Mapping[str, t.Any]]) -> list[tuple[str, int]]:
    return [(one["protocol"], one["port"]) for one in some]


def test_each_host_tries_what_it_needs_and_no_more():
    hosts = cluster(host(1), host(2), host(3, network_incoming=False))
    found = probes(
        dataclasses.replace(hosts, groups={"etcd": ["core-01", "core-02"], "machines": ["core-01", "core-03"]})
    )
    assert (
        short(found["core-01"].targets) == short(found["core-02"].targets) == short(found["core-02"].listen) == ALL[:3]
    )
    assert short(found["core-01"].listen) == ALL
    assert short(found["core-03"].targets) == [ALL[0], ALL[2], ALL[3], ALL[0], ALL[2]]
    assert found["core-03"].listen == []


def test_a_role_alone_tries_its_own_ports_as_the_variables_have_them():
    hosts = cluster(host(1), host(2, etcd_peer_port=7001, network_address="203.0.113.12", network_port=5))
    assert short(probes(hosts, ["etcd"])["core-01"].targets) == [("tcp", 2379), ("tcp", 7001)]
    assert probes(hosts, ["network"])["core-01"].targets == [{"protocol": "udp", "address": "203.0.113.12", "port": 5}]


def test_running_services_are_tried_without_a_listener():
    running = {"listening": listening("etcd", "192.0.2.12", 2379, 2380, 2382), "paths": files(network_role="")}
    found = probes(cluster(host(1), host(2, running)))
    assert (short(found["core-01"].targets), found["core-02"].listen) == (ALL[:3], [])


def test_neither_a_package_on_loopback_nor_a_killed_run_is_in_the_way():
    left = listening("etcd", "127.0.0.1", 2379) + listening(NETWORK_PROBE, "192.0.2.12", 2380)
    plan = plan_cluster(cluster(host(1), host(2, {"listening": left}), host(3)), Memory(), ROLES)
    assert plan.problems == []
    assert short(plan.hosts["core-02"].probe.listen) == ALL


def test_our_own_firewall_lets_a_new_host_through_for_the_test_but_not_in_check_mode():
    hosts = cluster(host(1, {"paths": files(firewall_rules="# without core-02")}), host(2))
    assert [one.admit for one in probes(hosts).values()] == [["192.0.2.11", "192.0.2.12"], []]
    checking = probes(dataclasses.replace(hosts, check_mode=True))
    assert (checking["core-01"].admit, short(checking["core-02"].targets)) == ([], ALL[3:])


def refusal(closed: t.Collection[int], seen: t.Mapping[str, t.Any] | None = None, **texts: str) -> list[str]:
    """Return the lines of the refusal when core-01, which sends from 10.0.0.1, misses these ports of core-02."""
    hosts = cluster(host(1, seen), host(2, {"paths": files(**texts)}))
    found = probes(hosts)
    gathered = {}
    for name, own in found.items():
        errors = ["no answer" * (name == "core-01" and one["port"] in closed) for one in own.targets]
        gathered[name] = {"__bootstrap_tried": {"outcomes": [{"source": "10.0.0.1", "error": one} for one in errors]}}
    links = {name: [dataclasses.asdict(link) for link in own.links] for name, own in found.items()}
    problems = ports.plan_ports(hosts.hosts["core-01"], hosts, Memory(), links, gathered).problems
    return [line.strip() for problem in problems for line in problem.splitlines()]


def judge_running_member(refused: t.Mapping[str, t.Collection[int]]) -> list[str]:
    """Return the problems when core-02's etcd was seen listening, and these of its ports refuse these hosts."""
    hosts = cluster(host(1), host(2, {"listening": listening("etcd", "192.0.2.12", 2379, 2380)}))
    found, gathered = probes(hosts), {}
    for name, own in found.items():
        closed = [one["address"] == "192.0.2.12" and one["port"] in refused.get(name, ()) for one in own.targets]
        outcomes = [{"source": "10.0.0.1", "error": "Connection refused" * one} for one in closed]
        gathered[name] = {"__bootstrap_tried": {"outcomes": outcomes}}
    links = {name: [dataclasses.asdict(link) for link in own.links] for name, own in found.items()}
    return ports.plan_ports(hosts.hosts["core-01"], hosts, Memory(), links, gathered).problems


def test_a_member_that_crashes_after_it_was_seen_listening_is_not_taken_for_a_firewall():
    assert judge_running_member({"core-01": [2379, 2380], "core-02": [2379, 2380]}) == []


def test_a_port_that_only_other_hosts_miss_is_closed():
    (problem,) = judge_running_member({"core-01": [2379, 2380], "core-02": [2379]})
    assert ("port 2380: Connection refused (from core-01)" in problem, "2379" in problem) == (True, False)


def test_open_ports_are_no_problem():
    assert refusal([]) == []


def test_commands_open_the_closed_ports_and_the_one_that_cannot_be_tried():
    assert [line for line in refusal([2380, 2382], ufw="ENABLED=yes\n", network_role="") if line.startswith("ufw")] == [
        "ufw prepend allow from 10.0.0.1 to any port 2380,2382 proto tcp",
        "ufw prepend allow from 10.0.0.1 to any port 51871 proto udp",
    ]


def test_commands_are_those_of_the_firewall_that_runs():
    add, reload = refusal([2379], ufw="ENABLED=no\n", firewalld="")[-2:]
    assert "source address=10.0.0.1 port port=2379 protocol=tcp accept" in add
    assert reload == "firewall-cmd --reload"
    assert refusal([2379], ufw="ENABLED=no\n")[-1] == "TCP 2379 from 10.0.0.1"


def test_a_host_behind_nat_is_let_in_by_its_outer_address():
    assert refusal([2379], {"addresses": ["10.0.0.1"], "default_address": "10.0.0.1"})[-1] == "TCP 2379 from 192.0.2.11"
