# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What demo.yml, reboot.yml, drain.yml and rotate_certs.yml do, and what they refuse."""

from __future__ import annotations

import dataclasses
import json

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import (
    demo,
    drain,
    reboot,
    rotation,
)
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, facts, host, three

THREE = three()
FIRST = THREE.hosts["core-01"]
ASKS = {"paths": {"reboot_required": {"kind": "file"}}}


def rebooted(seen=None, notes=(), hosts=THREE, **variables):
    # from the command line all values are texts
    asked = {"reboot_always": "false", "reboot_upgrade": False, "reboot_timeout": "600", "drain_timeout": 300}
    return reboot.plan_reboot(
        FIRST, hosts, Memory(), asked | variables, facts(1, **seen or {}), notes, "me", ["killed"]
    )


def note(key, value="other"):
    return {"key": key, "value": value, "mod_revision": 7}


def test_a_machine_has_its_turn_when_it_asks_is_told_to_or_was_left_drained():
    assert not rebooted().due
    assert not rebooted(notes=[note(reboot.DRAINED + "core-02")]).due
    assert rebooted(ASKS).due
    assert rebooted(reboot_always="yes").due
    left = rebooted(notes=[note(reboot.DRAINED + "core-01")])
    assert (left.due, left.marked, left.always) == (True, True, False)


@pytest.mark.parametrize(("holder", "revision"), [(None, 0), ("other", 0), ("me", 7), ("killed", 7)])
def test_the_lock_is_taken_over_only_from_the_same_run_or_a_killed_one(holder, revision):
    plan = rebooted(notes=[note(reboot.LOCK, holder)] if holder else [])
    assert plan.lock == {"key": "/flotilla/reboot/lock", "value": "me", "ttl": 1800, "if_revision": revision}


def test_a_machine_that_is_known_by_name_alone_is_counted():
    plan = rebooted(hosts=cluster(FIRST, host(2, ansible_host="core-02.example")))
    assert (plan.machines, plan.addresses) == (2, ["192.0.2.11"])


def test_what_a_reboot_refuses():
    fedora = {"package_format": "rpm", "os": {"pretty_name": "Fedora Linux 41"}}
    assert rebooted(fedora).problems == rebooted(reboot_upgrade=True).problems == []
    timeout, upgrade = rebooted(fedora, reboot_upgrade="true", reboot_timeout="10m").problems
    assert "reboot_timeout" in timeout
    assert upgrade.startswith("reboot_upgrade works with apt only, and core-01 has Fedora Linux 41: upgrade")


@pytest.mark.parametrize("hosts", ["core-01, core-03,", ["core-01", "core-03"]])
def test_machines_to_drain_are_a_list_or_have_commas(hosts):
    assert drain.plan_drain(FIRST, THREE, Memory(), hosts) == drain.DrainPlan([], ["core-01", "core-03"])


@pytest.mark.parametrize("hosts", ["", [], "core-01,nowhere", 3])
def test_names_that_are_no_machines(hosts):
    (problem,) = drain.plan_drain(FIRST, THREE, Memory(), hosts).problems
    assert problem == f"drain_hosts is {json.dumps(hosts)}: give one or more of core-01, core-02, core-03"


def test_one_machine_has_to_stay_in_use():
    machines = [{"primary_ip": f"192.0.2.1{number}", "draining": number == 3} for number in (1, 2, 3)]
    assert drain.plan_drain(FIRST, THREE, Memory(), "core-01", machines).problems == []
    (problem,) = drain.plan_drain(FIRST, THREE, Memory(), "core-01,core-02", machines).problems
    assert problem.startswith("no machine would be left for units besides core-01, core-02: undrain")


def test_a_rotation_goes_on_with_what_was_begun():
    begun = Memory(**{"/srv/.pki/flotilla/.rotation": "then\n"})
    asked = ((Memory(), ""), (begun, ""), (begun, "own"))
    assert [rotation.plan_rotation(FIRST, THREE, disk, before, "now", {}).since for disk, before in asked] == [
        "now",
        "then",
        "own",
    ]


def test_a_rotation_needs_all_hosts():
    assert rotation.plan_rotation(FIRST, THREE, Memory(), "", "now", {}).problems == []
    (problem,) = rotation.plan_rotation(
        FIRST, dataclasses.replace(THREE, playing=["core-01"]), Memory(), "", "now", {}
    ).problems
    assert problem.startswith("core-02, core-03 of the groups etcd and machines are not in this play")


def test_switches_of_a_rotation_are_words_on_the_command_line():
    def rotated(**variables):
        return rotation.plan_rotation(FIRST, THREE, Memory(), "", "now", variables)

    plan = rotated(rotate_certs_authorities="yes", rotate_certs_keep_old="false")
    assert (plan.problems, plan.authorities, plan.ends) == ([], True, True)
    plan = rotated(rotate_certs_authorities="no", rotate_certs_keep_old="true")
    assert (plan.authorities, plan.ends) == (False, False)
    (problem,) = rotated(rotate_certs_keep_old="ture").problems
    assert "rotate_certs_keep_old" in problem


MACHINES = [{"id": f"m{number}", "primary_ip": f"192.0.2.1{number}", "name": "localhost"} for number in (1, 2, 3)]
UNITS = [
    {"name": "hello.service", "machine_id": "m1", "states": [{"machine_id": "m1"}]},
    {"name": "watch.service", "states": [{"machine_id": "m3"}, {"machine_id": "m2"}]},
    {"name": "web@.service", "states": [], "desired_state": "inactive"},
]


def test_the_demo_calls_machines_as_the_inventory_does():
    plan = demo.plan_demo(FIRST, THREE, Memory(), MACHINES, UNITS)
    assert (plan.machine, plan.host, plan.url, plan.witness) == ("m1", "core-01", "http://192.0.2.11:8080/", "core-02")
    assert plan.page == "Hello from localhost"  # the unit knows its machine's host name only
    assert plan.table.splitlines()[1:] == ["watch.service        core-02, core-03", "web@.service         inactive"]


def test_a_failover_takes_two_machines():
    (problem,) = demo.plan_demo(FIRST, cluster(FIRST), Memory(), MACHINES[:1], UNITS[:1]).problems
    assert problem.startswith("core-01 is the only machine")


def test_a_drain_timeout_that_is_no_number():
    plan = drain.plan_drain(FIRST, THREE, Memory(), "core-01", timeout="soon")
    assert plan == drain.DrainPlan(['drain_timeout is "soon": give a number'], [])
