# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keys, grants, limits and the audit log, by the command and over TLS."""

import json
import socket
import ssl
import time
from contextlib import ExitStack, closing
from dataclasses import replace
from http.client import IncompleteRead
from typing import Any
from unittest.mock import AsyncMock

import pytest
from access_keys import Keys
from shop import WEB, Shop, send
from support.wait import wait

from flotilla.cli.fleetctl.main import main as fleetctl
from flotilla.common import protocol
from flotilla.etcd import EtcdError
from flotilla.fleetd.access import audit, store
from flotilla.messages.access import ACCEPTED, REFUSED, AuditEntry
from flotilla.messages.access_keys import make_key, read_key

SITE = "ports: ['8080:80']"


def read_audit(shop: Shop, *words: str) -> list[dict[str, Any]]:
    return list(json.loads(shop.ok("audit", "--format=json", *words)))


def test_one_command_gives_a_key_that_deploys_and_operates(
    shop: Shop, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LOGNAME", "mallory")
    shop.write(0)
    with keys.using(keys.add("ci", "deploy", "shop", more=("--grant=port=8080",))):
        shop.ok("secret", "set", "--generate", "WORD")
        for version in (1, 2):
            shop.up(version, "db: {image: 'db:1', volumes: ['data:/data'], environment: {A: $WORD}}", SITE)
        assert shop.runs(2)
        for words in ("rollback", "scale web=3", "restart web", "stop web", "start web", "ps", "ls", "volume ls"):
            shop.ok(*words.split())
        assert {one["author"] for one in json.loads(shop.ok("history", "--format=json"))} == {"ci"}
        assert "mallory" not in shop.ok("secret", "ls")
        shop.ok("down", "--volumes", "--yes")
    assert not any(shop.cluster.volumes.values())
    entries = read_audit(shop, "-p", "shop")
    assert {(one["who"], one["address"], one["result"]) for one in entries} == {("ci", "127.0.0.1", ACCEPTED)}
    assert {one["action"] for one in entries} >= {
        "secret",
        "up",
        "rollback",
        "scale",
        "restart",
        "stop",
        "start",
        "down",
    }
    assert "with the volumes shop_data" in next(one["detail"] for one in entries if one["action"] == "down")


def test_no_key_is_made_while_the_api_is_closed(shop: Shop) -> None:
    assert "set fleet_listen" in shop.refused("access", "add", "ci", "--role=view")
    assert "ci" not in shop.ok("access", "ls")


@pytest.mark.parametrize("dead", "abc")
def test_a_key_works_while_any_one_machine_is_dead(shop: Shop, keys: Keys, dead: str) -> None:
    key = keys.add("bob", "view")
    port = int(read_key(key).addresses["abc".index(dead)].rpartition(":")[2])
    shop.cluster.run(shop.cluster.sites[dead].stop())
    with keys.using(key):
        shop.ok("ls")
        with socket.create_server(("127.0.0.1", port)):  # takes connections, and never answers
            shop.ok("ls")


def test_a_key_that_is_not_valid_gets_a_sentence_and_changes_nothing(shop: Shop, keys: Keys) -> None:
    key, old = keys.add("ci", "deploy", "shop"), keys.add("old", "deploy", "shop")
    brief = keys.add("brief", "deploy", "shop", more=("--for=2s",))
    known = read_key(key)
    shop.ok("access", "rm", "old")
    wait("its end", 10, lambda: keys.send(brief, "GET", "/version")[0] == 401)
    shop.write(1)
    for text, words in (
        (brief, "'brief' has expired"),
        (old, "'old' was removed"),
        (make_key("ci", known.addresses, known.authority), "'ci' was removed or replaced, or is of another cluster"),
        (key[:-9], "'ci' is truncated"),
        (key[20:], "is no key and no file"),
    ):
        with keys.using(text):
            said = shop.refused("up")
        assert words in said
        assert "flotilla access add" in said
        assert key[-30:-10] not in said
    assert shop.cluster.units() == {}
    refusals = [one for one in read_audit(shop) if one["result"] == REFUSED]
    assert {(one["who"], one["action"]) for one in refusals} == {("unknown", "authenticate")}
    assert any("'old' was removed" in one["error"] for one in refusals)


def test_an_empty_key_is_named(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("FLEETCTL_ACCESS_KEY", "")
    monkeypatch.delenv("FLEETCTL_ENDPOINT", raising=False)
    assert fleetctl(["list-units"]) != 0
    assert "FLEETCTL_ACCESS_KEY is empty" in capsys.readouterr().err


def test_a_key_is_a_private_file_or_a_named_cluster(shop: Shop, keys: Keys, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(shop.folder))
    key = keys.add("bob", "view")
    (shop.folder / "bob.key").write_text(f"{key}\n")
    with keys.using("bob.key"):
        shop.ok("ls")
        assert fleetctl([f"--access-key={key}", "cluster", "add", "prod"]) == 0
    assert (shop.folder / "fleetctl/prod.conf").stat().st_mode & 0o077 == 0
    assert "role admin" in shop.refused("--cluster=prod", "access", "ls")
    assert key.rpartition(".")[2] not in shop.ok("access", "ls", "--format=json") + json.dumps(read_audit(shop))
    assert "digest" not in json.dumps(send(shop, "GET", "/access")[1])
    assert shop("--access-key=bob.key", "--endpoint=http://127.0.0.1:1", "ls")[0] == 2


@pytest.mark.parametrize("cause", ["removed", "expired", "unconfirmed"])
def test_an_open_stream_ends_with_its_key(shop: Shop, keys: Keys, monkeypatch: pytest.MonkeyPatch, cause: str) -> None:
    key, other = keys.add("bob", "view", more=("--for=4s",) * (cause == "expired")), keys.add("eve", "view")
    with closing(keys.connect(key)) as connection, closing(keys.connect(other)) as second:
        stream, staying = keys.open(connection, key, "GET", "/events"), keys.open(second, other, "GET", "/events")
        assert stream.readline() == staying.readline() == b"\n"
        if cause == "removed":
            shop.ok("access", "rm", "bob")
        elif cause == "unconfirmed":
            monkeypatch.setattr(store, "UNCONFIRMED_SECONDS", 0)
            monkeypatch.setattr(store.AccessStore, "read_with_revision", AsyncMock(side_effect=EtcdError("no leader")))
        begun = time.monotonic()
        with pytest.raises((ConnectionError, ssl.SSLError, IncompleteRead)):
            stream.read()
        assert time.monotonic() - begun < 14  # before the stream's first sign of life
        if cause != "unconfirmed":
            shop.up(1)
            assert b"shop" in b"".join(staying.readline() for _line in range(5))


def test_strangers_that_hold_connections_keep_nobody_out(shop: Shop, keys: Keys) -> None:
    key = keys.add("bob", "view")
    shop.cluster._runner._connections.most = 3  # type: ignore[attr-defined]
    with ExitStack() as stack:
        for _count in range(5):
            stack.enter_context(closing(keys.connect(key))).connect()
        assert keys.send(key, "GET", "/version")[0] == 200


def test_a_forbidden_key_is_named_with_the_command_that_grants_it(shop: Shop, keys: Keys) -> None:
    with keys.using(key := keys.add("ci", "deploy", "shop")):
        shop.write(1, web="devices: [/dev/dri], volumes: ['/srv/media:/media:ro']")
        said = shop.refused("up")
    assert "service shop-web: devices needs devices=/dev/dri" in said
    assert shop.cluster.units() == {}
    assert "all files there" in shop.ok(*said.rpartition("run: flotilla ")[2].split())
    with keys.using(key):
        shop.ok("up")
    (refusal,) = (one for one in read_audit(shop) if one["result"] == REFUSED)
    assert (refusal["who"], refusal["application"], refusal["action"]) == ("ci", "shop", "up")


def test_an_application_keeps_its_ports_and_gets_no_others(shop: Shop, keys: Keys) -> None:
    shop.up(1, web=SITE)
    with keys.using(keys.add("ci", "deploy", "shop")):
        shop.up(2, web=SITE)
        shop.write(3, web="ports: ['8081:80']")
        assert "port=8081" in shop.refused("up")
    assert shop.routes() == [(8080, "shop-web")]


def test_what_an_administrator_has_deployed_gives_a_deployer_nothing(shop: Shop, keys: Keys) -> None:
    shop.up(1, web="privileged: true")
    with keys.using(key := keys.add("ci", "deploy", "shop")):
        shop.write(2)
        for words in ("up", "exec web id", "run web id", "cp web:/etc/hostname -", "scale web=3", "secret set A=b"):
            assert "privileged" in shop.refused(*words.split())
    assert not shop.cluster.streams
    shop.ok("up")
    with keys.using(key):
        assert "privileged" in shop.refused("rollback")
    assert shop.runs(2)


def test_a_volume_without_a_record_belongs_to_the_application_that_it_was_made_for(shop: Shop, keys: Keys) -> None:
    shop.cluster.volumes["a"] = {"shop_data", "shop_old"}
    shop.cluster.owners = {"shop_data": "shop_x", "shop_old": "shop"}
    shop.write(1, "db: {image: 'db:1', volumes: ['data:/data']}")
    with keys.using(keys.add("ci", "deploy", "shop")):
        assert "volume=shop_data" in shop.refused("up")
        shop.refused("volume", "rm", "--yes", "shop_data")
        shop.ok("volume", "rm", "--yes", "shop_old")
        shop.cluster.owners["shop_data"] = "shop"
        shop.ok("up")
    assert shop.cluster.volumes["a"] == {"shop_data"}


def test_a_clone_needs_a_grant_that_names_its_source(shop: Shop, keys: Keys) -> None:
    shop.ok("-p", "shop", "secret", "set", "--generate", "WORD")
    shop.up(1, web="environment: {A: $WORD}")
    shop.ok("-p", "staging", "secret", "set", "--generate", "WORD")
    shop.ok("-p", "staging", "up")
    with keys.using(key := keys.add("previews", "deploy", "pr-*", more=("--grant=clone=staging",))):
        shop.ok("-p", "pr-1", "up", "--clone=staging")
        assert "clone=shop" in shop.refused("-p", "pr-2", "up", "--clone=shop")
        deploy = {"deployment": {"name": "pr-2", "services": [{"name": "pr-2-web", "image": "web:1"}]}}
        request = {"base": [0, 0], "token": "a", "deploy": {**deploy, "clone": {"source": "shop"}}}
        status, said = keys.send(key, "POST", "/applications/pr-2/releases", request)
        assert (status, "clone=shop" in said) == (403, True)
        assert "staging" not in shop.ok("ls").partition("CLONE OF")[0]
        shop.ok("-p", "pr-1", "down", "--yes")
    assert not [name for name in shop.files() if name.startswith("pr-2/")]


def test_limits_are_shared_and_hold_for_scaling_and_new_applications(shop: Shop) -> None:
    shop.ok("access", "limit", "sh*", "memory=1g", "cpus=1", "replicas=4", "applications=1")
    shop.up(1, "db: {image: 'db:1', mem_limit: 512m}")
    assert (shop.spec().config.mem_limit, shop.spec().config.cpus) == (256 * 2**20, 0.33)
    assert shop.spec("shop-db@1.service").config.mem_limit == 512 * 2**20
    assert "limited to memory=1 GiB" in shop.refused("scale", "web=3")
    assert [one["action"] for one in read_audit(shop) if one["result"] == REFUSED] == ["scale"]
    assert "limited to applications=1" in shop.refused("-p", "shed", "up")
    shop.write(1, "db: {image: 'db:1', scale: 3}")
    assert "limited to replicas=4" in shop.refused("up")
    shop.write(1, web="mem_limit: 600m")
    assert "limited to memory=1 GiB" in shop.refused("up")
    shop.ok("access", "limit", "sh*", "memory=0")
    shop.ok("up")


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("add ci --role=deploy", 2, "needs --app"),
        ("add ci --role=admin --app=shop", 1, "whole cluster"),
        ("add c/i --role=view", 1, "letters"),
        ("add ci --role=view --for=soon", 2, "duration"),
        ("grant shop privilegd", 1, "is no grant"),
        ("grant shop ports=80", 1, "is no grant"),
        ("grant shop port=http", 1, "names no port"),
        ("grant shop host=a --remove", 1, "has no grant"),
        ("limit shop memory=much", 2, "memory is 'much'"),
        ("limit sh/op cpus=1", 1, "names no application"),
        ("rm nobody", 1, "no key nobody"),
    ],
)
def test_bad_input_changes_nothing(shop: Shop, keys: Keys, words: str, status: int, said: str) -> None:
    result = shop("access", *words.split())
    assert (result[0], said in result[1]) == (status, True), result
    assert send(shop, "GET", "/access")[1] == {}


