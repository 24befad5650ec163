# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the death of a machine would cost, as status, plans and drain --dry-run show it."""

import json

from access_keys import Keys
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.status import list_costs
from shop import Shop
from test_standby import runs_on, second, write  # noqa: F401

from flotilla.fleetd.releases import what_if

# ruff: noqa: F811
DB = "db: {image: db, volumes: ['data:/data']}"
ON_EACH = "name: shop\nservices: {web: {image: web, deploy: {replicas: %d, placement: {max_replicas_per_node: 1}}}}"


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
    assert list_costs({"stdout": text})[::2] == ["Not every machine may die: not core-a.", "core-b: nothing is lost"]

    assert "all that runs would go on running" in shop.ok("drain", "--dry-run", "core-a")
    assert "db of shop would wait" in shop.refused("drain", "--dry-run", "--keep-volumes", "core-a")
    assert (runs_on(shop), "drained" in shop.ok("status")) == ("a", False)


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
    first, *others = what_if.predict_deaths(records)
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
