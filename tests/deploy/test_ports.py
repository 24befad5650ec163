# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans with ports that the kernel forwards, and with the addresses from which services call."""

import json
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import Planned, after, report, service_plan

from flotilla.messages.machine_requests import Listener

WEB = {"name": "web", "image": "x", "announce": [80]}
RANGE = {"port": 9000, "target": 70, "count": 20, "mode": "tcp"}
DNS = {"port": 53, "target": 53, "mode": "udp"}


def plan(*listen: dict[str, Any], web: dict[str, Any] = WEB, **more: Any) -> Planned:
    entries = [{"service": web["name"], **entry} for entry in listen]
    return service_plan([web], proxies=[{"name": f"{web['name']}-front", "listen": entries}], **more)


def compose(files: Files, **service: Any) -> Any:
    return files.read(json.dumps({"services": {"a": {"image": "x", **service}}}))


def test_tcp_udp_and_ranges_of_a_compose_file_are_forwarded_and_take_no_port_of_the_replicas_machine(
    files: Files,
) -> None:
    read = compose(files, ports=["443:443", "443:443/udp", "30000-30999:31000-31999", "25:25", "80-81:80-81"])
    assert (read.errors, read.warnings, read.planned.specs["shop-a"].config.ports) == ([], [], ())
    routes = read.planned.network.routes
    assert all(route.is_forwarded and route.service == "shop-a" for route in routes)
    assert [(route.mode, route.port, route.target, route.count) for route in routes] == [
        *(("tcp", port, port, 1) for port in (25, 80, 81, 443)),
        ("tcp", 30000, 31000, 1000),
        ("udp", 443, 443, 1),
    ]
    assert read.services[0]["announce"] == [25, 80, 81, 443, 31000]


def test_listen_of_a_compose_file_takes_udp_and_waits_for_no_port_then(files: Files) -> None:
    ours = {"a": {"listen": [{**DNS, "allow": ["192.0.2.0/24"]}]}}
    services = {"a": {"image": "x"}, "b": {"image": "x", "ports": ["53:53"]}}
    read = files.read(json.dumps({"services": services, "x-flotilla": ours}))
    assert (read.errors, read.planned.specs["shop-a"].ready_ports) == ([], ())
    assert {(one.mode, one.service, one.target) for one in read.planned.network.routes} == {
        ("tcp", "shop-b", 53),
        ("udp", "shop-a", 53),
    }


@pytest.mark.parametrize(
    ("ports", "addresses"),
    [
        (["0.0.0.0:81:80"], ["0.0.0.0"]),
        (["[::]:81:80"], ["::"]),
        (["0.0.0.0:81:80", "[::]:81:80"], [""]),
        (["0.0.0.0:81:80", "[::]:81:82"], ["0.0.0.0", "::"]),
        (["0.0.0.0:81:80", "[::1]:81:80"], ["0.0.0.0", "::1"]),
    ],
    ids=str,
)
def test_a_port_for_one_version_of_ip_opens_no_other(files: Files, ports: list[str], addresses: list[str]) -> None:
    read = compose(files, ports=ports)
    assert (read.errors, [one.address for one in read.planned.network.routes]) == ([], addresses)


def test_all_addresses_of_one_version_of_ip_include_its_loopback(files: Files) -> None:
    (error,) = compose(files, ports=["0.0.0.0:81:80", "127.0.0.1:81:80"]).errors
    assert "port 81 of the machines is wanted" in error


def test_a_range_of_thousands_is_refused(files: Files) -> None:
    (error,) = compose(files, ports=["10000-20000:10000-20000/udp"]).errors
    assert "services.a.ports: 10001 ports would" in error
    (error,) = plan({**RANGE, "count": 1000}, {**DNS, "count": 25}).errors
    assert error.startswith("1025 published ports would")


@pytest.mark.parametrize(
    ("entry", "web", "is_forwarded"),
    [
        ({}, {}, True),
        ({"allow": ["192.0.2.0/24"]}, {}, True),
        ({"timeout": 9}, {}, False),
        ({"mode": "http"}, {}, False),
        ({"service": "of-a-unit"}, {}, False),
        ({}, {"arguments": ["--network=host"]}, False),
    ],
    ids=str,
)
def test_the_proxy_keeps_what_the_kernel_cannot_do(
    entry: dict[str, Any], web: dict[str, Any], is_forwarded: bool
) -> None:
    (route,) = plan({"port": 81, "mode": "tcp", **entry}, web={**WEB, **web}).network.routes
    assert route.is_forwarded is is_forwarded


