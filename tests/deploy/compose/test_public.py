# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kinds of needs that the files of well-known applications have: see docs/compose-applications.md."""

import json
from typing import Any

import pytest
from support.compose_files import Files, Plan

from flotilla.supervisor.create_request import build_request

SOCKET = "/var/run/docker.sock:/var/run/docker.sock"
SUBNET = {"default": {"ipam": {"config": [{"subnet": "192.0.2.0/24"}]}}}


def text(networks: Any = None, **services: dict[str, Any]) -> str:
    complete = {name: {"image": "x", **service} for name, service in services.items()}
    return json.dumps({"services": complete, "networks": networks or {}})


def warnings(plan: Plan) -> list[str]:
    assert plan.errors == []
    return [warning.partition(": ")[2] for warning in plan.warnings if ".ipam: " not in warning]


def test_a_script_with_a_health_check_is_not_run_again_and_again(files: Files) -> None:
    check = {"healthcheck": {"test": "test -e /ready"}}
    described = files.described(text(setup={**check, "command": "prepare"}, db=check))
    assert (described["setup"]["restart"], described["db"]["restart"]) == ("on-failure", "always")


@pytest.mark.parametrize(
    ("ports", "ready"),
    [(["127.0.0.1:81:81"], ()), (["127.0.0.1:81:81", "82:82"], (81, 82)), (["81:81"], (81,))],
)
def test_a_start_does_not_wait_for_ports_that_are_all_at_loopback(
    files: Files, ports: list[str], ready: tuple[int, ...]
) -> None:
    assert files.read(text(a={"ports": ports})).planned.specs["shop-a"].ready_ports == ready


def test_a_start_waits_for_the_port_of_a_route_and_for_no_other_that_is_exposed(files: Files) -> None:
    ours = "\nx-flotilla: {a: {listen: [{host: a.example, target: 82}]}}"
    services = "services: {a: {image: web, expose: [81, 82]}}"
    assert files.read(services + ours).planned.specs["shop-a"].ready_ports == (82,)


def test_a_service_gets_the_image_that_another_one_builds(files: Files) -> None:
    (files.folder / "Dockerfile").write_text("FROM x\n")
    builder = {"image": "own", "build": ".", "pull_policy": "build"}
    services = text(a=builder, b={"image": "own:latest"}, c={"image": "own:1"})
    planned = files.read(services).planned
    assert [planned.specs[f"shop-{name}"].image for name in "abc"] == ["own:flotilla-built"] * 2 + ["own:1"]
    assert {unit["name"][:6] for unit in planned.units if "=built-image." in unit["content"]} == {"shop-a", "shop-b"}


def test_a_mounted_compose_file_tells_nobody_a_fixed_address(files: Files) -> None:
    fixed = {"networks": {"default": {"ipv4_address": "192.0.2.4"}}, "volumes": [".:/etc/a"]}
    assert files.read(text(SUBNET, a=fixed)).errors == []


def test_a_fixed_address_that_nobody_is_told_is_ignored(files: Files) -> None:
    fixed = {"networks": {"default": {"ipv4_address": "192.0.2.4"}}}
    (warning,) = warnings(files.read(text(SUBNET, a=fixed, b={"environment": {"OTHER": "192.0.2.44"}})))
    assert warning.startswith("services.a.networks.default.ipv4_address: ignored")


@pytest.mark.parametrize(
    "told", [{"dns": ["192.0.2.4"]}, {"environment": {"URL": "http://192.0.2.4:80"}}, {"volumes": ["./conf:/conf:ro"]}]
)
def test_a_fixed_address_that_a_service_is_told_is_refused(files: Files, told: dict[str, Any]) -> None:
    (files.folder / "conf").write_text("server 192.0.2.4;")
    (error,) = files.read(text(SUBNET, a={"networks": {"default": {"ipv4_address": "192.0.2.4"}}}, b=told)).errors
    assert "b would not reach it" in error


def test_a_reader_of_the_socket_finds_container_names_and_exposed_ports(files: Files) -> None:
    reader = {"volumes": [SOCKET], "environment": {"WATCH": "front"}}
    plan = files.read(text(logs=reader, web={"container_name": "front", "expose": [80, "53-54/udp"]}))
    config = plan.planned.specs["shop-web"].config
    assert (warnings(plan), config.container_name, config.ports) == ([], "front", ())
    assert build_request(config, "x", "", False)["ExposedPorts"].keys() == {"80/tcp", "53/udp", "54/udp"}
