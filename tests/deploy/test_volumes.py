# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which data a deployment needs, which records it makes, and which edits it refuses."""

import re
from dataclasses import replace
from typing import Any

import pytest
from support.planning import Planned, StillCluster, list_rollback_losses, plan_sources, report, service_plan

from flotilla.deploy.sources import Sources
from flotilla.messages.machine_calls import ListResources, StopContainers
from flotilla.messages.machine_requests import ForeignContainer, Listener
from flotilla.messages.releases import Release
from flotilla.messages.volumes import Volume
from flotilla.plan.release import plan_rollback
from flotilla.plan.takeover import keep_hostnames
from flotilla.spec.deployment import Deployment
from flotilla.spec.request import Policy
from flotilla.spec.service import Service

NOTES: dict[str, Any] = {"name": "notes", "image": "x", "volumes": ["notes:/data"]}
SILENT = report("silent", unreachable="no answer")
BOTH = [report("one"), report("two")]
RECORD = Volume("notes", "one", "shop", used=True)


def data(plan: Planned) -> dict[str, list[str]]:
    """The values of Data= by service."""
    assert plan.errors == []
    return {
        re.split("[@.]", one["name"])[0]: re.findall(r"(?m)^Data=(.*)", one.get("content", "")) for one in plan.units
    }


def running(services: list[dict[str, Any]], machine: str = "one") -> dict[str, Any]:
    """The arguments of service_plan for a cluster that runs these services."""
    first = service_plan(services, reports=BOTH)
    stored = [{**unit, "machine": machine} for unit in first.units]
    return {"stored": stored, "current": first.plan.release, "reports": BOTH}


def test_data_that_a_machine_has_get_a_record_and_the_units_do_not_depend_on_it() -> None:
    found = service_plan([NOTES], reports=[report("one"), report("two", volumes=("notes",)), SILENT])
    assert found.plan.volumes == (Volume("notes", "two", "shop"),)
    assert found.units == service_plan([NOTES]).units


@pytest.mark.parametrize("had", [(), ("notes",)])
def test_a_standby_announces_a_restart_only_for_data_that_exist(had: tuple[str, ...]) -> None:
    plan = service_plan([{**NOTES, "standby": "1m"}], reports=[report("one"), report("two", volumes=had)])
    assert (plan.errors, "will restart once" in str(plan.warnings)) == ([], bool(had))


def test_the_hint_for_a_volume_on_two_machines_keeps_both() -> None:
    reports = [report(name, volumes=("notes",)) for name in ("aa", "bb")]
    (error,) = service_plan([NOTES], reports=reports).errors
    assert error.startswith("service notes cannot tell which notes it means, that on machine aa or bb")
    assert "constraints.machine_id" in error
    assert "volume rm" not in error
    chosen = service_plan([{**NOTES, "constraints": {"machine_id": "bb"}}], reports=reports)
    assert (chosen.errors, sorted(one.machine for one in chosen.plan.volumes)) == ([], ["aa", "bb"])


def test_machines_are_asked_for_folders_too() -> None:
    service = {**NOTES, "volumes": ["/srv/notes/:/data", "/srv/media:/media:ro", "/etc/app:/app"]}
    plan = service_plan([service], reports=[report("one"), report("two", volumes=("/srv/notes",))])
    assert plan.inspection is not None
    assert (plan.inspection.find(ListResources).folders, [one.key for one in plan.plan.volumes]) == (
        ("/etc/app", "/srv/media", "/srv/notes"),
        [("two", "/srv/notes")],
    )


def test_no_service_begins_without_data_that_a_silent_machine_may_have() -> None:
    (error,) = service_plan([NOTES], reports=[BOTH[0], SILENT]).errors
    assert error.startswith("service notes may have data (notes) on silent, which did not answer: deploy when all")
    assert service_plan([NOTES], missing=("silent",)).errors == [error]
    assert service_plan([NOTES], reports=[BOTH[0], SILENT], new_volumes=True).errors == []
    assert service_plan([NOTES], reports=[BOTH[0], SILENT], volumes=[RECORD]).errors == []


def test_data_that_may_be_left_behind_refuse_nothing() -> None:
    more = {"constraints": {"sticky": False}}
    for reports in ([report(name, volumes=("notes",)) for name in ("one", "two")], [BOTH[0], SILENT]):
        plan = service_plan([{**NOTES, **more}], reports=reports)
        assert (plan.errors, "\nSticky=false\n" in plan.units[1]["content"]) == ([], True)


