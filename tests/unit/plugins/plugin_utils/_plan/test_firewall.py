# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The rules that keep ports for those who are named."""

from __future__ import annotations

import dataclasses
import re
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import firewall
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host, three

SITE = ["bootstrap", "fleet", "firewall"]


def rules(plan: firewall.FirewallPlan) -> str:
    return str(plan.service["files"][0]["content"])


def elements(plan: firewall.FirewallPlan, name: str) -> str:
    """What a set of the rules holds."""
    match = re.search(rf"set {name} {{[^}}]*?elements = {{ (.*?) }}", rules(plan))
    return match[1] if match else ""


def planned(seen: t.Mapping[str, t.Any] | None = None, **variables: t.Any) -> firewall.FirewallPlan:
    """What a host gets that alone is the cluster."""
    one = host(1, seen, **{f"firewall_{name}": value for name, value in variables.items()})
    return firewall.plan_firewall(one, cluster(one), Memory())


def having(**texts: str) -> dict[str, t.Any]:
    """Facts of a host with these files, by the names that look.py gives them."""
    return {"paths": {name: {"kind": "file", "text": text, "target": ""} for name, text in texts.items()}}


def limited_to(first: Host, **others: t.Mapping[str, t.Any]) -> Cluster:
    """A cluster of which the play has only one host; of the others it knows these variables."""
    hosts = {first.name: first, **{name: Host(name, values) for name, values in others.items()}}
    return Cluster(hosts, {"etcd": [first.name], "machines": list(hosts)}, [first.name])


def test_networks_are_merged_and_sorted():
    networks = ["198.51.100.0/24", "192.0.2.13", "2001:db8::/64", "198.51.100.7", "2001:db8::7", "2001:db9::/32"]
    for allowed in (networks, networks[::-1]):
        plan = planned(allowed=allowed)
        assert elements(plan, "allowed4") == "192.0.2.13, 198.51.100.0/24"
        assert elements(plan, "allowed6") == "2001:db8::/64, 2001:db9::/32"


def test_by_default_etcd_and_replicas_are_closed_and_an_api_is_not():
    hosts = three({"client_address": "198.51.100.9"}, fleet_listen="192.0.2.11:49153")
    plan = plans.plan_cluster(hosts, Memory(), SITE).hosts["core-01"].firewall
    assert elements(plan, "hosts4") == "192.0.2.11, 192.0.2.12/31"
    assert elements(plan, "own_ports") == "2379, 2380, 2382"
    assert elements(plan, "replica_ports") == "62100-62999"
    assert "49153" not in rules(plan)


def test_the_controller_reaches_etcd_and_no_replica():
    seen = {"client_address": "198.51.100.9"}
    assert re.findall(r"chain (\w+) {[^}]*198.51.100.9", rules(planned(seen))) == ["cluster_port"]
    assert rules(planned(seen)).count("198.51.100.9") == 1
    assert "198.51.100.9" not in rules(planned(seen, allow_controller=False))


def test_a_machine_without_etcd_keeps_those_ports_for_its_own_programs():
    hosts = dataclasses.replace(three(), groups={"etcd": ["core-01"], "machines": ["core-02"]})
    plan = firewall.plan_firewall(hosts.hosts["core-02"], hosts, Memory())
    assert (elements(plan, "own_ports"), elements(plan, "cluster_ports")) == ("", "2379, 2380, 2382")


def test_ssh_is_never_closed():
    listening = [{"port": port, "process": name, "unit": ""} for port, name in ((62222, "sshd"), (62223, "nginx"))]
    listening.append({"port": 22, "process": "systemd", "unit": "ssh.socket"})
    assert "tcp dport { 62222 } accept" in rules(planned({"listening": listening}))
    assert "tcp dport { 22, 62222 } accept" in rules(planned({"listening": listening}, ports=[22]))


def test_all_addresses_of_a_host_count_but_those_of_containers():
    interfaces = {"eth0": ["192.0.2.11", "2001:db8::1"], "eth1": ["10.0.0.3"], "docker0": ["172.17.0.1"]}
    plan = planned({"interfaces": interfaces})
    assert (elements(plan, "hosts4"), elements(plan, "hosts6")) == ("10.0.0.3, 192.0.2.11", "")


def test_bridges_are_those_of_the_host():
    interfaces = {"br-lan": ["192.0.2.11"], "br-0123456789ab": ["172.18.0.1"], "boxes": ["172.30.0.1"]}
    found = rules(planned({"interfaces": interfaces, "docker": {"settings": {"bridge": "boxes"}}}))
    assert re.findall(r'iifname "(.*)" return', found) == ["br-lan"]
    assert 'iifname "boxes" accept' in found
    assert 'oifname "boxes" goto guarded' in found


def test_a_play_on_some_hosts_keeps_the_addresses_of_the_others():
    second = host(
        2, {"interfaces": {"eth1": ["10.0.0.3"]}, "default_address": "192.0.2.12"}, ansible_host="two.example"
    )
    whole = dataclasses.replace(limited_to(host(1), **{"core-02": {}}), hosts={"core-01": host(1), "core-02": second})
    before = rules(firewall.plan_firewall(host(1), whole, Memory()))
    assert "10.0.0.3" in before
    first = host(1, having(firewall_rules=before))
    plan = firewall.plan_firewall(first, limited_to(first, **{"core-02": {"ansible_host": "two.example"}}), Memory())
    assert (plan.problems, plan.due, plan.admit) == ([], False, [])


