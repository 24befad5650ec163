# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keys without a value, on each way into a plan: docker compose, the lists of role service, and the git job."""

import dataclasses
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, get_args, get_origin

import pytest
import yaml
from support.compose_files import Files
from support.planning import StillCluster, service_plan

from flotilla.compose.extension import IN_COMPOSE
from flotilla.deploy.errors import RefusedError
from flotilla.deploy.git_compose import deploy_compose
from flotilla.spec.keys import keys_of
from flotilla.spec.proxy import Proxy
from flotilla.spec.service import Service

WEB = "services: {web: {image: x, expose: [80], volumes: ['data:/data']}}\nvolumes: {data: }\n"
SERVICE = {"name": "web", "image": "x", "announce": [80], "volumes": ["data:/data"]}
OF_ROUTES = ["allow", "basic_auth", "tls", "host", "path", "address", "rate_limit"]
OF_SERVICES = ["dump", "standby", "health", "networks", "schedule", "external_volumes"]
OF_SECTIONS = ["constraints.machine_id", "constraints.metadata", "resources.memory"]
#: As users write them: entries that are commented out, a variable that is not set.
EMPTY = ["", "[]", "{}", "'${UNSET:-}'"]


def nested(path: str, value: object) -> dict[str, Any]:
    first, _dot, rest = path.partition(".")
    return {first: nested(rest, value) if rest else value}


def refused_keys(errors: Sequence[str]) -> set[str]:
    """The last word before each complaint of an empty value."""
    heads = [error.split(words)[0] for error in errors for words in ("is empty,", "has no value:") if words in error]
    return {head.split()[-1].removesuffix(":").removeprefix("x-flotilla.web.") for head in heads}


@pytest.mark.parametrize("empty", EMPTY)
def test_empty_guards_of_a_route_are_refused_in_a_compose_file(files: Files, empty: str) -> None:
    entry = "".join(f"        {key}: {empty}\n" for key in OF_ROUTES)
    plan = files.read(f"{WEB}x-flotilla:\n  web:\n    listen:\n      - port: 80\n{entry}")
    assert refused_keys(plan.errors) == {f"listen.{key}" for key in OF_ROUTES}


@pytest.mark.parametrize("empty", EMPTY)
@pytest.mark.parametrize("paths", [["listen", *OF_SERVICES], OF_SECTIONS])
def test_empty_protection_of_a_service_is_refused_in_a_compose_file(files: Files, paths: list[str], empty: str) -> None:
    ours: dict[str, Any] = {}
    # the others are refused with any value: see compose/test_extension.py
    paths = [path for path in paths if IN_COMPOSE.keys().isdisjoint({path, path.partition(".")[0]})]
    for path in paths:
        ((first, value),) = nested(path, "EMPTY").items()
        ours[first] = {**ours[first], **value} if first in ours else value
    text = yaml.safe_dump({"x-flotilla": {"web": ours}}).replace("EMPTY", empty)
    assert refused_keys(files.read(WEB + text).errors) == set(paths)


@pytest.mark.parametrize("empty", [None, "", [], {}], ids=repr)
def test_empty_guards_are_refused_in_lists_and_by_the_git_job(files: Files, empty: object) -> None:
    service = {**SERVICE, **dict.fromkeys(OF_SERVICES, empty)}
    proxy = {"name": "front", "metadata": empty, "listen": [{"service": "web", **dict.fromkeys(OF_ROUTES, empty)}]}
    wanted = {*OF_SERVICES, "metadata", *(f"listen.{key}" for key in OF_ROUTES)}
    assert refused_keys(service_plan([service], proxies=[proxy]).errors) == wanted
    (files.folder / "compose.yaml").write_text("services: {other: {image: x}}")
    variables = {"compose": ".", "service_application": "shop", "service_list": [service], "service_proxies": [proxy]}
    with pytest.raises(RefusedError) as refusal:
        deploy_compose(StillCluster(), variables, files.folder, "abc")
    assert refused_keys(refusal.value.errors) == wanted


def test_the_git_job_refuses_an_empty_guard_of_a_commit_and_empty_variables(files: Files) -> None:
    (files.folder / "compose.yaml").write_text(WEB + "x-flotilla: {web: {listen: [{host: a.example, allow: []}]}}")
    for more, key in (({}, "listen.allow"), ({"service_proxies": None}, "service_proxies")):
        with pytest.raises(RefusedError) as refusal:
            deploy_compose(StillCluster(), {"compose": ".", "service_application": "shop", **more}, files.folder, "abc")
        assert refused_keys(refusal.value.errors) == {key}


def single_values(kind: Any) -> Iterator[str]:
    """The path of each key that holds a text, a number or a switch."""
    for name, (_field, of_type, _key) in keys_of(kind).items():
        inner = get_args(of_type)[0] if get_origin(of_type) is Sequence else of_type
        if dataclasses.is_dataclass(inner):
            yield from (f"{name}.{path}" for path in single_values(inner))
        elif get_origin(of_type) not in (Sequence, Mapping):
            yield name


def test_no_null_stands_for_a_default() -> None:
    """Also keys that come later: a null for ``internal`` or ``constraints.single`` would switch them off."""
    for path in single_values(Service):
        assert refused_keys(service_plan([{**SERVICE, **nested(path, None)}]).errors) == {path}
    for path in single_values(Proxy):
        assert refused_keys(service_plan([], proxies=[{"name": "front", **nested(path, None)}]).errors) == {path}


def test_an_empty_list_in_a_compose_file_is_one(files: Files) -> None:
    ours = {"web": {"wait_for_ports": [], "uses": [], "environment_files": None, "announce": [80]}}
    web = files.described(f"{WEB}x-flotilla: {json.dumps(ours)}")["web"]
    assert (web["wait_for_ports"], web["announce"]) == ([], [80])


def test_keys_that_docker_compose_drops_are_refused(files: Files) -> None:
    standby = "x-flotilla: {web: {standby: 1m}}"
    (error,) = files.read(WEB + standby, "x-flotilla: {web: {start_timeout: 5}}").errors
    assert "0.yaml: x-flotilla.web.standby: " in error
    (files.folder / "part.yaml").write_text(WEB + standby)
    (error,) = files.read("include: [part.yaml]").errors
    assert "part.yaml: x-flotilla.web.standby: " in error
    (error,) = files.read("services: {web: {image: x, x-flotilla: {standby: 1m}}}").errors
    assert "services.web.x-flotilla: " in error
    assert files.described(WEB + "x-flotilla: {web: {etcd: true}}", "services: {web: {image: y}}")["web"]["etcd"]


@pytest.mark.parametrize("empty", EMPTY)
def test_empty_protection_of_an_application_is_refused(files: Files, empty: str) -> None:
    ours = f"x-flotilla:\n  backup:\n    target: /b\n    password: {empty}\n  verify:\n    check: {empty}\n"
    assert refused_keys(files.read(WEB + ours).errors) == {"password", "check"}
    assert "x-flotilla.backup" in files.read(f"{WEB}x-flotilla:\n  backup: {empty}\n").errors[0]
