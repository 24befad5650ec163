# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which ranges a cluster's network gets and keeps, whatever routes its machines have."""

from __future__ import annotations

import dataclasses
import json

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.network import SETTINGS_FILE
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import network
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Host
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host, three

USUAL, OTHER = ("10.68.0.0/14", "10.67.0.0/16"), ("172.24.0.0/14", "172.20.0.0/16")
GIVEN = {"network_container_range": USUAL[0], "network_service_range": USUAL[1]}
FOLDER = host().values["pki_directory"]
NOTE = f"{FOLDER}/network.json"
#: What shows that machines were set up: on the controller that did it, and in a clone of its project.
KEYS, CLONE = {f"{FOLDER}/keys.json": '{"core-02": ["a"]}'}, {f"{FOLDER}/etcd-client-ca.crt": "certificate"}


class Disk(Memory):
    """Has no program to pack, and a folder of secrets that can be written unless it is told otherwise."""

    is_writable = True

    def program(self, name):
        return name

    def takes_note(self, path):
        return self.is_writable


def planned(hosts, name="core-01", disk=None, first_boot=False):
    return network.plan_network(hosts.hosts[name], hosts, disk or Disk(), True, first_boot)


def ranges(plan):
    assert plan.problems == []
    (written,) = (json.loads(one["content"]) for one in plan.services[0]["files"] if one["path"] == SETTINGS_FILE)
    return written["container_range"], written["service_range"]


def routes(*texts, interface="eth1"):
    return {"networks": [{"network": text, "interface": interface} for text in texts]}


def joined(both=USUAL):
    """Return the facts of a machine that has these ranges, written as 5.0.0 writes them."""
    own = {"container_range": both[0], "service_range": both[1], "subnet_size": 24, "address": "192.0.2.11", "port": 1}
    return {"paths": {"network_role": {"kind": "file", "text": json.dumps(own), "target": ""}}}


def limited(seen, **variables):
    """Return a cluster of which a play sees only one machine."""
    hosts = three(seen, **variables)
    others = {name: Host(name, {"ansible_host": one.values["ansible_host"]}) for name, one in hosts.hosts.items()}
    return dataclasses.replace(hosts, hosts={**others, "core-01": hosts.hosts["core-01"]}, playing=["core-01"])


@pytest.mark.parametrize(
    ("seen", "variables", "wanted"),
    [
        ({}, {}, USUAL),
        (routes("0.0.0.0/1", "128.0.0.0/1", "8.0.0.0/5"), {}, USUAL),
        (routes("10.70.0.0/24"), {}, ("10.64.0.0/14", "10.68.0.0/16")),
        (routes("10.66.0.0/15"), {}, (USUAL[0], "10.64.0.0/16")),
        (routes("10.0.0.0/8"), {}, OTHER),
        ({"interfaces": {"tun0": ["fe80::1", "10.67.3.1"]}}, {}, (USUAL[0], "10.64.0.0/16")),
        ({}, {"docker_bridge_address": "10.67.0.1/24"}, (USUAL[0], "10.64.0.0/16")),
        ({}, {"docker_address_pools": [{"base": "10.0.0.0/8", "size": 24}]}, OTHER),
        ({}, {"network_service_range": "10.68.0.0/16"}, ("10.64.0.0/14", "10.68.0.0/16")),
        ({}, {"network_container_range": "10.64.0.0/13"}, ("10.64.0.0/13", "10.72.0.0/16")),
        (routes("10.0.0.0/8"), GIVEN, USUAL),
    ],
)
def test_a_new_cluster_gets_ranges_that_are_free_on_all_machines(seen, variables, wanted):
    hosts = cluster(host(1, **variables), host(2, seen, **variables))
    assert [ranges(planned(hosts, name)) for name in hosts.playing] == [wanted, wanted]


