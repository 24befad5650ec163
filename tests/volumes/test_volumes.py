# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Volumes on three hosts, of which the third has podman: edits, moves under writes, drains, losses and takeovers."""

import json
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import DESCRIBED, IDLE, LEDGER, ODD_FILES, Shop, gap, writing
from support.wait import wait

CURRENT_VOLUMES = "docker volume ls --quiet | sed /^old-/d"


@pytest.mark.core
def test_a_database_moves_under_writes_through_docker_and_podman(shop: Shop, lab: Lab) -> None:
    shop.deploy({"db": LEDGER})
    first = shop.host()
    second = lab.others(first)[-1]  # one of the two has podman
    shop.in_volume(first, ODD_FILES)
    before = shop.in_volume(first, DESCRIBED)
    for target in (second, first):
        with writing(lab) as times:
            assert f"is on {target}, after a pause" in shop.flotilla("volume", "move", "data", target)
        print(f"a move to {target}: no answer for {gap(times):.1f} s")
        assert shop.in_volume(target, DESCRIBED) == before
        left = {host: "shop_data\n" * (host == target) for host in lab.hosts}
        wait("no other copy in use", 60, lambda left=left: lab.on_all(CURRENT_VOLUMES) == left)  # type: ignore[misc]
    wait("the old copies", 60, lambda: len(shop.records()) == 3)
    old = {one["machine"]: name for name, one in shop.volumes().items() if one["kept_until"]}
    assert {host: shop.in_volume(host, DESCRIBED, name) for host, name in old.items()} == {
        first: before,
        second: before,
    }
    assert set(lab.on_all("pgrep -c rsync || :").values()) == {"0\n"}
    assert "up to date" in shop.up()


def test_edits_keep_data_or_are_refused(shop: Shop, lab: Lab) -> None:
    """The cases V1, V3 and V4."""
    shop.write({"image/Dockerfile": "FROM flotilla/busybox:1\nVOLUME /var/lib/rows\n"})
    mounts = {"named": "data:/d", "relative": "./site:/d", "absolute": "/srv/shop:/d", "anonymous": "/d"}
    services: dict[str, Any] = {name: {**IDLE, "volumes": [mount]} for name, mount in mounts.items()}
    services["image"] = {**IDLE, "image": "rows:1", "build": "image"}
    shop.deploy(services)
    for name in mounts:
        shop.sh(name, f"mkdir /d/inner; echo {name} >/d/inner/id")
    shop.sh("image", "echo kept >/var/lib/rows/id")
    shop.flotilla("restart", "image")
    assert shop.sh("image", "cat /var/lib/rows/id") == "kept"

    renamed = {f"{name}2" if name in mounts else name: one for name, one in services.items()}
    assert "leave its data in shop_anonymous_d" in shop.deploy(renamed, fails=True)
    renamed["anonymous"] = renamed.pop("anonymous2")
    renamed["inner"] = {**IDLE, "volumes": ["./site/inner:/d"]}
    renamed["reader"] = {**IDLE, "volumes": ["./site:/d:ro"]}
    shop.flotilla("volume", "move", "/srv/shop", lab.others(shop.host("/srv/shop"))[-1])
    shop.deploy(renamed)
    for name in ("named", "relative", "absolute"):
        assert shop.sh(f"{name}2", "cat /d/inner/id") == name
    shop.sh("inner", "echo more >>/d/id")
    shop.flotilla("volume", "move", "shop_site", lab.others(shop.host("shop_site"))[-1])
    assert shop.sh("reader", "cat /d/inner/id").split() == shop.sh("inner", "cat /d/id").split() == ["relative", "more"]

    # a link that a container makes leads no other one out of the volume
    shop.sh("relative2", "mv /d/inner /d/was; ln -s /etc /d/inner")
    assert "no link is followed" in shop.flotilla("restart", "inner", fails=True) + shop.flotilla("logs", "inner")