def test_a_list_that_has_changed_meanwhile_is_not_overwritten(shop: Shop, keys: Keys) -> None:
    keys.add("bob", "view")
    assert send(shop, "PUT", "/access", {"keys": []}, protocol.OURS)[0] == 409


def test_the_history_names_the_user_whom_the_kernel_knows(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_USER", "mallory")
    shop.up(1)
    known, _space, claimed = shop.cluster.history().latest.author.partition(" ")
    assert not known.startswith("mallory")
    assert claimed == f"(mallory@{socket.gethostname()})"


def test_a_stream_is_recorded_with_its_program_and_without_its_arguments(shop: Shop, keys: Keys) -> None:
    shop.up(1)
    with keys.using(keys.add("ci", "deploy", "shop")):
        shop("exec", "web", "psql", "--password=canary")
        shop.refused("-p", "other", "exec", "web")
    assert shop.cluster.streams[0][1].unit in WEB
    streams = [
        (one["application"], one["detail"], one["result"]) for one in read_audit(shop) if one["action"] == "exec"
    ]
    assert streams == [("shop", "web psql", ACCEPTED), ("other", "web sh", REFUSED)]


def test_only_files_that_change_are_recorded_and_not_the_record_of_a_git_job(shop: Shop) -> None:
    for name, more in (("a/one", {}), ("a/one", {}), ("a/two", {"dryRun": True}), ("deploy-shop-state/record", {})):
        assert send(shop, "PUT", "/files", {"name": name, "content": "YQ==", "versioned": False, **more})[0] == 200
    assert [(one["action"], one["detail"]) for one in read_audit(shop)] == [("store file", 'file="a/one"')]


def test_nobody_pushes_out_the_entries_of_others(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(audit, "KEPT", {REFUSED: 5, ACCEPTED: 10})
    monkeypatch.setattr(audit, "TRIM_EVERY", 1)
    log = audit.Audit(shop.cluster.store.etcd, shop.cluster.store.keys)

    def add(count: int, who: str, result: str) -> None:
        for _number in range(count):
            shop.cluster.call(lambda: log.add(replace(AuditEntry(time.time(), who, "exec"), result=result), who))
        wait("the writer's end", 30, lambda: log._task is not None and log._task.done(), pause=0.02)

    add(2, "alice", ACCEPTED)
    for result in (REFUSED, ACCEPTED) * 3:
        add(9, "mallory", result)
    kept = [(one.who, one.result) for one in shop.cluster.run(log.read())]
    assert {one: kept.count(one) for one in kept} == {
        ("alice", ACCEPTED): 2,
        ("mallory", ACCEPTED): 8,
        ("mallory", REFUSED): 5,
    }
