# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Bad input and broken repositories cost no row; and backups of all kinds of data, with real machines and restic."""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import DESCRIBED, IDLE, ODD_FILES, Shop
from support.wait import wait

NOTES = {"db": {**IDLE, "volumes": ["data:/data"]}}


def deploy(shop: Shop, server: Server, fails: bool = False, **keys: Any) -> str:
    shop.describe(NOTES, backup={**server.settings, **keys})
    return shop.up(fails=fails)


@contextlib.contextmanager
def untouched(shop: Shop) -> Iterator[None]:
    """Require that the block neither restarts the service nor changes any volume."""

    def look() -> object:
        return shop.sh("db", "cat /data/rows; cut -d' ' -f22 /proc/1/stat"), shop.lab.on_all("docker volume ls -q")

    before = look()
    yield
    assert look() == before


@contextlib.contextmanager
def missing(repository: Path) -> Iterator[None]:
    away = repository.rename(repository.with_name("away"))
    try:
        yield
    finally:
        away.rename(repository)


@contextlib.contextmanager
def full(repository: Path) -> Iterator[None]:
    """Puts the repository on a small file system that has no block free."""
    copy = shutil.copytree(repository, repository.with_name("copy"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "full", repository], check=True)
    try:
        shutil.copytree(copy, repository, dirs_exist_ok=True)
        (repository / "filler").write_bytes(bytes(shutil.disk_usage(repository).free))
        yield
    finally:
        subprocess.run(["umount", "--lazy", repository], check=True)
        shutil.rmtree(copy)


@pytest.fixture
def saved(shop: Shop, server: Server) -> Shop:
    """The row "first" is in a backup, and the row "second" is not."""
    deploy(shop, server)
    shop.sh("db", "echo first >/data/rows; head -c 1000000 /dev/urandom >/data/large")
    shop.flotilla("backup")
    shop.sh("db", "echo second >>/data/rows")
    return shop


@pytest.mark.parametrize("fault", [missing, full])
def test_a_repository_that_fails_stops_no_service_and_is_a_notice(
    saved: Shop, lab: Lab, server: Server, fault: Callable[[Path], contextlib.AbstractContextManager[None]]
) -> None:
    with untouched(saved), fault(server.folder / "shop"):
        assert "bring it back" in saved.flotilla("backup", fails=True)
        wait("a notice", 60, lambda: "the backup has failed" in lab.fleetctl("notices", check=False), pause=2)
    saved.flotilla("backup")
    assert not saved.volumes()["shop_data"]["error"]


def test_bad_input_changes_nothing(saved: Shop, server: Server) -> None:
    with untouched(saved):
        said = deploy(saved, server, fails=True, password="second-word")
        assert ("backup.password does not open" in said, "second-word" in said) == (True, False)
        assert "calendar event" in deploy(saved, server, fails=True, times="sometimes")
        listed = saved.follow(saved.flotilla("restore", "--yes", "--time=2020-01-01", fails=True), "backup ls")
        assert "no terminal" in saved.flotilla("restore", fails=True)
        assert "has no volume nothing" in saved.flotilla("restore", "--yes", "nothing", fails=True)
    saved.flotilla("restore", "--yes", f"--time={' '.join(listed.splitlines()[1].split()[:3])}")
    assert saved.sh("db", "cat /data/rows") == "first"


def test_a_damaged_repository_is_found_and_replaces_nothing(saved: Shop, server: Server) -> None:
    pack = max((server.folder / "shop/data").glob("*/*"), key=lambda one: one.stat().st_size)
    content = pack.read_bytes()
    pack.write_bytes(content[:5000] + bytes(10) + content[5010:])
    with untouched(saved):
        assert "Nothing was replaced" in saved.flotilla("restore", "--yes", fails=True)
        assert "give backup another target" in saved.flotilla("verify", fails=True)
    assert "everything" in saved.flotilla("volume", "ls")
    deploy(saved, server, target=f"{server.settings['target']}/other")
    wait("the new target", 30, lambda: "has got no backup yet" in saved.volumes()["shop_data"]["error"], pause=1)
    saved.follow(saved.flotilla("volume", "ls"), "backup")
    saved.flotilla("verify")
    assert [bool(saved.volumes()["shop_data"][key]) for key in ("backup_verified", "error")] == [True, False]


def test_it_is_restored_before_its_first_start_on_a_cluster_that_does_not_know_it(saved: Shop) -> None:
    saved.flotilla("down", "--volumes", "--yes")
    saved.flotilla("restore", "--yes")
    saved.up()
    assert saved.sh("db", "cat /data/rows") == "first"


