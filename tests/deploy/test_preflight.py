# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What machines are asked before a release, and which of their answers refuse it."""

import typing as t

from support.planning import Planned, after, report, service_plan

from flotilla.messages.machine_calls import FindUnknownHosts
from flotilla.messages.machine_requests import ForeignContainer, Listener

WEB = {"name": "web", "image": "example/web:1", "announce": 80}
DB = {"name": "db", "image": "example/db:1", "volumes": ["data:/data"], "constraints": {"sticky": False}}
FRONT = {
    "name": "front",
    "acme": {"email": "ops@shop.example"},
    "listen": [{"service": "web", "host": "shop.example", "tls": True}],
}
SILENT = report("silent", unreachable="no answer")


def planned(services: list[t.Any], proxies: t.Sequence[t.Any] = (), stored: t.Any = (), **cluster: t.Any) -> Planned:
    return service_plan(services, stored, "shop", proxies, **cluster)


def front(port: int, **more: t.Any) -> list[dict[str, t.Any]]:
    return [{"name": "front", "listen": [{"service": "web", "port": port, **more}]}]


def test_machines_are_asked_only_for_what_comes_for_the_first_time() -> None:
    first = planned([WEB], front(8000))
    assert first.inspection
    assert not planned([{**WEB, "image": "example/web:2"}], front(8000), **after(first)).inspection
    assert planned([WEB], front(8001), **after(first)).inspection
    assert planned([{**WEB, "volumes": ["page:/page:ro"]}], front(8000), **after(first)).inspection


def test_containers_of_others_are_in_the_way_by_name_or_volume() -> None:
    containers = (ForeignContainer("web-1"), ForeignContainer("own", ("data",)), ForeignContainer("web", ("other",)))
    by_name, by_volume = planned([WEB, DB], reports=[report("a", containers=containers), SILENT]).errors
    assert by_name.startswith("a has the container web-1, which the cluster did not make")
    assert by_volume.startswith("a has the container own, which the cluster did not make")
    assert "need its name or volume (data): choose other names" in by_volume


def test_a_site_that_no_machine_finds_is_refused_but_not_one_that_is_served() -> None:
    unknown = report("a", unknown_hosts=("shop.example",))
    first = planned([WEB], [FRONT])
    assert (first.inspection.find(FindUnknownHosts).hosts, first.errors) == (("shop.example",), [])
    (problem,) = planned([WEB], [FRONT], reports=[unknown, SILENT]).errors
    assert problem.startswith("shop.example has no address in DNS")
    assert planned([WEB], [FRONT], reports=[unknown, report("b")]).errors == []
    assert planned([WEB, DB], [FRONT], reports=[unknown], **after(first)).errors == []


def test_a_program_that_is_missing_is_refused_only_if_it_is_needed() -> None:
    bare = [report("a", missing_programs=("haproxy", "lego", "restic"))]
    assert planned([WEB], reports=bare).errors == []
    (problem,) = planned([WEB], [FRONT], reports=bare).errors
    assert problem.startswith("a lacks haproxy and lego: run site.yml")


def test_a_lego_that_a_machine_cannot_use_is_refused_unless_an_archive_replaces_it() -> None:
    too_new = [report("a", refusals={"lego": "is too new"})]
    assert planned([WEB], [FRONT], reports=too_new).errors == ["proxy front: on a, is too new"]
    archive = {"email": "a@b.c", "lego_url": "https://a.example/lego_v4.35.2_linux.tar.gz", "lego_sha256": "0" * 64}
    assert planned([WEB], [{**FRONT, "acme": archive}], reports=too_new).errors == []


def test_a_release_waits_as_long_as_a_service_may_take() -> None:
    assert [planned([{**WEB, "start_timeout": seconds}]).plan.release.timeout for seconds in (60, "900")] == [300, 900]
    assert [planned([{**WEB, "drain_timeout": seconds}]).plan.release.timeout for seconds in (0, 600)] == [300, 870]
    assert planned([{**WEB, "drain_timeout": 600}]).network.services[0].drain_timeout == 600
    assert "drain_timeout is -1: must be 0 or greater" in planned([{**WEB, "drain_timeout": -1}]).errors[0]


def test_no_start_is_ended_within_the_start_period() -> None:
    plan = planned([{**WEB, "start_timeout": 60, "health": {"command": "true", "start_period": 1200}}])
    assert "\nTimeoutStartSec=1260\n" in plan.units[1]["content"]
    assert plan.plan.release.timeout == 1260


def test_dockers_socket_is_no_data_that_would_keep_two_versions_apart() -> None:
    content = planned([{**WEB, "replicas": 2, "volumes": ["/var/run/docker.sock:/var/run/docker.sock"]}]).units[1][
        "content"
    ]
    assert " start-first " in content
    assert "StartFirst=true" in content


def test_a_replica_is_up_by_its_check_or_else_by_its_ports() -> None:
    def readiness(**keys: t.Any) -> tuple[bool, t.Sequence[int]]:
        spec = planned([{**WEB, **keys}]).specs["web"]
        return spec.needs_health_check, spec.ready_ports

    assert readiness(health={"from_image": True}) == (True, ())
    assert readiness(ports=["8443:443", "53:53/udp"]) == (False, (80, 443))
    assert readiness(wait_for_ports=[]) == (False, ())
    assert "health needs either command" in planned([{**WEB, "health": {"interval": 3}}]).errors[0]


def test_a_port_has_to_be_free_wherever_its_unit_may_run() -> None:
    taken = report("core-01", listeners=(Listener(8000, container="own"),))
    reports = [taken, report("core-02", listeners=(Listener(22, "sshd"),))]
    (problem,) = planned([WEB], front(8000), reports=reports).errors
    assert problem.startswith("proxy front needs port 8000, which is taken on core-01 by container own")
    published = {**WEB, "ports": ["8000:80"]}
    (problem,) = planned([published], reports=reports).errors
    assert problem.startswith("service web needs port 8000, which is taken on core-01")
    at_the_edge = {**published, "constraints": {"metadata": ["role=edge"]}}
    assert planned([at_the_edge], reports=reports).errors == []
    assert len(planned([at_the_edge], reports=[taken]).errors) == 1
    assert len(planned([WEB], front(8000, address="0.0.0.0"), reports=reports).errors) == 1


def test_an_application_is_not_in_its_own_way() -> None:
    before, later = planned([{**WEB, "arguments": ["--network=host"]}]).units, [{**WEB, "ports": ["80:80"]}]
    assert planned(later, stored=before, reports=[report("a", listeners=(Listener(80, "httpd"),))]).errors == []
    assert planned(later, stored=before, reports=[report("a", listeners=(Listener(80, container="own"),))]).errors
    proxy = [report("a", listeners=(Listener(8000, "haproxy"),))]
    assert planned([WEB, DB], front(8000), reports=proxy, **after(planned([WEB], front(8000)))).errors == []
