# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the death of a machine would cost, as status, plans and drain --dry-run show it."""

import asyncio
import json
import re
import threading
from dataclasses import replace

import pytest
from access_keys import Keys
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.status import list_costs
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_commit_logs import database  # noqa: F401
from test_flotilla import builds  # noqa: F401
from test_standby import runs_on, second, write  # noqa: F401
from test_viewer import as_viewer

from flotilla.common.unit.records import BUILT
from flotilla.etcd import op_put
from flotilla.fleetd.releases import forecasts, what_if
from flotilla.fleetd.releases.simulation import Simulation
from flotilla.messages.commit_logs import Survey
from flotilla.messages.machine_requests import Image
from flotilla.store.model import encode_record

# ruff: noqa: F811
DB = "db: {image: db, volumes: ['data:/data']}"
ON_EACH = "name: shop\nservices: {web: {image: web, deploy: {replicas: %d, placement: {max_replicas_per_node: 1}}}}"


@pytest.fixture(autouse=True)
def _three_members(request) -> None:
    if "shop" in request.fixturenames:
        request.getfixturevalue("shop").count_members(3)


def test_nothing_is_promised_before_the_members_of_etcd_are_counted(shop: Shop) -> None:
    shop.count_members(0)
    assert "may die is not known: the leader has not counted the members of etcd" in shop.ok("status")
    assert json.loads(shop.ok("status", "--format=json"))["what_if"]["may_die"] is False


def test_a_forecast_is_computed_again_only_after_a_change(shop: Shop, monkeypatch) -> None:
    predict, calls = what_if.predict_deaths, []
    monkeypatch.setattr(what_if, "predict_deaths", lambda *given: calls.append(1) or predict(*given))
    assert ("Any one machine may die" in shop.ok("status"), "Any one" in shop.ok("status"), calls) == (True, True, [1])
    shop.count_members(2)
    assert "Not every machine may die" in shop.ok("status")


def test_a_synchronous_log_keeps_commits_and_stalls_them_without_its_receiver(shop: Shop, database) -> None:
    database.deploy()
    database.await_promise()
    said, host = shop("status")[1], database.status().standby.host
    assert "Any one machine may die, at the cost of a failover." in said
    assert f"would fail over, and lose no commit (standby on {host}) in shop_data, and changes since" in said
    assert f"If {host} dies: commits in shop_data would stall for some seconds\n" in said
    shop.count_members(2)
    assert f"If {host} dies: commits in shop_data would stall until etcd is back\n" in shop("status")[1]


def test_a_database_without_a_log_goes_back_and_one_that_does_not_save_further(shop: Shop, database) -> None:
    database.found = Survey(notes=("MySQL in shop_data goes back to that copy",))
    database.deploy()
    wait("its verdict", SECONDS, lambda: database.status().standby.verdict.is_proved, pause=0.2)
    said = shop("status")[1]
    assert "db of shop would fail over, and lose changes since 2" in said
    assert ("no commit" in said, "stall" in said) == (False, False)

    records = shop.cluster.run(shop.cluster.store.read_records())
    for key, snapshot in records.snapshots.items():
        records.snapshots[key] = replace(snapshot, unsaved={"shop_more": "Redis does not save"})
    (text,) = next(what_if.predict_deaths(records, {})).list_sentences()
    assert re.search(", and changes since its database's last save.* in shop_more", text)