def test_all_ranges_are_recorded_and_others_than_the_usual_are_told():
    usual, other = planned(three()), planned(three(routes("10.0.0.0/8")))
    assert (usual.warnings, tuple(json.loads(usual.notes[NOTE]).values())) == ([], USUAL)
    assert planned(three(joined())).notes == usual.notes
    assert f"network_container_range: {OTHER[0]} and network_service_range: {OTHER[1]}" in other.warnings[0]
    assert planned(three(joined(OTHER))).notes == other.notes
    # a machine that joins alone, whether a play sees it or not
    assert ranges(planned(limited({}), disk=Disk(**other.notes))) == OTHER
    assert ranges(planned(three(), disk=Disk(**other.notes), first_boot=True)) == OTHER
    # the next cluster in the same folder
    again = planned(three(), disk=Disk(**other.notes))
    assert ranges(again) == ranges(planned(limited({}), disk=Disk(**again.notes))) == USUAL


def blind(first_boot, files, **variables):
    """Return the plan for a new machine by a play that sees no running one."""
    hosts = three(**variables) if first_boot else limited({}, **variables)
    return planned(hosts, disk=Disk(**files), first_boot=first_boot)


@pytest.mark.parametrize("first_boot", [False, True], ids=["limit", "first boot"])
class TestAPlayThatSeesNoRunningMachine:
    @pytest.mark.parametrize("files", [KEYS, CLONE], ids=["same controller", "clone"])
    @pytest.mark.parametrize("variables", [{}, {"network_service_range": OTHER[1]}])
    def test_does_not_guess_without_the_record(self, first_boot, files, variables):
        plan = blind(first_boot, files, **variables)
        (problem,) = plan.problems
        assert problem.startswith(f"{NOTE} is missing, and this play inspects no machine that has the cluster's ranges")
        assert "run site.yml on a running machine" in problem
        assert (plan.services, plan.notes) == ([], {})

    def test_takes_both_variables_for_the_record(self, first_boot):
        plan = blind(first_boot, CLONE, network_container_range=OTHER[0], network_service_range=OTHER[1])
        assert (ranges(plan), plan.notes) == (OTHER, {})

    @pytest.mark.parametrize("both", [USUAL, OTHER])
    def test_takes_what_a_running_machine_has_recorded(self, first_boot, both):
        assert ranges(blind(first_boot, {**CLONE, **planned(limited(joined(both))).notes})) == both

    def test_refuses_variables_that_differ_from_the_record(self, first_boot):
        notes = planned(three(joined(OTHER))).notes
        (problem,) = blind(first_boot, {**CLONE, **notes}, **GIVEN).problems
        assert problem.startswith(f"network_container_range is {USUAL[0]}, but {NOTE} has {OTHER[0]}: set it back")
        assert ranges(blind(first_boot, notes, **GIVEN)) == USUAL  # no machine was set up

    def test_records_the_ranges_of_a_cluster_that_it_begins(self, first_boot):
        first = blind(first_boot, {})
        assert ranges(first) == ranges(blind(first_boot, {**KEYS, **first.notes})) == USUAL

    def test_needs_no_record_if_only_other_hosts_than_machines_were_set_up(self, first_boot):
        assert ranges(blind(first_boot, {**CLONE, f"{FOLDER}/keys.json": '{"etcd-01": ["a"]}'})) == USUAL


def test_ranges_that_cannot_be_recorded_have_to_be_given():
    disk = Disk()
    disk.is_writable = False
    (problem,) = planned(three(routes("10.0.0.0/8")), disk=disk).problems
    assert f"cannot be written: set network_container_range: {OTHER[0]} and" in problem
    assert ranges(planned(three(), disk=disk)) == USUAL


def test_a_damaged_record_is_not_taken_for_none():
    with pytest.raises(ValueError, match=r"network\.json is damaged: run site\.yml on all machines"):
        planned(limited({}), disk=Disk(**{NOTE: "{}"}))
    assert planned(three(joined()), disk=Disk(**{NOTE: "{}"})).notes[NOTE] != "{}"


def test_a_play_that_does_not_see_all_machines_chooses_nothing():
    assert ranges(planned(limited(routes("10.0.0.0/8")))) == USUAL
    assert "overlaps the route to 10.70.0.0/24" in planned(limited(routes("10.70.0.0/24"))).problems[0]