@pytest.mark.parametrize(
    ("listen", "said"),
    [
        ([{**DNS, "timeout": 9}], "mode udp for port 53, which only the kernel forwards: remove timeout"),
        ([{**RANGE, "mode": "http"}], "count for port 9000, which only the kernel forwards"),
        ([{**DNS, "host": "a.example"}], "host a.example with mode udp"),
        ([{"service": "other", "target": 80}], 'target for "other", which is no service of this deployment'),
        ([{**RANGE, "port": 65530}], "allowed are the ports 1 to 65535"),
        ([{**RANGE, "count": 0}], "allowed are the ports 1 to 65535"),
        ([{**RANGE, "port": 62090}], "port 62100 is reserved"),
        ([DNS, DNS], "port 53 with mode udp more than once"),
        ([RANGE, {"port": 9019, "mode": "tcp"}], "port 9019 of the machines is wanted"),
        ([RANGE, {"host": "a.example", "allow": ["192.0.2.1"]}], "leaves it open for any host at port 9000"),
        ([{**DNS, "allow": ["192.0.2.1"]}, {**DNS, "port": 54}], "leaves it open for any host at port 54"),
    ],
    ids=range(11),
)
def test_what_cannot_be_forwarded_is_refused(listen: list[dict[str, Any]], said: str) -> None:
    (error,) = plan(*listen).errors
    assert said in error


@pytest.mark.parametrize(
    ("address", "constraints", "said"),
    [
        ("192.0.2.1", {}, "which only aaaa has: leave that out, or give constraints.machine_id aaaa"),
        ("192.0.2.1", {"machine_id": "bbbb"}, "which only aaaa has"),
        ("192.0.2.1", {"machine_id": "aaaa"}, ""),
        ("192.0.2.100", {}, "which floats between machines"),
        ("172.17.0.1", {}, ""),
    ],
)
def test_a_port_at_one_machines_address_needs_its_service_there(
    address: str, constraints: dict[str, str], said: str
) -> None:
    web = {**WEB, "ports": [f"{address}:81:80"], "constraints": constraints}
    proxy = {"name": "front", "listen": [{"service": "web"}], "floating": {"address": "192.0.2.100"}}
    errors = service_plan([web], proxies=[proxy], reports=[report("bbbb"), report("aaaa")]).errors
    assert [said in one for one in errors] == [True] * bool(said), errors


def test_a_port_is_taken_for_one_protocol_by_another_application_or_a_program() -> None:
    there = after(plan({**RANGE, "mode": "udp"}, web={**WEB, "name": "voice"}, name="voice"))
    assert plan(RANGE, **there).errors == []
    (error,) = plan({**DNS, "port": 9005}, **there).errors
    assert error.startswith("port 9005/udp of the machines is wanted by service web and by service voice of")
    reports = [report("a", listeners=(Listener(53, "dnsmasq", protocol="udp"), Listener(9007, "java")))]
    assert plan({**DNS, "mode": "tcp"}, {**RANGE, "mode": "udp"}, reports=reports).errors == []
    of_tcp, of_udp = plan(DNS, RANGE, reports=reports).errors
    assert "needs port 9007, which is taken on a by java" in of_tcp
    assert "needs port 53/udp, which is taken on a by dnsmasq" in of_udp


@pytest.mark.parametrize(
    ("service", "expected"),
    [
        ({}, (True, False)),
        ({"deploy": {"replicas": 2}}, (False, False)),
        ({"deploy": {"mode": "global"}}, (False, False)),
        ({"network_mode": "host"}, (False, False)),
        ({"deploy": {"endpoint_mode": "dnsrr"}}, (False, True)),
    ],
    ids=str,
)
def test_which_services_call_from_their_address(
    files: Files, service: dict[str, Any], expected: tuple[bool, bool]
) -> None:
    (described,) = compose(files, **service).planned.network.services
    assert (described.is_single, described.dnsrr) == expected
