# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which roles the tags of site.yml select, what a selection changes, and which selections are refused."""

from __future__ import annotations

import dataclasses
import itertools
import typing as t

import pytest
from ansible.playbook.block import Block
from ansible.playbook.play import Play
from ansible.playbook.task import Task
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import tags
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Host
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

ROLES = ["bootstrap", "pki", "etcd", "docker", "fleet", "firewall"]


def only(selected: str, one: Host) -> plans.ClusterPlan:
    """Plan a cluster of one host as with --tags."""
    return plans.plan_cluster(cluster(one), Memory(), ROLES, left_out=tags.left_out(ROLES, selected.split(","), []))


def running(**variables: t.Any) -> Host:
    """Return a host on which site.yml has run with default values, and which now has these variables."""
    before = plans.plan_cluster(cluster(host(etcd_source="distribution")), Memory(), ROLES).hosts["core-01"]
    paths = dict.fromkeys(("etcd_data", "etcd_log", "etcd_role", "docker_configured"), "")
    paths["firewall_rules"] = before.firewall.service["files"][0]["content"]
    units = {2379: "etcd.service", 2380: "etcd.service", 2382: "flotilla-issuer.socket"}
    seen = {
        "packages": {**dict.fromkeys(before.packages, "9.9"), "etcd-server": "3.5.16"},
        "seals": {"pki": {"intact": True, "wish": before.pki.options["seal"], "until": 2e9}},
        "listening": [
            {"proto": "tcp", "port": port, "address": "192.0.2.11", "process": "x", "pid": 9, "unit": unit}
            for port, unit in units.items()
        ],
        "paths": {name: {"kind": "directory", "text": text, "target": ""} for name, text in paths.items()},
    }
    return host(1, seen, etcd_source="distribution", **variables)


@pytest.mark.parametrize("inherited", [[], ["cluster"], ["always"], ["never", "cluster"]], ids=str)
def test_roles_are_selected_as_ansible_selects_tasks(inherited):
    words = ["all", "tagged", "untagged", "always", "never", "cluster", "etcd", "fleet", "other"]
    task = Task(block=Block(play=Play()))
    task.tags = ["etcd", *inherited]
    for run, skip in itertools.product(words, ["", *words]):
        expected = task.evaluate_tags({run}, {skip} - {""}, {})
        assert (tags.left_out(["etcd"], [run], [skip], inherited) == []) == expected, (run, skip)


@pytest.mark.parametrize(
    ("selected", "working"),
    [("fleet", "pki,etcd,docker,fleet,firewall"), ("etcd", "pki,etcd,firewall"), ("pki", "pki,firewall")],
)
def test_on_a_new_host_a_role_is_refused_without_those_it_needs_and_the_fix_works(selected, working):
    assert only(selected, host()).problems[-1].endswith(f"or with --tags {working}.")
    assert only(working, host()).problems == []


def test_a_firewall_that_is_switched_off_is_not_needed():
    assert only("pki,etcd", host(firewall_enabled=False)).problems == []


@pytest.mark.parametrize(
    ("selected", "units"),
    [
        ("bootstrap", []),
        ("pki", ["flotilla-certificates.timer"]),
        ("etcd", ["etcd.service", "flotilla-etcd-snapshot.timer"]),
        ("docker", ["docker.service"]),
        ("fleet", ["fleet.service"]),
        ("firewall", ["flotilla-firewall.service"]),
        ("misspelt", []),
    ],
)
def test_on_a_running_cluster_each_role_runs_alone(selected, units):
    plan = only(selected, running())
    assert plan.problems == []
    assert [service["name"] for service in plan.hosts["core-01"].services] == units
    assert [step.name for step in plan.steps] == ["services"] * bool(units)
    # etcd's users belong to role fleet
    assert plan.users_later is (selected == "fleet")
    assert not any("etcd_auth" in service for service in plan.hosts["core-01"].services)


def test_only_the_packages_of_selected_roles_are_installed():
    one = host(bootstrap_packages=["vim"], bootstrap_hostname="new")
    docker, base = (only(role, one).hosts["core-01"] for role in ("docker", "bootstrap"))
    assert ("docker.io" in docker.packages, "vim" in docker.packages, docker.hostname) == (True, False, "")
    assert ("docker.io" in base.packages, "vim" in base.packages, base.hostname) == (False, True, "new")


def test_certificates_are_installed_at_once_where_no_new_cluster_starts_with_them():
    assert "certificates" in only("pki,firewall", host()).hosts["core-01"].due
    both = cluster(*(host(number, firewall_enabled=False, pki_renewal="controller") for number in (1, 2)))
    both = dataclasses.replace(both, groups={"etcd": ["core-01"], "machines": ["core-02"]})
    member, machine = plans.plan_cluster(both, Memory(), ROLES, left_out=["docker", "fleet"]).hosts.values()
    assert ("certificates" in member.due, "certificates" in machine.due, machine.services) == (False, True, [])


@pytest.mark.parametrize(
    ("selected", "variables", "reason"),
    [
        ("firewall", {"etcd_client_port": 12379}, "the address or a port of etcd changes"),
        ("pki,etcd,firewall", {"etcd_peer_port": 12380}, "the tags leave out the role fleet"),
        ("firewall", {"pki_renewal_port": 12382}, "a port that the firewall would open"),
        ("etcd", {"firewall_hosts": ["192.0.2.0/24"]}, "the firewall lacks rules"),
        ("pki", {"pki_replace_authorities": True}, "etcd has to restart"),
    ],
)
def test_a_change_that_would_open_a_port_or_cut_off_etcd_needs_the_other_roles(selected, variables, reason):
    assert reason in " ".join(only(selected, running(**variables)).problems)
    assert only("all", running(**variables)).problems == []


def test_a_pending_change_of_allowed_clients_holds_up_no_other_role():
    assert only("etcd,fleet", running(firewall_allowed=["198.51.100.7"])).problems == []


def test_fleet_needs_the_members_on_other_hosts():
    hosts = dataclasses.replace(cluster(host(1), host(2)), groups={"etcd": ["core-01"], "machines": ["core-02"]})
    problems = plans.plan_cluster(hosts, Memory(), ROLES, left_out=["etcd"]).problems
    assert problems[0] == "core-01: etcd does not run, but the tags leave out the role etcd."


def test_the_preflight_checks_roles_that_are_left_out():
    (problem,) = only("docker", host(fleet_agent_ttl="soon")).problems
    assert "fleet_agent_ttl" in problem
