# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order of an update, volumes that two containers may write to, and what scaling makes of both."""

import re
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import Planned, StillCluster, after, service_plan

from flotilla.plan.release import ReleasePlan, plan_scale
from flotilla.spec.deployment import Deployment

WEB: dict[str, Any] = {"name": "web", "image": "x"}
FIRST = {"update_order": "start-first"}
UPLOADS = {"volumes": ["up:/up"]}
SHARED = {**UPLOADS, "concurrent_volumes": ["up"]}


def read_order(planned: Planned) -> str:
    assert planned.errors == []
    return str(re.findall(r"(?m)^ExecReload=\S+ update %n \S+ (\S+)", planned.units[-1]["content"])[0])


def scale(planned: Planned, replicas: int) -> ReleasePlan:
    release = planned.plan.release
    deployment = Deployment.from_json(release.description)
    assert deployment
    cluster = StillCluster(planned.units, current=release, networks={"shop": planned.network})
    return plan_scale(dict.fromkeys(planned.specs, replicas), deployment, cluster.state("shop"))


@pytest.mark.parametrize(
    ("keys", "order", "when_moved", "words"),
    [
        ({}, "by-ports", False, "; stops first if it listens on no port"),
        (FIRST, "start-first", True, ""),
        ({"arguments": ["--expose=80"]}, "start-first", True, ""),
        ({"replicas": 2, "update_order": "stop-first"}, "stop-first", False, "; stops first"),
        ({"ports": ["80:80"]}, "stop-first", True, "; stops first, as it has a port of its machine"),
        (UPLOADS, "stop-first", False, "; stops first, as it writes to up"),
        ({**SHARED, **FIRST}, "start-first", False, ""),
    ],
)
def test_the_order_and_what_the_plan_says(keys: dict[str, Any], order: str, when_moved: bool, words: str) -> None:
    old = service_plan([{**WEB, **keys}])
    new = service_plan([{**WEB, **keys, "image": "y"}], current=old.plan.release, **after(old))
    assert (read_order(new), "\nStartFirst=true\n" in new.units[-1]["content"]) == (order, when_moved)
    assert [change.detail for one in (old, new) for change in one.plan.changes] == ["", f"image{words}"]


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        ({**SHARED, "volumes": ["up:/up", "db:/db"]}, "two containers would write to db at once"),
        ({**SHARED, "concurrent_volumes": ["up", "pu"]}, "holds pu, which it does not write to: give one of up"),
        ({**SHARED, "volumes": ["up:/up:ro"]}, "holds up, which it does not write to: remove the key"),
        ({"ports": ["80:80"]}, "update_order is start-first, but it has a port of its machine: write stop-first"),
        ({"constraints": {"single": True}}, "but it has constraints.single"),
        ({"arguments": ["--mac-address=02:00:00:00:00:01"]}, "but it has a fixed MAC address"),
        ({"arguments": ["--volumes-from=a"]}, "but it writes to the volumes of another container"),
        ({"namespaces": {"network": "vpn"}}, "but it shares a namespace"),
    ],
)
def test_start_first_is_refused_where_two_containers_cannot_be(keys: dict[str, Any], said: str) -> None:
    (error,) = service_plan([{**WEB, "name": "vpn"}, {**WEB, **FIRST, **keys}]).errors
    assert said in error


@pytest.mark.parametrize("source", ["up", "./media/", "/srv/up/", "/srv/100%"])
def test_a_compose_file_names_concurrent_volumes_as_it_mounts_them(files: Files, source: str) -> None:
    deploy = "deploy: {replicas: 2, update_config: {order: start-first}}"
    text = f"services: {{a: {{image: x, volumes: ['{source}:/up/'], {deploy}}}}}\nvolumes: {{up: }}"
    (error,) = files.read(text).errors
    assert re.search("deploy.update_config.order is start-first.*concurrent_volumes under x-flotilla$", error)
    planned = files.read(text, f"x-flotilla: {{a: {{concurrent_volumes: ['{source}']}}}}").planned
    assert (read_order(planned), planned.warnings) == ("start-first", [])
    assert re.findall(r"(?m)^(\w*Data)=", planned.units[-1]["content"]) == ["Data"]


def test_the_plan_names_the_compose_key_that_has_changed(files: Files) -> None:
    text = "services: {a: {image: x, cap_add: [A], user: %s, deploy: {update_config: {order: stop-first}}}}"
    old = files.read(text % "a").planned
    (change,) = files.read(text % "b", current=old.plan.release, **after(old)).planned.plan.changes
    assert change.detail == "user; stops first"


def test_scaling_leaves_the_spec_unchanged(files: Files) -> None:
    text = "services: {a: {image: x, cpus: 1, entrypoint: [], environment: {A: b}, ulimits: {core: 0}, scale: %d}}"
    one, three = (files.read(text % replicas).planned for replicas in (1, 3))
    scaled = scale(one, 3)
    assert (scaled.errors, scaled.release.replaced, len(scaled.release.created)) == ((), (), 2)
    assert scaled.specs == one.plan.specs == three.plan.specs != ()


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        (UPLOADS, ""),
        (SHARED, ""),
        ({**UPLOADS, "announce": [5432]}, "is a database"),
        ({"arguments": ["--name=a"]}, "cannot all have the container name a"),
    ],
)
def test_what_replicas_cannot_share_is_not_scaled(keys: dict[str, Any], said: str) -> None:
    assert [said in error for error in scale(service_plan([{**WEB, **keys}]), 2).errors] == [True] * bool(said)