@pytest.mark.parametrize(
    ("beside", "names"),
    [
        ({"volumes": ["more:/m:ro"]}, ["more", "notes"]),
        ({"arguments": ["--mount=type=volume,source=disk,target=/d,volume-opt=o=bind"]}, ["disk", "notes"]),
        ({"arguments": ["--mount=type=volume,source=far,target=/d,volume-opt=type=nfs"]}, ["notes"]),
        ({"volumes": ["/srv:/srv", "/srv/a:/a"]}, ["/srv", "notes"]),
    ],
)
def test_data_of_what_runs_beside_a_service_count(beside: dict[str, Any], names: list[str]) -> None:
    save = {"name": "save", "image": "x", "constraints": {"machine_of": "notes@1.service"}, **beside}
    assert data(service_plan([NOTES, save, {"name": "alone", "image": "x"}])) == {
        "notes": names,
        "save": names,
        "alone": [],
    }


def test_who_reads_a_folder_runs_where_it_is_written() -> None:
    writer = {"name": "writer", "image": "x", "volumes": ["/srv/media/new:/new"]}
    reader = {"name": "reader", "image": "x", "volumes": ["/srv/media:/media:ro"]}
    assert data(service_plan([writer, reader])) == {"writer": ["/srv/media/new"], "reader": ["/srv/media/new"]}
    assert data(service_plan([reader])) == {"reader": []}


def test_spread_replicas_have_their_own_data_unless_another_service_shares_them() -> None:
    many = {**NOTES, "replicas": 2, "constraints": {"max_per_machine": 1}}
    assert "SeparateData=true" in service_plan([many]).units[1]["content"]
    assert "SeparateData" not in str(service_plan([many, {**NOTES, "name": "worker"}]).units)


@pytest.mark.parametrize("name", ["notes", "renamed"])
def test_an_empty_volume_does_not_take_the_place_of_one_with_data(name: str) -> None:
    edited, there = [{**NOTES, "name": name, "volumes": ["other:/data"]}], {**running([NOTES]), "volumes": [RECORD]}
    (error,) = service_plan(edited, **there).errors
    assert "would start with an empty other at /data, and leave its data in notes" in error
    assert service_plan(edited, **there, new_volumes=True).errors == []
    assert service_plan(edited, **{**there, "volumes": [RECORD, Volume("other", "one", used=True)]}).errors == []


BUILT = {"name": "shop-db", "image": "shop-db", "volumes": ["/state"]}


@pytest.mark.parametrize(
    ("before", "after", "said"),
    [
        (BUILT, {**BUILT, "name": "shop-rows", "image": "shop-rows"}, "an empty shop_rows_state at /state"),
        (BUILT, {**BUILT, "replicas": 2}, "no volume at /state"),
        (BUILT, {**BUILT, "volumes": []}, "no volume at /state"),
        (NOTES, {**NOTES, "replicas": 2, "volumes": ["/data"]}, "no volume at /data"),
        (NOTES, {**NOTES, "global": True, "volumes": ["other:/data"]}, "an empty other at /data"),
        (NOTES, {**NOTES, "global": True}, ""),
        (BUILT, {**BUILT, "image": "not-pulled-yet", "volumes": []}, ""),
        (NOTES, {**NOTES, "volumes": []}, "no volume at /data"),
        (BUILT, {**BUILT, "volumes": ["shop_db_state:/state"]}, ""),
    ],
)
def test_no_other_edit_starts_a_service_without_its_data(
    before: dict[str, Any], after: dict[str, Any], said: str
) -> None:
    there = {**running([before]), "volumes": [RECORD, replace(RECORD, name="shop_db_state")]}
    assert [said in error for error in service_plan([after], **there).errors] == [True] * bool(said)
    assert service_plan([after], **there, new_volumes=True).errors == []


def test_data_that_were_left_by_down_are_named_when_a_volume_is_new() -> None:
    (warning,) = service_plan([{**NOTES, "volumes": ["other:/data"]}], reports=BOTH, volumes=[RECORD]).plan.warnings
    assert "other begins empty, and no service uses notes" in warning
    assert not service_plan([NOTES], reports=BOTH, volumes=[RECORD]).plan.warnings


