# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The modules of fleet as a whole, against a scripted API on a Unix socket."""

from __future__ import annotations

import json
import threading
import time
import typing as t
from pathlib import Path
from types import SimpleNamespace

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit import actions as _actions
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit import events as _events
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit import progress as _progress
from ansible_collections.flotilla.cluster.plugins.module_utils._common.unit.file import parse_unit, unit_hash
from ansible_collections.flotilla.cluster.plugins.module_utils._fleet import client as _fleet
from ansible_collections.flotilla.cluster.plugins.module_utils._fleet import units as _fleet_unit
from ansible_collections.flotilla.cluster.tests.unit.plugins.scripted_http import ANY, Exchange, ScriptedServer

M1, M2 = "f1" + "0" * 30, "f2" + "0" * 30
TEXT = "[Unit]\nDescription=hello\n\n[Service]\nExecStart=/bin/sleep infinity\n"
MISSING = {"error": {"code": 404, "message": "unit does not exist"}}

RECORDED = Path(__file__).parents[3] / "fleet" / "exchanges.json"


def options(text: str = TEXT) -> list[dict[str, str]]:
    return [option._asdict() for option in parse_unit(text)]


def unit(name: str, text: str = TEXT, desired: str = "launched", **more: str) -> dict[str, t.Any]:
    return {"name": name, "options": options(text), "desiredState": desired, **more}


def get(name: str, answer: t.Any = None, **more: t.Any) -> Exchange:
    if answer is None:
        return Exchange("GET", f"/fleet/v1/units/{name}", status=404, answer=MISSING)
    return Exchange("GET", f"/fleet/v1/units/{name}", answer=answer, **more)


def put(name: str, desired: str, text: str | None = None, status: int = 201) -> Exchange:
    sent: dict[str, t.Any] = {"name": name, "desiredState": desired}
    if text is not None:
        sent["options"] = options(text)
    return Exchange(
        "PUT", f"/fleet/v1/units/{name}", sent, status=status, wanted_headers={"Content-Type": "application/json"}
    )


def state(
    name: str, active: str = "active", sub: str = "running", machine: str = M1, text: str = TEXT
) -> dict[str, str]:
    return {
        "name": name,
        "hash": unit_hash(parse_unit(text)),
        "machineID": machine,
        "systemdLoadState": "loaded",
        "systemdActiveState": active,
        "systemdSubState": sub,
    }


def states(name: str, *found: dict[str, str]) -> Exchange:
    # an empty list is left out
    return Exchange("GET", f"/fleet/v1/state?unitName={name}", answer={"states": list(found)} if found else {})


def journal(name: str, text: str = "", machine: str = M1) -> Exchange:
    """What a machine has of a unit; without a text as upstream, which has no such path."""
    path = f"/fleet/v1/units/{name}/journal?machineID={machine}&lines=20&output=cat"
    return Exchange("GET", path, answer=text.encode()) if text else Exchange("GET", path, status=404, answer=MISSING)


def no_events() -> Exchange:
    """What upstream says to a path that it does not know."""
    return Exchange("GET", "/fleet/v1/events", status=404, answer={"error": {"code": 404, "message": ""}})


def placed(name: str, desired: str, current: str, text: str = TEXT) -> dict[str, t.Any]:
    return unit(name, text, desired, currentState=current, machineID=M1)


@pytest.fixture
def api(serve, tmp_path) -> t.Callable[..., ScriptedServer]:
    return lambda *exchanges: serve(*exchanges, socket=tmp_path / "fleet.sock")


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    """Waits as always, only shorter."""
    monkeypatch.setattr(_events, "POLL", 0.01)
    for kind in _progress.GRACE:
        monkeypatch.setitem(_progress.GRACE, kind, 0.1)
    monkeypatch.setattr(_fleet, "UNAVAILABLE_SECONDS", 0.2)
    monkeypatch.setattr(_fleet, "_UNAVAILABLE_PAUSE", 0.01)


