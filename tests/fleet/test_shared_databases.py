# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Replicas do not begin to share a volume whose files are those of a database, whatever its description says."""

import json
from pathlib import Path

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.messages.machine_calls import FindDatabases
from flotilla.messages.machine_requests import MachineRequest
from flotilla.node import machine_request
from flotilla.node.databases.signatures import find_databases

POSTGRES = ("18/docker/PG_VERSION", "18/docker/global/pg_control")
UPLOADS = ("2027/01/cat.jpg", "dump.rdb", "PG_VERSION", "app.sqlite")


def fill(folder: Path, paths) -> Path:
    for path in paths:
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).touch()
    return folder


@pytest.mark.parametrize(
    ("paths", "found"),
    [
        (POSTGRES, {"18/docker": "PostgreSQL"}),
        (("ibdata1", "mysql/user.frm"), {".": "MySQL"}),
        (("dump.rdb",), {".": "Redis"}),
        (("queue/appendonlydir/1.aof", "queue/dump.rdb"), {"queue": "Redis"}),
        (UPLOADS, {}),
        (("a/b/c/d/dump.rdb",), {}),
    ],
)
def test_a_machine_finds_databases_by_their_files(tmp_path: Path, paths, found) -> None:
    top, missing = str(fill(tmp_path, paths)), str(tmp_path / "missing")
    report = machine_request.answer(None, MachineRequest.of(FindDatabases((top, missing))), {})
    assert report.get(FindDatabases) == {top: found}


def test_a_link_is_not_followed(tmp_path: Path) -> None:
    (fill(tmp_path / "volume", UPLOADS) / "link").symlink_to(fill(tmp_path / "other", POSTGRES))
    assert find_databases(tmp_path / "volume") == {}


def write(shop: Shop, services: dict, **ours: dict) -> None:
    store = {"image": "store", "volumes": ["data:/data"], **services.get("store", {})}
    file = {"name": "shop", "services": {**services, "store": store}, "volumes": {"data": {}}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))


def deploy_with(shop: Shop, monkeypatch: pytest.MonkeyPatch, paths, **services: dict) -> None:
    """Deploy one replica whose volume, on machine a, has these files."""
    folder, answer = fill(shop.folder / "volume", paths), shop.cluster._answer

    def look(letter, call, report):
        if isinstance(call, FindDatabases) and letter == "a":
            return report.with_result(FindDatabases, dict.fromkeys(call.names, find_databases(folder)))
        return answer(letter, call, report)

    monkeypatch.setattr(shop.cluster, "_answer", look)
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop, services)
    shop.ok("up")


def test_a_database_that_only_its_files_show_gets_no_second_replica(shop: Shop, monkeypatch) -> None:
    deploy_with(shop, monkeypatch, POSTGRES)
    write(shop, {"store": {"scale": 2}})
    for words in (["scale", "store=2"], ["up"]):
        assert "is a database, as it has the files of PostgreSQL in /data/18/docker" in shop.refused(*words)
    write(shop, {"store": {"scale": 2}}, store={"concurrent_volumes": ["data"]})
    shop.ok("up")


def test_replicas_share_uploads(shop: Shop, monkeypatch) -> None:
    deploy_with(shop, monkeypatch, UPLOADS)
    shop.ok("scale", "store=2")


@pytest.mark.parametrize(
    "db",
    [
        {"volumes": ["/srv/data:/db"], "expose": [5432]},
        {"volumes": ["/srv/data/18:/db"]},
    ],
)
def test_the_database_of_another_service_in_the_volume_does_not_count(shop: Shop, monkeypatch, db) -> None:
    deploy_with(shop, monkeypatch, POSTGRES, store={"volumes": ["/srv/data:/data"]}, db={"image": "db", **db})
    shop.ok("scale", "store=2")


def test_a_volume_whose_machine_is_away_is_not_taken_for_uploads(shop: Shop, monkeypatch) -> None:
    deploy_with(shop, monkeypatch, POSTGRES)
    wait("its use", SECONDS, lambda: shop.cluster.run(shop.cluster.store.state("shop")).volumes[0].used)
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the loss", SECONDS, lambda: "machine away" in shop.ok("volume", "ls"), pause=0.1)
    assert "has not told whether a database is in it" in shop.refused("scale", "store=2")
