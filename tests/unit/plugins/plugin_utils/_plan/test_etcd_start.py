# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.etcd_start import decide, listens, without_member
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import host as planned

HOSTS = ("core-01", "core-02", "core-03")
MEMBERS = [
    {"host": host, "name": host, "address": f"192.0.2.1{number}", "url_host": f"192.0.2.1{number}"}
    for number, host in enumerate(HOSTS, 1)
]
CLUSTER = ",".join(f"{member['name']}=https://{member['address']}:2380" for member in MEMBERS)
NEW = f"--initial-cluster={CLUSTER} --initial-cluster-state=new --initial-cluster-token=t"
EXISTING = f"--initial-cluster={CLUSTER} --initial-cluster-state=existing --initial-cluster-token=t"


def host(data=False, bootstrap="", members=(), unfinished=""):
    """What etcd_cluster_info returns on one host."""
    return {"local": {"data": data, "bootstrap": bootstrap, "unfinished": unfinished}, "members": list(members)}


def entry(number, joined=True, name=None, learner=False):
    """One entry of a running member list."""
    return {
        "learner": learner,
        "id": f"{number:x}",
        "name": f"core-0{number}" if name is None else name,
        "peer_urls": [f"https://192.0.2.1{number}:2380"],
        "joined": joined,
    }


def plan(**seen):
    """The problems and who starts how."""
    whole = decide(MEMBERS, {name.replace("_", "-"): found for name, found in seen.items()}, token="t")
    assert whole["again"] == []
    return {key: whole[key] for key in ("problems", "start", *(["join"] if whole["join"] else []))}


def test_fresh_hosts_form_a_new_cluster():
    found = plan(core_01=host(), core_02=host(), core_03=host())
    assert found == {"problems": [], "start": dict.fromkeys(HOSTS, NEW)}


def test_hosts_with_data_just_start():
    assert plan(core_01=host(data=True), core_02=host(data=True)) == {"problems": [], "start": {}}


def test_a_new_cluster_needs_all_members_in_the_play():
    found = plan(core_02=host())
    assert found["start"] == {}
    assert "core-01, core-03 of the etcd group are not in this play" in found["problems"][0]


def test_an_interrupted_forming_goes_on():
    """One member began, with the same options, and waits for the others."""
    found = plan(core_01=host(data=True, bootstrap=NEW), core_02=host(bootstrap=NEW), core_03=host())
    assert found == {"problems": [], "start": {"core-02": NEW, "core-03": NEW}}


def test_forming_with_other_members_than_those_begun_is_refused():
    found = plan(core_01=host(data=True, bootstrap="--initial-cluster=old"), core_02=host(), core_03=host())
    assert found["start"] == {}
    assert "core-01 had begun to form a different cluster (--initial-cluster=old)" in found["problems"][0]


def test_data_that_a_restore_was_changing_form_no_empty_cluster():
    """It was killed while the old data were moved away and the new ones not yet there."""
    whole = decide(MEMBERS, dict.fromkeys(HOSTS, host(unfinished="etcd_restore.yml")), token="t")
    assert (whole["start"], whole["forms"]) == ({}, False)
    (problem,) = whole["problems"]
    assert problem.startswith(
        "etcd_restore.yml was killed while it changed the data of etcd on core-01, core-02, core-03"
    )


def test_the_survivor_of_a_recovery_is_left_to_it():
    """Its data are all that there are: whatever else could be said of them, nobody may be told to remove them."""
    recovery = "etcd_recover.yml -e etcd_recover_survivor=core-01"
    survivor = host(data=True, bootstrap="--force-new-cluster", unfinished=recovery)
    found = plan(core_01=survivor, core_02=host(), core_03=host())
    assert found["start"] == {}
    (problem,) = found["problems"]
    assert problem.startswith(f"{recovery} was killed while it changed the data of etcd on core-01: run it again")
    # and so with hosts that have data, of which nothing has to be decided else
    assert plan(core_01=host(data=True, unfinished=recovery))["problems"] == [problem]


def test_a_member_that_waits_in_the_list_joins():
    """Two of three have formed the cluster before the play died; the names are in the list from the beginning."""
    running = [entry(1), entry(2), entry(3, joined=False)]
    found = plan(core_01=host(data=True, members=running), core_03=host(members=running))
    assert found == {"problems": [], "start": {"core-03": EXISTING}}


def test_an_added_member_joins_under_its_own_name():
    running = [entry(1), entry(2), entry(3, joined=False, name="")]
    assert plan(core_03=host(members=running))["start"] == {"core-03": EXISTING}


