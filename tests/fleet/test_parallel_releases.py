# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A release neither fails for those of other applications, nor reads their records again."""

import asyncio
from collections import Counter

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_admission import make_request

from flotilla.common import codec
from flotilla.fleetd.leader import records
from flotilla.fleetd.releases.admission import ATTEMPTS, Admission
from flotilla.plan import network, planner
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


def test_releases_at_the_same_time_are_each_planned_once(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    names, plans, plan = [f"app{number}" for number in range(ATTEMPTS + 2)], Counter(), planner.plan_request

    def count(request, known):
        plans[known.state.application.name] += 1
        return plan(request, known)

    monkeypatch.setattr(planner, "plan_request", count)
    release_at_once(shop, names)
    assert plans == dict.fromkeys(names, 2)  # without the machines' reports, and with them


def test_services_that_are_planned_at_once_get_different_addresses(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(network, "SERVICE_NUMBERS", network.SERVICE_NUMBERS[:3])
    release_at_once(shop, ["a", "b", "c"])
    numbers = [service.number for one in shop.cluster.networks().values() for service in one.services]
    assert sorted(numbers) == [*network.SERVICE_NUMBERS]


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