def test_a_new_host_is_let_in_by_hosts_that_are_not_in_the_play():
    (admitted,) = firewall.plan_firewall(
        host(1), limited_to(host(1), other={"ansible_host": "192.0.2.12"}), Memory()
    ).admit
    assert admitted["host"] == "other"
    assert admitted["argv"][-1] == "insert rule inet flotilla guarded ip saddr 192.0.2.11 accept"


def test_a_first_boot_gets_the_rules_of_a_cluster_without_users_which_machines_can_join():
    booted = firewall.plan_firewall(host(), cluster(host()), Memory(), first_boot=True)
    assert (elements(booted, "own_ports"), elements(booted, "replica_ports")) == ("2380", "62100-62999")
    played = host(1, {"client_address": "198.51.100.9"}, fleet_etcd_auth=False)
    assert rules(firewall.plan_firewall(played, cluster(played), Memory())) == rules(booted)


@pytest.mark.parametrize("address", ["", "192.0.2.300", "192.0.2.1/24", "host", "192.0.2.1; drop", "0.0.0.0/33"])
def test_what_is_no_address(address):
    (problem,) = planned(allowed=[address]).problems
    assert problem.startswith(f'firewall_allowed has "{address}"')
    assert problem.endswith("networks such as 192.0.2.7 or 192.0.2.0/24, or ranges such as 192.0.2.7-192.0.2.19")


@pytest.mark.parametrize("ports", [[], [0], [65536], [2379, -1]])
def test_what_is_no_port(ports):
    assert planned(ports=ports).problems == [f"firewall_ports is {ports}: give TCP ports, each from 1 to 65535"]


def test_hosts_of_the_cluster_are_never_shut_out():
    unknown = host(ansible_host="core-01.example", firewall_allowed=["x"])
    problems = firewall.plan_firewall(unknown, cluster(unknown), Memory()).problems
    assert len(problems) == 2
    assert problems[0].startswith("the address of core-01 is not known, and would be shut out")
    assert planned(hosts=[]).problems[0].startswith("firewall_hosts is empty, and the hosts of the cluster would be")


def test_the_rules_can_go_whatever_else_is_asked():
    plan = planned(enabled=False, ports=[])
    assert (plan.problems, plan.packages, plan.service["state"]) == ([], [], "restored")
    assert plan.service["restore"] == [firewall.RULES, "/usr/lib/flotilla/firewall", firewall.UNIT_FILE]


def test_switched_off_it_is_removed_from_hosts_that_have_it():
    for seen, due in (({}, False), (having(firewall_rules="table"), True)):
        plan = plans.plan_cluster(three(seen, firewall_enabled=False), Memory(), SITE).hosts["core-01"]
        assert ("firewall" in plan.due, plan.firewall.service) == (due, firewall.taken_away(host()))
        assert firewall.taken_away(host()) not in plan.services
    one = dataclasses.replace(host(firewall_enabled=False), role="firewall")
    assert (
        "nftables" not in plans.plan_cluster(cluster(one), Memory(), ["firewall"], "core-01").hosts["core-01"].packages
    )


def test_a_switch_that_is_neither_on_nor_off_is_told():
    (problem,) = plans.plan_cluster(three(firewall_enabled="onn"), Memory(), SITE).problems
    assert "firewall_enabled" in problem


@pytest.mark.parametrize("span", ["32768", "9-8", "1-65536", "1-2; flush ruleset"])
def test_ports_of_containers_are_a_span(span):
    (problem,) = planned(container_ports=span).problems
    assert "give the first and the last port, as 32768-60999" in problem


@pytest.mark.parametrize(("remove", "allowed"), [("core-05", True), ("old", True), ("", False)])
def test_a_member_that_has_left_the_group_is_let_in_until_it_is_removed(remove: str, allowed: bool) -> None:
    first, leaving = host(1, etcd_scale_remove=remove), host(5, etcd_name="old")
    hosts = dataclasses.replace(cluster(first), hosts={one.name: one for one in (first, leaving)})
    assert ("192.0.2.15" in rules(firewall.plan_firewall(first, hosts, Memory()))) == allowed


def test_a_repair_of_etcd_leaves_the_rules_when_a_machine_is_known_by_name_only() -> None:
    member = host(1, having(firewall_rules="table"))
    machine = dataclasses.replace(host(2), values={"ansible_host": "two.example"}, facts={})
    known = {one.name: one for one in (member, machine)}
    hosts = dataclasses.replace(cluster(member), hosts=known, groups={"etcd": ["core-01"], "machines": list(known)})
    repair = plans.plan_cluster(hosts, Memory(), ["bootstrap", "pki", "etcd", "firewall"])
    assert (repair.problems, "firewall" in repair.hosts["core-01"].due) == ([], False)
    assert "would be shut out" in "".join(plans.plan_cluster(hosts, Memory(), SITE).problems)


@pytest.mark.parametrize(("seen", "due"), [({}, False), (having(firewall_rules="table"), True)])
def test_a_repair_of_etcd_updates_rules_and_does_not_introduce_them(seen: dict[str, t.Any], due: bool) -> None:
    repair = plans.plan_cluster(
        cluster(host(1, seen), host(2), host(3)), Memory(), ["bootstrap", "pki", "etcd", "firewall"]
    )
    assert {"firewall" in plan.due for plan in repair.hosts.values()} == {due}