def test_a_move_that_is_refused_or_cut_loses_nothing(shop: Shop, lab: Lab) -> None:
    reader = {**IDLE, "volumes": ["data:/data:ro", "/srv/shop/files:/files"]}
    shop.deploy({"db": LEDGER, "reader": reader})
    first = shop.host()
    other, target = lab.others(first)
    started = "docker inspect --format '{{.State.Status}} {{.State.StartedAt}}' shop-db-1"
    before = lab.on(first, started)

    def fail_to_move(host: str) -> str:
        return shop.flotilla("volume", "move", "data", host, fails=True)

    lab.on(other, "docker volume create shop_data")
    shop.in_volume(other, "echo theirs >file")
    assert "nothing is copied over them" in fail_to_move(other)
    assert shop.in_volume(other, "ls") == "file\n"
    lab.on(other, "docker volume rm shop_data")

    lab.on(target, "mkdir /srv/shop; mount -t tmpfs -o size=10m small /srv/shop")
    try:
        assert "has 10 MiB free, and needs" in fail_to_move(target)
        wait("no part of the copy", 60, lambda: not lab.on(target, "ls /srv/shop; docker volume ls --quiet"))
    finally:
        lab.on(target, "umount /srv/shop")
    assert lab.on(first, started) == before, "the service was stopped for a move that could not work"

    shop.in_volume(first, "head -c 300000000 /dev/urandom >large")
    with writing(lab):
        with ThreadPoolExecutor() as pool:
            said = pool.submit(fail_to_move, target)
            lab.on(target, "timeout 60 sh -c 'until pgrep rsync; do sleep 0.1; done'")
            lab.kill(target)
        assert "stays on" in said.result()
        assert "was lost" in shop.flotilla("volume", "ls")
        lab.revive()
        wait("no part of the copy", 90, lambda: not lab.on(target, "docker volume ls --quiet"))
    assert shop.host() == first


def test_a_drain_moves_volumes(shop: Shop, lab: Lab) -> None:
    shop.deploy({"db": LEDGER, "reader": {**IDLE, "volumes": ["data:/data:ro", "more:/more"]}})
    first = shop.host()
    with writing(lab):
        lab.play("drain.yml", drain_hosts=first)
    assert shop.host() == shop.host("shop_more") != first
    assert lab.active("shop-reader@1.service") == [shop.host()]


def test_nothing_starts_without_its_data_until_a_person_says_so(shop: Shop, lab: Lab, tmp_path: Path) -> None:
    shop.deploy({"db": {**IDLE, "volumes": ["data:/d"]}})
    shop.sh("db", "echo rows >/d/file; chown 70:70 /d/file")
    first = shop.host()
    assert "writes to shop_data" in shop.flotilla("volume", "cp", "data:", "saved")
    assert os.stat(tmp_path / "saved/file").st_uid == 70
    wait("its marker", 60, lambda: shop.in_volume(first, "cat ../flotilla.json"))
    shop.flotilla("stop")
    lab.on(first, "docker rm shop-db-1; docker volume rm shop_data")
    said = shop.flotilla("start", fails=True)
    assert "has had data on this machine, and is gone" in said
    assert "is gone" in lab.on(first, "fleetctl restart shop-db@1.service 2>&1 || :")
    assert not lab.on(first, "docker volume ls --quiet")
    shop.follow(shop.follow(said, "restore", fails=True), "volume cp", "--yes")
    assert shop.sh("db", "stat -c %u /d/file; cat /d/file").split() == ["70", "rows"]
    shop.sh("db", "echo newer >/d/file")
    assert "is set aside" in shop.flotilla("volume", "cp", "./saved", "shop_data:", fails=True), "it asks"
    shop.flotilla("volume", "cp", "--yes", "./saved", "shop_data:")
    assert (shop.sh("db", "cat /d/file"), shop.in_volume(first, "cat file", *shop.list_aside())) == ("rows", "newer\n")

    lab.kill(first)
    wait("the loss", 60, lambda: not shop.records()["shop_data"]["present"])
    wait("the reason", 60, lambda: "sticks to machine" in shop.flotilla("ps"))
    said = shop.deploy({"renamed": {**IDLE, "volumes": ["data:/d"]}}, fails=True)
    assert "is not present" in said
    shop.follow(said, "volume rm", "--yes")
    wait("a new beginning", 60, lambda: lab.active("shop-db@1.service"))
    assert shop.host() != first
    lab.revive()
    assert [one["machine"] for one in shop.rows() if one["kind"] == "unmanaged"] == [first], "nothing is forgotten"
    shop.flotilla("restore", "--yes", "--from=shop_data")
    assert (shop.host(), shop.sh("db", "cat /d/file")) == (first, "rows")


def test_a_volume_that_is_removed_after_a_crash_is_not_made_anew(shop: Shop, lab: Lab) -> None:
    shop.deploy({"db": {**IDLE, "volumes": ["data:/d"]}})
    for host in lab.hosts[1:]:  # docker and podman
        shop.sh("db", "echo rows >/d/file")
        shop.flotilla("volume", "move", "data", host)
        lab.on(
            host,
            "docker rm -f shop-db-1; timeout 20 sh -c 'until docker volume rm shop_data; do sleep 0.2; done'",
        )
        wait("the refusal", 60, lambda: "has had data on this machine, and is gone" in shop.flotilla("ps"))
        assert not lab.on(host, CURRENT_VOLUMES)
        shop.flotilla("volume", "rm", "--yes", "data")
        wait("a new beginning", 90, lambda: lab.active("shop-db@1.service"))


