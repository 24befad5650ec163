# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the plays decide that check, recover, replace and restore."""

from __future__ import annotations

import dataclasses

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import (
    etcd,
    etcd_backup,
    etcd_check,
    etcd_recover,
    etcd_replace,
    etcd_restore,
)
from ansible_collections.flotilla.cluster.tests.unit.plugins import planned

NAMES = ["core-01", "core-02", "core-03"]
MEMBERS = etcd.members_of(planned.three(), NAMES, 2380)
MARKER = "etcd_recover.yml -e etcd_recover_survivor=core-02"


def decided(decide, playing=tuple(NAMES), variables=None, **given):
    cluster = dataclasses.replace(planned.three(**(variables or {})), playing=playing)
    return decide(cluster.hosts["core-01"], cluster, planned.Memory(), **given)


def member(number, **changes):
    """A member as the cluster has it."""
    return {
        "id": f"{number:x}",
        "name": f"core-0{number}",
        "peer_urls": [f"https://192.0.2.1{number}:2380"],
        "joined": True,
        "learner": False,
        "leader": number == 1,
        "version": "3.6.14",
        **changes,
    }


def seen(running, data=True, unfinished=""):
    """The second host has this, and the first one, which decides, the opposite."""
    return {
        "core-01": {"__etcd_seen": {"members": running, "local": {"data": not data, "unfinished": ""}}},
        "core-02": {"__etcd_seen": {"members": [], "local": {"data": data, "unfinished": unfinished}}},
    }


def recovery(there, survivor="core-02", confirm="flotilla", **more):
    variables = {"etcd_recover_survivor": survivor, "etcd_confirm": confirm}
    return decided(etcd_recover.plan_etcd_recover, variables=variables, gathered=there, **more)


def replacement(running, name="core-02", data=True):
    by_host = dict(zip(NAMES, MEMBERS, strict=True))
    return decided(
        etcd_replace.plan_etcd_replace,
        variables={"etcd_replace_host": name},
        members=by_host,
        gathered=seen(running, data),
    )


def restoration(**variables):
    return decided(etcd_restore.plan_etcd_restore, variables=variables, members=MEMBERS, time="noon", here="/ops")


@pytest.mark.parametrize("running", [[], [member(2)]])
@pytest.mark.parametrize("unfinished", ["", MARKER])
def test_without_a_leader_the_survivor_starts_alone(running, unfinished):
    plan = recovery(seen(running, unfinished=unfinished))
    assert (plan.problems, plan.resumes, plan.marker) == ([], False, MARKER)
    (option,) = plan.alone["files"]
    assert option["path"] == etcd.BOOTSTRAP_FILE
    assert "--force-new-cluster" in option["content"]


def test_a_killed_recovery_resumes_when_the_survivor_leads():
    plan = recovery(seen([member(2, leader=True)], unfinished=MARKER))
    assert (plan.problems, plan.resumes) == ([], True)


@pytest.mark.parametrize(
    ("there", "options", "words"),
    [
        (seen([]), {"survivor": ""}, 'etcd_recover_survivor is "": give the host whose data is to be kept, one of'),
        (seen([]), {"survivor": "core-03", "playing": NAMES[:2]}, "core-03, which has failed in this play"),
        (seen([member(1)]), {"confirm": ""}, "there is nothing to recover"),
        (seen([member(1)], unfinished="etcd_restore.yml"), {}, "there is nothing to recover"),
        (seen([], data=False), {}, "core-02 has no data of a member"),
        (seen([]), {"confirm": "yes"}, "lose their data: set etcd_confirm to flotilla if"),
        (seen([member(1)], unfinished=MARKER), {"confirm": ""}, "set etcd_confirm to flotilla"),
    ],
)
def test_a_recovery_is_refused(there, options, words):
    (problem,) = recovery(there, **options).problems
    assert words in problem


ELSEWHERE = ["https://192.0.2.99:2380"]


@pytest.mark.parametrize(
    ("old", "data", "steps"),
    [
        ({"version": ""}, True, {"removes", "sets_aside"}),
        ({"version": ""}, False, {"removes"}),
        ({"version": "", "peer_urls": ELSEWHERE}, False, {"removes"}),
        ({"peer_urls": ELSEWHERE}, True, {"moves"}),
        # what killed runs have added
        ({"learner": True}, True, set()),
        ({"learner": True, "joined": False, "name": "", "version": ""}, True, set()),
        ({"joined": False, "name": "", "version": ""}, True, {"sets_aside"}),
    ],
)
def test_what_becomes_of_the_old_member(old, data, steps):
    plan = replacement([member(1), member(2, **old)], data=data)
    assert (plan.problems, plan.old_id) == ([], "2")
    assert {step for step in ("moves", "removes", "sets_aside") if getattr(plan, step)} == steps


def test_data_of_a_member_that_was_removed_are_set_aside():
    assert replacement([member(1)]) == etcd_replace.EtcdReplacePlan([], sets_aside=True)


