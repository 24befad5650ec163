# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployment asks of the cluster's network: names, addresses, host names and ports."""

import typing as t

import pytest
from support.create_body import create_body
from support.planning import Planned, after, report, service_plan

from flotilla.common.network import (
    SERVICE_NUMBERS,
    ApplicationNetwork,
    Endpoint,
    Link,
    NetworkReport,
    NetworkService,
    names_for,
)
from flotilla.messages.machine_calls import ProbeFirewall
from flotilla.messages.releases import CREATE, REMOVE, UPDATE
from flotilla.plan.network_faults import network_errors

WEB: dict[str, t.Any] = {"name": "web", "image": "example/web:1"}
DB: dict[str, t.Any] = {"name": "db", "image": "postgres:17"}


def resolved(client: str, *plans: Planned) -> set[str]:
    """The names that a service resolves, without those that end in a network."""
    return {name for name in names_for(client, after(*plans)["networks"]) if "." not in name}


def numbers(plan: Planned) -> dict[str, int]:
    return {service.name: service.number for service in plan.network.services}


def proxy(name: str = "front", **entry: t.Any) -> list[dict[str, t.Any]]:
    return [{"name": name, "listen": [{"service": "web", **entry}], "acme": {"email": "ops@shop.example"}}]


def test_applications_see_each_other_only_by_uses_or_a_shared_network() -> None:
    shop = service_plan([WEB, DB])
    blog = service_plan([{**WEB, "name": "blog", "uses": ["store=db"]}], name="blog", **after(shop))
    guest = service_plan([{**WEB, "name": "guest", "networks": {"shop_default": ["alias"]}}], name="guest")
    assert blog.warnings == []
    assert resolved("web", shop, blog) == {"web", "db"}
    assert resolved("blog", shop, blog) == {"blog", "store"}
    assert resolved("web", shop, guest) == {"web", "db", "guest", "alias"}


def test_only_a_service_that_asks_gets_the_clouds_metadata() -> None:
    plan = service_plan([{**WEB, "cloud_metadata": True}, DB])
    assert {one.name: one.cloud_metadata for one in plan.network.services} == {"web": True, "db": False}


def test_one_more_service_changes_no_other() -> None:
    first = service_plan([WEB, DB])
    more = service_plan([{**DB, "name": "cache"}, WEB, DB], **after(first))
    assert [(change.service, change.action) for change in more.plan.changes] == [("cache", CREATE)]


def test_a_service_keeps_its_number_and_never_gets_that_of_another() -> None:
    usual = numbers(service_plan([WEB]))["web"]
    other = {"other": ApplicationNetwork((NetworkService("theirs", usual),))}
    first = service_plan([WEB], networks=other)
    assert numbers(first)["web"] != usual
    assert numbers(service_plan([{**WEB, "image": "example/web:2"}], **after(first))) == numbers(first)


def test_services_whose_names_have_one_hash_get_two_numbers() -> None:
    found = numbers(service_plan([{**WEB, "name": name} for name in ("plumless", "buckeroo")]))
    assert len({*found.values()}) == 2
    assert all(number in SERVICE_NUMBERS for number in found.values())


@pytest.mark.parametrize(
    ("keys", "sentence"),
    [
        ({"cloud_metadata": True, "internal": True}, "it is internal, and so reaches nothing"),
        ({"cloud_metadata": True, "arguments": ["--network=host"]}, "cloud_metadata is for a container with its own"),
        ({"uses": ["Db!"]}, 'uses holds "Db!": give SERVICE or NAME=SERVICE'),
        ({"networks": {"back": "db"}}, "networks.back is not a list"),
        ({"networks": {"a b": []}}, 'networks holds "a b": use letters'),
        ({"networks": {"back": ["a\nb"]}}, "networks "),
        ({"arguments": ["--dns=dns.example"]}, 'its DNS server is "dns.example": give an IP address'),
        ({"arguments": ["--network=own"], "announce": 80}, "--network in arguments takes it out of the cluster's"),
        ({"arguments": ["--network=host"], "internal": True}, "it is in the network of its machine"),
    ],
)
def test_what_is_wrong_with_names(keys: dict[str, t.Any], sentence: str) -> None:
    (problem,) = service_plan([{**WEB, **keys}]).errors
    assert problem.startswith(f"service web: {sentence}")


@pytest.mark.parametrize("words", [["--dns=192.0.2.53"], ["--dns", "192.0.2.53"]])
async def test_dns_servers_go_to_the_resolver_and_not_to_the_container(words: list[str]) -> None:
    plan = service_plan([{**WEB, "arguments": [*words, "--dns=127.0.0.1", "--dns-search=lan"]}])
    (service,) = plan.network.services
    assert (service.dns, service.resolver_lines) == (("192.0.2.53",), ("search lan",))
    assert (await create_body(plan.specs["web"], dns=["10.68.0.1"]))["HostConfig"]["Dns"] == ["10.68.0.1"]


