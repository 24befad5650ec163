# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What machines have decides what is data, which replicas share it, and where a service may run."""

import re
from dataclasses import replace

import pytest
from support.planning import StillCluster, report, service_plan

from flotilla.deploy.git_compose import deploy_compose
from flotilla.messages.machine_calls import ListResources
from flotilla.messages.machine_requests import Image
from flotilla.messages.volumes import Volume
from flotilla.plan import paths, replica_data
from flotilla.plan.errors import PlanError
from flotilla.plan.release import plan_scale
from flotilla.spec.deployment import Deployment
from flotilla.spec.service import Service

MACHINES = ("one", "two", "three")


def web(*volumes, **more):
    return {"name": "web", "image": "x", "volumes": list(volumes), **more}


def having(path="", *machines, **more):
    """Return the reports of three machines, of which these have files at a path."""
    return [
        report(name, volumes=(path,), existing=(path,), **more) if name in machines else report(name)
        for name in MACHINES
    ]


def options(plan, key, unit="web@1.service"):
    assert plan.errors == []
    (content,) = (one["content"] for one in plan.units if one["name"] == unit)
    return re.findall(rf"(?m)^{key}=(.*)", content)


def lines(plan):
    return [change.detail for change in plan.mounts]


def running(plan, *machines):
    """Return the arguments of service_plan for a cluster that runs a plan, with its replicas on these machines."""
    places = dict(zip((one["name"] for one in plan.units if one["state"] == "launched"), machines, strict=True))
    return {
        "stored": [{**one, "machine": places.get(one["name"], "")} for one in plan.units],
        "current": plan.plan.release,
        "networks": {"shop": plan.network},
    }


def scale(there, count, volumes=()):
    state = StillCluster(there["stored"], having(), current=there["current"], volumes=volumes).state("shop")
    return plan_scale({"web": count}, Deployment.from_json(there["current"].description), state)


def is_separate(plan):
    (service,) = Deployment.from_json(plan.release.description).services
    return service.separate_data


@pytest.fixture
def plan_as_before(monkeypatch):
    """Return what plans as releases did that asked for no paths, and gave each replica its own volume."""

    def plan(services):
        with monkeypatch.context() as patch:
            patch.setattr(paths, "_list_paths", lambda _service: {})
            patch.setattr(replica_data, "_is_apart", lambda *_arguments: True)
            return service_plan(services, reports=having())

    return plan


# -- replicas


def test_replicas_share_a_volume():
    plan = service_plan([web("up:/up", replicas=2)], reports=having())
    assert (options(plan, "Data"), options(plan, "SeparateData")) == (["up"], [])
    assert lines(plan.plan) == ["up:/up  kept, shared by its replicas, which run on one machine, not backed up"]


@pytest.mark.parametrize(
    "more", [{"constraints": {"max_per_machine": 1}}, {"ports": ["81:80"]}, {"constraints": {"conflicts": ["web@*"]}}]
)
def test_replicas_that_cannot_be_on_one_machine_have_their_own(more):
    plan = service_plan([web("up:/up", replicas=2, **more)], reports=having())
    assert options(plan, "SeparateData") == ["true"]
    assert "not shared by replicas on different machines" in lines(plan.plan)[0]
    assert is_separate(scale(running(service_plan([web("up:/up", **more)]), "one"), 2))


def test_scale_adds_replicas_beside_the_volume():
    there = running(service_plan([web("up:/up")]), "one")
    plan = scale(there, 3, [Volume("up", "one", "shop", used=True)])
    assert (plan.errors, is_separate(plan), plan.release.replaced) == ((), False, ())
    assert "shared by its replicas" in lines(plan)[0]


def test_the_git_job_says_what_becomes_of_a_mount(tmp_path, capsys):
    (tmp_path / "compose.yaml").write_text("services: {web: {image: x, volumes: [/srv/up:/up]}}")
    deploy_compose(StillCluster(), {"compose": ".", "service_application": "shop"}, tmp_path, "abc")
    assert "mount shop-web /srv/up:/up  kept, not backed up" in "".join(capsys.readouterr())