@pytest.mark.parametrize(
    ("running", "name", "words"),
    [
        (
            [member(1)],
            "core-09",
            'etcd_replace_host is "core-09": give the host that needs a new member, one of core-01,',
        ),
        ([], "core-02", "no member of etcd answers"),
        ([member(1), member(2)], "core-02", "core-02 is a healthy member"),
    ],
)
def test_a_replacement_is_refused(running, name, words):
    (problem,) = replacement(running, name).problems
    assert words in problem


def test_a_restore_makes_a_cluster_with_a_new_name():
    plan = restoration(etcd_restore_snapshot="/a", etcd_token="blue", etcd_confirm="blue")
    assert (plan.problems, plan.token) == ([], "blue-noon")
    assert plan.initial_cluster == {f"core-0{number}": f"https://192.0.2.1{number}:2380" for number in (1, 2, 3)}


def test_a_restore_is_refused():
    (problem,) = restoration(etcd_confirm="flotilla").problems
    assert problem.startswith("etcd_restore_snapshot is not set")
    (problem,) = restoration(etcd_restore_snapshot="/a", etcd_token="blue", etcd_confirm="flotilla").problems
    assert "cluster blue by those of /a" in problem
    assert "set etcd_confirm to blue" in problem


def test_findings_name_their_host_and_one_that_did_not_answer():
    results = [{"findings": []}, {"unreachable": True}, {"findings": ["full"]}]
    gathered = {name: {"__etcd_seen": result} for name, result in zip(NAMES, results, strict=True)}
    plan = decided(
        etcd_check.plan_etcd_check, ["core-01", "core-03"], gathered=gathered, etcd={"findings": ["no leader"]}
    )
    assert plan.problems == ["no leader", "core-02: it cannot be inspected, see above", "core-03: full"]


def backup(*down, fetch_to="", **given):
    gathered = {name: {"__etcd_reached": {"unreachable": True} if name in down else {"ping": "pong"}} for name in NAMES}
    variables = {"etcd_token": "blue", "etcd_backup_fetch_to": fetch_to}
    return decided(
        etcd_backup.plan_etcd_backup, variables=variables, gathered=gathered, time="noon", here="/ops", **given
    )


def test_the_first_host_that_can_be_reached_saves_a_snapshot():
    first, second = backup(), backup("core-01", before="3.7.1")
    assert (first.problems, first.host, first.name) == ([], "core-01", "blue-noon.snapshot")
    assert (second.problems, second.host, second.name) == ([], "core-02", "before-3.7.1-noon.snapshot")
    assert backup(*NAMES).problems == ["none of core-01, core-02, core-03 can be reached: see above for why"]


def test_git_ignores_the_copies_on_the_controller():
    (hidden,) = backup(fetch_to="copies").writes
    assert (hidden.folder, "/*.snapshot" in hidden.patterns) == ("/ops/copies", True)
    assert backup().writes == []


def test_the_controller_gets_a_copy_unasked():
    plan = backup(fetch_to=None)
    assert plan.fetch_to == plan.writes[0].folder
    assert plan.fetch_to.endswith("/snapshots")


def test_a_backup_is_refused_for_its_own_variables_only():
    gathered = {name: {"__etcd_reached": {"ping": "pong"}} for name in NAMES}
    variables = {"etcd_backup_keep": "many", "etcd_allow_even": "maybe"}
    plan = decided(etcd_backup.plan_etcd_backup, variables=variables, gathered=gathered, time="noon", here="/ops")
    assert plan.problems == ['etcd_backup_keep is "many": give a whole number']


@pytest.mark.parametrize(("given", "meant"), [("snaps", "/ops/snaps"), ("/a", "/a"), ("~/a", "~/a"), ("", "")])
def test_relative_paths_begin_where_the_command_was_called(given, meant):
    assert backup(fetch_to=given).fetch_to == meant
    assert restoration(etcd_restore_snapshot=given).snapshot == meant


def test_a_backup_says_where_the_snapshot_is():
    saved = "The snapshot is /var/backups/flotilla/etcd/blue-noon.snapshot on core-01, and"
    assert backup(fetch_to="snaps/").report == f"{saved} /ops/snaps/blue-noon.snapshot on the controller."
    assert backup().report.startswith(f"{saved} nowhere else: set etcd_backup_fetch_to")


def test_a_restore_of_a_snapshot_from_before_the_user_for_upkeep_gives_it_its_role():
    cluster = planned.three(fleet_etcd_auth_directory="/users")
    files = planned.Memory(**{"/users/root": "r" * 40, "/users/fleet-api": "a" * 40})
    plan = etcd_restore.plan_etcd_restore(
        cluster.hosts["core-01"], cluster, files, members=MEMBERS, time="noon", here="/ops"
    )
    assert {user["name"]: user.get("roles") for user in plan.users} == {"fleet-api": None, "fleet-upkeep": ["root"]}
