# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""All machines are lost. The cluster's secrets, a snapshot of etcd and the backups are left."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from support.backup_server import Server, serve_backups
from support.lab import Lab, words
from support.project_folder import Project
from support.shop_with_data import IDLE, Shop
from support.wait import wait

SITE = "shop.example"
SERVE = """test -e /data/started || echo 1$$RANDOM$$RANDOM >/data/started
cp /run/secrets/word /data/started /www; exec httpd -f -p 80 -h /www"""


def describe(server: Server, certificate: str, key: str) -> dict[str, str]:
    """Return the files of two services, each with a volume."""
    web = {
        "image": "flotilla/busybox:1",
        "command": ["sh", "-ec", SERVE],
        "secrets": ["word"],
        "environment": {"KEY": "${KEY}"},
        "stop_signal": "SIGKILL",
    }
    listen = [{"host": SITE, "target": 80, "tls": {"certificate": certificate, "key": key}}]
    file = {
        "services": {name: {**web, "volumes": [f"{name}:/data"]} for name in ("web", "notes")},
        "volumes": {"web": {}, "notes": {}},
        "secrets": {"word": {"file": "word"}},
        "x-flotilla": {"backup": server.settings, "web": {"listen": listen}},
    }
    return {"compose.yaml": json.dumps(file), "word": "a secret\n"}


def page(lab: Lab, folder: Path) -> set[str]:
    curl = ["curl", "--silent", "--noproxy", "*", "--cacert", str(folder / "site.crt")]
    urls = [f"https://{SITE}/{name}" for name in ("word", "started")]
    asked = ([*curl, "--resolve", f"{SITE}:443:{address}", *urls] for address in lab.addresses)
    return {subprocess.run(one, capture_output=True, text=True, check=False).stdout for one in asked}


@pytest.mark.destructive
def test_one_playbook_brings_all_back_on_new_machines(lab: Lab, tmp_path: Path) -> None:
    subject = ("-subj", f"/CN={SITE}", "-addext", f"subjectAltName=DNS:{SITE}")
    files = ("-keyout", str(tmp_path / "site.key"), "-out", str(tmp_path / "site.crt"))
    subprocess.run(["openssl", "req", "-x509", "-nodes", *subject, *files], capture_output=True, check=True)
    with serve_backups(lab, tmp_path / "repositories") as server:
        project = Project(lab, tmp_path / "shop")
        project.write(describe(server, (tmp_path / "site.crt").read_text(), (tmp_path / "site.key").read_text()))
        project.flotilla("secret", "set", "--generate", "KEY")
        project.up()
        show_key = ("exec", "-T", "notes", "sh", "-c", "echo $KEY")
        assert len(key := project.flotilla(*show_key).strip()) == 64
        (before,) = page(lab, tmp_path)
        notes = project.flotilla("exec", "-T", "notes", "cat", "/data/started")
        assert before.startswith("a secret\n1")
        Shop(lab, tmp_path / "cache", "cache").deploy({"db": {**IDLE, "volumes": ["data:/data"]}})
        project.flotilla("backup")
        lab.on(lab.hosts[0], "sleep 1; systemctl start flotilla-etcd-snapshot.service")  # etcd commits a moment later
        lab.play("site.yml", etcd_backup_fetch_to=str(tmp_path / "snapshots"))
        (snapshot,) = (
            one for one in (tmp_path / "snapshots").rglob("*") if one.is_file() and one.stat().st_size > 9999
        )
        lost = {lab.machine_id(host) for host in lab.hosts}

        lab.down()
        shutil.rmtree(lab.folder / "host_vars")  # all new machines have docker
        lab.up()
        assert not lost & {lab.machine_id(host) for host in lab.hosts}
        given = {"etcd_restore_snapshot": str(snapshot), "etcd_confirm": "flotilla"}
        empty = str(tmp_path / "empty")
        assert "lacks the cluster's secrets" in words(
            lab.play("disaster_recovery.yml", fails=True, pki_directory=empty, **given)
        )
        said = words(lab.play("disaster_recovery.yml", fails=True, **given))
        assert "cache has neither backups nor a standby copy" in said
        addresses = lab.on_all("ip -4 -oneline address show dev flotilla-mesh").values()
        assert [len(one.splitlines()) for one in addresses] == [1, 1, 1], addresses

        def serves_the_same_page() -> bool:
            assert page(lab, tmp_path) == {before}
            return True

        wait("the site", 120, serves_the_same_page, pause=1)
        assert not lab.active("cache-db@1.service")

        lab.on(lab.hosts[0], "flotilla volume rm --yes cache_data")
        project.flotilla("exec", "-T", "notes", "sh", "-c", "echo since >>/data/started")
        lab.play("disaster_recovery.yml", **given)
        assert project.flotilla("exec", "-T", "notes", "cat", "/data/started") == f"{notes}since\n"
        assert project.flotilla(*show_key).strip() == key
        assert "up to date" in project.up()