def test_a_new_unit_is_put_with_content_and_state_and_awaited(run_module, api):
    server = api(
        get("web.service"),
        put("web.service", "launched", TEXT),
        get("web.service", unit("web.service", reason="no machine is free yet")),
        states("web.service"),
        no_events(),
        get("web.service", placed("web.service", "launched", "launched")),
        states("web.service", state("web.service", "activating", "start-pre")),
        get("web.service", placed("web.service", "launched", "launched")),
        states("web.service", state("web.service")),
    )
    result = run_module(
        "fleet_unit", endpoint=server.url, name="web", content="# a comment\n" + TEXT, _ansible_diff=True
    )
    assert result["changed"] is True
    (found,) = result["units"]
    assert (found["name"], found["action"], found["machine_id"]) == ("web.service", "created", M1)
    assert found["states"][0]["active"] == "active"
    assert found["hash"] == unit_hash(parse_unit(TEXT))
    assert result["diff"] == [
        {
            "before_header": "web.service",
            "after_header": "web.service",
            "before": "",
            "after": "# desired state: launched\n" + TEXT,
        }
    ]


def test_a_unit_that_is_as_wanted_costs_three_reads(run_module, api):
    there = placed("web.service", "launched", "launched")
    server = api(get("web.service", there), get("web.service", there), states("web.service", state("web.service")))
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT)
    assert result["changed"] is False
    assert result["units"][0]["action"] == "none"


def test_contents_are_compared_the_way_fleet_keeps_them(run_module, api):
    # fleet gathers the options of a section that stands twice
    mixed = "[Service]\nType=simple\n[Unit]\nDescription=x\n[Service]\nExecStart=/bin/true\n"
    kept = "[Service]\nType=simple\nExecStart=/bin/true\n\n[Unit]\nDescription=x\n"
    server = api(get("a.service", unit("a.service", kept, "inactive")))
    result = run_module(
        "fleet_unit", endpoint=server.url, name="a.service", content=mixed, state="inactive", _ansible_check_mode=True
    )
    assert result["changed"] is False


def test_new_content_is_sent_with_the_state_as_else_the_unit_would_stop(run_module, api):
    new = TEXT.replace("hello", "other")
    server = api(
        get("web.service", placed("web.service", "launched", "launched")),
        put("web.service", "launched", new),
        get("web.service", placed("web.service", "launched", "launched", new)),
        # still the old content
        states("web.service", state("web.service")),
        no_events(),
        get("web.service", placed("web.service", "launched", "launched", new)),
        # and for a while nothing at all
        states("web.service"),
        get("web.service", placed("web.service", "launched", "launched", new)),
        states("web.service", state("web.service", text=new)),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=new)
    assert result["units"][0]["action"] == "replaced"