def test_a_used_service_that_is_not_in_the_network_is_told() -> None:
    (warning,) = service_plan([{**WEB, "uses": ["db"]}]).warnings
    assert warning.startswith("service web uses db, which no application has")
    (problem,) = service_plan([{**WEB, "uses": ["db"]}], announced=("db",)).errors
    assert problem.startswith("service web uses db, which is not in the cluster's network")


def test_nothing_is_deployed_without_the_network() -> None:
    reports = [report("a"), report("b")]
    for outside, sentence in ((("a", "b"), "the cluster has no network"), (("b",), "b has not joined")):
        plan = service_plan([WEB], reports=reports, outside=outside)
        assert sentence in plan.errors[0]
        assert (plan.units, plan.files, plan.cluster.requests) == ([], [], [])


def test_the_first_release_of_an_application_tries_the_way_to_the_resolver() -> None:
    first = service_plan([WEB])
    assert first.inspection.find(ProbeFirewall) == ProbeFirewall("flotilla/busybox:1")
    assert service_plan([WEB], **after(first)).inspection is None
    assert service_plan([WEB, DB], **after(first)).inspection.find(ProbeFirewall) is None


@pytest.mark.parametrize("port", [61953, 61979, 62100, 62999])
def test_a_port_that_the_firewall_closes_cannot_be_published(port: int) -> None:
    (problem,) = service_plan([{**WEB, "ports": [f"{port}:80", f"{port}:80/udp"]}]).errors
    assert problem.startswith(f"service web: port {port} is reserved for the cluster")


@pytest.mark.parametrize(
    ("theirs", "ours", "wanted"),
    [
        ({"host": "a.example"}, {"host": "b.example"}, ""),
        ({"host": "a.example"}, {"port": 80}, ""),
        ({"host": "a.example", "tls": True}, {"host": "b.example", "tls": True}, ""),
        ({"port": 80, "address": "192.0.2.1"}, {"port": 80, "address": "192.0.2.2"}, ""),
        ({"host": "a.example"}, {"host": "A.example"}, "the host name a.example"),
        ({"host": "a.example", "tls": True}, {"host": "a.example"}, "the host name a.example"),
        ({"host": "a.example"}, {"port": 80, "mode": "tcp"}, "port 80 of the machines"),
        ({"host": "a.example"}, {"host": "b.example", "address": "192.0.2.1"}, "port 80 of the machines"),
        ({"host": "a.example", "tls": True}, {"host": "b.example", "port": 443}, "port 443 of the machines"),
    ],
)
def test_applications_share_a_port_by_host_names(theirs: dict[str, t.Any], ours: dict[str, t.Any], wanted: str) -> None:
    there = after(service_plan([], name="blog", proxies=proxy("door", **theirs)))
    errors = service_plan([], proxies=proxy(**ours), **there).errors
    said = f"{wanted} is wanted by proxy front and by proxy door of the application blog"
    assert [error[: len(said)] for error in errors] == [said] * bool(wanted)


def test_a_change_of_routes_alone_is_a_change_that_can_be_undone() -> None:
    web = {**WEB, "announce": 80}
    first = service_plan([web], proxies=proxy(port=80))
    assert service_plan([web], proxies=proxy(port=80), **after(first)).plan.changes == ()
    for proxies, action in ((proxy(port=81), UPDATE), ([], REMOVE)):
        plan = service_plan([web], proxies=proxies, **after(first)).plan
        assert [(change.service, change.action) for change in plan.changes] == [("front", action)]
        assert (plan.release.undo, plan.release.undo_network, plan.release.can_be_undone) == ((), first.network, True)


def test_only_services_with_one_replica_prefer_one_machine() -> None:
    units = service_plan([WEB, {**DB, "replicas": 2}, {**WEB, "name": "logs", "global": True}]).units
    assert [unit["name"] for unit in units if "\nAffinity=shop\n" in unit["content"]] == [
        "web@.service",
        "web@1.service",
    ]


def test_only_links_to_machines_with_replicas_fail_a_deployment() -> None:
    def errors(down: str) -> list[str]:
        here = NetworkReport(links=(Link(down, down),), route_errors={"blog": ("cannot serve",)})
        there = NetworkReport(endpoints=(Endpoint("198.18.2.2", "web"),))
        network = service_plan([{**WEB, "announce": 80}], proxies=proxy(port=80)).network
        return list(network_errors("shop", network, [report("a", network=here), report("b", network=there)]))

    assert errors("c") == []
    assert errors("b")[0].startswith("a does not reach b through the network")
