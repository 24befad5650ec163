# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which machine is meant, what it lacks, and the action as a whole against a scripted API."""

from __future__ import annotations

import re
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.action import fleet_machine
from ansible_collections.flotilla.cluster.src.flotilla.common.unit import events as _events
from ansible_collections.flotilla.cluster.src.flotilla.common.unit import progress as _progress
from ansible_collections.flotilla.cluster.src.flotilla.common.unit.records import Machine
from ansible_collections.flotilla.cluster.src.flotilla.messages.errors import CtlError
from ansible_collections.flotilla.cluster.tests.unit.plugins.modules.test_fleet import (
    M1,
    M2,
    one_machine,
    placed,
    state,
)
from ansible_collections.flotilla.cluster.tests.unit.plugins.modules.test_fleet import api as api
from ansible_collections.flotilla.cluster.tests.unit.plugins.scripted_http import Exchange

ONE = Machine("f1" + "0" * 30, "192.0.2.1", {"disk": "ssd"})
TWO = Machine("f2" + "0" * 30, "192.0.2.2", {}, draining=True)


def test_the_beginning_of_an_id_is_enough():
    assert fleet_machine.choose_machine([ONE, TWO], "f2", CtlError) == TWO
    assert fleet_machine.choose_machine([ONE, TWO], ONE.id, CtlError) == ONE


@pytest.mark.parametrize(
    ("machines", "wanted", "words"),
    [
        ([ONE, TWO], "f", r"'f' may be several \(f1000000, f2000000\); give the id, or more of it"),
        ([ONE, TWO], "e", r"'e' is not one of the fleet's \(f1000000, f2000000\); check that it is up"),
        ([], "e", r"'e' is not one of the fleet's \(none\)"),
    ],
)
def test_a_machine_that_is_not_clear_is_refused(machines, wanted, words):
    with pytest.raises(CtlError, match=words):
        fleet_machine.choose_machine(machines, wanted, CtlError)


@pytest.mark.parametrize(
    ("machine", "drained", "metadata", "drain", "lacks"),
    [
        (ONE, None, {}, None, {}),
        (ONE, False, {}, None, {}),
        (ONE, True, {}, True, {}),
        (TWO, True, {}, None, {}),
        (TWO, False, {}, False, {}),
        (ONE, None, {"disk": "ssd", "rack": 12, "gone": None}, None, {"rack": "12"}),
        (ONE, None, {"disk": ""}, None, {"disk": ""}),
    ],
)
def test_only_what_is_lacking_is_done(machine, drained, metadata, drain, lacks):
    todo = fleet_machine.plan_machine(machine, drained, metadata)
    assert (todo.drain, dict(todo.metadata)) == (drain, lacks)
    assert todo.changes is (drain is not None or bool(lacks))
    # nothing is lacking afterwards
    assert not fleet_machine.plan_machine(fleet_machine.after(machine, todo), drained, metadata).changes


@pytest.mark.parametrize(
    ("metadata", "words"),
    [
        ({"disk/type": "ssd"}, "has the key 'disk/type'; a key has letters, digits"),
        ({"ssd": True}, "has True for ssd; give a string, and quote true and false"),
        ({"racks": ["a"]}, "has \\['a'\\] for racks; give a string"),
    ],
)
def test_metadata_that_would_become_something_else_are_refused(metadata, words):
    with pytest.raises(CtlError, match=words):
        fleet_machine.plan_machine(ONE, None, metadata)


def test_a_key_that_goes_is_gone_afterwards():
    assert fleet_machine.after(ONE, fleet_machine.MachinePlan(None, {"disk": "", "rack": "1"})).metadata == {
        "rack": "1"
    }


def test_a_host_without_an_id_is_told(run_action, tmp_path, monkeypatch):
    monkeypatch.setattr(fleet_machine, "MACHINE_ID", str(tmp_path / "none"))
    assert re.search(r"none cannot be read .*; give machine", run_action("fleet_machine")["msg"])
    (tmp_path / "empty").touch()
    monkeypatch.setattr(fleet_machine, "MACHINE_ID", str(tmp_path / "empty"))
    assert "empty is empty; give machine" in run_action("fleet_machine")["msg"]


