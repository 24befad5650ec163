# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How commands refuse and accept losses, and what outlives ``down``."""

import io
import json
import sys
from dataclasses import replace

import pytest
from shop import Shop, send
from support.wait import wait

from flotilla.common import protocol
from flotilla.fleetd.releases import history
from flotilla.messages.releases import DEPLOYED, ROLLED_BACK, Application, ReleaseStatus
from flotilla.store.files import File

DB = "db: {image: db, volumes: ['data:/data']}"
WORKER = "worker: {image: 'worker:%d', profiles: [jobs], ports: ['8080:80']}"
CERTIFICATE = "shop-tls/shop.example.pem"


def list_history(shop: Shop) -> list[tuple[int, bool]]:
    return [(one["number"], one["current"]) for one in json.loads(shop.ok("history", "--format=json"))]


def list_keys(shop: Shop) -> list[str]:
    store = shop.cluster.store
    kvs = shop.cluster.run(store.etcd.prefix(store.keys.prefix, keys_only=True)).kvs
    return [kv.key for kv in kvs if store.keys.split(kv.key)[0] in ("removed", "release", "file", "application")]


def test_a_loss_is_accepted_by_its_name_or_at_a_terminal(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.up(1, web="ports: ['8080:80']")
    shop.up(1, web="ports: ['127.0.0.1:8080:80']")
    assert "accept the loss guard:8080" in shop.refused("rollback", "--yes")
    assert "is not the name of a loss" in shop.refused("rollback", "--accept-loss=8080")
    assert "lose    guard:8080" in shop.ok("rollback", "--accept-loss=guard:8080")
    shop.ok("up")
    shop.write(1, web="ports: ['8080:80']")
    for answer, status in (("\n", 1), ("y\n", 0)):
        terminal = io.StringIO(answer)
        monkeypatch.setattr(terminal, "isatty", lambda: True, raising=False)
        monkeypatch.setattr(sys, "stdin", terminal)
        assert "accept the loss" in shop.refused("up", "--dry-run")
        ended, said = shop("up")
        assert (ended, "Accept the loss of guard:8080? [y/N]" in said) == (status, True)


def test_fleetd_refuses_what_a_request_has_not_accepted(shop: Shop) -> None:
    shop.up(1)
    request = {"base": [1, 1], "token": "t", "remove": True, "remove_history": True}
    status, answer = send(shop, "POST", "/applications/shop/releases", request, protocol.OURS)
    assert (status, "accept the loss history:shop" in str(answer), shop.runs(1)) == (422, True, True)


def test_services_whose_profile_is_off_stay_as_they_run(shop: Shop) -> None:
    shop.write(1, f"{WORKER % 1}, cache: {{image: cache}}")
    shop.ok("up", "--profile=jobs")
    shop.write(2, f"{WORKER % 2}, mail: {{image: mail, profiles: [jobs], ports: ['25:25']}}")
    shop.ok("up")
    assert sorted(shop.cluster.running().values()) == ["web:2", "web:2", "worker:1"]
    assert (shop.routes(), shop.starts("shop-worker@1.service")) == ([(8080, "shop-worker")], 1)
    assert "up to date" in shop.ok("up")
    shop.ok("up", "--remove-orphans")
    assert (sorted(shop.cluster.running().values()), shop.routes()) == (["web:2", "web:2"], [])


def test_a_file_is_missed_after_a_deployment_of_one_service_and_not_once_it_is_merged(shop: Shop) -> None:
    shop.write(1)
    (shop.folder / "more.yaml").write_text("services: {worker: {image: worker}}")
    shop.ok("up", "-f", "compose.yaml", "-f", "more.yaml")
    shop.write(2)
    shop.ok("up", "web")
    assert "as this deployment lacks more.yaml" in shop.refused("up")
    shop.up(2, "worker: {image: worker}")
    shop.up(2)
    assert len(shop.cluster.running()) == 2


def test_history_and_certificates_outlive_down_until_its_volumes_go(shop: Shop) -> None:
    shop.cluster.volumes["b"] = {"shop_data"}
    shop.up(1, DB)
    wait("the volume's record", 30, lambda: shop.cluster.run(shop.cluster.store.state("shop")).volumes[0].used)
    shop.cluster.run(shop.cluster.store.files.put(File(CERTIFICATE, b"pem"), versioned=False))
    shop.ok("down")
    assert (list_history(shop), "shop" in shop.ok("ls")) == ([(1, False), (2, False)], False)
    file = shop.folder / "compose.yaml"
    file.write_text(file.read_text().replace("'data:", "'rows:").replace("{data:", "{rows:"))
    assert "accept the loss data:shop_data" in shop.refused("up")
    shop.up(2, DB)
    shop.ok("rollback")
    assert (shop.runs(1), list_history(shop)[-1], CERTIFICATE in shop.files()) == (True, (4, True), True)
    shop.ok("down")
    assert "The history of shop is removed" in shop.refused("down", "-v")
    shop.ok("down", "-v", "--yes")
    assert (list_keys(shop), shop.cluster.volumes["b"]) == ([], set())


def test_a_removed_application_owns_no_port_and_only_the_newest_are_kept(shop, monkeypatch) -> None:
    monkeypatch.setattr(history, "REMOVED_KEPT", 1)
    shop.write(1, web="ports: ['8080:80']")
    for name in ("first", "second"):
        shop.ok("up", "-p", name)
        shop.ok("down", "-p", name)
    wait("the older one to go", 30, lambda: not any("first" in key for key in list_keys(shop)))
    assert "down" in shop.ok("history", "-p", "second")


def test_a_history_expires_and_failures_after_down_do_not_push_the_last_good_release_out() -> None:
    left = Application("shop", (ReleaseStatus(1, DEPLOYED), ReleaseStatus(2, DEPLOYED, ended=9, has_removed=True)))
    assert [history.list_expired([left], history.REMOVED_SECONDS + more) for more in (9, 10)] == [[], [left]]
    for _try in range(12):
        left = history.with_new_release(left, ReleaseStatus(changes=("any",)))
        left = history.with_status(left, replace(left.latest, state=ROLLED_BACK))
    assert (left.last_run.number, left.current) == (1, None)