def test_scale_does_not_share_an_anonymous_volume():
    (error,) = scale(running(service_plan([web("/var/lib/db")]), "one"), 2).errors
    assert "the anonymous volume at /var/lib/db, which is for one replica" in error


def test_scale_refuses_a_migration_for_that_reason_alone():
    migration = {"name": "web", "image": "x", "once": True, "arguments": ["--name=migration"]}
    with pytest.raises(PlanError) as refusal:
        scale(running(service_plan([migration]), "one"), 2)
    assert refusal.value.args == ("service web is global or a job, and has no number of replicas",)


def exposing(port):
    image = Image("sha256:1", digests=("x@sha256:" + "1" * 64,), ports=(f"{port}/tcp",), volumes=("/data",))
    return [report(name, images={"x": image}) for name in MACHINES]


@pytest.mark.parametrize("volume", ["db:/data", "/srv/db:/data"])
@pytest.mark.parametrize(
    ("port", "more"),
    [
        (5432, {}),
        (6379, {}),
        (1, {"announce": [3306]}),
        (1, {"announce": [3306], "health": {"command": "true"}}),
        (1, {"arguments": ["--expose=5432"]}),
    ],
)
def test_replicas_do_not_share_a_database(volume, port, more):
    reports = exposing(port)
    there = running(service_plan([web(volume, **more)], reports=reports), "one")
    first = service_plan([web(volume, replicas=2, **more)], reports=reports)
    later = service_plan([web(volume, replicas=2, **more)], **there, reports=reports)
    for (error,) in (first.errors, later.errors, scale(there, 2).errors):
        assert "is a database, as it has port" in error


def test_a_dump_tells_which_volume_is_a_database():
    service = Service(name="web", image="x", replicas=2, volumes=["db:/db", "up:/up"], data=["db", "up"])
    (error,) = replica_data.find_database_errors([replace(service, dump={"/db": "tar"})], Deployment(""), ())
    assert "as it has a dump, and 2 replicas would corrupt db at /db" in error


@pytest.mark.parametrize(
    ("port", "service"),
    [
        (80, web("up:/data")),
        (5432, web("db%i:/data")),
        (5432, web("db:/data", constraints={"max_per_machine": 1})),
        (5432, web("db%i:/data", "wal:/wal", "conf:/conf:ro", concurrent_volumes=["wal"])),
    ],
)
def test_uploads_and_separate_databases_are_not_refused(port, service):
    assert service_plan([{**service, "replicas": 2}], reports=exposing(port)).errors == []


def test_replicas_that_share_a_volume_already_are_updated():
    service = web("sockets:/data", replicas=2)
    there = running(service_plan([service], reports=exposing(80)), "one", "one")
    assert service_plan([{**service, "announce": [5432]}], **there, reports=exposing(80)).errors == []


def test_replicas_that_are_apart_stay_so(plan_as_before):
    service, records = web("up:/up", replicas=2), [Volume("up", name, "shop", used=True) for name in ("one", "two")]
    there = running(plan_as_before([service]), "one", "two")
    again = service_plan([service], **there, reports=having(), volumes=records)
    assert (again.errors, again.plan.changes) == ([], ())
    updated = service_plan([{**service, "image": "y"}], **there, reports=having(), volumes=records)
    after_down = service_plan([service], reports=having(), volumes=records)
    unrecorded = service_plan([service], reports=having("up", "one", "two"))
    assert [options(plan, "SeparateData") for plan in (updated, after_down, unrecorded)] == [["true"]] * 3
    assert is_separate(scale(there, 3, records))


# -- writable paths