@pytest.mark.parametrize("both", [USUAL, OTHER])
@pytest.mark.parametrize("wider", [(), ("0.0.0.0/1", "128.0.0.0/1"), ("10.0.0.0/8", "172.16.0.0/12")])
def test_a_cluster_keeps_its_ranges_and_gives_them_to_a_new_machine(both, wider):
    hosts = cluster(host(1, routes(*wider)), host(2, {**joined(both), **routes(*wider)}))
    for name in hosts.playing:
        plan = planned(hosts, name)
        assert (ranges(plan), plan.warnings) == (both, [])


def test_a_route_within_a_range_stops_only_a_new_machine():
    hosts = cluster(host(1, routes("10.70.0.0/24")), host(2, {**joined(), **routes("10.70.0.0/24")}))
    clause = "network_container_range 10.68.0.0/14 overlaps the route to 10.70.0.0/24 on eth1"
    assert planned(hosts).problems == [f"{clause}, and a cluster keeps its ranges: remove or change that"]
    assert ranges(planned(hosts, "core-02")) == USUAL
    assert planned(hosts, "core-02").warnings[0].startswith(f"core-02: {clause}")


def test_its_own_routes_and_addresses_are_no_overlap():
    own = {**joined(), **routes(USUAL[0], interface="flotilla-mesh"), "interfaces": {"flotilla0": ["10.68.0.1"]}}
    plan = planned(three(own))
    assert (plan.problems, plan.warnings) == ([], [])


@pytest.mark.parametrize(
    ("seen", "variables", "words"),
    [
        (routes("10.70.0.0/24"), GIVEN, "10.68.0.0/14 overlaps the route to 10.70.0.0/24 on eth1"),
        (routes("10.67.0.0/16"), GIVEN, "network_service_range 10.67.0.0/16 overlaps the route"),
        ({"interfaces": {"tun0": ["10.67.3.1"]}}, GIVEN, "overlaps the address 10.67.3.1 of tun0"),
        (joined(), {"docker_bridge_address": "10.69.0.1/24"}, "overlaps docker_bridge_address"),
        (joined(), {"docker_address_pools": [{"base": "10.0.0.0/9", "size": 24}]}, "overlaps docker_address_pools"),
        ({}, {"network_container_range": "192.0.0.0/16"}, "overlaps the address of core-01"),
        ({}, {**GIVEN, "network_service_range": "10.68.0.0/16"}, "overlaps network_service_range"),
        ({}, {"network_service_range": "10.67.0.0/17"}, "give an IPv4 network of /16"),
        ({}, {"network_service_range": "10.67.0.1/16"}, "which is an address in the network 10.67.0.0/16: give"),
        ({}, {"network_container_range": "fd00::/48"}, "give an IPv4 network such as"),
        ({}, {"network_container_range": "10.68.0.0/23"}, "has room for 2 machines, not 3"),
        ({}, {"network_subnet_size": 29}, "give 16 to 28"),
        (routes("10.0.0.0/8", "172.16.0.0/12"), {}, "it may lie inside a wider route"),
        (joined(), {"network_container_range": "10.72.0.0/14"}, "are made of 10.68.0.0/14: set it back"),
        (joined(), {"network_service_range": "10.66.0.0/16"}, "are made of 10.67.0.0/16: set it back"),
        (joined(), {"network_subnet_size": 25}, "are made of 24: set it back"),
    ],
)
def test_what_is_refused(seen, variables, words):
    (problem,) = planned(three(seen, **variables)).problems
    assert words in problem


def test_a_new_machine_has_to_take_the_size_of_the_cluster():
    hosts = cluster(host(1, network_subnet_size=25), host(2, joined(), network_subnet_size=25))
    assert "are made of 24" in planned(hosts).problems[0]


def test_a_machine_that_joined_with_other_ranges_is_named():
    hosts = cluster(host(1, joined()), host(2, joined(OTHER)), host(3, joined(OTHER)))
    assert "run reset.yml with --limit core-01" in planned(hosts).problems[0]
    assert ranges(planned(hosts, "core-02")) == OTHER