def test_two_added_members_know_each_others_names():
    running = [entry(1), entry(2, joined=False, name=""), entry(3, joined=False, name="")]
    found = plan(core_02=host(members=running), core_03=host(members=running))
    assert found["start"] == {"core-02": EXISTING, "core-03": EXISTING}


def test_a_member_that_lost_its_data_does_not_come_back_by_itself():
    running = [entry(1), entry(2), entry(3)]
    found = plan(core_01=host(data=True, members=running), core_03=host(members=running))
    assert found["start"] == {}
    assert "core-03 has lost its data" in found["problems"][0]
    assert found["problems"][0].endswith("run etcd_replace.yml -e etcd_replace_host=core-03")


def test_one_member_becomes_three():
    running = [entry(1)]
    found = plan(core_01=host(data=True, members=running), core_02=host(members=running), core_03=host(members=running))
    assert found == {"problems": [], "start": {}, "join": ["core-02", "core-03"]}


@pytest.mark.parametrize("data", [False, True])
def test_a_host_whose_joining_was_interrupted_gets_its_vote(data):
    running = [entry(1), entry(2), entry(3, joined=data, name="core-03" if data else "", learner=True)]
    found = plan(core_01=host(data=True, members=running), core_03=host(data=data, members=running))
    assert found == {"problems": [], "start": {} if data else {"core-03": EXISTING}, "join": ["core-03"]}


def test_nobody_joins_in_the_place_of_a_member_that_may_come_back():
    seen = {"core-03": host(members=[entry(1), entry(2), entry(4)])}
    assert decide(MEMBERS, seen, token="t")["problems"] == [
        "core-04 is a member and not in the group etcd: put it back into the group, or remove it with"
        " etcd_scale.yml -e etcd_scale_remove=core-04"
    ]
    # that play has the new one join first
    assert decide(MEMBERS, seen, token="t", remove=["core-04"])["join"] == ["core-03"]


@pytest.mark.parametrize("data", [False, True])
def test_a_member_with_another_address_is_told(data):
    running = [entry(1), entry(2), {**entry(3), "peer_urls": ["https://198.51.100.3:2380"]}]
    found = plan(core_01=host(data=True, members=running), core_03=host(data=data, members=running))
    assert found["problems"] == [
        "core-03 is a member at https://198.51.100.3:2380, and in the inventory at https://192.0.2.13:2380: run"
        " etcd_replace.yml -e etcd_replace_host=core-03 first"
    ]


def test_data_of_a_member_that_was_removed():
    (problem,) = plan(core_03=host(data=True, members=[entry(1), entry(2)]))["problems"]
    assert problem.startswith("core-03 has data of a member that the running cluster does not know: run")


def test_a_cluster_without_quorum_keeps_an_empty_host_out():
    """No member answers, but there is data: forming a new cluster beside it would split it."""
    found = plan(core_01=host(data=True), core_02=host(), core_03=host())
    assert found["start"] == {}
    assert "core-02, core-03 has no data, while core-01 has the data" in found["problems"][0]


def test_two_clusters_are_a_problem():
    found = plan(core_01=host(members=[entry(1)]), core_02=host(members=[entry(2)]), core_03=host())
    assert found["start"] == {}
    assert "different clusters" in found["problems"][0]


def test_ipv6_and_another_port():
    members = [{"host": "a", "name": "m", "address": "2001:db8::1", "url_host": "[2001:db8::1]"}]
    found = decide(members, {"a": host()}, 12380, token="x")
    assert found["start"]["a"].startswith("--initial-cluster=m=https://[2001:db8::1]:12380 ")


@pytest.mark.parametrize("state", ["data", "empty"])
def test_nothing_is_started_without_members_in_the_play(state):
    found = decide(MEMBERS, {}, token=state)
    assert found == {"problems": [], "start": {}, "join": [], "forms": False, "again": []}


FOUND_BY = "--discovery-fallback=exit --discovery-proxy="


def waiting(log=False):
    """A member that has begun to look for the others."""
    return {"local": {"data": True, "bootstrap": FOUND_BY, "log": log}, "members": []}


def found(**seen):
    return decide(MEMBERS, {name.replace("_", "-"): what for name, what in seen.items()}, token="t", found_by=FOUND_BY)


def test_members_that_find_each_other_start_with_those_options():
    plan = found(core_01=host(), core_02=host(), core_03=host())
    assert plan == {"problems": [], "start": dict.fromkeys(HOSTS, FOUND_BY), "join": [], "forms": True, "again": []}


def test_a_member_that_waits_begins_again_because_it_registers_only_once():
    plan = found(core_01=waiting(), core_02=host(), core_03=host())
    assert (plan["start"], plan["again"]) == (dict.fromkeys(HOSTS, FOUND_BY), ["core-01"])


