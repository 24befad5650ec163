# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One file under real docker compose and under the cluster: the engine shows the same, and containers see the same."""

from pathlib import Path

import pytest
import yaml
from support import stand_in
from support.differential import Facts, Observer, keep_portable, list_differences
from support.on_one_host import Project, script

SHAPES = yaml.safe_load(Path(__file__).with_name("shapes.yaml").read_text())


@pytest.fixture(scope="module")
def theirs() -> Facts:
    """What is seen under docker compose: the first test fills it."""
    return {}


def test_replicas_are_what_docker_compose_makes(project: Project, tmp_path: Path, theirs: Facts) -> None:
    lab, is_docker = project.lab, project.host == project.lab.hosts[0]
    shop = Project(lab, tmp_path / "shop", project.host)
    shop.write({".env": "TOKEN='50% $secret'\n"})
    shop.describe(SHAPES["services"], volumes=SHAPES["volumes"])
    applications = stand_in.prepare([shop.folder])
    if not theirs:
        theirs |= Observer(lab, lab.hosts[0], applications).observe_compose()
    ours = Observer(lab, shop.host, applications, is_docker).observe_cluster()
    assert theirs["shop", "plain", "1", "starts", "reboot"] == "started\n" * 3
    assert "www.shop 0\n" in theirs["shop", "plain", "1", "peers", "reboot"]
    assert theirs["shop", "published", "1", "ports", "reboot"].split() == ["published"] * 3 + ["closed"]
    assert list_differences("shop", ours, theirs if is_docker else keep_portable(theirs)) == []


def test_a_process_can_gain_privileges_unless_its_service_forbids_that(project: Project) -> None:
    idle = "trap exit TERM; sleep 1000 & wait"
    project.describe({"web": script(idle), "strict": script(idle, security_opt=["no-new-privileges:true"])})
    project.up()
    ask = "docker exec $(docker ps --quiet --filter name=-{}-1) grep NoNewPrivs /proc/1/status"
    assert [project.on(ask.format(name)).split()[1] for name in ("web", "strict")] == ["0", "1"]
