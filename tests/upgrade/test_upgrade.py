# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From the last release to this commit under a higher version, on machines with docker and podman."""

import json
import shutil
from pathlib import Path
from typing import Any

from support import collection, docker_compose, restored
from support.commands import PLAIN_ANSIBLE, ROOT, done
from support.lab import PROGRAMS, Lab
from support.on_one_host import script
from support.project_folder import Project
from support.wait import wait

from flotilla.common.protocol import RELEASE

NEXT = f"{RELEASE.partition('.')[0]}.999.0"
WITH_VERSION = ("plugins/module_utils/_common/protocol.py", "src/flotilla/__init__.py")
CONTAINERS = "docker ps --all --quiet | sort | xargs docker inspect --format '{{.State.Pid}} {{.State.StartedAt}}'"
DAEMONS = "systemctl show --property=InvocationID --value fleet flotilla-supervisor"


def unpack_last_release(folder: Path) -> Path:
    """Return a new folder with the files of the last release, whose commit CONTRIBUTING.md describes."""
    commit = done("git", "log", "-1", "--format=%H", "-E", r"--grep=^Release [0-9.]+$", cwd=ROOT, timeout=60)[0].strip()
    assert commit, "this clone's history has no commit 'Release X.Y.Z': fetch all of it"
    folder.mkdir()
    done("sh", "-ec", 'git archive "$0" | tar -x -C "$1"', commit, str(folder), cwd=ROOT, timeout=60)
    return folder


def install(collections: Path, source: Path) -> dict[str, Any]:
    """Install a collection, and return the options with which a Lab runs its playbooks."""
    shutil.copy(source / "ansible.cfg", tree := collection.install(collections, source))
    return {"tree": tree, "environment": {"ANSIBLE_COLLECTIONS_PATH": str(collections)}}


def test_site_yml_of_a_later_version_restarts_no_container(tmp_path: Path) -> None:
    earlier = install(tmp_path / "earlier", unpack_last_release(tmp_path / "release"))
    later = install(tmp_path / "later", ROOT)
    for path in (later["tree"] / name for name in WITH_VERSION):
        path.write_text(path.read_text().replace(f'"{RELEASE}"', f'"{NEXT}"'))
    with Lab(tmp_path, "upgrade", "up-", packages="installed") as lab:
        lab.ansible_playbook = PLAIN_ANSIBLE  # the other one knows the checkout's plugins only
        restored.choose_podman_for_the_third(lab)
        lab.play("site.yml", **earlier)
        shop = Project(lab, tmp_path / "shop")
        check = {"test": ["CMD", "true"], "interval": "2s"}
        web = script("echo shop >/www/index.html; exec httpd -f -p 80 -h /www", healthcheck=check, ports=["8080:80"])
        services = {"web": {**web, "scale": 3}, "db": script("sleep 1000000", volumes=["/data"])}
        shop.write({"compose.yaml": json.dumps({"services": services})})
        lab.environment["PATH"] = f"{docker_compose.path()}:{PROGRAMS}"
        lab.play("compose.yml", compose=str(shop.folder), **earlier)
        containers, daemons = lab.on_all(CONTAINERS), lab.on_all(DAEMONS)

        lab.play("site.yml", **later)

        assert all(NEXT in text for text in lab.on_all("cat /etc/fleet/version").values())
        assert all({*text.split()}.isdisjoint(daemons[host].split()) for host, text in lab.on_all(DAEMONS).items())
        assert lab.on_all(CONTAINERS) == containers
        assert lab.get(8080).strip() == "shop"
        # the new supervisors follow what the old ones have started
        lab.on_all("docker ps --quiet --filter=name=shop-web | xargs docker kill")
        wait("a restart of all", 60, lambda: all(lab.on_all("docker ps --quiet --filter=name=shop-web").values()))
