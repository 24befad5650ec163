# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Members that come and go."""

from __future__ import annotations

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import etcd, etcd_scale, hosts
from ansible_collections.flotilla.cluster.tests.unit.plugins import planned


def decided(group, running, remove=None, others=(), **variables):
    """What becomes of a cluster whose inventory has hosts of these numbers in the group, and others."""
    known = [planned.host(number, etcd_scale_remove=remove, **variables) for number in (*group, *others)]
    names = [one.name for one in known]
    groups = {"all": names, "etcd": names[: len(group)]}
    cluster = hosts.Cluster({one.name: one for one in known}, groups, names)
    members = etcd.members_of(cluster, groups["etcd"], 2380)
    return etcd_scale.plan_etcd_scale(known[0], cluster, planned.Memory(), members, running)


def member(number, name=None, **changes):
    """A member as the cluster has it."""
    return {
        "id": f"{number:x}",
        "name": f"core-0{number}" if name is None else name,
        "peer_urls": [f"https://192.0.2.1{number}:2380"],
        "joined": True,
        "learner": False,
        "version": "3.6.14",
        **changes,
    }


THREE = [1, 2, 3]
RUNNING = [member(1), member(2), member(3)]
WAITING = {"name": "", "joined": False, "learner": True, "version": ""}


def test_members_that_are_those_of_the_group():
    found = decided(THREE, RUNNING)
    assert (found.problems, found.first, found.join, found.stop) == ([], [], [], [])


def test_who_leaves_loses_the_authority_that_it_signed_with():
    etcd_itself, issuer, turns = decided(THREE, RUNNING).services
    assert (etcd_itself["name"], issuer["name"]) == ("etcd.service", "flotilla-issuer.socket")
    assert "/etc/flotilla/pki/etcd-peer-ca-issuer.key" in issuer["absent"]
    assert "/etc/flotilla/member.conf" in turns["absent"], "it holds a password of etcd"


def test_hosts_without_a_vote_join():
    running = [member(1), member(2, learner=True), member(3, **WAITING)]
    found = decided([*THREE, 4], running)
    assert found.join == ["core-02", "core-03", "core-04"]
    assert found.problems == []


def test_a_member_that_is_gone_makes_way_for_the_one_that_comes():
    running = [member(1), member(2), member(3, version="")]
    found = decided([1, 2, 4], running, remove=["core-03", "core-05"])
    assert (found.problems, found.first, found.join) == ([], ["core-03"], ["core-04"])
    # one that answers stays until the others have come
    assert decided([1, 2, 4], RUNNING, remove=["core-03"]).first == []


def test_a_machine_that_has_the_name_of_one_that_is_gone():
    running = [member(1), member(2), member(4, name="core-03", version="")]
    found = decided(THREE, running)
    assert found.problems == [
        "core-03 is a member at https://192.0.2.14:2380, and in the inventory at https://192.0.2.13:2380: run"
        " etcd_replace.yml -e etcd_replace_host=core-03 first"
    ]
    (problem,) = decided(THREE, running, remove=["core-03"]).problems
    assert (
        "take it out of the group first; if core-03 is a new machine in the place of one that is gone, run" in problem
    )


def test_hosts_on_which_etcd_stops():
    found = decided([1], [member(1), member(2, name="b"), member(3)], remove=["b"], others=[2, 3, 4])
    assert found.stop == ["core-02"]
    assert found.problems == [
        "core-03 is a member and not in the group etcd: put it back into the group, or remove it with"
        " etcd_scale.yml -e etcd_scale_remove=core-03"
    ]
    # a run that was killed has removed it already
    assert decided([1], [member(1)], remove=["core-02"], others=[2]).stop == ["core-02"]


def test_nothing_is_decided_where_nobody_answers():
    assert decided(THREE, []).problems == ["no member of the cluster answers: bring it up with site.yml first"]


def test_members_to_remove_may_have_commas_and_one_that_is_none_is_told():
    plan = decided(THREE, [*RUNNING, member(4)], "core-04,core-07")
    assert (plan.problems, plan.remove) == ([], ["core-04", "core-07"])
    (warning,) = plan.warnings
    assert warning.startswith("etcd_scale_remove names core-07, which is not a member; the members are core-01, ")


def test_a_member_that_leaves_lets_in_the_host_that_joins():
    (one,) = decided([1, 2, 4], RUNNING, "core-03", [3]).admit
    assert one["host"] == "core-03"
    assert one["argv"][-1] == "insert rule inet flotilla guarded ip saddr 192.0.2.14 accept"
    assert decided([1, 2, 4], RUNNING, "core-03", [3], firewall_enabled=False).admit == []
    gone = [member(1), member(2), member(3, version="")]
    assert decided([1, 2, 4], gone, "core-03", [3]).admit == []


def test_a_refusal_tells_of_a_name_that_is_no_member():
    stranger, misspelt = decided([1, 2, 4], RUNNING, "core-3").problems
    assert stranger.startswith("core-03 is a member and not in the group etcd")
    assert misspelt.startswith("etcd_scale_remove names core-3, which is not a member; the members are core-01, ")
    assert len(decided(THREE, [], "core-3").problems) == 1, "who is a member is not known where nobody answers"