def test_without_a_name_it_is_the_hosts_own_machine(run_action, api, tmp_path, monkeypatch):
    (tmp_path / "id").write_text(f"{M1}\n")
    monkeypatch.setattr(fleet_machine, "MACHINE_ID", str(tmp_path / "id"))
    assert run_action("fleet_machine", endpoint=api(one_machine()).url)["machine"]["id"] == M1


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    """Waits as always, only shorter."""
    monkeypatch.setattr(_events, "POLL", 0.01)


def look(units: t.Sequence[dict[str, t.Any]] = (), *found: dict[str, str]) -> list[Exchange]:
    """One look at all units and states."""
    return [
        Exchange("GET", "/fleet/v1/units", answer={"units": list(units)}),
        Exchange("GET", "/fleet/v1/state", answer={"states": list(found)}),
    ]


DRAIN = Exchange("POST", f"/fleet/v1/machines/{M1}/drain?volumes=move", status=204)
# A repeated drain first looks for replicas whose final backup has failed.
NONE_KEPT = look()[0]
NO_RUN = look()[1]
NO_STANDBY = Exchange("GET", "/fleet/v1/volumes", answer={})
HERE = placed("a.service", "launched", "launched")
MOVED = {**HERE, "machineID": M2, "moved": f"leaves machine {M1}, which is being drained"}
STICKS = {**HERE, "currentState": "inactive", "reason": f"sticks to machine {M1}, which is being drained"}
FAILS = state("a.service", "failed", "failed", M2)


@pytest.fixture
def at_once(monkeypatch):
    """What is down counts at the first look, so that the number of requests is known."""
    for kind in _progress.GRACE:
        monkeypatch.setitem(_progress.GRACE, kind, 0.0)


def test_a_drain_waits_until_the_machine_is_empty_and_its_units_are_up(run_action, api):
    server = api(
        one_machine(name="core-01"),
        NO_RUN,
        DRAIN,
        *look([HERE], state("a.service")),
        *look([MOVED], state("a.service", "activating", "start-pre", M2)),
        *look([MOVED], state("a.service", machine=M2)),
        NO_STANDBY,
    )
    result = run_action("fleet_machine", endpoint=server.url, machine="f1", drained=True)
    assert (result["changed"], result["machine"]["draining"], result["homeless"]) == (True, True, {})
    assert (result["diff"]["before"]["draining"], result["diff"]["after"]["draining"]) == (False, True)


@pytest.mark.usefixtures("at_once")
@pytest.mark.parametrize("again", [False, True])
@pytest.mark.parametrize(
    ("seen", "why"),
    [
        (look([STICKS]), "Unit a.service cannot be scheduled: sticks to machine core-01, which is being drained"),
        (look([MOVED], FAILS), "Unit a.service failed (failed/failed)"),
    ],
)
def test_a_drain_fails_for_a_unit_that_is_down_unless_that_is_allowed(run_action, api, again, seen, why):
    run = [one_machine(name="core-01", draining=again), *([NONE_KEPT, NO_STANDBY] if again else [NO_RUN, DRAIN]), *seen]
    server = api(*run, *run, NO_STANDBY)
    result = run_action("fleet_machine", endpoint=server.url, machine=M1, drained=True)
    assert result["failed"]
    assert why in result["msg"]
    result = run_action("fleet_machine", endpoint=server.url, machine=M1, drained=True, allow_downtime=True)
    assert result["homeless"] == {"a.service": why}


@pytest.mark.usefixtures("at_once")
def test_an_undrain_fails_for_a_unit_that_does_not_come_back(run_action, api):
    server = api(
        one_machine(draining=True),
        Exchange("DELETE", f"/fleet/v1/machines/{M1}/drain", status=204),
        *look([STICKS]),
        *look([HERE], state("a.service", "failed", "failed")),
    )
    assert "a.service failed" in run_action("fleet_machine", endpoint=server.url, machine=M1, drained=False)["msg"]