@pytest.mark.parametrize("path", ["/etc/pihole", "/usr/share/nginx/html", "/var/log/shop"])
@pytest.mark.parametrize("machines", [(), ("two",)])
def test_a_folder_that_is_not_the_machines_own_is_data_wherever_it_lies(path, machines):
    plan = service_plan([web(f"{path}:/d")], reports=having(path, *machines))
    assert plan.inspection.find(ListResources).folders == (path,)
    assert options(plan, "Data") == [path]
    assert [one.machine for one in plan.plan.volumes] == list(machines)


@pytest.mark.parametrize(
    "path", ["/", "/var/log", "/etc/localtime", "/var/run/docker.sock", "/var/lib/docker", "/tmp/a"]
)
@pytest.mark.parametrize("flag", ["", ":ro"])
@pytest.mark.parametrize("count", [1, 3])
def test_what_an_agent_mounts_is_no_data_and_ties_it_nowhere(path, flag, count):
    reports = having("/var/log", *MACHINES)[:count]
    plan = service_plan([web(f"{path}:/host{flag}")], reports=reports)
    assert (options(plan, "Data"), options(plan, "MachineIn"), plan.plan.volumes) == ([], [], ())


def test_a_folder_of_a_package_is_no_data_and_is_sought():
    plan = service_plan([web("/var/log/nginx:/l")], reports=having("/var/log/nginx", "two", system=("/var/log/nginx",)))
    assert (options(plan, "Data"), options(plan, "MachineIn")) == ([], ["two"])
    assert lines(plan.plan) == ["/var/log/nginx:/l  the machine's own, not moved, not backed up, so it runs on two"]


def test_a_reader_follows_such_data_and_an_agent_does_not():
    others = [{**web("/etc/certs/live:/c:ro"), "name": "reader"}, {**web("/etc:/etc:ro"), "name": "agent"}]
    plan = service_plan([web("/etc/certs:/c"), *others], reports=having("/etc", *MACHINES))
    assert [options(plan, "Data", f"{name}@1.service") for name in ("reader", "agent")] == [["/etc/certs"], []]


def test_a_folder_stays_data_when_all_machines_have_got_files_there():
    there = running(service_plan([web("/etc/pihole:/d")], reports=having()), "one")
    plan = service_plan(
        [web("/etc/pihole:/d", image="y")],
        **there,
        reports=having("/etc/pihole", *MACHINES),
        volumes=[Volume("/etc/pihole", "one", "shop", used=True)],
    )
    assert (options(plan, "Data"), lines(plan.plan)) == (["/etc/pihole"], [])


def test_a_running_service_gets_its_paths_judged_only_with_new_containers(plan_as_before):
    service, reports = web("/etc/pihole:/d", "/srv/media:/m:ro"), having("/etc/pihole", "two")
    there = running(plan_as_before([service]), "two")
    again = service_plan([service], **there, reports=reports)
    assert (again.errors, again.plan.changes, again.plan.asked_paths) == ([], (), ())
    assert options(service_plan([{**service, "image": "y"}], **there, reports=reports), "Data") == ["/etc/pihole"]


@pytest.mark.parametrize(
    "reports", [having("/etc/pihole", "one"), [*having()[:2], report("three", unreachable="no answer")]]
)
def test_an_update_is_neither_refused_nor_sent_to_an_older_folder(plan_as_before, reports):
    there = running(plan_as_before([web("/etc/pihole:/d")]), "two")
    assert options(service_plan([web("/etc/pihole:/d", image="y")], **there, reports=reports), "Data") == []


@pytest.mark.parametrize("machines", [(), ("one", "two")])
def test_replicas_that_run_apart_keep_their_failover(plan_as_before, machines):
    service = web("/var/log/shop:/l", replicas=2)
    there = running(plan_as_before([service]), "one", "two")
    updated = service_plan([{**service, "image": "y"}], **there, reports=having("/var/log/shop", *machines))
    assert (options(updated, "Data"), options(updated, "Sticky")) == ([], [])


