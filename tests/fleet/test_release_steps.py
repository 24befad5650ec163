# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of a release beside its units, which the cluster takes whatever becomes of the client."""

import argparse
import json
from contextlib import closing
from dataclasses import replace

import pytest
from access_keys import Keys
from shop import WEB, Shop
from support.own_certificates import own

from flotilla.cli.flotilla.context import Context
from flotilla.deploy.application import Application
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.errors import ReleaseFailedError
from flotilla.deploy.follow import Observer
from flotilla.deploy.sources import Sources
from flotilla.messages.machine_calls import (
    ListOutdatedUnits,
    ListResources,
    RemoveContainers,
    RemoveVolume,
    Resources,
    RestoreContainers,
    StopContainers,
)
from flotilla.messages.machine_requests import ForeignContainer
from flotilla.spec.request import Policy

DB = "db: {image: db, volumes: ['data:/data']}"


def leave_after_submission(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_arguments) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("flotilla.deploy.follow.until_ended", interrupt)


def write(shop: Shop, image: str, ours: dict) -> None:
    web = {"image": image, "deploy": {"replicas": 2}}
    (shop.folder / "compose.yaml").write_text(
        json.dumps({"name": "shop", "services": {"web": web}, "x-flotilla": ours})
    )


def test_a_certificate_is_replaced_once_its_release_is_up(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def read_served() -> str:
        return shop.cluster.run(shop.cluster.store.files.read(["shop-tls/shop.example.pem"]))[0].content.decode()

    def deploy(image: str, tls: dict):
        listen = [{"service": "web", "target": 80, "host": "shop.example", "tls": tls}]
        sources = Sources(
            "shop", services=[{"name": "web", "image": image}], proxies=[{"name": "front", "listen": listen}]
        )
        with closing(Context(argparse.Namespace(endpoint=f"unix://{shop.cluster.socket}"))) as context:
            return apply(Application(sources), context.cluster, Options(Policy(monitor=0)), Observer())

    first, second = own("shop.example"), own("shop.example")
    deploy("web:1", first)
    shop.cluster.fail("web:2")
    with pytest.raises(ReleaseFailedError):
        deploy("web:2", second)
    assert first["certificate"] in read_served()
    with monkeypatch.context() as patch:
        leave_after_submission(patch)
        with pytest.raises(KeyboardInterrupt):
            deploy("web:1", second)
    shop.cluster.until("deployed", "rolled-back", "deployed")
    assert second["certificate"] in read_served()
    assert shop.cluster.history().latest.summary("shop") == "update front (certificate)"
    assert not deploy("web:1", second).changed
    shop.ok("-p", "shop", "scale", "web=2")
    assert not shop.cluster.run(shop.cluster.store.state("shop")).release.certificates


def test_a_replica_is_restarted_for_its_environment_file(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    outdated, restarted, execute = set(), [], shop.cluster.execute

    async def play(machine: str, request):
        if request.what == "restart":
            restarted.append(request.unit)
            outdated.discard(request.unit)
        async for answer in execute(machine, request):
            yield answer

    def answer(letter: str, call, report, usual=shop.cluster._answer):
        is_asked = isinstance(call, ListOutdatedUnits)
        return report.with_result(ListOutdatedUnits, tuple(outdated)) if is_asked else usual(letter, call, report)

    monkeypatch.setattr(shop.cluster, "execute", play)
    monkeypatch.setattr(shop.cluster, "_answer", answer)
    write(shop, "web:1", {"web": {"environment_files": ["/etc/web.env"]}})
    shop.ok("up")
    outdated.update((WEB[1], "other.service"))
    assert shop.ok("up", "--dry-run").startswith("update  web  environment file\n")
    with monkeypatch.context() as patch:
        leave_after_submission(patch)
        assert shop("up")[0] == 130
    shop.cluster.until("deployed", "deployed")
    assert (restarted, "up to date" in shop.ok("up")) == ([WEB[1]], True)


def test_volumes_go_although_the_client_has_left(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.cluster.volumes["b"] = {"shop_data", "other"}
    shop.up(1, DB)
    leave_after_submission(monkeypatch)
    assert shop("down", "-v", "--yes")[0] == 130
    shop.cluster.until()
    assert shop.cluster.volumes["b"] == {"other"}


def fail_to_remove_volumes(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(letter: str, call, report, usual=shop.cluster._answer):
        return (
            replace(report, errors=("it is busy",)) if isinstance(call, RemoveVolume) else usual(letter, call, report)
        )

    shop.cluster.volumes["b"] = {"shop_data"}
    shop.up(1, DB)
    with monkeypatch.context() as patch:
        patch.setattr(shop.cluster, "_answer", refuse)
        assert "volumes are left: core-b: it is busy" in shop.refused("down", "-v", "--yes")


def test_an_application_stays_listed_until_its_volumes_are_gone(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    fail_to_remove_volumes(shop, monkeypatch)
    shop.ok("down", "-v", "--yes")
    assert (shop.cluster.states(), shop.cluster.volumes["b"]) == ([], set())


def test_no_rollback_repeats_a_removal_that_has_left_volumes(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    fail_to_remove_volumes(shop, monkeypatch)
    shop.up(1, DB)
    status, said = shop("rollback", "2")
    assert (shop.cluster.volumes["b"], shop.runs(1)) == ({"shop_data"}, True)
    assert (status, "release 2 was to remove shop" in said) == (1, True)


@pytest.mark.parametrize(("volume", "left"), [("", set()), ("{external: true, name: shop_data}", {"shop_data"})])
def test_down_takes_an_application_whose_first_release_was_rolled_back(shop: Shop, volume: str, left: set[str]) -> None:
    shop.cluster.volumes["b"] = {"shop_data"}
    shop.up(1, DB)
    shop.ok("down")
    file = shop.folder / "compose.yaml"
    file.write_text(file.read_text().replace("{data: }", f"{{data: {volume}}}"))
    shop.cluster.fail("web:1")
    assert "was rolled back" in shop.refused("up")
    shop.ok("down", "-v", "--yes")
    assert (shop.cluster.states(), shop.cluster.volumes["b"]) == ([], left)


def test_a_deployer_takes_no_volume_of_another_application_along(shop: Shop, keys: Keys) -> None:
    shop.cluster.volumes["b"] = {"shop_data"}
    shop.up(1, DB)
    shop.ok("down")
    request = {"base": [0, 0], "token": "t", "remove": True}
    request["remove_volumes"] = {shop.cluster.machines[1].id: ["shop_data"]}
    status, said = keys.send(keys.add("ci", "deploy", "blog"), "POST", "/applications/blog/releases", request)
    assert (status, "the volume shop_data" in said, shop.cluster.volumes["b"]) == (403, True, {"shop_data"})


@pytest.mark.parametrize("ending", ["deployed", "rolled-back", "followed"])
def test_the_cluster_ends_a_takeover_without_its_client(
    shop: Shop, monkeypatch: pytest.MonkeyPatch, ending: str
) -> None:
    calls, usual = [], shop.cluster._answer

    def answer(letter: str, call, report):
        if isinstance(call, StopContainers | RemoveContainers | RestoreContainers):
            calls.append(call)
        if isinstance(call, ListResources) and letter == "b":
            old = ForeignContainer("shop-db-1", (), "shop", "db", not calls, {"/data": "/opt/data"})
            if calls:
                shop.cluster.volumes["b"].add("shop_data")  # the copy
            return report.with_result(ListResources, Resources((), (*shop.cluster.volumes["b"],), containers=(old,)))
        return usual(letter, call, report)

    monkeypatch.setattr(shop.cluster, "_answer", answer)
    shop.write(1, DB, monitor=20)
    if ending == "rolled-back":
        shop.cluster.fail("web:1")
    with monkeypatch.context() as patch:
        leave_after_submission(patch)
        assert shop("up", "--adopt")[0] == 130
    if ending == "rolled-back":
        shop.cluster.until("rolled-back")
        assert shop.cluster.history().latest.message.endswith("containers on core-b run as before")
        assert (calls[1:], shop.cluster.volumes["b"]) == ([RestoreContainers(("shop-db-1",), ("shop-db-1",))], set())
        return
    if ending == "followed":  # the rollback of a later release brings nothing back
        shop.cluster.until("monitoring")
        shop.cluster.fail("web:2")
        shop.write(2, DB)
        shop.refused("up")
    shop.cluster.until("deployed", *(["rolled-back"] if ending == "followed" else []))
    assert (calls[1:], shop.cluster.volumes["b"]) == ([RemoveContainers(("shop-db-1",))], {"shop_data"})