def test_a_state_alone_is_sent_without_content(run_module, api):
    server = api(
        get("web.service", placed("web.service", "launched", "launched")),
        put("web.service", "loaded", status=204),
        # upstream says loaded while systemd is still stopping
        get("web.service", placed("web.service", "loaded", "loaded")),
        states("web.service", state("web.service", "deactivating", "stop-sigterm")),
        no_events(),
        get("web.service", placed("web.service", "loaded", "loaded")),
        states("web.service", state("web.service", "inactive", "dead")),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", state="loaded")
    assert result["units"][0]["action"] == "state"


def test_inactive_waits_until_no_machine_reports_the_unit(run_module, api):
    stopped = unit("web.service", desired="inactive", currentState="inactive")
    server = api(
        get("web.service", placed("web.service", "launched", "launched")),
        put("web.service", "inactive", status=204),
        get("web.service", stopped),
        states("web.service", state("web.service", "deactivating", "stop")),
        no_events(),
        get("web.service", stopped),
        states("web.service"),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", state="inactive")
    assert result["units"][0]["current_state"] == "inactive"


def test_absent_deletes_and_waits_until_it_is_gone(run_module, api):
    server = api(
        get("web.service", placed("web.service", "launched", "launched")),
        Exchange("DELETE", "/fleet/v1/units/web.service", status=204),
        get("web.service"),
        states("web.service", state("web.service", "deactivating", "stop")),
        no_events(),
        get("web.service"),
        states("web.service"),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", state="absent", content="not looked at")
    assert result["units"] == [{"action": "deleted", "name": "web.service", "desired_state": "absent"}]


def test_the_state_counts_for_units_that_have_none_of_their_own(run_module, api):
    units = [{"name": "a"}, {"name": "b", "state": "launched", "content": TEXT}]
    server = api(get("a.service", unit("a.service")), get("b.service"))
    result = run_module("fleet_unit", endpoint=server.url, units=units, state="absent", _ansible_check_mode=True)
    assert [found["action"] for found in result["units"]] == ["deleted", "created"]


def test_absent_of_what_is_not_there_is_nothing_to_do(run_module, api):
    server = api(get("web.service"), get("web.service"), states("web.service"))
    assert run_module("fleet_unit", endpoint=server.url, name="web.service", state="absent")["changed"] is False


def test_without_wait_it_only_looks_once(run_module, api):
    server = api(
        get("web.service"),
        put("web.service", "launched", TEXT),
        get("web.service", unit("web.service", reason="no machine has metadata disk=ssd")),
        states("web.service"),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT, wait=False)
    assert result["units"][0]["reason"] == "no machine has metadata disk=ssd"


def test_check_mode_only_reads_and_shows_the_difference(run_module, api):
    server = api(
        get("a.service", unit("a.service", desired="inactive")), get("b.service"), get("c.service", unit("c.service"))
    )
    result = run_module(
        "fleet_unit",
        endpoint=server.url,
        units=[{"name": "a"}, {"name": "b", "content": TEXT, "state": "loaded"}, {"name": "c", "state": "absent"}],
        _ansible_check_mode=True,
        _ansible_diff=True,
    )
    assert [found["action"] for found in result["units"]] == ["state", "created", "deleted"]
    assert [(diff["before"][:26], diff["after"][:26]) for diff in result["diff"]] == [
        ("# desired state: inactive\n", "# desired state: launched\n"),
        ("", "# desired state: loaded\n[U"),
        ("# desired state: launched\n", ""),
    ]


def test_an_event_ends_the_wait_at_once(run_module, api, monkeypatch):
    # nothing else does
    monkeypatch.setattr(_events, "LOOK", 60.0)
    happened = threading.Event()
    waiting = get("web.service", unit("web.service", desired="launched"))
    waiting.after = happened.set
    server = api(
        get("web.service"),
        put("web.service", "launched", TEXT),
        get("web.service", unit("web.service", desired="launched")),
        states("web.service"),
        Exchange("GET", "/fleet/v1/events", stream=[(happened, b'{"kind":"state","name":"web.service"}\n')]),
        waiting,
        states("web.service"),
        get("web.service", placed("web.service", "launched", "launched")),
        states("web.service", state("web.service")),
    )
    begun = time.monotonic()
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT, timeout=5)
    assert time.monotonic() - begun < 4
    assert result["units"][0]["current_state"] == "launched"


def test_time_out_names_unit_state_and_reason(run_module, api, monkeypatch):
    monkeypatch.setattr(_events, "POLL", 30)
    waits = [
        get("web.service", unit("web.service", currentState="inactive", reason="no machine has metadata disk=ssd"))
    ]
    server = api(
        get("web.service"),
        put("web.service", "launched", TEXT),
        *(*waits, states("web.service"), no_events(), *waits, states("web.service")),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT, timeout=0.2)
    assert result["msg"] == (
        f"after 0.2 s without progress at {server.url}: Unit web.service cannot be scheduled:"
        " no machine has metadata disk=ssd; correct that, raise timeout, or set wait=false"
    )


def test_a_unit_that_no_machine_can_take_ends_the_wait_with_fleets_reason(run_module, api, monkeypatch):
    monkeypatch.setattr(_actions, "_UNPLACED_SECONDS", 0.005)
    reason = "none of 1 machines fits: 1 runs web-1.service, which conflicts"
    there = get("web-2.service", unit("web-2.service", currentState="inactive", reason=reason))
    server = api(
        get("web-2.service"),
        put("web-2.service", "launched", TEXT),
        *(there, states("web-2.service"), no_events(), there, states("web-2.service")),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web-2.service", content=TEXT, timeout=300)
    assert result["msg"].startswith(f"Unit web-2.service cannot be scheduled: {reason}; ")


def test_a_unit_whose_machine_is_drained_names_it_and_the_cure(run_module, api, monkeypatch):
    monkeypatch.setattr(_actions, "_UNPLACED_SECONDS", 0.005)
    drained = machines({}, draining=1)
    drained.answer["machines"][0]["name"] = "core-01"
    reason = f"has to be on machine {drained.answer['machines'][0]['id']}, which is being drained"
    there = get("db.service", unit("db.service", currentState="inactive", reason=reason))
    asked = (there, states("db.service"))
    server = api(get("db.service"), put("db.service", "launched", TEXT), *asked, no_events(), *asked, drained)
    result = run_module("fleet_unit", endpoint=server.url, name="db.service", content=TEXT, timeout=300)
    assert result["msg"].endswith("has to be on machine core-01, which is being drained; undrain it.")


def test_a_unit_that_had_no_machine_before_either_does_not_hold_up_the_others(run_module, api, monkeypatch):
    monkeypatch.setattr(_actions, "_UNPLACED_SECONDS", 0.005)
    reason = "none of 1 machines fits: 1 runs web-1.service, which conflicts"
    there = get("web-2.service", unit("web-2.service", currentState="inactive", reason=reason))
    server = api(*[there, there, states("web-2.service"), no_events(), there, states("web-2.service")] * 2)
    given = {"endpoint": server.url, "name": "web-2.service", "content": TEXT, "timeout": 300}
    assert run_module("fleet_unit", **given)["msg"].endswith(f"{reason}; all other units are as wanted")
    result = run_module("fleet_unit", **given, allow_downtime=True)
    assert result["units"][0]["reason"] == reason
    assert f"unit web-2.service has no machine to run on: {reason}" in str(result["warnings"])


def test_the_time_begins_anew_whenever_one_more_is_there(run_module, api, monkeypatch):
    """Copies that are updated one after the other take as long as there are copies."""
    now = 0.0

    def pause(*_wanted: t.Any) -> None:
        nonlocal now
        now += 6.0

    monkeypatch.setattr(_fleet_unit, "time", SimpleNamespace(monotonic=lambda: now))
    monkeypatch.setattr(_events.Events, "pause", pause)
    names = ["a.service", "b.service", "c.service"]
    there = [get(name, placed(name, "launched", "launched")) for name in names]
    old = [states(name, state(name, text="[Service]\nExecStart=/bin/old\n")) for name in names]
    new = [states(name, state(name)) for name in names]
    server = api(
        *there,
        *(*there, *old, no_events()),
        *(*there, *old),
        *(*there, new[0], *old[1:]),
        *(*there[1:], new[1], old[2]),
        *(there[2], new[2]),
    )
    result = run_module("fleet_unit", endpoint=server.url, units=[{"name": name} for name in names], timeout=10)
    assert "msg" not in result, result["msg"]


def test_a_unit_that_systemd_gave_up_on_ends_the_wait(run_module, api, monkeypatch):
    there = get("web.service", placed("web.service", "launched", "launched"))
    failed = states("web.service", state("web.service", "failed", "failed"))
    monkeypatch.setattr(_events, "POLL", 0.11)
    server = api(
        get("web.service"),
        put("web.service", "launched", TEXT),
        *(there, failed, no_events(), there, failed, one_machine(name="core-01")),
        journal("web.service", "no such image\n\n\x1b[31mended with 1\n"),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT)
    assert result["msg"].startswith("Unit web.service failed (failed/failed) on machine core-01")
    # who reads this may have had the unit removed since
    assert result["msg"].endswith("; its journal ends with:\n  no such image\n  ?[31mended with 1")


def test_a_unit_that_runs_to_its_end_is_no_failure(run_module, api, monkeypatch):
    """As fleetctl start has it."""
    there = get("web.service", placed("web.service", "launched", "launched"))
    ended = states("web.service", state("web.service", "inactive", "dead"))
    monkeypatch.setattr(_events, "POLL", 0.11)
    server = api(get("web.service"), put("web.service", "launched", TEXT), *(there, ended, no_events(), there, ended))
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT)
    assert result["units"][0]["states"][0]["active"] == "inactive"


def test_a_unit_that_never_comes_up_ends_the_wait(run_module, api, monkeypatch):
    there = get("web.service", placed("web.service", "launched", "launched"))
    again = states("web.service", state("web.service", "activating", "auto-restart"))
    starts = states("web.service", state("web.service", "activating", "start"))
    monkeypatch.setattr(_events, "POLL", 0.11)
    monkeypatch.setitem(_progress.GRACE, _progress.LOOPING, 0.3)
    server = api(
        get("web.service"),
        put("web.service", "launched", TEXT),
        # that it is started once more is no progress
        *(there, again, no_events(), there, again, there, starts, there, again, one_machine()),
        journal("web.service"),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="web.service", content=TEXT)
    assert result["msg"].startswith(
        "Unit web.service fails again and again (activating/auto-restart) on machine f1000000"
    )
    assert "fleetctl journal web.service" in result["msg"]


def test_a_state_failed_of_before_the_start_does_not_end_the_wait(run_module, api):
    there = get("web.service", placed("web.service", "launched", "launched"))
    server = api(
        get("web.service", placed("web.service", "loaded", "loaded")),
        put("web.service", "launched", status=204),
        *(there, states("web.service", state("web.service", "failed", "failed")), no_events()),
        *(there, states("web.service", state("web.service"))),
    )
    assert run_module("fleet_unit", endpoint=server.url, name="web.service")["changed"] is True


def test_a_unit_that_had_ended_before_is_not_waited_for(run_module, api):
    there = get("job.service", placed("job.service", "launched", "launched"))
    server = api(there, there, states("job.service", state("job.service", "inactive", "dead")))
    assert "msg" not in run_module("fleet_unit", endpoint=server.url, name="job.service", content=TEXT)


GLOBAL = TEXT + "\n[X-Fleet]\nGlobal=true\nMachineMetadata=disk=ssd\n"


def machines(*metadata: dict[str, str], draining: int = 0) -> Exchange:
    """With these metadata; ``draining`` is the number of one of them."""
    found = [
        {"id": f"f{number}" + "0" * 30, "metadata": tags, "draining": number == draining}
        for number, tags in enumerate(metadata, 1)
    ]
    return Exchange("GET", "/fleet/v1/machines", answer={"machines": found})


def test_a_global_unit_must_be_active_on_every_machine_it_fits(run_module, api):
    there = unit("g.service", GLOBAL)
    fit = machines({"disk": "ssd"}, {"disk": "ssd"}, {"disk": "hdd"})
    first, second = state("g.service", text=GLOBAL), state("g.service", machine=M2, text=GLOBAL)
    server = api(
        get("g.service"),
        put("g.service", "launched", GLOBAL),
        *(get("g.service", there), states("g.service", first), fit, no_events()),
        *(get("g.service", there), states("g.service", first, {**second, "systemdActiveState": "activating"}), fit),
        *(get("g.service", there), states("g.service", first, second), fit),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="g.service", content=GLOBAL)
    assert [found["machine_id"] for found in result["units"][0]["states"]] == [M1, M2]


def test_a_global_unit_is_not_waited_for_on_a_drained_machine(run_module, api):
    there = unit("g.service", GLOBAL)
    fit = machines({"disk": "ssd"}, {"disk": "ssd"}, draining=2)
    server = api(*[get("g.service", there)] * 2, states("g.service", state("g.service", text=GLOBAL)), fit)
    assert run_module("fleet_unit", endpoint=server.url, name="g.service", content=GLOBAL)["changed"] is False


def test_a_global_unit_that_a_machine_does_not_report_is_named_with_it(run_module, api, monkeypatch):
    monkeypatch.setattr(_events, "POLL", 30)
    there = unit("g.service", GLOBAL)
    look = (get("g.service", there), states("g.service"), machines({"disk": "ssd"}))
    server = api(get("g.service", there), *look, no_events(), *look, one_machine())
    result = run_module("fleet_unit", endpoint=server.url, name="g.service", timeout=1)
    assert "unit g.service is not there yet on machine f1000000" in result["msg"]


def test_an_instance_takes_the_content_of_the_stored_template(run_module, api):
    server = api(
        get("t@1.service"),
        get("t@.service", unit("t@.service", desired="inactive")),
        put("t@1.service", "launched", TEXT),
        get("t@1.service", placed("t@1.service", "launched", "launched")),
        states("t%401.service", state("t@1.service")),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="t@1")
    assert result["units"][0]["action"] == "created"


def test_an_instance_takes_the_content_of_a_template_in_the_same_call(run_module, api):
    server = api(
        *(get("t@.service"), get("t@1.service")),
        put("t@.service", "inactive", TEXT),
        put("t@1.service", "inactive", TEXT),
        *(get("t@.service", unit("t@.service", desired="inactive", currentState="inactive")),),
        *(get("t@1.service", unit("t@1.service", desired="inactive", currentState="inactive")),),
        *(states("t%40.service"), states("t%401.service")),
    )
    units = [{"name": "t@.service", "content": TEXT, "state": "inactive"}, {"name": "t@1.service", "state": "inactive"}]
    assert run_module("fleet_unit", endpoint=server.url, units=units)["changed"] is True


def test_an_instance_that_exists_keeps_its_content(run_module, api):
    own = TEXT.replace("hello", "own")
    server = api(
        get("t@1.service", unit("t@1.service", own, "inactive")),
        get("t@.service", unit("t@.service", desired="inactive")),
    )
    result = run_module("fleet_unit", endpoint=server.url, name="t@1", state="inactive", _ansible_check_mode=True)
    assert result["changed"] is False


@pytest.mark.parametrize(
    ("name", "answers", "words"),
    [
        ("web", [get("web.service")], "unit web.service does not exist; give its content"),
        ("t@.service", [get("t@.service")], "unit t@.service does not exist; give its content"),
        (
            "t@1.service",
            [get("t@1.service"), get("t@.service")],
            "unit t@1.service does not exist, and neither does its template t@.service",
        ),
    ],
)
def test_a_unit_without_content_anywhere_fails(run_module, api, name, answers, words):
    result = run_module("fleet_unit", endpoint=api(*answers).url, name=name, state="inactive")
    assert words in result["msg"]


def page(names: list[str], token: str = "", **more: t.Any) -> dict[str, t.Any]:
    found = [placed(name, "launched", "launched") for name in names]
    return {"units": found, **({"nextPageToken": token} if token else {}), **more}


def test_many_units_are_read_in_pages_not_one_by_one(run_module, api):
    names = [f"u{number}.service" for number in range(8)]
    listing = [
        Exchange("GET", "/fleet/v1/units", answer=page(names[:5], "ZAACAA==")),
        Exchange("GET", "/fleet/v1/units?nextPageToken=ZAACAA%3D%3D", answer=page(names[5:], "ZAADAA==")),
        # a full last page is followed by an empty one
        Exchange("GET", "/fleet/v1/units?nextPageToken=ZAADAA%3D%3D", answer={}),
    ]
    everything = Exchange("GET", "/fleet/v1/state", answer={"states": [state(name) for name in names]})
    server = api(*listing, *listing, everything)
    result = run_module("fleet_unit", endpoint=server.url, units=[{"name": name, "content": TEXT} for name in names])
    assert result["changed"] is False
    assert len(result["units"]) == 8


def test_fleetd_without_etcd_is_asked_again_for_a_while(run_module, api):
    down = {"error": {"code": 503, "message": "fleet server unable to communicate with etcd"}}
    server = api(
        Exchange("GET", "/fleet/v1/machines", status=503, answer=down),
        Exchange("GET", "/fleet/v1/machines", answer={}),
    )
    assert run_module("fleet_machine_info", endpoint=server.url)["machines"] == []


def test_fleetd_that_stays_without_etcd_is_one_sentence(run_module, api, monkeypatch):
    monkeypatch.setattr(_fleet, "UNAVAILABLE_SECONDS", 0.0)
    down = {"error": {"code": 503, "message": "fleet server unable to communicate with etcd"}}
    server = api(Exchange("GET", "/fleet/v1/machines", status=503, answer=down))
    result = run_module("fleet_machine_info", endpoint=server.url)
    assert result["msg"] == (
        f"GET {server.url}/fleet/v1/machines: fleet answered fleet server unable to communicate with etcd (status 503);"
        " check that etcd is up and that fleetd may reach it"
    )


def test_a_connection_that_breaks_is_tried_once_more(run_module, api):
    server = api(Exchange("GET", "/fleet/v1/machines", hang_up=True), Exchange("GET", "/fleet/v1/machines", answer={}))
    assert run_module("fleet_machine_info", endpoint=server.url)["machines"] == []


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        ({"answer": b"<html>hello"}, "status 200 with an answer that is not JSON ('<html>hello')"),
        ({"answer": b"", "status": 502}, "status 502 with an answer that is not fleet's (an empty body)"),
        ({"answer": b"404 page not found", "status": 404}, "status 404 with an answer that is not fleet's"),
        ({"answer": ["x"]}, "JSON array where an object belongs"),
        ({"answer": {"units": "x"}}, "units is not a list of objects"),
        ({"answer": {"units": [{}]}}, "name is missing"),
        ({"answer": {"units": [{"name": "a", "options": [3]}]}}, "options is not a list of objects"),
        ({"answer": {"units": [{"name": "a", "options": [{"value": 3}]}]}}, "value is not a text"),
        ({"answer": {"units": [{"name": "a", "machineID": 3}]}}, "machineID is not a text"),
        ({"answer": {"nextPageToken": 3}}, "nextPageToken is not a text"),
        ({"answer": {"error": {"code": 500, "message": ""}}, "status": 500}, "fleet answered no reason (status 500)"),
    ],
)
def test_any_other_answer_is_one_sentence(run_module, api, answer, words):
    server = api(Exchange("GET", "/fleet/v1/units", **answer))
    result = run_module("fleet_unit_info", endpoint=server.url)
    assert words in result["msg"]
    assert server.url in result["msg"]