@pytest.mark.parametrize(("written", "more"), [(["/etc/pihole:/d"], {}), ([], {"constraints": {"sticky": True}})])
def test_a_path_that_is_read_takes_no_service_away_from_its_files(plan_as_before, written, more):
    service = web("/srv/media:/m:ro", *written, **more)
    there = running(plan_as_before([service]), "one")
    reports = [*having("/etc/pihole", "one")[:1], *having("/srv/media", "two")[1:2], report("three", unreachable="no")]
    assert options(service_plan([{**service, "image": "y"}], **there, reports=reports), "MachineIn") == []


@pytest.mark.parametrize(
    ("mount", "key", "value"), [("/etc/a:/a", "Data", "/etc/a"), ("/etc/a:/a:ro", "MachineIn", "one")]
)
def test_the_only_machine_is_not_taken_for_those_that_join_later(mount, key, value):
    reports = having("/etc/a", "one")
    there = running(service_plan([web(mount)], reports=reports[:1]), "one")
    assert service_plan([web(mount)], **there, reports=reports[:1]).plan.changes == ()
    assert options(service_plan([web(mount, image="y")], **there, reports=reports), key) == [value]


def test_a_standby_is_not_refused_for_a_folder_of_logs():
    plan = service_plan([web("db:/db", "/var/log/shop:/l", standby="1m")], reports=having())
    assert options(plan, "Data") == ["db"]
    assert lines(plan.plan)[1] == "/var/log/shop:/l  the machine's own, not moved, not backed up"


def test_data_that_all_machines_have_are_refused_until_one_is_chosen():
    reports = having("/srv/db", *MACHINES)
    (error,) = service_plan([web("/srv/db:/d")], reports=reports).errors
    assert "all machines have files there" in error
    assert service_plan([web("/srv/db:/d", constraints={"machine_id": "two"})], reports=reports).errors == []


# -- paths that are read


@pytest.mark.parametrize(
    ("machines", "allowed"), [((), []), (("two",), ["two"]), (("one", "two"), ["one", "two"]), (MACHINES, [])]
)
def test_a_service_runs_where_the_path_is_that_it_reads(machines, allowed):
    plan = service_plan([web("/srv/media:/m:ro")], reports=having("/srv/media", *machines))
    assert (options(plan, "MachineIn"), options(plan, "Data")) == (allowed, [])


def test_machines_are_asked_again_and_a_silent_one_keeps_its_answer():
    service = web("/srv/media:/m:ro")
    there = running(service_plan([service], reports=having("/srv/media", "two")), "two")
    assert service_plan([service], **there, reports=having("/srv/media", "two")).plan.changes == ()
    assert service_plan([service], **there, reports=having()[::2], missing=("two",)).plan.changes == ()
    grown = service_plan([service], **there, reports=having("/srv/media", "one", "two"))
    assert (options(grown, "MachineIn"), grown.plan.release.replaced) == (["one", "two"], ())


@pytest.mark.parametrize(
    "more",
    [
        {"constraints": {"machine_id": "one"}},
        {"replicas": 2, "ports": ["81:80"]},
        {"volumes": ["/srv/media:/m:ro", "db:/db"]},
    ],
)
def test_a_path_that_is_read_leaves_no_service_without_a_machine(more):
    plan = service_plan(
        [{**web("/srv/media:/m:ro"), **more}],
        reports=having("/srv/media", "two"),
        volumes=[Volume("db", "one", "shop", used=True)],
    )
    assert options(plan, "MachineIn") == []
    assert lines(plan.plan)[0] == "/srv/media:/m  read from its machine, empty where that lacks it"


def test_who_shares_data_with_a_reader_goes_where_its_path_is():
    services = [web("/srv/media:/m:ro", "db:/db"), {**web("db:/db"), "name": "other"}]
    assert options(service_plan(services, reports=having("/srv/media", "two")), "MachineIn", "other@1.service") == [
        "two"
    ]


def test_a_global_service_runs_on_all_machines_whatever_it_reads():
    plan = service_plan([web("/srv/media:/m:ro", **{"global": True})], reports=having("/srv/media", "two"))
    assert options(plan, "MachineIn", "web.service") == []
