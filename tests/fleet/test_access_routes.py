# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every route of the API, every call to machines and every stream, with every role.

They are taken from the product's own tables, so that a new one fails here until somebody has said who may use it.
"""

import base64
import json
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from typing import Any
from unittest.mock import MagicMock

import pytest
from access_keys import Keys
from shop import Shop

from flotilla.client.api import Client
from flotilla.client.key_endpoint import KeyEndpoint
from flotilla.client.streams import Stream
from flotilla.common import codec
from flotilla.common.network import Endpoint
from flotilla.fleetd.api import access, app
from flotilla.fleetd.api.scope import MachineScope
from flotilla.messages import machine_calls, stream_calls
from flotilla.messages.access_keys import read_key
from flotilla.messages.errors import CtlError
from flotilla.messages.image_names import format_build_tag, format_kept_name
from flotilla.messages.machine_requests import Image
from flotilla.messages.releases import image_label

#: The application that the keys are not for. Its name is in none of their answers.
OTHER = "canary"
DB = "db: {image: 'db:1', volumes: ['data:/data']}"
#: What a viewer of one application may request, and what its deployer may beside that.
OF_VIEWERS = {
    *("GET /applications", "GET /applications/{name}", "GET /applications/{name}/figures"),
    *("GET /applications/{name}/logs", "GET /applications/{name}/releases", "GET /discovery", "GET /events"),
    *("GET /machines", "GET /notices", "GET /overview", "GET /state", "GET /state/{name}", "GET /units"),
    *("GET /units/{name}", "GET /version", "GET /volumes"),
}
OF_DEPLOYERS = {
    *("GET /applications/{name}/releases/{number}", "PATCH /applications/{name}/releases/{number}"),
    *("GET /applications/{name}/secrets", "PATCH /applications/{name}/secrets", "PUT /applications/{name}/files"),
    "PUT /applications/{name}/pieces",
    *("POST /applications/{name}/plan", "POST /applications/{name}/releases", "GET /backups", "GET /operations"),
    *("POST /operations", "POST /inventory", "POST /machine-requests", "PATCH /machines", "GET /streams"),
    *("PUT /units/{name}", "POST /units/{name}/restart", "POST /units/{name}/start", "DELETE /volumes"),
}
OF_CLUSTER_VIEWERS = {"GET /announcements", "GET /machines/{machine}/usage", "GET /records", "GET /metrics"}


def list_routes() -> Iterator[tuple[str, str, str]]:
    """Yield method, path and resource of each route."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(app, "_resource", lambda name, _refusal=None, **methods: (name, methods))
        routes: dict[str, Any] = app._routes(*[MagicMock()] * 7)
    for path, (resource, methods) in ((path, one) for path, one in routes.items() if path):
        yield from ((method, path, resource) for method in methods)
    yield "GET", "/metrics", "metrics"


def request_all(shop: Shop, keys: Keys, key: str, name: str) -> dict[str, tuple[int, str]]:
    """Return the answer to each route, where all that a request names is of this application."""
    machine, answers = (
        next(one.id for one in shop.cluster.machines if f"{name}_data" in shop.cluster.volumes[one.id[0]]),
        {},
    )
    bodies = {
        "/units/{name}": {"desiredState": "launched"},
        "/machines": [{"op": "add", "path": f"/{machine}/metadata/{image_label(name, 'a')}", "value": "yes"}],
        "/operations": {"application": name, "kind": "backup", "token": "0" * 16},
    }
    for method, path, _resource in list_routes():
        subject = name if path.startswith("/applications") else f"{name}-web@1.service"
        target = path.format(name=subject, machine=machine, number=1)
        query = f"?application={name}&machine={machine}&name={name}_data" * (path != "/metrics")
        answers[f"{method} {path}"] = keys.send(
            key, method, target + query, None if method == "GET" else bodies.get(path, {})
        )
    return answers


@pytest.fixture
def both(shop: Shop, keys: Keys) -> Keys:
    """The keys of a cluster that runs shop and another application."""
    shop.write(1, DB)
    for name in ("shop", OTHER):
        shop.ok("-p", name, "up")
    label = [
        {"op": "add", "path": f"/{shop.cluster.machines[0].id}/metadata/{image_label(OTHER, 'b')}", "value": "yes"}
    ]
    assert keys.send(keys.add("root", "admin"), "PATCH", "/machines", label)[0] == 204
    return keys


def test_each_rule_is_for_a_route() -> None:
    assert access.RULES.keys() <= {(method, resource) for method, _path, resource in list_routes()}


