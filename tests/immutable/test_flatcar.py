# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Three hosts like Flatcar under site.yml: bundles that are bad, new and old, and updates of the system."""

import gzip
import hashlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import pebble
from support.immutable_hosts import DB, WEB, all_reboot, deploy, no_request_fails, open_window
from support.lab import BUNDLES, Lab, unchanged, words
from support.peers import Application
from support.wait import wait

from flotilla.common import layout

NAME = "flotilla-bundle-amd64"
CURRENT = f"readlink {layout.BUNDLE}"
CONTAINERS = "docker ps --quiet | xargs -r docker inspect --format '{{.Name}} {{.State.StartedAt}}'"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Application]:
    with Lab(folder := tmp_path_factory.mktemp("flatcar"), "flatcar", "fl-", 3, packages="immutable") as lab:
        lab.on_all("systemctl enable --now docker.socket")
        assert "need bootstrap_bundle" in words(lab.play("site.yml", fails=True, bootstrap_bundle=""))
        lab.play("site.yml")
        yield deploy(lab, folder / "shop")


def another(folder: Path, more: bytes, **manifest: Any) -> str:
    """Return the path of a bundle with bytes appended, and a manifest that fits it but for these values."""
    content = (BUNDLES / f"{NAME}.tar.gz").read_bytes() + more
    own = {"sha256": hashlib.sha256(content).hexdigest(), "size": len(content), **manifest}
    (folder / f"{NAME}.json").write_text(json.dumps(json.loads((BUNDLES / f"{NAME}.json").read_text()) | own))
    (folder / f"{NAME}.tar.gz").write_bytes(content)
    return str(folder / f"{NAME}.tar.gz")


def test_a_second_run_changes_nothing_and_commands_work(shop: Application) -> None:
    assert unchanged(again := shop.lab.play("site.yml", more=["--diff"])), again
    shop.lab.play("status.yml")
    assert shop.flotilla("run", "-T", "web", "echo", "once").strip() == "once"
    shop.flotilla("exec", "-T", "db", "sh", "-c", "echo kept >/data/file")
    shop.flotilla("volume", "cp", "data:", "copy")
    assert (shop.folder / "copy/file").read_text() == "kept\n"


def test_backups_and_certificates_work_with_the_bundles_programs(shop: Application, tmp_path: Path) -> None:
    lab, wiki = shop.lab, Application(shop.lab, tmp_path / "wiki", "wiki")
    with pebble.authority(lab.gateway, tmp_path) as authority:
        authority.lead_to(lab.addresses[0])
        lab.on_all(
            f"echo {lab.addresses[0]} wiki.example >>/etc/hosts; cat >/etc/pebble.pem",
            stdin=authority.trusted.read_text(),
        )
        acme = {"email": "ops@wiki.example", "directory_url": authority.url, "ca_file": "/etc/pebble.pem"}
        ours = {
            "web": {"listen": [{"host": "wiki.example", "tls": True}], "acme": acme},
            "backup": {"target": "/srv/backups", "password": "word"},
        }
        wiki.deploy({"web": WEB, "db": DB}, ours=ours, volumes={"data": {}})
        curl = f"curl -sf --noproxy * --cacert {authority.roots} --resolve wiki.example:443:{lab.addresses[1]}"
        assert subprocess.check_output([*curl.split(), "https://wiki.example/"]) == b"shop\n"
    wiki.flotilla("exec", "-T", "db", "touch", "/data/saved")
    wiki.flotilla("backup")
    wiki.flotilla("exec", "-T", "db", "mv", "/data/saved", "/data/spoilt")
    wiki.flotilla("restore", "--yes")
    wiki.flotilla("volume", "move", "data")
    assert wiki.flotilla("exec", "-T", "db", "ls", "/data").strip() == "saved"
    wiki.flotilla("down", "--volumes", "--yes")