def test_pages_that_go_round_are_noticed(run_module, api):
    server = api(
        Exchange("GET", "/fleet/v1/units", answer={"nextPageToken": "again"}),
        Exchange("GET", "/fleet/v1/units?nextPageToken=again", answer={"nextPageToken": "again"}),
    )
    assert "/units has no last page" in run_module("fleet_unit_info", endpoint=server.url)["msg"]


def test_a_refused_unit_is_told_in_the_api_s_words(run_module, api):
    refusal = {"error": {"code": 400, "message": "MachineID cannot be used with Global"}}
    server = api(get("a.service"), Exchange("PUT", "/fleet/v1/units/a.service", ANY, status=400, answer=refusal))
    result = run_module("fleet_unit", endpoint=server.url, name="a.service", content=TEXT)
    assert "MachineID cannot be used with Global (status 400); correct the unit" in result["msg"]


def test_no_socket_is_one_sentence(run_module, tmp_path):
    result = run_module("fleet_machine_info", endpoint=f"unix://{tmp_path}/none.sock")
    assert result["msg"] == (
        f"GET unix://{tmp_path}/none.sock/fleet/v1/machines: there is no such socket; start the service that listens"
        " on it"
    )


def test_a_socket_that_nobody_listens_on_is_refused(run_module, serve, tmp_path):
    server = serve(socket=tmp_path / "old.sock")
    server.close()
    assert "connection refused" in run_module("fleet_machine_info", endpoint=server.url)["msg"]


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ({"name": "a", "endpoint": "tcp://x:1"}, "endpoint 'tcp://x:1' is not a URL of a server"),
        ({"name": "a", "endpoint": "unix://run/fleet.sock"}, "names no absolute path"),
        ({"name": "a", "request_timeout": -1}, "request_timeout is -1"),
        ({"name": "a", "timeout": 0}, "timeout is 0"),
        ({"name": None}, "name is empty; give the name of a unit"),
        ({"name": "a b"}, "'a b.service' cannot be the name of a unit: "),
        ({"name": "a/b.service"}, "cannot be the name of a unit: "),
        ({"name": "t@.service", "content": TEXT}, "t@.service is a template, which cannot be launched"),
        ({"name": "a", "content": "[Service\n"}, "the content of unit a.service is not a unit file: line 1: "),
        ({"name": "a", "content": "# nothing\n"}, "it holds no option"),
        (
            {"name": "a", "content": "[X-Fleet]\nMachineID=x\nGlobal=true\n"},
            "is not a unit file: MachineID cannot be used with Global",
        ),
        ({"units": [{"name": "a"}, {"name": "a.service"}]}, "unit a.service is given twice"),
        ({"units": [{"content": TEXT}]}, "missing required arguments: name found in units"),
        ({}, "one of the following is required: name, units"),
    ],
)
def test_bad_input_is_told_before_anything_is_asked(run_module, arguments, words):
    result = run_module("fleet_unit", **{"endpoint": "unix:///nonexistent/fleet.sock", **arguments})
    assert words in result["msg"]