@pytest.mark.parametrize(
    ("role", "application", "allowed"),
    [
        ("view", "shop", OF_VIEWERS),
        ("view", "*", OF_VIEWERS | OF_CLUSTER_VIEWERS),
        ("deploy", "shop", OF_VIEWERS | OF_DEPLOYERS),
        ("deploy", "*", OF_VIEWERS | OF_DEPLOYERS | OF_CLUSTER_VIEWERS),
    ],
)
def test_a_role_gets_its_routes_and_no_other(
    shop: Shop, both: Keys, role: str, application: str, allowed: set[str]
) -> None:
    key, units = both.add("one", role, application), shop.cluster.units()
    answers = request_all(shop, both, key, "shop")
    assert {route for route, (status, _body) in answers.items() if status != 403} == allowed
    if application == "*":
        return
    assert [route for route, (_status, body) in answers.items() if OTHER in body] == []
    of_other = request_all(shop, both, key, OTHER)
    # a request without a body that fits, or without a name, is about no application
    unnamed = {"POST /machine-requests", "GET /streams", "GET /units/{name}", "GET /state/{name}"}
    assert {route for route, (status, _body) in of_other.items() if status >= 400 and status != 403} <= unnamed
    served = {route: body for route, (status, body) in of_other.items() if status < 400}
    assert [
        route
        for route, body in served.items()
        if "{name}" in route or not route.startswith(("GET", "POST /inv")) or OTHER in body
    ] == []
    assert shop.cluster.units() == units


def test_an_administrator_gets_all_routes(shop: Shop, both: Keys) -> None:
    key = both.add("one", "admin")
    refused = {route for route, (status, _body) in request_all(shop, both, key, "shop").items() if status in (401, 403)}
    assert refused == {"POST /job-runs"}  # for a machine's own socket


def test_without_a_key_nothing_answers(shop: Shop, keys: Keys) -> None:
    known = keys.add("one", "view")
    for method, path, _resource in list_routes():
        with closing(keys.connect(known)) as connection:
            assert keys.open(connection, "", method, path.format(name="shop", machine="a" * 32, number=1)).status == 401


def test_a_deployer_gets_no_events_of_others(shop: Shop, both: Keys) -> None:
    key = both.add("ci", "deploy", "shop")
    with closing(both.connect(key)) as connection:
        stream = both.open(connection, key, "GET", "/events")
        assert stream.readline() == b"\n"
        for name in (OTHER, "shop"):
            shop.ok("-p", name, "stop", "web")
        assert "shop-web" in next(
            line for line in map(bytes.decode, stream) if '"name":""' not in line and line.strip()
        )


ATTEMPT = {"machine": "a" * 32, "address": "127.0.0.1", "port": 2379}
#: For each call that a deployer may make, arguments that it may give, and some that it may not.
CALLS: dict[str, tuple[dict[str, Any], list[dict[str, Any]]]] = {
    "inspect-images": (
        {"images": ["web:1", format_build_tag("web", "0", "shop")]},
        [{"images": [one]} for one in ("a1b", "sha256:a1b", format_build_tag("web", "0", OTHER))],
    ),
    "pull-images": ({"images": ["web:1"]}, [{"images": [format_kept_name("web", "0" * 32)]}]),
    "fetch-images": ({"images": []}, [{"images": [{"name": "a1b"}]}]),
    "measure-fetch": ({"image": "web:1"}, []),
    "report-network": ({}, []),
    "identify-firewall": ({}, []),
    "list-ports": ({"services": [f"{OTHER}-web"]}, []),
    "list-resources": ({}, [{"folders": ["/root"]}]),
    "connect": (
        {"attempts": [{**ATTEMPT, "client": "shop-web"}]},
        [{"attempts": [ATTEMPT]}, {"attempts": [{**ATTEMPT, "client": f"{OTHER}-web"}]}],
    ),
    "list-backups": ({"settings": "shop/Backup@0"}, [{"settings": f"{OTHER}/Backup"}, {"settings": "shop/any"}]),
}


def test_a_deployer_makes_only_the_calls_of_a_deployment(shop: Shop, both: Keys) -> None:
    key, cluster = both.add("ci", "deploy", "shop"), shop.cluster
    cluster.network["a"] = replace(cluster.network["a"], endpoints=(Endpoint("198.18.1.2", f"{OTHER}-web"),))
    cluster.ports[f"{OTHER}-web"] = (80,)

    def ask(name: str, arguments: dict[str, Any]) -> tuple[int, str]:
        return both.send(key, "POST", "/machine-requests", {"calls": [{"name": name, "arguments": arguments}]})

    for name, (allowed, refused) in CALLS.items():
        status, body = ask(name, allowed)
        assert (status, OTHER in body) == (200, False), name
        assert [ask(name, one)[0] for one in refused] == [403] * len(refused), name
    scope = MachineScope(access.Client(access.Role.DEPLOY, False, "ci"), cluster.run(cluster.store.state("shop")))
    others = (kind for name, kind in machine_calls.CALLS.items() if name not in CALLS)
    assert [kind for kind in others if not list(scope.list_refused(object.__new__(kind)))] == []
    assert ask("remove-volume", {"volume": "shop_data"})[0] == 403