def test_a_drain_fails_while_no_other_machine_has_the_standby_copy(run_action, api):
    def list_volumes(**standby):
        copy = {"volume": {"name": "data", "machine": M1, "application": "shop"}, "kind": "standby"}
        data = {"volume": {"name": "data", "machine": M2, "application": "shop"}, "units": ["db"], "standby": standby}
        return Exchange("GET", "/fleet/v1/volumes", answer={"volumes": [copy, data]})

    due = {"verdict": {"finding": "failed", "evidence": "it is drained"}, "is_pending": True}
    server = api(
        one_machine(), NO_RUN, DRAIN, *look(), list_volumes(**due), list_volumes(**due, error="its copy fails")
    )
    result = run_action("fleet_machine", endpoint=server.url, machine=M1, drained=True)
    assert result["msg"].endswith("is drained. shop runs, but its copy fails")


def test_a_drained_machine_is_left_alone(run_action, api):
    server = api(one_machine(draining=True), NONE_KEPT, NO_STANDBY, *look(), NO_STANDBY)
    assert run_action("fleet_machine", endpoint=server.url, machine=M1, drained=True)["changed"] is False


def test_a_drain_that_does_not_end_names_the_units(run_action, api):
    server = api(
        one_machine(draining=True), NONE_KEPT, NO_STANDBY, *look([HERE], state("a.service", "deactivating", "stop"))
    )
    result = run_action(
        "fleet_machine", endpoint=server.url, machine=M1, drained=True, allow_downtime=True, timeout=1e-6
    )
    assert "machine f1000000 still has a.service: unit a.service is still deactivating/stop;" in result["msg"]


@pytest.mark.parametrize(
    "seen",
    [
        pytest.param(look([MOVED], state("a.service", "activating", "start-pre", M2)), id="it is still starting"),
        pytest.param(look([MOVED]), id="its new machine has not said anything"),
    ],
)
def test_a_timeout_is_no_downtime_that_could_be_allowed(run_action, api, seen):
    server = api(one_machine(draining=True), NONE_KEPT, NO_STANDBY, *seen)
    result = run_action(
        "fleet_machine", endpoint=server.url, machine=M1, drained=True, allow_downtime=True, timeout=1e-6
    )
    assert (result.get("failed"), "a.service" in result["msg"]) == (True, True)


def test_a_drain_does_not_wait_for_a_job_that_has_finished(run_action, api):
    job = {**HERE, "currentState": "inactive", "reason": "has run to completion"}
    server = api(one_machine(), NO_RUN, DRAIN, *look([job]), NO_STANDBY)
    result = run_action("fleet_machine", endpoint=server.url, machine=M1, drained=True, timeout=1e-6)
    assert (result.get("failed"), result["homeless"]) == (None, {})


def test_a_fleetd_that_cannot_tell_of_runs_is_drained(run_action, api):
    starting = look([], state("a.service", "activating", "start"))[1]
    too_old = Exchange("GET", "/fleet/v1/overview", status=404, answer={"error": {"code": 404, "message": ""}})
    server = api(one_machine(), starting, too_old, DRAIN, *look(), NO_STANDBY)
    assert run_action("fleet_machine", endpoint=server.url, machine=M1, drained=True)["machine"]["draining"]


def test_metadata_are_set_in_one_request(run_action, api):
    sent = [
        {"op": "add", "path": f"/{M1}/metadata/rack", "value": "12"},
        {"op": "remove", "path": f"/{M1}/metadata/disk"},
    ]
    patch = Exchange("PATCH", "/fleet/v1/machines", sent, status=204)
    server = api(one_machine(metadata={"disk": "ssd"}), *look(), patch, *look())
    result = run_action("fleet_machine", endpoint=server.url, machine="f", metadata={"rack": 12, "disk": ""})
    assert result["machine"]["metadata"] == {"rack": "12"}


def test_check_mode_only_looks_at_the_machine(run_action, api):
    server = api(one_machine())
    result = run_action("fleet_machine", endpoint=server.url, machine="f", drained=True, check_mode=True)
    assert (result["changed"], result["machine"]["draining"]) == (True, True)


def test_upstreams_fleet_cannot_drain(run_action, api):
    gone = {"error": {"code": 404, "message": ""}}
    server = api(
        one_machine(), NO_RUN, Exchange("POST", f"/fleet/v1/machines/{M1}/drain?volumes=move", status=404, answer=gone)
    )
    result = run_action("fleet_machine", endpoint=server.url, machine="f", drained=True)
    assert "this fleetd cannot drain machines: it has no such resource" in result["msg"]
