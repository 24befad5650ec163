# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The rules that keep ports for those who are named."""

from __future__ import annotations

import dataclasses
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import firewall
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host, three

GOLDEN = """# Written by role flotilla.cluster.firewall; changes are lost.
# The first two lines make the third possible whether the table is there or not: all of it is one transaction.
table inet flotilla
delete table inet flotilla
table inet flotilla {
    set allowed4 {
        type ipv4_addr
        flags interval
        elements = {
            192.0.2.11,
            192.0.2.13,
            198.51.100.0/24
        }
    }

    set allowed6 {
        type ipv6_addr
        flags interval
        elements = {
            2001:db8::/64
        }
    }

    chain input {
        type filter hook input priority filter - 10; policy accept;
        iif "lo" accept
        tcp dport { 2379, 2380 } goto guarded
    }

    chain guarded {
        ip saddr @allowed4 accept
        ip6 saddr @allowed6 accept
        counter reject with tcp reset
    }
}
"""


def rules(plan: firewall.Plan) -> str:
    return str(plan.service["files"][0]["content"])


def planned(**variables: t.Any) -> firewall.Plan:
    """What a host gets that alone is the cluster."""
    one = host(**{f"firewall_{name}": value for name, value in variables.items()})
    return firewall.plan(one, cluster(one), Memory())


def test_the_whole_file():
    networks = ["198.51.100.0/24", "192.0.2.13", "2001:db8::/64", "192.0.2.11", "198.51.100.7", "2001:db8::7"]
    for allowed in (networks, networks[::-1]):
        assert (
            rules(planned(hosts=["192.0.2.11"], allowed=allowed, ports=["2380", 2379, 2379], container_ports=""))
            == GOLDEN
        )


def test_a_family_without_addresses_has_no_set():
    found = rules(planned())
    assert "allowed4" in found
    assert "allowed6" not in found


def test_by_default_the_clusters_hosts_and_who_runs_the_play_reach_its_ports():
    hosts = three({"client_address": "198.51.100.9"}, fleet_listen="192.0.2.11:49153")
    plan = firewall.plan(hosts.hosts["core-01"], hosts, Memory())
    assert plan.problems == []
    found = rules(plan)
    assert "192.0.2.11,\n            192.0.2.12/31,\n            198.51.100.9\n" in found
    assert "tcp dport { 2379, 2380, 2382, 49153 }" in found
    stranger = three({"client_address": "198.51.100.9"}, firewall_allow_controller=False)
    assert "198.51.100.9" not in rules(firewall.plan(stranger.hosts["core-01"], stranger, Memory()))


@pytest.mark.parametrize("address", ["", "192.0.2.300", "192.0.2.1/24", "host", "192.0.2.1; drop", "0.0.0.0/33"])
def test_what_is_no_address(address):
    (problem,) = planned(allowed=[address]).problems
    assert problem == f'firewall_allowed has "{address}": give addresses and networks such as 192.0.2.7 or 192.0.2.0/24'


@pytest.mark.parametrize("ports", [[], [0], [65536], [2379, -1]])
def test_what_is_no_port(ports):
    assert planned(ports=ports).problems == [f"firewall_ports is {ports}: give TCP ports, each from 1 to 65535"]


def test_hosts_of_the_cluster_are_never_shut_out():
    unknown = host(ansible_host="core-01.example", firewall_allowed=["x"])
    problems = firewall.plan(unknown, cluster(unknown), Memory()).problems
    assert len(problems) == 2
    assert problems[0].startswith("the address of a host of the cluster is not known, and would be shut out")
    assert planned(hosts=[]).problems[0].startswith("firewall_hosts is empty, and the hosts of the cluster would be")


def test_the_rules_can_go_whatever_else_is_asked():
    plan = planned(state="absent", ports=[])
    assert (plan.problems, plan.packages, plan.service["state"]) == ([], [], "restored")
    assert plan.service["restore"] == [firewall.RULES, firewall.UNIT_FILE]


@pytest.mark.parametrize(("enabled", "there"), [("yes", True), (False, False)])
def test_a_cluster_has_it_when_it_is_asked_for(enabled, there):
    found = plans.plan(three(firewall_enabled=enabled), Memory(), ["bootstrap", "firewall"])
    assert found.problems == []
    assert {(plan.firewall is not None, "nftables" in plan.packages) for plan in found.hosts.values()} == {
        (there, there)
    }
    # a play that runs the role itself asks for it by that
    one = dataclasses.replace(host(), role="firewall")
    assert plans.plan(cluster(one), Memory(), ["firewall"], "core-01").hosts["core-01"].firewall


def test_a_switch_that_is_neither_on_nor_off_is_told():
    (problem,) = plans.plan(three(firewall_enabled="onn"), Memory(), ["bootstrap", "firewall"]).problems
    assert "firewall_enabled" in problem


@pytest.mark.parametrize("span", ["32768", "9-8", "1-65536", "1-2; flush ruleset"])
def test_ports_of_containers_are_a_span(span):
    (problem,) = planned(container_ports=span).problems
    assert "give the first and the last port, as 32768-60999" in problem


@pytest.mark.parametrize(("remove", "allowed"), [("core-05", True), ("old", True), ("", False)])
def test_a_member_that_has_left_the_group_is_let_in_until_it_is_removed(remove: str, allowed: bool) -> None:
    first, leaving = host(1, etcd_scale_remove=remove), host(5, etcd_name="old")
    hosts = dataclasses.replace(cluster(first), hosts={one.name: one for one in (first, leaving)})
    assert ("192.0.2.15" in rules(firewall.plan(first, hosts, Memory()))) == allowed


def test_a_repair_of_etcd_leaves_the_rules_when_a_machine_is_known_by_name_only() -> None:
    member = host(1, firewall_enabled=True)
    machine = dataclasses.replace(host(2), values={"ansible_host": "two.example"}, facts={})
    known = {one.name: one for one in (member, machine)}
    hosts = dataclasses.replace(cluster(member), hosts=known, groups={"etcd": ["core-01"], "machines": list(known)})
    repair = plans.plan(hosts, Memory(), ["bootstrap", "pki", "etcd", "firewall"])
    assert (repair.problems, repair.hosts["core-01"].due.firewall) == ([], False)
    assert "would be shut out" in "".join(plans.plan(hosts, Memory(), ["bootstrap", "fleet", "firewall"]).problems)