def test_a_deployer_opens_only_the_streams_of_its_application(shop: Shop, both: Keys) -> None:
    key, command = both.add("ci", "deploy", "shop"), stream_calls.Command(("id",))

    def reaches_machine(call: stream_calls.StreamCall, name: str) -> bool:
        shop.cluster.streams.clear()
        machine = "" if isinstance(call, stream_calls.ReplicaCall) else shop.cluster.machines[0].id
        with closing(Client(KeyEndpoint(read_key(key)), 30)) as client, pytest.raises(CtlError):
            Stream(call, stream_calls.Target(name, "web", machine=machine)).run(client, print)
        return bool(shop.cluster.streams)

    async def refuse(link: Any, _call: Any) -> None:
        await link.send(stream_calls.END, stream_calls.encode_message(stream_calls.End(error="arrived")))

    shop.cluster.serve = refuse
    for name in ("shop", OTHER):
        calls = [
            *(stream_calls.Exec(command), stream_calls.Run(command), stream_calls.Forward(80)),
            *(stream_calls.IsFolder("/"), stream_calls.ReadArchive("/"), stream_calls.WriteArchive("/")),
            stream_calls.BuildImage(format_build_tag("web", "0", name)),
        ]
        of_admins = [stream_calls.ExportVolume(f"{name}_data"), stream_calls.ImportVolume(f"{name}_data", "0" * 16)]
        assert {one.name for one in (*calls, *of_admins)} == stream_calls.CALLS.keys()
        assert [one for one in (*calls, *of_admins) if reaches_machine(one, name)] == calls * (name == "shop")
    build = stream_calls.BuildImage(format_build_tag("web", "0", "shop"), grants=("build.syntax",))
    assert reaches_machine(build, "shop")
    assert codec.decode(stream_calls.BuildImage, shop.cluster.streams[0][1].arguments).grants == ()
    for change in (
        {"tag": "postgres:17"},
        {"options": ("--network=host",)},
        {"options": ("--iidfile=/tmp/a",)},
        {"secrets": ("a,env=HOME",)},
    ):
        assert not reaches_machine(replace(build, **change), "shop")


def test_a_deployer_writes_no_unit_file_metadata_or_foreign_file(shop: Shop, both: Keys) -> None:
    key, units, files = both.add("ci", "deploy", "shop", "*-tls"), shop.cluster.units(), shop.files()
    text = {"desiredState": "launched", "options": [{"section": "Service", "name": "ExecStart", "value": "/bin/true"}]}
    settings = {"location": "/srv/shop", "environment": {"RESTIC_PASSWORD": "a"}}

    def file(name: str, content: object = "") -> dict[str, Any]:
        encoded = base64.b64encode(json.dumps(content).encode()).decode()
        return {"files": [{"name": name, "content": encoded, "mode": "0400", "versioned": False}]}

    for method, path, body in (
        ("PUT", "/units/shop-web@1.service", text),
        ("PUT", "/units/shop-web@9.service", {"desiredState": "launched"}),
        ("PATCH", "/machines", [{"op": "add", "path": f"/{'a' * 32}/metadata/role", "value": "yes"}]),
        ("PUT", "/applications/shop/files", file("shop/Backup", settings)),
        ("PUT", "/applications/shop/files", file("shop/any")),
        ("PUT", f"/applications/{OTHER}-tls/files", file(f"{OTHER}-tls/a.example.pem")),
        ("POST", "/operations", {"application": "shop", "kind": "restore", "token": "0" * 16}),
    ):
        assert both.send(key, method, path, body)[0] == 403, path
    assert (shop.cluster.units(), shop.files()) == (units, files)


def test_a_deployer_runs_no_image_that_another_application_has_built(shop: Shop, keys: Keys) -> None:
    key, pinned = keys.add("ci", "deploy", "shop"), format_kept_name("web", "c" * 32)

    def plan(holder: str, name: str, verb: str) -> int:
        pin = {"reference": "web", "pinned": pinned, "built_from": format_build_tag("web", "0", name)}
        deploy = {"deployment": {"name": name, "services": [{"name": f"{name}-web", "image": "web"}]}, "images": [pin]}
        return keys.send(
            holder, "POST", f"/applications/{name}/{verb}", {"base": [0, 0], "token": "a", "deploy": deploy}
        )[0]

    assert plan(keys.add("root", "admin"), OTHER, "releases") == 200
    assert plan(key, "shop", "plan") == 403
    shop.cluster.images[format_build_tag("web", "0", "shop")] = Image("sha256:1", content="c" * 64)
    shop.cluster.built["a"].add(format_build_tag("web", "0", "shop"))
    assert plan(key, "shop", "plan") == 200