def test_replicas_that_start_elsewhere_cost_nothing_and_data_make_a_service_wait(shop: Shop) -> None:
    shop.up(1)
    assert "Any one machine may die, at no cost.\n" in shop.ok("status")
    shop.cluster.volumes["a"] = {"shop_data"}
    assert "after this release" not in shop.up(1, DB)
    said = shop.ok("status")
    assert "Not every machine may die: not core-a.\n" in said
    assert "If core-a dies: db of shop would wait for the machine, and without its disk lose everything\n" in said
    assert "If core-b or core-c dies: nothing is lost\n" in said
    assert json.loads(text := shop.ok("status", "--format=json"))["what_if"]["may_die"] is False
    assert list_costs({"stdout": text})[::2] == [
        "Not every machine may die: not core-a.",
        "  If core-b or core-c dies: nothing is lost",
    ]

    assert "all that runs would go on running" in shop.ok("drain", "--dry-run", "core-b")
    assert (
        shop.ok("drain", "--dry-run", "core-a") == "With core-a drained, db of shop would pause while its data move\n"
    )
    assert "db of shop would wait" in shop.refused("drain", "--dry-run", "--keep-volumes", "core-a")
    assert (runs_on(shop), "drained" in shop.ok("status")) == ("a", False)


def test_data_that_only_an_image_declares_count_too(shop: Shop) -> None:
    shop.cluster.images["db"] = Image("sha256:db", volumes=("/data",))
    shop.cluster.volumes["a"] = {"shop_db_data"}
    shop.up(1, "db: {image: db}")
    assert "db of shop would wait for the machine, and without its disk lose everything\n" in shop.ok("status")


def test_a_standby_costs_its_interval_and_a_plan_tells_of_its_removal(shop: Shop, second: str) -> None:
    said = shop("status")[1]
    assert "Any one machine may die, at the cost of a failover." in said
    assert "If core-a dies: db of shop would fail over, and lose changes since" in said
    write(shop, "{}")
    said = shop.ok("up", "--dry-run", "--accept-loss=protection:standby")
    assert "after this release, if core-a dies, db of shop would wait for the machine" in said


def test_without_a_quorum_nothing_starts_elsewhere(shop: Shop, second: str) -> None:
    records = shop.cluster.run(shop.cluster.store.read_records())
    records.etcd_members = {f"https://{records.presence['a' * 32].ip}:2379": True}
    first, *others = what_if.predict_deaths(records, {})
    assert ("no quorum" in first.no_quorum, [cost.effect for cost in first.costs]) == (True, ["waits"])
    assert [loss.is_bearable for loss in (first, *others)] == [False, True, True]


def test_a_plan_tells_once_of_a_lack_of_room_which_a_deployer_sees_only_of_its_own(shop: Shop, keys: Keys) -> None:
    (shop.folder / "compose.yaml").write_text(ON_EACH % 2)
    assert "after this release" not in shop.ok("up")
    warning = "after this release, if core-a or core-b or core-c dies, web of shop (1 of 3 replicas) would find no room"
    (shop.folder / "compose.yaml").write_text(ON_EACH % 3)
    assert warning in shop.ok("up")
    (shop.folder / "compose.yaml").write_text((ON_EACH % 3).replace("}}}}", "}}}, more: {image: more}}"))
    assert "after this release" not in shop.ok("up")
    assert "would find no room" in shop.refused("drain", "--dry-run", "core-b")
    with keys.using(keys.add("other", "deploy", "wiki")):
        said = shop.ok("status", "--format=json")
        assert ("shop" in said, json.loads(said)["what_if"]["may_die"]) == (False, True)
    with keys.using(keys.add("own", "deploy", "shop")):
        assert "web of shop (1 of 3 replicas) would find no room\n" in shop.ok("status")


def test_a_viewer_gets_the_forecast_without_the_words_of_the_scheduler(shop: Shop) -> None:
    (shop.folder / "compose.yaml").write_text(ON_EACH % 3)
    shop.ok("up")
    cost = "web of shop (1 of 3 replicas) would find no room"
    assert f"If core-a dies: {cost} (none of 2" in shop.ok("status")
    with as_viewer():
        assert f"If core-a dies: {cost}\n" in shop.ok("status")
        assert f"With core-b drained, {cost}\n" in shop.refused("drain", "--dry-run", "core-b")