def test_what_fleet_would_not_act_on_is_worth_a_warning(run_module, api):
    text = TEXT + "\n[X-Fleet]\nMachinID=x\nMachineMetadata=disk\n"
    server = api(get("a.service", unit("a.service", text, "inactive")))
    result = run_module(
        "fleet_unit", endpoint=server.url, name="a", content=text, state="inactive", _ansible_check_mode=True
    )
    assert "fleet knows no option 'MachinID' in section [X-Fleet]" in str(result["warnings"])
    assert "fleet ignores MachineMetadata 'disk'" in str(result["warnings"])


@pytest.mark.parametrize("requirement", ["[X-Fleet]\nconflicts=a*", "[X-fleet]\nConflicts=a*"])
@pytest.mark.parametrize("is_new", [False, True])
def test_a_misspelt_requirement_is_refused_unless_the_unit_is_stored_so(run_module, api, requirement, is_new):
    text = f"{TEXT}\n{requirement}\n"
    server = api(get("a.service", unit("a.service", TEXT if is_new else text, "inactive")))
    result = run_module(
        "fleet_unit", endpoint=server.url, name="a", content=text, state="inactive", _ansible_check_mode=True
    )
    assert (bool(result.get("failed")), "would be ignored" in result.get("msg", "")) == (is_new, is_new)


