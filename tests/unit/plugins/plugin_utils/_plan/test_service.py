# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The steps of a deployment."""

from __future__ import annotations

import json
import typing as t
from pathlib import Path

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import build, quadlets, service, service_packages
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

WEB = {"name": "web", "image": "example/web:1", "announce": 80}
DB = {"name": "db", "image": "example/db:1", "volumes": ["data:/data"], "constraints": {"sticky": True}}
SITE = {"service": "web", "host": "shop.example", "tls": True}
FRONT = {"name": "front", "acme": {"email": "ops@shop.example"}, "listen": [SITE]}
ID = "a" * 32


def planned(services: list[t.Any], variables: t.Mapping[str, t.Any] | None = None, **given: t.Any) -> service.Plan:
    one = host(1, None, "service", **{"service_list": services, "service_group": "shop", **(variables or {})})
    given["gathered"] = {
        name: {"__service_machine": {"stdout_lines": lines}} for name, lines in given.pop("machines", {}).items()
    }
    return service.plan(
        one,
        cluster(one, host(2)),
        Memory(),
        **{"stored": [], "composed": {}, "asked": bool(given["gathered"]), **given},
    )


def stored(plan: service.Plan) -> list[dict[str, t.Any]]:
    return [{**unit, "desired_state": unit["state"]} for unit in plan.units]


def test_machines_are_asked_only_for_what_comes_for_the_first_time() -> None:
    first = planned([WEB])
    assert (first.look, first.prepare, first.finish) == (True, True, False)
    again = planned([WEB], stored=stored(first))
    assert (again.look, again.prepare, again.back) == (False, False, [])


def test_only_new_settings_of_backups_are_checked_against_their_repositories() -> None:
    db = {**DB, "replicas": 2, "backup": {"target": "rest:http://192.0.2.1/", "password": "correct horse"}}
    old, new = ([{"name": "shop/db-backup", "path": f"/run/fleet/files/shop/db-backup@{n * 16}"}] for n in "01")
    units = stored(planned([db], files=old))
    assert planned([db], stored=units, files=old).backup_check == ""
    checked = json.loads(planned([db], stored=units, files=new).backup_check)
    assert [(one["unit"], one["container"]) for one in checked] == [("db@1.service", "db-1"), ("db@2.service", "db-2")]
    assert checked[0]["settings"]["environment"]["RESTIC_PASSWORD"] == "correct horse"


def test_containers_of_others_are_in_the_way_by_name_or_volume() -> None:
    machines = {"a": [ID, "container web-1", "container own data", "container web other"], "b": [ID], "c": []}
    by_name, by_volume = planned([WEB, {**DB, "constraints": {"sticky": False}}], machines=machines).problems
    assert by_name.startswith("a has the container web-1, which the cluster did not make")
    assert by_volume.startswith("a has the container own, which the cluster did not make")
    assert "need its name or volume (data): choose other names" in by_volume


def test_a_site_that_no_machine_finds_is_refused_but_not_one_that_is_served() -> None:
    variables, unknown = {"service_proxies": [FRONT]}, [ID, "unknown shop.example"]
    first = planned([WEB], variables)
    assert (first.sites, first.problems) == (["shop.example"], [])
    (problem,) = planned([WEB], variables, machines={"a": unknown, "b": []}).problems
    assert problem.startswith("shop.example has no address in DNS")
    assert planned([WEB], variables, machines={"a": unknown, "b": [ID]}).problems == []
    assert planned([WEB], variables, machines={"a": unknown}, stored=stored(first)).problems == []


def test_data_of_a_compose_file_may_be_on_a_machine_that_the_play_leaves_out() -> None:
    given = {"composed": {"name": "shop", "services": [DB]}, "machines": {"core-01": [ID]}}
    (problem,) = planned([], {"service_compose": ["."], "service_group": ""}, **given).problems
    assert "may have data (data) on core-02, which did not answer" in problem
    assert planned([], {"service_compose": ["."], "service_builds": False}, **given).problems == []


def test_a_compose_file_of_an_earlier_deployment_in_the_play_does_not_count() -> None:
    assert planned([], composed={"name": "other", "services": [DB]}).units == []