@pytest.mark.parametrize(
    ("folder", "is_data"),
    [
        ("/srv/app/cache/uploads", True),
        ("/data/tmp/db", True),
        ("/srv/app/cache", False),
        ("/var/cache/nginx", False),
        ("/tmp/work", False),
        ("/root/.cache/pip", False),
        ("/app/node_modules/a", False),
    ],
)
def test_which_anonymous_volumes_are_data(folder: str, is_data: bool) -> None:
    assert bool(data(service_plan([{**NOTES, "volumes": [folder]}]))["notes"]) == is_data


@pytest.mark.parametrize(("left", "said"), [([RECORD], "the older notes"), ([], "an empty notes")])
def test_no_rollback_returns_to_a_volume_that_was_left(left: list[Volume], said: str) -> None:
    first, there = running([NOTES]), running([{**NOTES, "volumes": ["other:/data"]}])
    records = [*left, replace(RECORD, name="other")]
    state = StillCluster(there["stored"], BOTH, current=there["current"], volumes=records).state("shop")
    (loss,) = list_rollback_losses(first["current"], state)
    assert f"would start with {said} at /data" in loss
    assert said in service_plan([NOTES], **there, volumes=records).errors[0]


def test_another_machine_is_refused_while_the_data_are_not_there() -> None:
    pinned = {**NOTES, "constraints": {"machine_id": "two"}}
    for there in (running([NOTES]), {"reports": BOTH}):
        assert "flotilla volume move notes" in service_plan([pinned], **there, volumes=[RECORD]).errors[0]
    both = [pinned, {**NOTES, "name": "first", "constraints": {"machine_id": "one"}}]
    assert [one.key for one in service_plan(both, reports=BOTH, volumes=[RECORD]).plan.volumes] == [("two", "notes")]


def test_the_volume_of_another_application_has_to_be_declared_as_external() -> None:
    there = {"stored": running([NOTES])["stored"], "reports": BOTH, "volumes": [RECORD], "name": "blog"}
    reader = {**NOTES, "name": "reader"}
    assert "which belongs to the application shop" in service_plan([reader], **there).errors[0]
    shared = service_plan([{**reader, "external_volumes": ["notes"]}], **there)
    assert (shared.errors, shared.plan.volumes, shared.plan.release.volumes) == ([], (), ())
    assert service_plan([reader], **{**there, "stored": []}).plan.volumes == (replace(RECORD, application="blog"),)


def test_a_rollback_follows_a_volume_that_has_moved() -> None:
    there = running([NOTES])
    state = StillCluster(there["stored"], BOTH, volumes=[replace(RECORD, previous=("two",))]).state("shop")
    assert not plan_rollback(there["current"], state).errors


def adoption(adopt: bool, **cluster: Any) -> Planned:
    service = {"name": "shop-db", "image": "x", "volumes": ["shop_rows:/rows", "shop_data:/d"], "ports": ["81:80"]}
    old = ForeignContainer("shop-db-1", ("shop_data",), "shop", "db", True, {"/rows": "/opt/rows", "/d": "shop_data"})
    having = report("two", volumes=("shop_data",), containers=(old,), listeners=(Listener(81, container=old.name),))
    still = StillCluster(**{"reports": [report("one"), having], **cluster})
    return plan_sources(Sources("shop", services=[service]), still, policy=Policy(adopt=adopt))


def test_a_takeover_stops_and_only_then_copies() -> None:
    assert "--adopt" in adoption(adopt=False).errors[0]
    plan = adoption(adopt=True)
    assert (plan.errors, {one.machine for one in plan.plan.volumes}) == ([], {"two"})
    (first,) = (one for one in plan.cluster.requests if one.machines == ("two",))
    stop, copy = first.calls
    assert stop == StopContainers(("shop-db-1",))
    assert copy.sources == {"shop_rows": "/opt/rows"}


def test_an_adopted_replica_has_its_host_name_again_after_down() -> None:
    queue = Service(name="shop-queue", image="x")
    adopted = Deployment("shop", services=[replace(queue, adopted_hostnames={"1": "3f665c46"})])
    down = replace(StillCluster().state("shop"), last_release=Release(description=adopted.to_json()))
    (again,) = keep_hostnames(Deployment("shop", services=[queue]), down).services
    assert again.adopted_hostnames == {"1": "3f665c46"}


def test_a_takeover_uses_no_copy_of_an_earlier_try_and_is_not_skipped_in_silence() -> None:
    assert "which exists" in adoption(adopt=True, volumes=[Volume("shop_rows", "two", "shop")]).errors[0]
    assert "no machine has containers" in adoption(adopt=True, reports=BOTH).errors[0]