def test_a_member_with_a_log_has_found_the_others_and_goes_on():
    plan = found(core_01=waiting(log=True), core_02=host(), core_03=host())
    assert (sorted(plan["start"]), plan["again"]) == (["core-02", "core-03"], [])


def test_a_host_without_data_joins_a_cluster_that_runs_and_never_by_the_token():
    running = [entry(1), entry(2), entry(3, joined=False)]
    plan = found(core_01=host(data=True, members=running), core_03=host(members=running))
    assert plan == {"problems": [], "start": {"core-03": EXISTING}, "join": [], "forms": False, "again": []}


def test_a_member_that_waits_in_vain_keeps_nothing_when_a_cluster_runs():
    running = [entry(1), entry(2), entry(3)]
    plan = found(core_01=host(data=True, members=running), core_03={**waiting(), "members": running})
    assert plan == {"problems": [], "start": {}, "join": [], "forms": False, "again": []}


def test_no_new_cluster_beside_data_of_one_that_is_silent():
    plan = found(core_01=host(data=True), core_02=host(), core_03=host())
    assert plan["start"] == {}
    assert "has the data of a cluster that does not answer" in plan["problems"][0]


@pytest.mark.parametrize("changed", [1, 2, 3])
def test_a_majority_with_other_addresses_never_finds_itself(changed):
    seen = {name: host(data=True) for name in HOSTS}
    for number, found in enumerate(seen.values(), 1):
        found["local"]["peer_url"] = f"https://{'198.51.100' if number <= changed else '192.0.2'}.1{number}:2380"
    problems = decide(MEMBERS, seen, token="t")["problems"]
    assert len(problems) == (changed > 1)
    for problem in problems:
        assert problem.startswith(f"{', '.join(HOSTS[:changed])} had other addresses")
        assert problem.endswith("etcd_recover.yml -e etcd_recover_survivor=core-01 -e etcd_confirm=t")
    # a cluster that works is not to be recovered
    seen["core-01"]["local"]["elsewhere"] = True
    for problem in decide(MEMBERS, seen, token="t")["problems"]:
        assert "etcd_replace.yml -e etcd_replace_host=core-01" in problem


# --- what the look at a host tells ----------------------------------------------------------------------------------

ABSENT = {"kind": "absent", "text": "", "target": ""}
NONE = {"etcd_data": ABSENT, "etcd_bootstrap": ABSENT}
BEGUN = {
    "etcd_unit": {"kind": "file", "text": "    --initial-advertise-peer-urls=https://192.0.2.11:2380 \\\n"},
    "etcd_data": {"kind": "directory", "text": ""},
    "etcd_log": {"kind": "directory", "text": ""},
    "etcd_unfinished": {"kind": "file", "text": "etcd_restore.yml\n"},
    "etcd_bootstrap": {
        "kind": "file",
        "text": '# note\nFLOTILLA_ETCD_BOOTSTRAP="--initial-cluster=a=https://a:2380"\n',
    },
}


def test_what_idle_hosts_have():
    hosts = [planned(1, {"paths": NONE}), planned(2, {"paths": BEGUN})]
    nothing = {"data": False, "bootstrap": "", "log": False, "unfinished": "", "peer_url": "", "elsewhere": False}
    begun = {
        "data": True,
        "bootstrap": "--initial-cluster=a=https://a:2380",
        "log": True,
        "unfinished": "etcd_restore.yml",
        "peer_url": "https://192.0.2.11:2380",
        "elsewhere": False,
    }
    assert without_member(hosts, ["core-01", "core-02"]) == {
        "core-01": {"members": [], "local": nothing},
        "core-02": {"members": [], "local": begun},
    }


def test_nothing_when_a_member_may_run_or_was_not_looked_at():
    hosts = [planned(1, {"paths": NONE}), planned(2, {"paths": NONE})]
    assert without_member(hosts, ["core-01"]) == {}
    assert without_member([hosts[0], planned(2, {"paths": {}})], ["core-01", "core-02"]) == {}


@pytest.mark.parametrize(
    ("changes", "listening"),
    [
        ({}, True),
        ({"port": 2379}, False),
        ({"unit": "other.service"}, False),
        ({"proto": "udp"}, False),
        ({"address": "127.0.0.1"}, False),
    ],
)
def test_whether_a_member_listens(changes, listening):
    entry = {"unit": "etcd.service", "port": 2380, "proto": "tcp", "address": "192.0.2.1", "pid": 7, **changes}
    assert listens(planned(1, {"listening": [entry]}), "etcd.service", 2380, "192.0.2.1") is listening