def test_the_next_leader_starts_what_a_backup_has_stopped(shop: Shop, lab: Lab, server: Server) -> None:
    shop.describe({"db": {**NOTES["db"], "stop_signal": "SIGTERM", "stop_grace_period": "8s"}}, backup=server.settings)
    shop.up()
    with ThreadPoolExecutor() as pool:
        backup = pool.submit(shop.flotilla, "backup")
        wait("the stop", 90, lambda: not lab.active("shop-db@1.service"), pause=0.2)
        lab.on_all("systemctl restart fleet")
        assert "shop_data" in backup.result()
    assert lab.active("shop-db@1.service")


def test_backups_and_verifications_come_at_their_times(shop: Shop, server: Server) -> None:
    shop.describe(NOTES, backup={**server.settings, "times": "minutely", "stop": False}, verify={"times": "minutely"})
    shop.up()
    wait("a verified backup", 300, lambda: shop.volumes()["shop_data"]["backup_verified"], pause=10)
    deploy(shop, server)
    wait("no clone", 120, lambda: "shop-verify" not in shop.flotilla("ls"), pause=2)


def test_a_dump_that_fails_or_is_no_archive_makes_no_backup(shop: Shop, server: Server) -> None:
    def back_up(command: str, fails: bool = True) -> str:
        shop.describe(NOTES, backup=server.settings, db={"dump": {"/data/db": command}})
        shop.up()
        return shop.flotilla("backup", fails=fails)

    assert "no tar archive" in back_up("echo rows")
    shop.sh("db", "mkdir /data/db /tmp/db; echo torn >/data/db/old; echo whole >/tmp/db/new; echo beside >/data/file")
    assert "too late" in back_up("tar -C /tmp/db -c .; echo too late >&2; exit 3")
    assert json.loads(shop.flotilla("backup", "ls", "--format=json")) == []
    back_up("tar -C /tmp/db -c .", fails=False)
    shop.flotilla("restore", "--yes")
    assert shop.sh("db", "cat /data/db/* /data/file").split() == ["whole", "beside"]


@pytest.mark.parametrize("number", [0, 2], ids=["docker", "podman"])
def test_all_kinds_of_data_come_back(shop: Shop, lab: Lab, server: Server, number: int) -> None:
    lab.on(host := lab.hosts[number], "mkdir -p /srv/shop/bound /srv/shop/folder")
    bound = {"driver_opts": {"type": "none", "o": "bind", "device": "${FOLDER:-/srv/shop}/bound"}}
    services = {
        "db": {**IDLE, "volumes": ["data:/a", "more:/b", "/srv/shop/folder:/c", "./site:/d", "/e"]},
        "agent": {**IDLE, "volumes": ["state:/state"], "deploy": {"mode": "global"}},
    }
    ours = {"backup": server.settings, "db": {"constraints": {"machine_id": lab.machine_id(host)}}}
    file = {
        "services": services,
        "volumes": {"data": {"driver": "local"}, "more": bound, "state": {}},
        "x-flotilla": ours,
    }
    shop.write({"compose.yaml": json.dumps(file), "site/index": "page"})
    shop.up()
    # restic 0.14 fills holes
    shop.in_volume(host, ODD_FILES.replace("1G", "0"))
    before = shop.in_volume(host, DESCRIBED)
    for row in ("good", "bad"):
        shop.sh("db", f"for one in a b c d e; do echo {row} >/$one/file; done")
        lab.on_all(f'docker exec shop-agent sh -c "echo {row} $(hostname) >/state/file"')
        shop.flotilla("backup")
    assert [bool(one["last_backup"]) for one in shop.rows()] == [True] * 8
    backups = json.loads(shop.flotilla("backup", "ls", "--format=json"))
    for backup, row in zip(reversed(backups), ("bad", "good"), strict=True):
        shop.flotilla("restore", "--yes", f"--time={backup['time']}")
        assert shop.sh("db", "cat /[a-e]/file").split() == [row] * 5
        assert lab.on_all("docker exec shop-agent cat /state/file") == {one: f"{row} {one}\n" for one in lab.hosts}
    assert (lab.on(host, "cat /srv/shop/bound/file"), shop.in_volume(host, DESCRIBED)) == ("good\n", before)
    assert sum(bool(one["copy_of"]) for one in shop.rows()) == 2 * 8
    shop.flotilla("verify")
