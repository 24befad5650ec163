# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetd validates, plans and stores releases, whatever a client sends."""

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest
from release_cluster import SECONDS
from shop import Shop, send
from support.wait import wait

from flotilla.common import codec
from flotilla.common.protocol import OURS
from flotilla.fleetd.releases.admission import Admission
from flotilla.messages.machine_requests import MachineReport, MachineRequest
from flotilla.plan.errors import PlanError
from flotilla.spec.request import ReleaseRequest


def make_request(name: str, listen: Sequence[Any] = (), **service: Any) -> dict[str, Any]:
    web = {"name": f"{name}-web", "image": "web:1", "announce": [80], **service}
    proxies = [{"name": f"{name}-front", "listen": [{"service": web["name"], **one} for one in listen]}]
    deployment = {"name": name, "services": [web], "proxies": proxies if listen else []}
    return {"base": [0, 0], "token": name, "policy": {"monitor": 0}, "deploy": {"deployment": deployment}}


def test_a_description_becomes_one_release_and_a_plan_stores_nothing(shop: Shop) -> None:
    request = make_request("shop", secret_environment={"PASSWORD": "correct horse"})
    status, plan = send(shop, "POST", "/applications/shop/plan", request, OURS)
    assert (status, plan["changes"]) == (200, [{"service": "shop-web", "action": "create"}])
    assert "horse" not in str(plan)
    assert (shop.cluster.states(), shop.cluster.run(shop.cluster.store.files.names())) == ([], [])
    assert [send(shop, "POST", "/applications/shop/releases", request, OURS)[0] for _time in range(2)] == [200, 200]
    shop.cluster.until("deployed")
    assert shop.cluster.running() == {"shop-web@1.service": "web:1"}
    assert send(shop, "POST", "/applications/shop/releases", {**request, "token": "stale"}, OURS)[0] == 409
    # a client that has not seen this release would take "no changes" for "it is up"
    plans = [
        send(shop, "POST", "/applications/shop/plan", {**request, "base": base}, OURS) for base in ([0, 0], [1, 1])
    ]
    assert [status for status, _answer in plans] == [409, 200]


def test_what_no_client_of_ours_would_send_is_refused(shop: Shop) -> None:
    good = make_request("shop")
    pinned = {**good["deploy"], "images": [{"reference": "web:1", "pinned": "two words"}]}
    for request, status, words in (
        (make_request("shop", replicas=-1), 422, "service shop-web: replicas is -1"),
        (make_request("shop", replicas="2"), 400, "replicas has the wrong type"),
        (make_request("shop", restart="sometimes"), 422, 'restart is "sometimes"'),
        (make_request("shop", [{"mode": "ftp"}]), 422, 'listen.mode is "ftp"'),
        (make_request("shop", pinned_image="other"), 422, "pinned_image is set by the cluster"),
        (make_request("blog"), 422, "the description is of blog"),
        ({**good, "deploy": pinned}, 422, "'two words' is not the name of an image"),
        ({**good, "remove": True}, 422, "exactly one"),
        ({**good, "token": ""}, 422, "token is empty"),
        ({**good, "policy": {"timeout": -1}}, 422, "timeout is -1"),
        ({**good, "deploy": None, "scale": {"shop-web": 2}}, 422, "shop has no services"),
        ({**good, "release": {"units": []}}, 426, "release"),
        ([], 400, "wrong type"),
    ):
        code, answer = send(shop, "POST", "/applications/shop/releases", request, OURS)
        assert (code, words in answer["error"]["message"]) == (status, True), answer
    for name in ("blog/password", "shop/shop-web-spec@0123456789abcdef"):
        files = [{"name": name, "content": "", "mode": "0400", "versioned": False}]
        assert send(shop, "PUT", "/applications/shop/files", {"files": files}, OURS)[0] == 400
    assert (shop.cluster.states(), shop.cluster.run(shop.cluster.store.files.names())) == ([], [])


def test_of_two_applications_that_are_planned_at_once_one_gets_what_both_want(shop: Shop) -> None:
    async def race(names: Sequence[str], wanted: dict[str, Any]) -> list[Any]:
        both_have_read = asyncio.Barrier(2)

        async def ask(_request: MachineRequest) -> list[MachineReport]:
            if len(asked) < 2:
                asked.append(_request)
                await both_have_read.wait()
            return []

        asked: list[MachineRequest] = []
        requests = {name: make_request(name, **wanted.get("keys", {})) for name in names}
        for request in requests.values():
            request["deploy"]["deployment"]["services"][0] |= wanted.get("service", {})
        releases = (
            Admission(shop.cluster.store, ask).release(name, codec.decode(ReleaseRequest, request))
            for name, request in requests.items()
        )
        return await asyncio.gather(*releases, return_exceptions=True)

    cases = {
        "has a service one already": {"service": {"name": "one"}},
        "port 53 of the machines": {"service": {"ports": ["53:53/udp"]}},
        "the volume shared": {"service": {"volumes": ["shared:/data"]}},
        "the host name a.example": {"keys": {"listen": [{"host": "a.example"}]}},
        "": {},
    }
    for number, (words, wanted) in enumerate(cases.items()):
        names = f"a{number}", f"b{number}"
        errors = [one for one in shop.cluster.run(race(names, wanted)) if isinstance(one, Exception)]
        assert [isinstance(one, PlanError) and words in str(one) for one in errors] == [True] * bool(words), errors
        assert sum(len(shop.cluster.states(name)) for name in names) == 2 - len(errors)


def test_an_application_keeps_what_its_rollback_would_need(shop: Shop) -> None:
    shop.up(1, web="ports: ['8080:80']")
    shop.up(2, web="ports: ['8081:80']", monitor=600)
    (shop.folder / "blog.yaml").write_text("name: blog\nservices: {site: {image: 'site:1', ports: ['8080:80']}}")
    said = shop.refused("up", "-f", "blog.yaml")
    assert "blog.yaml: services.site.ports: port 8080" in said
    assert "shop keeps it at least until its release has ended" in said
    shop.ok("down")
    shop.ok("up", "-f", "blog.yaml")


@pytest.mark.parametrize("name", ["shop-web@3.service", "shop-web@1.service"], ids=["added", "stopped"])
def test_a_replica_that_fleetctl_writes_has_the_claims_of_its_service(shop: Shop, name: str) -> None:
    shop.up(1, web="volumes: ['data:/data']")
    options = send(shop, "GET", "/units/shop-web@.service")[1]["options"]
    assert send(shop, "PUT", f"/units/{name}", {"desiredState": "loaded", "options": options})[0] < 300
    assert shop.cluster.run(shop.cluster.api.unit_view(name)).unit.claims.volumes == ("shop_data",)


def test_up_gives_a_unit_its_claims_back(shop: Shop) -> None:
    name, logs = "shop-logs.service", "logs: {image: 'logs:1', deploy: {mode: global}}"
    shop.up(1, logs)
    options = send(shop, "GET", f"/units/{name}")[1]["options"]
    send(shop, "DELETE", f"/units/{name}")
    wait("its end", SECONDS, lambda: name not in shop.cluster.running())
    send(shop, "PUT", f"/units/{name}", {"desiredState": "launched", "options": options})
    shop.ok("up")
    assert shop.cluster.run(shop.cluster.api.unit_view(name)).unit.claims.image == "logs:1"