def test_an_application_of_docker_compose_is_taken_over(shop: Shop, lab: Lab) -> None:
    """The case V2. The containers have the labels and mounts that docker compose gives them."""
    host, labels = lab.hosts[1], "--label=com.docker.compose.project=shop --label=com.docker.compose.service=db"
    mounts = "--volume=/opt/shop/rows:/rows --volume=shop_data:/named --volume=/anonymous --publish=8071:80"
    fill = "for name in rows named anonymous; do echo $name >/$name/id; done; chown 70 /rows; exec sleep 1000"
    lab.on(
        host, f"docker run -d --stop-signal=KILL --name shop-db-1 {labels} {mounts} flotilla/busybox:1 sh -c '{fill}'"
    )
    shop.write({"rows/page": b"\xff\xfe an old copy"})
    web = "httpd -f -p 80 -h /rows"
    db = {**IDLE, "command": web, "volumes": ["./rows:/rows", "data:/named", "/anonymous"], "ports": ["8071:80"]}
    assert "--adopt" in shop.deploy({"db": db}, fails=True)
    assert "/opt/shop/rows is copied to the volume shop_rows" in shop.deploy({"db": db}, "--adopt", "--dry-run")
    hostname = lab.on(host, "docker exec shop-db-1 hostname").strip()
    shop.deploy({"db": db}, "--adopt")
    assert shop.sh("db", "hostname").strip() == hostname
    assert shop.sh("db", "cat /rows/id /named/id /anonymous/id; stat -c %u /rows").split() == [
        *("rows", "named", "anonymous", "70")
    ]
    assert {one["machine"] for one in shop.volumes().values()} == {host}
    assert lab.on(host, "cat /opt/shop/rows/id; docker ps --all --quiet | wc -l").split() == ["rows", "1"]
    assert "up to date" in shop.up("--adopt")


def test_a_takeover_that_fails_brings_the_containers_back(shop: Shop, lab: Lab) -> None:
    host, labels = lab.hosts[1], "--label=com.docker.compose.project=shop --label=com.docker.compose.service=db"
    run = "sh -c 'echo row >>/rows/id; exec sleep 1000'"
    lab.on(
        host,
        f"docker run -d --stop-signal=KILL --name shop-db-1 {labels} -v /opt/shop/rows:/rows flotilla/busybox:1 {run}",
    )
    try:
        db = {**IDLE, "command": "false", "restart": "no", "volumes": ["./rows:/rows"]}
        assert "run as before" in shop.deploy({"db": db}, "--adopt", fails=True)
        assert lab.on(host, "docker exec shop-db-1 cat /rows/id; docker volume ls --quiet").split() == ["row", "row"]
    finally:
        lab.on(host, "docker rm --force shop-db-1")


def test_modules_fill_move_and_restore_a_volume_whose_backups_go_on(shop: Shop, lab: Lab, server: Server) -> None:
    _other, target, first = lab.hosts
    lab.on(first, "mkdir -p /opt/shop/old; echo brought >/opt/shop/old/file")
    assert shop.count_changes("volume", name="shop_data", machine=first, copy_of="/opt/shop/old") == [1, 1, 0]
    shop.describe({"db": {**IDLE, "volumes": ["data:/d"]}}, backup=server.settings)
    shop.up()
    shop.await_first_backup()
    assert (shop.host(), shop.sh("db", "cat /d/file")) == (first, "brought")
    assert shop.count_changes("volume", name="shop_data", machine=target) == [1, 1, 0]
    tasks = [
        {"flotilla.cluster.volume_info": {"application": "shop"}, "register": "shop"},
        {
            "ansible.builtin.assert": {
                "that": [f"shop.volumes[0].machine == '{target}'", "shop.volumes[0].last_backup != ''"]
            }
        },
    ]
    shop.write({"play.yml": json.dumps([{"hosts": lab.hosts[0], "gather_facts": False, "tasks": tasks}])})
    lab.play(shop.folder / "play.yml")

    shop.flotilla("stop")
    link = lab.on(target, "docker volume inspect --format '{{.Mountpoint}}' shop_data").strip()
    lab.on(target, f"test -L {link} && rm -r $(readlink {link}) {link} && mkdir {link}")  # the move has kept it pooled
    lab.on(target, "docker rm shop-db-1; docker volume rm shop_data")
    said = shop.flotilla("start", fails=True)
    assert "is gone" in shop.flotilla("backup", fails=True), "no empty backup becomes the newest"
    shop.follow(said, "restore", "--yes")
    assert shop.sh("db", "cat /d/file") == "brought"

    lab.kill(shop.host())
    wait("the loss of the machine", 60, lambda: not shop.records()["shop_data"]["present"])
    assert shop.count_changes("restore", application="shop") == [1, 1, 0]
    assert shop.sh("db", "cat /d/file") == "brought"
    lab.revive()
    shop.await_aside()