def test_the_git_job_runs_a_playbook_with_the_bundles_ansible(shop: Application) -> None:
    lab, service = shop.lab, {"name": "pushed", "image": DB["image"], "command": ["httpd", "-f"], "stop_timeout": 1}
    role = {"role": "flotilla.cluster.service", "vars": {"service_application": "site", "service_list": [service]}}
    commit = f"""set -e; PATH=$PATH:{layout.BUNDLE}/bin; git init -q -b main /srv/site; cd /srv/site; cat >deploy.yml
        git add .; git -c user.name=a -c user.email=a@example.org commit -q -m Deploy"""
    lab.on_all(commit, stdin=json.dumps([{"hosts": "machines", "gather_facts": False, "roles": [role]}]))
    job = {"repository": "/srv/site", "playbook": "deploy.yml", "git_timeout": 200}
    lab.play("from_git.yml", **job)
    assert lab.active("pushed@1.service")
    lab.play("from_git.yml", **job, git_state="absent")


def test_a_bad_bundle_is_refused_and_the_running_one_stays(shop: Application, tmp_path: Path) -> None:
    lab, before = shop.lab, shop.lab.on_all(f"{CURRENT}; ls {layout.BUNDLES}")

    def refusal(bundle: object) -> str:
        return words(lab.play("site.yml", fails=True, bootstrap_bundle=str(bundle)))

    assert "it is for aarch64, and the host is x86_64" in refusal(BUNDLES / "flotilla-bundle-arm64.tar.gz")
    assert "cut short" in refusal(another(tmp_path, b"1", size=2**27))
    assert "damaged" in refusal(another(tmp_path, b"1", sha256="1" * 64))
    assert "make room" in refusal(another(tmp_path, b"1", unpacked=2**50))
    shutil.rmtree(tmp_path)
    assert "make bundle" in refusal(tmp_path)
    assert lab.on_all(f"{CURRENT}; ls {layout.BUNDLES}") == before


def test_a_new_bundle_and_the_way_back_restart_no_container(shop: Application, tmp_path: Path) -> None:
    lab, first, containers = shop.lab, shop.lab.on_all(CURRENT), shop.lab.on_all(CONTAINERS)
    running = (
        "for unit in etcd fleet flotilla-supervisor; do readlink /proc/$(systemctl show -P MainPID $unit)/exe; done"
    )
    with no_request_fails(lab):
        lab.play("site.yml", bootstrap_bundle=another(tmp_path, gzip.compress(bytes(512))))
        for host, programs in lab.on_all(running).items():
            assert [first[host].strip() in one for one in programs.split()] == [False] * 3
        assert lab.on_all(f"readlink {layout.BUNDLES}/previous") == first
        lab.play("site.yml")
    assert (lab.on_all(CURRENT), lab.on_all(CONTAINERS)) == (first, containers)


def test_an_update_of_the_system_fails_no_request_and_a_fallback_is_a_notice(shop: Application) -> None:
    lab, (*good, bad) = shop.lab, shop.lab.hosts
    shop.flotilla("exec", "-T", "db", "sh", "-c", "echo before >/data/file")
    open_window(lab)
    lab.play("site.yml")
    with no_request_fails(lab), all_reboot(lab):
        for host in lab.hosts:
            lab.on(host, f"update_engine_client -update 4460.0.0 {'broken' * (host == bad)}")
    assert [host for host, text in lab.on_all("cat /etc/os-release").items() if "4460.0.0" in text] == good
    wait("a notice", 120, lambda: "has fallen back" in lab.fleetctl("notices", check=False), pause=2)
    assert [bad in line for line in lab.fleetctl("notices", check=False).splitlines() if "fallen back" in line] == [
        True
    ]
    assert shop.flotilla("exec", "-T", "db", "cat", "/data/file").strip() == "before"


def test_a_reset_gives_locksmith_and_docker_back_and_leaves_the_bundle(shop: Application) -> None:
    before = shop.lab.on_all(volumes := "docker volume ls --quiet")
    shop.lab.play("reset.yml", reset_confirm="flotilla")
    assert shop.lab.on_all(f"systemctl is-enabled --quiet docker.socket && {volumes}") == before
    left = shop.lab.on_all("systemctl is-active locksmithd; ls /opt/flotilla; ls /opt/bin")
    assert {*left.values()} == {"active\nbundle\n"}