def test_a_standby_has_all_data_of_its_application_and_fences_their_services() -> None:
    services = [{**NOTES, "standby": "2m"}, {"name": "files", "image": "x", "volumes": ["files:/f"]}]
    plan = service_plan([*services, {"name": "web", "image": "x"}], reports=BOTH)
    assert data(plan) == {"notes": ["files", "notes"], "files": ["files", "notes"], "web": []}
    fenced = {
        one["name"] for one in plan.units if "OnPartition=stop" in one["content"] and "StandbySec=120" in one["content"]
    }
    assert {name.partition("@")[0] for name in fenced} == {"notes", "files"}


@pytest.mark.parametrize(
    ("more", "said"),
    [
        ({"standby": "5s"}, "from 10s to 24h"),
        ({"volumes": ["/srv/notes:/data"]}, "is a folder of the machine"),
        ({"arguments": ["--mount=source=more,target=/more,volume-opt=device=/srv"]}, "remove its driver_opts"),
        ({"volumes": []}, "no service has a volume"),
        ({"external_volumes": ["notes"]}, "is external"),
        ({"constraints": {"machine_id": "one"}}, "no other machine"),
        ({"constraints": {"sticky": False}}, "leave its data behind"),
    ],
)
def test_what_can_have_no_standby(more: dict[str, Any], said: str) -> None:
    assert said in service_plan([{**NOTES, "standby": "1m", **more}], reports=BOTH).errors[0]


def test_the_refusal_of_a_standby_for_volumes_on_two_machines_names_it() -> None:
    files = {"name": "files", "image": "x", "volumes": ["files:/f"]}
    there = {"reports": BOTH, "volumes": [RECORD, Volume("files", "two", "shop", used=True)]}
    assert service_plan([NOTES, files], **there).errors == []
    error = service_plan([{**NOTES, "standby": "1m"}, files], **there).errors[0]
    assert error.startswith("a standby needs all volumes of shop on one machine, and service ")
    assert error.endswith("bring them together with 'flotilla volume move'")


def test_a_standby_needs_a_second_machine_and_volumes_of_its_own() -> None:
    protected = {**NOTES, "standby": "1m"}
    assert "needs a second machine" in service_plan([protected], reports=BOTH[:1]).errors[0]
    there = {"stored": running([protected])["stored"], "reports": BOTH, "volumes": [RECORD], "name": "blog"}
    assert (
        "shop uses notes too"
        in service_plan([{**NOTES, "name": "reader", "external_volumes": ["notes"]}], **there).errors[0]
    )


def test_a_job_is_fenced_with_the_single_service_whose_data_it_writes() -> None:
    db = {"name": "db", "image": "x", "volumes": ["db:/db"], "constraints": {"single": True}}
    job = {"name": "clean", "image": "x", "volumes": ["db:/db"], "schedule": "daily"}
    beside = {"name": "web", "image": "x", "volumes": ["web:/web"], "constraints": {"machine_of": "db@1.service"}}
    fenced = {one["name"] for one in service_plan([db, job, beside]).units if "OnPartition=stop" in one["content"]}
    assert fenced == {"db@.service", "db@1.service", "clean.service", "clean.timer"}


@pytest.mark.parametrize("keys", [{"global": True}, {"replicas": 0}])
def test_a_volume_without_a_record_has_its_owner_too(keys: dict[str, object]) -> None:
    first = service_plan([{"name": "logs", "image": "x", "volumes": ["spool:/spool"], **keys}])
    (error,) = service_plan([{"name": "web", "image": "x", "volumes": ["spool:/spool"]}], first.units, "blog").errors
    assert "spool, which belongs to the application shop" in error


def test_a_refusal_names_the_service_that_mounts_the_volume() -> None:
    follower = {"name": "a", "image": "x", "constraints": {"machine_of": "notes@1.service"}}
    (error,) = service_plan([follower, NOTES], reports=[BOTH[0], SILENT]).errors
    assert error.startswith("service notes may have data (notes) on silent")
    (error,) = service_plan([follower, NOTES], reports=BOTH, volumes=[replace(RECORD, machine="away")]).errors
    assert error.startswith("service notes has notes on machine away, which is not present")
    errors = service_plan([follower, NOTES], reports=[report(name, volumes=("notes",)) for name in "xy"]).errors
    subjects = [error.partition(" cannot")[0] for error in errors]
    assert subjects == [
        "service a, which runs beside notes,",
        "service notes",
    ]
