# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From this commit to a copy of it with a higher version, on machines with docker and podman."""

from __future__ import annotations

import shutil
from pathlib import Path

from support import collection, restored
from support.commands import ROOT
from support.on_one_host import script
from support.project_folder import Project
from support.wait import wait

from flotilla.common.protocol import RELEASE

NEXT = f"{RELEASE.partition('.')[0]}.999.0"
WITH_VERSION = ("plugins/module_utils/_common/protocol.py", "src/flotilla/__init__.py")
CONTAINERS = "docker ps --all --quiet | sort | xargs docker inspect --format '{{.State.Pid}} {{.State.StartedAt}}'"
DAEMONS = "systemctl show --property=InvocationID --value fleet flotilla-supervisor"


def test_site_yml_of_a_later_version_restarts_no_container(tmp_path: Path) -> None:
    later = collection.install(tmp_path / "collections")
    shutil.copy(ROOT / "ansible.cfg", later)
    for path in (later / name for name in WITH_VERSION):
        path.write_text(path.read_text().replace(f'"{RELEASE}"', f'"{NEXT}"'))
    with restored.restore(tmp_path, restored.set_up_with_podman_on_the_third) as lab:
        shop = Project(lab, tmp_path / "shop")
        check = {"test": ["CMD", "true"], "interval": "2s"}
        web = script("echo shop >/www/index.html; exec httpd -f -p 80 -h /www", healthcheck=check, ports=["8080:80"])
        shop.up(web={**web, "scale": 3}, db=script("sleep 1000000", volumes=["/data"]))
        containers, daemons = lab.on_all(CONTAINERS), lab.on_all(DAEMONS)

        lab.play("site.yml", tree=later, environment={"ANSIBLE_COLLECTIONS_PATH": str(tmp_path / "collections")})

        assert all(NEXT in text for text in lab.on_all("cat /etc/fleet/version").values())
        assert all({*text.split()}.isdisjoint(daemons[host].split()) for host, text in lab.on_all(DAEMONS).items())
        assert lab.on_all(CONTAINERS) == containers
        assert lab.get(8080).strip() == "shop"
        # the new supervisors follow what the old ones have started
        lab.on_all("docker ps --quiet --filter=name=shop-web | xargs docker kill")
        wait("a restart of all", 60, lambda: all(lab.on_all("docker ps --quiet --filter=name=shop-web").values()))
