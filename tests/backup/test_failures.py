# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Bad input and broken repositories cost no row; and backups of all kinds of data, with real machines and restic."""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.backup_server import Server
from support.lab import Lab
from support.shop_with_data import DESCRIBED, IDLE, ODD_FILES, Shop

from flotilla.node.restic import CACHE
from flotilla.store.keys import Keys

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


def test_a_repository_that_is_gone_full_or_damaged_costs_no_row(saved: Shop, server: Server) -> None:
    repository = server.folder / "shop"
    with untouched(saved):
        for fault in (missing, full):
            with fault(repository):
                assert "bring it back" in saved.flotilla("backup", fails=True)
        said = deploy(saved, server, fails=True, password="second-word")
        assert ("backup.password does not open" in said, "second-word" in said) == (True, False)
        assert "calendar event" in deploy(saved, server, fails=True, times="sometimes")

        pack = max((repository / "data").glob("*/*"), key=lambda one: one.stat().st_size)
        content = pack.read_bytes()
        pack.write_bytes(content[:5000] + bytes(10) + content[5010:])
        assert "Nothing was replaced" in saved.flotilla("restore", "--yes", fails=True)
        assert "give backup another target" in saved.flotilla("verify", fails=True)
    assert not saved.records()["shop_data"]["last_backup"]
    saved.flotilla("secret", "set", "DB_PASSWORD=first-login", "API_KEY=first-key")
    db = {**NOTES["db"], "environment": {"PASSWORD": "${DB_PASSWORD}", "KEY": "${API_KEY}"}}
    client = {**IDLE, "environment": {"PASSWORD": "${DB_PASSWORD}"}, "depends_on": ["db"]}
    saved.describe(
        {"db": db, "client": client}, backup={**server.settings, "target": f"{server.settings['target']}/other"}
    )
    saved.up()
    saved.flotilla("backup")
    look = "cat /data/rows; echo $PASSWORD $KEY"

    saved.flotilla("secret", "set", "DB_PASSWORD=second-login", "API_KEY=second-key")
    assert "DB_PASSWORD goes back" in saved.flotilla("restore", "--yes")
    assert saved.sh("db", look).split() == ["first", "second", "first-login", "second-key"]

    saved.flotilla("down", "--volumes", "--yes")
    saved.flotilla("secret", "rm", "--yes", "DB_PASSWORD", "API_KEY")
    saved.lab.etcdctl(f"del {Keys().cluster}")  # it is a new cluster now
    assert "of another cluster" in saved.flotilla("restore", "--yes")
    saved.up()
    assert saved.sh("db", look).split() == ["first", "second", "first-login", "first-key"]
    assert not any("first-login" in text for text in saved.lab.on_all("journalctl --output=cat").values())
    saved.flotilla("down", "--volumes", "--yes")
    saved.flotilla("secret", "rm", "--yes", "DB_PASSWORD", "API_KEY")


def test_a_dump_and_the_files_beside_it_outlast_a_record_that_cannot_be_read(
    shop: Shop, lab: Lab, server: Server
) -> None:
    shop.describe(NOTES, backup=server.settings, db={"dump": {"/data": "echo whole >/tmp/db && tar -C /tmp -c db"}})
    shop.up()
    shop.await_first_backup()
    shop.sh("db", "cd /data; mkdir attachments; echo scan >attachments/file; echo torn | tee db db-wal")
    shop.flotilla("backup")
    record = max((server.folder / "shop/snapshots").iterdir(), key=lambda one: one.stat().st_mtime_ns)
    content = record.read_bytes()
    record.write_bytes(content[:10])
    lab.on_all(f"rm -rf {CACHE}")
    shop.sh("db", "rm -r /data/attachments")
    assert "may be unreadable" in shop.flotilla("restore", "--yes", fails=True)
    assert "no old backup is removed" in shop.flotilla("backup")
    assert record.name[:8] in shop.flotilla("backup", "ls")
    record.write_bytes(content)
    _empty, saved, _last = json.loads(shop.flotilla("backup", "ls", "--format=json"))
    shop.flotilla("restore", "--yes", f"--time={saved['time']}")
    assert shop.sh("db", "cd /data; cat db attachments/file; ls").split() == ["whole", "scan", "attachments", "db"]


def test_all_kinds_of_data_come_back_with_docker_and_podman(shop: Shop, lab: Lab, server: Server) -> None:
    hosts, services, volumes, ours = {"docker": lab.hosts[0], "podman": lab.hosts[2]}, {}, {}, {}
    for name, host in hosts.items():
        folder = f"/srv/shop/{name}"
        lab.on(host, f"mkdir -p {folder}/bound {folder}/plain; echo production >{folder}/plain/settings")
        mounts = [f"{name}:/a", f"{name}-bound:/b", f"{folder}/plain:/c", f"./site-{name}:/d", "/e"]
        services[name] = {**IDLE, "volumes": [*mounts, f"{folder}/plain/settings:/etc/settings"]}
        volumes[name] = {"driver": "local"}
        volumes[f"{name}-bound"] = {"driver_opts": {"type": "none", "o": "bind", "device": f"{folder}/bound"}}
        ours[name] = {"constraints": {"machine_id": lab.machine_id(host)}}
        shop.write({f"site-{name}/index": "page"})
    services["agent"] = {**IDLE, "volumes": ["state:/state"], "deploy": {"mode": "global"}}
    file = {
        "services": services,
        "volumes": {**volumes, "state": {}},
        "x-flotilla": {"backup": server.settings, **ours},
    }
    shop.write({"compose.yaml": json.dumps(file)})
    assert "can have no snapshot" in shop.up()
    shop.await_first_backup("shop_docker")

    def write(row: str) -> None:
        for name in hosts:
            shop.sh(name, f"for one in a b c d e; do echo {row} >/$one/file; done")
        lab.on_all(f'docker exec shop-agent sh -c "echo {row} $(hostname) >/state/file"')

    def describe() -> list[str]:
        return [shop.in_volume(host, DESCRIBED, f"shop_{name}") for name, host in hosts.items()]

    for name, host in hosts.items():
        shop.in_volume(host, ODD_FILES.replace("1G", "0"), f"shop_{name}")  # restic 0.14 fills holes
    before = describe()
    write("good")
    shop.flotilla("backup")
    assert [bool(one["last_backup"]) for one in shop.rows()] == [True] * 13
    write("bad")
    shop.flotilla("restore", "--yes")
    assert lab.on_all("docker exec shop-agent cat /state/file") == {one: f"good {one}\n" for one in lab.hosts}
    assert (describe(), sum(bool(one["copy_of"]) for one in shop.rows())) == (before, 13)

    (preview := Shop(lab, shop.folder, "preview")).up("--monitor=0", "--clone=shop")
    for name, host in hosts.items():
        assert preview.sh(name, "echo preview >>/etc/settings; cat /c/settings").split() == ["production", "preview"]
        assert shop.sh(name, "cat /[a-e]/file /etc/settings").split() == [*["good"] * 5, "production"]
        assert lab.on(host, f"cat /srv/shop/{name}/bound/file") == "good\n"