def test_the_play_waits_as_long_as_a_service_may_take() -> None:
    assert [planned([{**WEB, "start_timeout": seconds}]).timeout for seconds in (60, "900")] == [300, 900]


def test_absent_removes_all() -> None:
    gone = planned([WEB], {"service_state": "absent"}, stored=stored(planned([WEB])))
    assert {unit["state"] for unit in gone.units} == {"absent"}


def test_units_name_the_files_that_were_stored() -> None:
    web = {**WEB, "files": [{"path": "/key", "content": "secret"}]}
    plan = planned([web], files=[{"name": "shop/web.key", "path": "/run/fleet/files/shop/web.key@1"}])
    assert ([file["name"] for file in plan.files], plan.file_groups) == (["shop/web.key"], ["shop/"])
    assert "/run/fleet/files/shop/web.key@1:/key:ro" in plan.units[1]["content"]


def test_the_address_of_a_drained_machine_is_not_told() -> None:
    variables = {"service_proxies": [{"name": "front", "listen": [{"service": "web", "port": 8000}]}]}
    present = [{"name": f"core-0{n}", "primary_ip": f"192.0.2.1{n}", "draining": n == 1} for n in (1, 2)]
    assert planned([WEB], variables).report == ["web answers at http://192.0.2.11:8000, as on all machines"]
    assert "192.0.2.12:8000" in planned([WEB], variables, present=present).report[0]


def test_dockers_socket_is_no_data_that_would_keep_two_versions_apart() -> None:
    content = planned([{**WEB, "volumes": ["/var/run/docker.sock:/var/run/docker.sock"]}]).units[1]["content"]
    assert "--update beside" in content
    assert "StartFirst=true" in content


def test_the_check_of_an_image_is_waited_for_when_asked() -> None:
    assert "container web-%i image-healthy " in planned([{**WEB, "health": {"from_image": True}}]).units[1]["content"]
    assert "health needs either command" in planned([{**WEB, "health": {"interval": 3}}]).problems[0]


def test_what_machines_told_for_compose_files_is_not_asked_again_and_what_they_told_before_does_not_count() -> None:
    given = {"machines": {"core-01": [ID], "core-02": ["b" * 32, "data"]}, "asked": False}
    for looked in (True, False):
        plan = planned([], {"service_compose": ["."]}, composed={"services": [DB], "look": looked}, **given)
        assert (plan.look, f"DataOn={'b' * 32}" in plan.units[1]["content"]) == (not looked, looked)


def test_one_decision_is_enough_while_files_stay_what_they_are() -> None:
    web = {**WEB, "files": [{"path": "/a@b", "content": "x"}], "secret_environment": {"A": "b"}}
    web |= {"volumes": ["data:/data"], "backup": {"target": "/t", "password": "p"}}
    first = planned([web])
    files = [{"name": file["name"], "path": f"/run/fleet/files/{file['name']}@0f3a"} for file in first.files]
    assert len(files) == 3
    assert first.paths != files
    deployed = planned([web], files=files)
    again = planned([web], stored=stored(deployed))
    assert (again.paths, again.units, again.back) == (files, deployed.units, [])


def test_an_image_is_built_only_where_no_host_has_it() -> None:
    builds = [{"name": name, "key": f"built.{name}"} for name in ("everywhere", "once", "new")]
    answers = [{"unreachable": True}, {"stdout_lines": ["everywhere"]}, {"stdout_lines": ["everywhere", "once"]}]
    gathered = {f"core-0{number}": {"__service_has": answer} for number, answer in enumerate(answers, 1)}
    gathered["failed-before"] = {"__service_has": {"stdout_lines": ["new"]}}
    plan = build.plan(host(), cluster(host(1), host(2), host(3)), Memory(), gathered, builds)
    assert [(one["name"], one["host"]) for one in plan.due] == [("once", "core-03"), ("new", "core-02")]
    assert plan.metadata == {"built.everywhere": "yes", "built.once": "yes", "built.new": "yes"}


