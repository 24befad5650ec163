# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Clones of an earlier backup, and of data that were set aside; machines only pretend to copy."""

import json
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from support.wait import wait

from flotilla.fleetd.data.volume_store import record_volumes
from flotilla.messages.data_calls import StageVolumes
from flotilla.messages.machine_calls import FetchImages
from flotilla.messages.volumes import Volume

BACKUP = {"target": "sftp:b:/b", "password": "word", "times": "*-02-29"}
CLONE, ASIDE = ("up", "-p", "look", "--clone=shop"), "aside-20270101T100000"


@pytest.fixture
def staged(shop, monkeypatch):
    """The plans that machines were asked to stage, each after its machine's letter."""
    plans, pretend = [], shop.cluster._pretend

    def answer(letter, call):
        plans.extend([(letter, call.plan)] if isinstance(call, StageVolumes) else [])
        return pretend(letter, call)

    monkeypatch.setattr(shop.cluster, "_pretend", answer)
    return plans


def deploy(shop, db=None, **ours):
    services = {"db": {"image": "db", "volumes": ["data:/data", "more:/more"], **(db or {})}}
    file = {"name": "shop", "services": services, "volumes": {"data": None, "more": None}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))
    shop.cluster.volumes["a"] = {"shop_data", "shop_more"}
    shop.ok("up")


def test_a_clone_begins_with_the_backup_of_a_time_and_never_passes_for_another(shop, staged):
    shop.ok("-p", "shop", "secret", "set", "DB_PASSWORD=of today")
    deploy(shop, {"environment": {"PASSWORD": "${DB_PASSWORD}"}}, backup=BACKUP)
    wait("the first backup", SECONDS, lambda: shop.cluster.backups, pause=0.05)
    shop.cluster.backups[:0] = [replace(shop.cluster.backups[0], time=time) for time in (1000.5, 2000.5)]
    assert "the oldest is of 1970-01-01 00:16:40 UTC" in shop.refused(*CLONE, "--time=@999")
    said = shop.ok(*CLONE, "--time=@1999")
    assert "from the backup of 1970-01-01 00:16:40 UTC" in said
    assert "give its earlier value to 'flotilla -p look secret set DB_PASSWORD'" in said
    assert [(plan.origin, plan.time, len(plan.volumes)) for _letter, plan in staged] == [("backup", 1000.5, 2)]
    for same in ([], ["--time=@1999"]):
        assert "keeps the data that it has" in shop.ok(*CLONE, *same)
    assert "first run 'flotilla -p look down'" in shop.refused(*CLONE, "--time=@2000")
    assert len(staged) == 1


def test_machines_are_asked_to_keep_only_those_images_of_a_clone_that_its_source_lacks(shop, monkeypatch):
    services = {"db": {"image": "db"}, "web": {"image": "web:1"}}
    (shop.folder / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))
    shop.ok("up")
    services["web"]["image"] = "web:2"
    (shop.folder / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))
    fetched, pretend = set(), shop.cluster._answer

    def answer(letter, call, report):
        fetched.update(fetch.name for fetch in (call.images if isinstance(call, FetchImages) else ()))
        return pretend(letter, call, report)

    monkeypatch.setattr(shop.cluster, "_answer", answer)
    shop.ok(*CLONE)
    assert [name.partition(":")[0] for name in fetched] == ["web"]


def test_a_clone_begins_with_what_was_set_aside_but_only_of_its_source(shop, staged):
    deploy(shop)
    names = {"shop_data": "shop", "shop_more": "shop", "bank_data": "bank"}
    copies = [
        Volume(f"{name}.{ASIDE}", "b" * 32, owner, used=True, copy_of=name, label=ASIDE)
        for name, owner in names.items()
    ]
    shop.cluster.volumes["b"] = {copy.name for copy in copies}
    shop.cluster.run(record_volumes(shop.cluster.api.etcd, shop.cluster.api.keys, copies))
    for name in (f"bank_data.{ASIDE}", "shop_data"):
        assert f"shop has no copy called {name}" in shop.refused(*CLONE, f"--from={name}")
    assert "is of one moment" in shop.refused(*CLONE, f"--from=shop_data.{ASIDE}", "--time=1h")
    assert "has no backups" in shop.refused(*CLONE, "--from=backup")
    assert f"from shop_data.{ASIDE}, shop_more.{ASIDE}" in shop.ok(*CLONE, f"--from=shop_data.{ASIDE}")
    ((letter, plan),) = staged
    assert (letter, plan.origin) == ("b", "volume")
    assert {one.volume.name: one.source.name for one in plan.volumes} == {
        "look_data": f"shop_data.{ASIDE}",
        "look_more": f"shop_more.{ASIDE}",
    }
