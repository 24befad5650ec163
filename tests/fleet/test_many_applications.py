# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Work for one application that must not grow with the others. It is counted, and never timed."""

import json
from collections.abc import Callable

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.client import applications
from flotilla.common.unit import file
from flotilla.fleetd.protection.operations import Operations
from flotilla.fleetd.releases.store import ReleaseStore
from flotilla.messages.releases import ClusterState

BLOG = "services: {web: {image: 'web:1', volumes: ['data:/d']}}\nvolumes: {data: DATA}"


def deploy_blog(shop: Shop, volume: str = "") -> None:
    (shop.folder / "compose.yaml").write_text(f"name: blog\n{BLOG.replace('DATA', volume)}")
    shop.ok("up")


def spy(monkeypatch: pytest.MonkeyPatch, owner: object, name: str) -> list[tuple]:
    """Return a list that gets the arguments of each call of a function."""
    calls: list[tuple] = []
    function: Callable = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(arguments) or function(*arguments))
    return calls


def test_no_times_are_worked_out_for_an_application_without_copies(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    looks, due = spy(monkeypatch, Operations, "_begin_due"), spy(monkeypatch, Operations, "_list_due")
    shop.up(1)
    wait("the leader's look", SECONDS, lambda: looks, pause=0.05)
    assert shop.cluster.call(lambda: len(due)) == 0


def test_commands_get_only_the_number_of_other_units(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    deploy_blog(shop)
    answers = spy(monkeypatch, applications, "_decoded")
    shop.up(1)
    shop.ok("history")
    states = [answer for kind, answer in answers if kind is ClusterState]
    assert {unit["application"] for state in states for unit in state.get("units", ())} == {"shop"}
    assert {sum(one.get("omitted_units", 0) for one in state["machines"]) for state in states} == {1}


def test_down_still_learns_of_a_volume_that_another_application_uses(shop: Shop) -> None:
    shop.up(1, "db: {image: 'db:1', volumes: ['data:/d']}")
    wait("its use", SECONDS, lambda: shop.cluster.run(shop.cluster.store.state("shop")).volumes[0].used)
    deploy_blog(shop, "{external: true, name: shop_data}")
    shop.ok("-p", "shop", "down", "-v", "--yes")
    assert any("shop_data" in names for names in shop.cluster.volumes.values())


def test_lists_do_not_read_the_options_of_units_again(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.up(1)
    shop.ok("ls")
    hashes, needs = spy(monkeypatch, file, "unit_hash"), spy(monkeypatch, file, "requirements")
    assert "2/2" in shop.ok("ls")
    assert "running" in shop.ok("ps")
    assert hashes == needs == []


def test_status_goes_through_all_records_equally_often_for_one_application_and_for_two(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    passes, read = [], ReleaseStore.read_records

    class Counted(dict):
        def values(self):
            passes.append(1)
            return super().values()

    async def read_counted(store: ReleaseStore):
        records = await read(store)
        records.states, records.volumes = Counted(records.states), Counted(records.volumes)
        return records

    def count_passes(applications: int) -> int:
        passes.clear()
        assert len(json.JSONDecoder().raw_decode(shop("status", "--format=json")[1])[0]["applications"]) == applications
        return len(passes)

    monkeypatch.setattr(ReleaseStore, "read_records", read_counted)
    deploy_blog(shop)
    alone = count_passes(1)
    shop.up(1)
    assert count_passes(2) == alone > 0
