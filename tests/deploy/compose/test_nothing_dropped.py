# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A key reaches the container, or the user is told before anything is deployed."""

import json
from typing import Any

import pytest
from support.compose_files import Files, Plan
from support.planning import after, report, service_plan

from flotilla.messages.machine_calls import EngineVersion, IdentifyEngine
from flotilla.messages.machine_requests import Image
from flotilla.spec.container import ContainerConfig
from flotilla.supervisor.create_request import build_request, inherit_health_check

MACHINES = [
    report("aa", engine=EngineVersion("docker", "24.0.1")),
    report("bb", engine=EngineVersion("podman", "4.3.1")),
]


def read(files: Files, top: dict[str, Any], **services: dict[str, Any]) -> Plan:
    complete = {name: {"image": "x", **service} for name, service in services.items()}
    return files.read(json.dumps({"services": complete, **top}), reports=MACHINES)


def pin(**machines: str) -> dict[str, Any]:
    ours = {name: {"constraints": {"machine_id": machine}} for name, machine in machines.items()}
    return {"volumes": {"data": {}}, "x-flotilla": ours}


def list_keys(sentences: list[str]) -> list[str]:
    return sorted(sentence.split(": ")[1] for sentence in sentences)


def test_keys_without_effect_are_warned_of_unless_they_ask_for_what_happens(files: Files) -> None:
    deploy = {"restart_policy": {"delay": "3s"}, "update_config": {"delay": "5s", "failure_action": "rollback"}}
    network = {"driver": "weave", "driver_opts": {"mtu": "9"}, "ipam": {"driver": "default"}}
    plan = read(
        files,
        {"networks": {"default": network}, "volumes": {"data": {"labels": {"a": "b"}}}},
        a={"deploy": deploy, "volumes": ["data:/data", {"type": "volume", "target": "/b", "read_only": True}]},
        b={"links": ["a"]},
        c={"depends_on": {"b": {"condition": "service_started", "restart": True}}},
        d={"deploy": {"mode": "replicated-job", "replicas": 2}},
    )
    assert list_keys(plan.warnings) == [
        "networks.default.driver",
        "networks.default.driver_opts",
        "services.a.deploy.restart_policy.delay",
        "services.a.deploy.update_config.delay",
        "services.a.volumes",
        "services.c.depends_on.b.restart",
        "services.d.deploy.replicas",
        "volumes.data.labels",
    ]


def test_paths_that_no_machine_has_are_refused(files: Files) -> None:
    profiles = ["seccomp=./own.json", "seccomp:unconfined", "seccomp=/etc/own.json"]
    plan = read(files, {}, a={"security_opt": profiles, "volumes": ["d:/data:ro"]})
    assert list_keys(plan.errors) == ["services.a.security_opt", "services.a.volumes"]


def test_a_volume_with_one_letter_keeps_its_definition(files: Files) -> None:
    plan = read(files, {"volumes": {"d": {"name": "${NOT_SET:-old}"}}}, a={"volumes": ["d:/data"]})
    assert plan.describe("a")["volumes"] == ["old:/data"]


@pytest.mark.parametrize("pinned", [{"a": "b", "b": "bb"}, {"b": "bb"}])
def test_any_service_of_those_that_share_data_may_choose_their_machine(files: Files, pinned: dict[str, str]) -> None:
    plan = read(files, pin(**pinned), a={"volumes": ["data:/data"]}, b={"volumes": ["data:/data"]})
    placed = [plan.describe(name)["constraints"] for name in "ab"]
    assert placed == [{"machine_id": "bb"}, {"machine_of": "shop-a@1.service"}]


def test_they_cannot_choose_two_machines(files: Files) -> None:
    plan = read(files, pin(a="aa", b="bb"), a={}, b={"network_mode": "service:a"})
    assert list_keys(plan.errors) == ["x-flotilla.b.constraints.machine_id"]


def test_the_owner_of_a_namespace_chooses_the_machine() -> None:
    owner, pinned = {"name": "a", "image": "x"}, {"constraints": {"machine_id": "core-01"}}
    guest = {"name": "b", "image": "x", "namespaces": {"pid": "a"}, **pinned}
    assert service_plan([{**owner, **pinned}, guest]).errors == []
    assert "give constraints.machine_id to that service" in service_plan([owner, guest]).errors[0]


def test_keys_that_a_possible_machine_would_ignore_are_refused(files: Files) -> None:
    keys = {"annotations": {"a": "b"}, "cgroup": "host", "device_cgroup_rules": ["c 1:3 r"], "pid": "service:a"}
    (error,) = read(files, {}, a={}, b=keys).errors
    assert "on bb, whose podman 4.3.1 ignores annotations and cgroup and device_cgroup_rules" in error
    assert read(files, pin(a="aa"), a={}, b=keys).errors == []


def test_machines_are_asked_for_their_engine_when_an_update_adds_such_a_key() -> None:
    web = {"name": "web", "image": "x"}
    assert service_plan([{**web, "arguments": ["--cgroupns=host"]}], **after(service_plan([web]))).inspection.find(
        IdentifyEngine
    )


def test_a_health_check_under_podman_inherits_from_the_image() -> None:
    of_image = {"Test": ["CMD", "check"], "Interval": 9 * 10**9, "Retries": 7}
    config = inherit_health_check(ContainerConfig(health_interval=2, health_retries=0), of_image)
    assert build_request(config, "x", "", True)["Healthcheck"] == {**of_image, "Interval": 2 * 10**9}


def test_an_images_health_check_is_part_of_its_identity_under_podman_too() -> None:
    check = {"Healthcheck": {"Test": ["CMD", "check"]}}
    of_docker, of_podman, plain = (Image.from_inspection({"Id": "a", **one}) for one in ({"Config": check}, check, {}))
    assert of_docker.content == of_podman.content != plain.content