def test_machines_remember_packages_and_an_haproxy_in_use_stays() -> None:
    def decided(package: str, known: str, fleet: str = "file", **more: t.Any) -> tuple[str, bool]:
        paths = {"service_packages": {"text": known}, "fleet_role": {"kind": fleet}}
        one = host(1, {"paths": paths, "packages": {"haproxy": "2"}, **more})
        plan = service_packages.plan(one, cluster(one), Memory(), [package])
        return plan.listed, plan.stop_haproxy

    assert decided("haproxy", "restic\n") == ("haproxy restic\n", True)
    assert decided("haproxy", "haproxy\n", listening=[{"unit": "haproxy.service"}]) == ("", False)
    assert decided("restic", "", fleet="absent") == ("", False)


def test_quadlets_are_started_or_destroyed_and_all_that_is_wrong_is_told(tmp_path: Path) -> None:
    def decided(folder: str, state: str, group: str = "", check_mode: bool = False) -> quadlets.Plan:
        hosts = cluster(host(), check_mode=check_mode)
        return quadlets.plan(host(), hosts, Disk("/", keep=False), folder, str(tmp_path), state, group)

    (tmp_path / "file").touch()
    assert decided(".", "present") == quadlets.Plan([], ["fleetctl", "start", "--replace"])
    assert decided(".", "present", "shop").command[-1] == "--prune=shop"
    assert decided(".", "absent", "shop").command == ["fleetctl", "destroy"]
    for folder in ("", "file"):
        problems = decided(folder, "gone", check_mode=True).problems
        assert [problem.split()[0] for problem in problems] == ["quadlets", "quadlets_state", "--check"]


def test_a_port_has_to_be_free_wherever_its_unit_may_run() -> None:
    machines = {"core-01": [ID, "8000 docker-proxy", "8000 container own"], "core-02": [ID, "22 sshd"]}
    proxies = {"service_proxies": [{"name": "front", "listen": [{"service": "web", "port": 8000}]}]}
    (problem,) = planned([WEB], proxies, machines=machines).problems
    assert problem.startswith("proxy front needs port 8000, which is taken on core-01 by container own")
    published = {**WEB, "ports": ["8000:80"]}
    (problem,) = planned([published], machines=machines).problems
    assert problem.startswith("service web needs port 8000, which is taken on core-01")
    at_the_edge = {**published, "constraints": {"metadata": ["role=edge"]}}
    assert planned([at_the_edge], machines=machines).problems == []
    assert len(planned([at_the_edge], machines=dict.fromkeys(machines, machines["core-01"])).problems) == 1
    proxies["service_proxies"][0]["listen"][0]["address"] = "0.0.0.0"
    assert len(planned([WEB], proxies, machines=machines).problems) == 1


def test_a_container_in_the_network_of_its_machine_is_not_in_its_own_way() -> None:
    before = stored(planned([{**WEB, "arguments": ["--network=host"]}]))
    after = [{**WEB, "ports": ["80:80"]}]
    assert planned(after, stored=before, machines={"core-01": [ID, "80 httpd"]}).problems == []
    assert len(planned(after, stored=before, machines={"core-01": [ID, "80 container own"]}).problems) == 1


def test_machines_are_asked_for_a_new_port_and_not_for_one_that_the_deployment_has() -> None:
    def front(port: int) -> dict[str, t.Any]:
        return {"service_proxies": [{"name": "front", "listen": [{"service": "web", "port": port}]}]}

    before = stored(planned([WEB], front(8000)))
    assert [planned([WEB], front(port), stored=before).look for port in (8000, 8001)] == [False, True]
    assert planned([WEB], front(8000), stored=before, machines={"core-01": [ID, "8000 haproxy"]}).problems == []


def test_a_misspelt_list_is_refused_only_where_units_would_be_removed() -> None:
    running = stored(planned([WEB], {"service_proxies": [FRONT]}))
    for name in ("service_proxy", "service_proxys", "services_proxies", "serivce_proxies"):
        (problem,) = planned([WEB], stored=running, names=[name]).problems
        assert problem.startswith(f"{name} is not a variable of flotilla.cluster, and service_proxies is empty")
    own = ["service_name", "service_port", "service_host", "service_status", "service_proxies", "proxies"]
    assert planned([WEB], stored=running, names=own).problems == []
    assert planned([WEB], stored=[], names=["service_proxy"]).problems == []