@pytest.mark.parametrize(
    ("name", "stored", "text", "why"),
    [
        ("a.network", "[Network]\nLabel=a=b\n", "[Network]\nInternal=true\n", "podman never changes a network"),
        ("a.network", "[Network]\nLabel=a=b\n", "[Network]\nInternal=true\nNetworkName=b\n", ""),
        ("a.container", "[Container]\nImage=a\n", "[Container]\nImage=a\nSecret=own\n", "has no secret own"),
        ("a.container", "[Container]\nImage=a\n", "[Container]\nImage=a\nVolume=%h/a:/a\n", "rootless podman"),
        ("a.container", "[Container]\nImage=a\nSecret=own\n", "[Container]\nImage=b\nSecret=own\n", ""),
    ],
)
def test_a_quadlet_that_would_not_do_what_it_says_is_refused(run_module, api, name, stored, text, why):
    server = api(get(name, unit(name, stored, "inactive")))
    result = run_module(
        "fleet_unit", endpoint=server.url, name=name, content=text, state="inactive", _ansible_check_mode=True
    )
    assert (bool(result.get("failed")), why in result.get("msg", "")) == (bool(why), True), result


def test_info_of_named_units_leaves_out_those_that_are_not_there(run_module, api):
    server = api(
        get("a.service", placed("a.service", "launched", "launched")),
        get("b.service"),
        states("a.service", state("a.service")),
        states("b.service"),
    )
    (found,) = run_module("fleet_unit_info", endpoint=server.url, names=["a", "b.service", "a.service"])["units"]
    assert found["content"] == TEXT
    assert found["options"][0] == {"section": "Unit", "name": "Description", "value": "hello"}
    assert found["states"][0]["sub"] == "running"