def test_a_route_that_one_machine_serves_is_lost_with_it(shop: Shop) -> None:
    api = shop.cluster.api
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.metadata("c" * 32, "edge"), "yes")]))
    shop.up(1, web="ports: ['80:80']")
    assert "Any one machine may die, at no cost." in shop.ok("status")
    network = shop.cluster.networks()["shop"]  # as service_proxies with metadata leaves it
    network = replace(network, routes=tuple(replace(one, metadata=("edge=yes",)) for one in network.routes))
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.network("shop"), encode_record(network))]))
    assert "If core-c dies: no machine would serve the routes of shop at port 80\n" in shop.ok("status")
    cost = "only drained machines would serve the routes of shop at port 80"
    assert cost in shop.refused("drain", "--dry-run", "core-c")
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.metadata("b" * 32, "edge"), "yes")]))
    assert "Any one machine may die, at no cost." in shop.ok("status")
    shop.ok("drain", "--dry-run", "core-c")
    assert cost in shop.refused("drain", "--dry-run", "core-b", "core-c")
    shop.ok("drain", "core-b")
    assert cost in shop.refused("drain", "--dry-run", "core-c")


def test_dependants_are_named_and_data_count_also_without_their_service(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    shop.up(1, DB, web="depends_on: [db]")
    assert "and without its disk lose everything; it is needed by web\n" in shop.ok("status")
    shop.ok("down", "--yes")
    assert "If core-a dies: the unused volume shop_data would be away, and without its" in shop.ok("status")


def test_a_job_waits_with_its_data(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop, "{schedule: daily}")
    assert "after this release" not in shop.ok("up")
    assert "If core-a dies: db of shop would wait for the machine, and without its disk" in shop.ok("status")


@pytest.mark.usefixtures("builds")
def test_a_built_image_that_one_machine_has_leaves_no_room_elsewhere(shop: Shop) -> None:
    shop.up(1, "api: {build: .}")
    wait("its copies", SECONDS, lambda: "at no cost" in shop.ok("status"))
    records = shop.cluster.run(shop.cluster.store.read_records())
    holder = records.targets["shop-api@1.service"].machine
    for key in [key for key in records.metadata if key[0] != holder and key[1].startswith(BUILT)]:
        del records.metadata[key]
    assert [(one.service, one.effect) for one in what_if.Forecast(records).predict_death(holder).costs] == [
        ("api", "no room")
    ]


def test_a_forecast_that_fails_is_not_known_and_fails_neither_up_nor_status(shop: Shop, monkeypatch) -> None:
    monkeypatch.setattr(Simulation, "_settle", lambda *_given: 1 / 0)
    assert "would cost after this release is not known" in shop.up(1)
    assert "Whether any one machine may die is not known" in (said := shop.ok("status"))
    assert ("nothing is lost" in said, "core-b" in said) == (False, True)
    assert json.loads(text := shop.ok("status", "--format=json"))["what_if"]["may_die"] is False
    assert len(list_costs({"stdout": text})) == 1
    assert "not known" in shop.refused("drain", "--dry-run", "core-a")


async def test_slow_forecasts_have_one_thread_and_nobody_waits_for_their_end(monkeypatch) -> None:
    forecaster, end, begun = forecasts.Forecaster(), threading.Event(), []
    with monkeypatch.context() as patch:
        patch.setattr(forecasts, "SECONDS", 0.05)
        for _request in range(3):
            with pytest.raises(forecasts.ForecastError, match="within"):
                await forecaster.compute(lambda: (begun.append(1), end.wait(10)))
    end.set()
    assert await asyncio.gather(forecaster.compute(lambda: [1]), forecaster.compute(lambda: [2])) == [[1], [2]]
    assert begun == [1]


async def test_a_forecast_that_nobody_waits_for_gives_up_its_turn(monkeypatch) -> None:
    forecaster, end = forecasts.Forecaster(), threading.Event()
    monkeypatch.setattr(forecasts, "SECONDS", 0.05)
    with pytest.raises(forecasts.ForecastError, match="within"):
        await forecaster.compute(lambda: (end.wait(0.01) for _machine in range(1000)), "same")
    monkeypatch.setattr(forecasts, "SECONDS", 3)
    assert await forecaster.compute(lambda: [1], "same") == [1]
