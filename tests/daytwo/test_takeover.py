# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cluster that an older commit made: site.yml of today takes it over, and nothing that runs there is restarted.

Part of make test-etcd, as root: three hosts with etcd, docker and fleet, a unit of its own and a service of role
service. TAKEOVER_FROM names another commit.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.commands import ROOT
from support.lab import Lab, unchanged
from support.wait import wait

BEFORE = os.environ.get("TAKEOVER_FROM", "064c224")
UNIT = """[Service]
ExecStartPre=-/usr/bin/docker rm --force stays
ExecStart=/usr/bin/docker run --name stays flotilla/busybox:1 sleep 100000
"""
RUNS = (
    "systemctl show --property Id,InvocationID etcd.service docker.service containerd.service stays.service 'web@*';"
    " docker ps --quiet | xargs docker inspect --format '{{.Name}} {{.Id}} {{.State.StartedAt}}' | sort"
)


@pytest.fixture
def old_tree(tmp_path: Path) -> Path:
    """The collection as it was, with the link by which Ansible finds it."""
    archive = subprocess.run(["git", "archive", BEFORE], cwd=ROOT, capture_output=True, check=False)
    assert archive.returncode == 0, f"commit {BEFORE} is not in this clone: run git fetch --unshallow"
    tree = tmp_path / "before"
    link = tree / ".collections/ansible_collections/flotilla/cluster"
    link.parent.mkdir(parents=True)
    link.symlink_to(tree)
    subprocess.run(["tar", "--extract", "--directory", tree], input=archive.stdout, check=True)
    return tree


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    with Lab(tmp_path, os.environ.get("ETCD_CLUSTER", "etcdtake"), "dt-") as made:
        yield made


def test_nothing_restarts(lab: Lab, old_tree: Path) -> None:
    lab.play("site.yml", tree=old_tree)
    lab.play(Path(__file__).with_name("service.yml"), tree=old_tree)
    start = f"cat >/root/stays.service <<'END'\n{UNIT}END\nfleetctl start --block-attempts 60 /root/stays.service"
    lab.on(lab.hosts[0], start)
    wait("four containers", 60, lambda: sum(len(lab.on(host, "docker ps --quiet").split()) for host in lab.hosts) == 4)
    before = [lab.on(host, RUNS) for host in lab.hosts]
    assert all("Id=web@" in one for one in before)
    assert not unchanged(lab.play("site.yml")), "the old play has not run the old collection"
    assert unchanged(lab.play("site.yml"))
    assert [lab.on(host, RUNS) for host in lab.hosts] == before
    assert lab.on(lab.hosts[0], "fleetctl list-units --no-legend --fields sub").split() == ["running"] * 4
    assert lab.get(8090, "/hostname")