def recorded(*cases: str) -> list[Exchange]:
    """Exchanges recorded with upstream 1.0.0."""
    found = {exchange["case"]: exchange for exchange in json.loads(RECORDED.read_text(encoding="utf-8"))}
    return [
        Exchange(
            found[case]["method"],
            found[case]["target"],
            ANY,
            status=found[case]["status"],
            answer=str(found[case]["answer"]).encode(),
        )
        for case in cases
    ]


def test_info_reads_what_upstream_answers(run_module, api):
    server = api(*recorded("units-list", "state-a-launched"))
    units = {unit["name"]: unit for unit in run_module("fleet_unit_info", endpoint=server.url)["units"]}
    assert sorted(units) == ["a.service", "g.service", "nostate.service", "t@.service", "xunknown.service"]
    assert units["a.service"]["content"] == "[Unit]\nDescription=v2\n\n[Service]\nExecStart=/bin/sleep 100000\n"
    assert units["a.service"]["states"][0]["machine_id"] == units["a.service"]["machine_id"]
    assert units["nostate.service"]["states"] == []


def test_info_reads_no_more_than_it_is_asked_for(run_module, api):
    # a request for the states would be one too many
    server = api(*recorded("units-list"))
    found = run_module("fleet_unit_info", endpoint=server.url, fields=["desired_state", "content"])["units"]
    assert {tuple(sorted(unit)) for unit in found} == {("content", "desired_state", "name")}
    assert found[0]["content"] == "[Unit]\nDescription=v2\n\n[Service]\nExecStart=/bin/sleep 100000\n"


def test_machines_of_upstream(run_module, api):
    server = api(*recorded("machines"))
    found = run_module("fleet_machine_info", endpoint=server.url)["machines"]
    assert [machine["primary_ip"] for machine in found] == ["10.78.0.11", "10.78.0.12", "10.78.0.13"]
    assert found[0]["metadata"] == {"az": "az1", "role": "lab"}


def test_the_hash_is_the_one_that_upstream_names_the_content_by(run_module, api):
    server = api(*recorded("get-a-launched", "get-a-launched", "state-filter-unit"))
    result = run_module("fleet_unit", endpoint=server.url, name="a.service", content=TEXT)
    assert result["changed"] is False
    assert result["units"][0]["hash"] == result["units"][0]["states"][0]["hash"]


def one_machine(**more: t.Any) -> Exchange:
    return Exchange("GET", "/fleet/v1/machines", answer={"machines": [{"id": M1, "primaryIP": "192.0.2.1", **more}]})
