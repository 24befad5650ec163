# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A release neither fails for those of other applications, nor reads their records again."""

import asyncio
from collections import Counter

import pytest
from release_cluster import SECONDS
from shop import Shop, send
from support.wait import wait
from test_admission import make_request

from flotilla.common import codec
from flotilla.fleetd.leader import records
from flotilla.fleetd.releases.admission import ATTEMPTS, Admission
from flotilla.fleetd.releases.store import ReleaseStore
from flotilla.plan import network
from flotilla.plan.errors import PlanError
from flotilla.spec.request import ReleaseRequest
from flotilla.store import files


def release_at_once(shop: Shop, names: list[str]) -> None:
    """Have all be planned before the first one is stored."""

    async def race() -> None:
        all_have_read, asked = asyncio.Barrier(len(names)), []

        async def ask(request):
            asked.append(request)
            if len(asked) <= len(names):
                await all_have_read.wait()
            return []

        admission = Admission(shop.cluster.store, ask)
        await asyncio.gather(
            *(admission.release(one, codec.decode(ReleaseRequest, make_request(one))) for one in names)
        )

    shop.cluster.run(race())
    wait("their ends", SECONDS, lambda: all(shop.cluster.states(name) == ["deployed"] for name in names))


def test_releases_at_the_same_time_each_need_one_attempt(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    names, attempts, attempt = [f"app{number}" for number in range(ATTEMPTS + 2)], Counter(), Admission._try_release

    def count(admission, request, *more):
        attempts[request.token] += 1
        return attempt(admission, request, *more)

    monkeypatch.setattr(Admission, "_try_release", count)
    release_at_once(shop, names)
    assert attempts == dict.fromkeys(names, 1)


def test_services_that_are_planned_at_once_get_different_addresses(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(network, "SERVICE_NUMBERS", network.SERVICE_NUMBERS[:3])
    release_at_once(shop, ["a", "b", "c"])
    numbers = [service.number for one in shop.cluster.networks().values() for service in one.services]
    assert sorted(numbers) == [*network.SERVICE_NUMBERS]


def overtake(shop: Shop, slow: dict, quick: dict) -> None:
    """Have one request deployed while the machines are asked about another one."""
    requests = [codec.decode(ReleaseRequest, one) for one in (slow, quick)]
    names = [one.deploy.deployment.name for one in requests]

    async def answer(_request):
        return []

    async def answer_late(_request):
        await Admission(shop.cluster.store, answer).release(names[1], requests[1])
        await shop.cluster.store.wait(names[1], lambda history: not history.active, SECONDS)
        return []

    shop.cluster.run(Admission(shop.cluster.store, answer_late).release(names[0], requests[0]))


def test_a_release_leads_around_no_guard_that_has_come_since_its_plan(shop: Shop) -> None:
    guarded = make_request("admin", [{"port": 8080, "mode": "tcp", "allow": ["192.0.2.0/24"]}])
    around = make_request("blog", [{"port": 8081, "mode": "tcp", "service": "admin-web"}])
    with pytest.raises(PlanError, match="proxy blog-front leaves it open"):
        overtake(shop, around, guarded)
    assert (shop.cluster.states("admin"), shop.cluster.states("blog")) == (["deployed"], [])


def test_a_release_decodes_nothing_of_another_application(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    release_at_once(shop, ["other"])
    decoded, decode, references = [], records._decode, files.references
    monkeypatch.setattr(records, "_decode", lambda *words: decoded.append(words[-1].key) or decode(*words))
    monkeypatch.setattr(files, "references", lambda text: decoded.append(text) or references(text))
    for version in (1, 2):  # any machine may lead, and each reads all once
        shop.up(version)
    decoded.clear()
    shop.up(3)
    assert any("shop" in text for text in decoded)
    assert [text for text in decoded if "other-web" in text or text.endswith("/other")] == []


def test_a_release_that_keeps_names_and_routes_does_not_write_them(shop: Shop) -> None:
    store = shop.cluster.store
    shop.up(1)
    before = shop.cluster.run(store.etcd.get(store.keys.network("shop")))
    shop.up(2)
    assert shop.cluster.run(store.etcd.get(store.keys.network("shop"))) == before is not None


def test_the_overview_reads_a_release_once(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def list_ports() -> list[int]:
        (application,) = send(shop, "GET", "/overview?addresses=1")[1]["applications"]
        return [address["port"] for address in application["addresses"]]

    for port in (8080, 8081):
        shop.up(1, web=f"ports: ['{port}:80']")
        assert list_ports() == [port]
    shop.ok("down", "-v", "--yes")
    for port in (8082, 8083):  # under the same number
        shop.up(1, web=f"ports: ['{port}:80']")
    assert list_ports() == [8083]
    monkeypatch.delattr(ReleaseStore, "release")
    assert list_ports() == [8083]
