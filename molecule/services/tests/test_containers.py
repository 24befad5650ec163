# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What becomes of containers that fail, that have to be killed, and that a crash of their machine leaves."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.cluster_access import Machine
from support.deployed import Cluster, Played, wait

UNIT = "trial@1.service"
# It fails at once without its database, takes no notice of SIGTERM, and has a volume without a name.
SERVICE = {
    "name": "trial",
    "image": "flotilla/busybox:1",
    "volumes": ["/run/database:/database", "/scratch"],
    "command": ["/bin/sh", "-c", "test -e /database/up && exec sleep 1000000"],
    "stop_timeout": 1,
}


def deploy(cluster: Cluster, folder: Path, group: str, *services: dict[str, object], fails: bool = False) -> Played:
    """Have these services, and no others, in a deployment."""
    variables = {"service_group": group, "service_list": services}
    roles = [{"role": "flotilla.cluster.service", "vars": variables}]
    playbook = folder / f"{group}.yml"
    playbook.write_text(json.dumps([{"hosts": "machines", "gather_facts": False, "roles": roles}]))
    return cluster.play(str(playbook.with_suffix("")), *(["fails"] if fails else []))


@pytest.fixture(scope="module")
def trial(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The cluster with the service."""
    folder = tmp_path_factory.mktemp("trial")
    for machine in cluster.machines:
        machine.host.check_output("mkdir -p /run/database && touch /run/database/up")
    deploy(cluster, folder, "trial", SERVICE)
    yield cluster
    deploy(cluster, folder, "trial")


def place(cluster: Cluster, asked: Machine | None = None) -> Machine:
    found: list[Machine] = wait("the service", 60, lambda: cluster.active(UNIT, asked))
    return found[0]


def left(machine: Machine) -> list[str]:
    """Containers of the service and volumes that belong to none."""
    listed = (
        "docker ps --all --quiet --filter label=flotilla.service=trial; docker volume ls --quiet --filter dangling=true"
    )
    return str(machine.host.check_output(listed)).split()


def test_it_goes_on_trying_until_its_database_is_back(trial: Cluster) -> None:
    machine = place(trial)
    machine.host.check_output("rm /run/database/up; docker kill trial-1")
    restarts = f"systemctl show --property=NRestarts --value {UNIT}"
    wait("four tries", 60, lambda: int(machine.host.check_output(restarts)) > 3)
    machine.host.check_output("touch /run/database/up")
    assert place(trial) == machine


def test_one_that_has_to_be_killed_has_not_failed_and_leaves_nothing(trial: Cluster) -> None:
    machine = place(trial)
    assert left(machine)
    trial.ctl("stop trial@1")
    assert machine.host.run(f"systemctl is-failed {UNIT}").rc != 0
    assert left(machine) == []
    trial.ctl("start trial@1")


def test_what_a_crash_has_left_goes_when_the_machine_is_back(trial: Cluster) -> None:
    machine = place(trial)
    other = next(other for other in trial.machines if other is not machine)
    trial.hosts("kill", machine.name)
    try:
        wait("the service elsewhere", 60, lambda: trial.active(UNIT, other) not in ([], [machine]))
    finally:
        trial.hosts("start", machine.name)
    wait("docker there again", 60, lambda: machine.host.run("systemctl is-active docker.service").rc == 0)
    assert left(machine) == []
    assert place(trial, other) != machine


def test_a_changed_environment_file_reaches_the_containers(cluster: Cluster, tmp_path: Path) -> None:
    reader = {**SERVICE, "name": "reader", "command": ["sleep", "1000000"], "environment_files": ["/run/reader-%i.env"]}

    def passwords() -> list[str]:
        listed = "docker ps --quiet --filter label=flotilla.service=reader"
        read = f"{listed} | xargs --no-run-if-empty docker inspect --format '{{{{index .Config.Env 0}}}}'"
        return sorted(word for machine in cluster.machines for word in machine.host.check_output(read).split())

    def change(copy: int, password: str) -> None:
        for machine in cluster.machines:
            machine.host.check_output(f"echo PASSWORD={password} >/run/reader-{copy}.env")

    change(1, "old")
    change(2, "old")
    deploy(cluster, tmp_path, "reader", {**reader, "replicas": 2})
    assert deploy(cluster, tmp_path, "reader", {**reader, "replicas": 2}).changed == 0
    change(2, "new")
    assert deploy(cluster, tmp_path, "reader", {**reader, "replicas": 2}).changed == 1
    assert passwords() == ["PASSWORD=new", "PASSWORD=old"]
    assert deploy(cluster, tmp_path, "reader", {**reader, "replicas": 2}).changed == 0
    deploy(cluster, tmp_path, "reader")


def test_more_copies_than_can_be_end_the_play_soon_and_with_the_reason(cluster: Cluster, tmp_path: Path) -> None:
    crowd = {**SERVICE, "name": "crowd", "ports": ["8097:80"], "replicas": len(cluster.machines) + 1}
    begun = time.monotonic()
    refused = deploy(cluster, tmp_path, "crowd", {**crowd, "command": ["sleep", "1000000"]}, fails=True)
    assert f"cannot be scheduled: none of {len(cluster.machines)} machines fits" in refused.output
    assert time.monotonic() - begun < 120


def test_a_first_version_that_never_gets_healthy_ends_the_play_with_its_reason(
    cluster: Cluster, tmp_path: Path
) -> None:
    health = {"command": "echo no stock; false", "interval": 1, "retries": 1}
    sick = {**SERVICE, "name": "sick", "command": ["sleep", "1000000"], "health": health}
    begun = time.monotonic()
    refused = deploy(cluster, tmp_path, "sick", sick, fails=True)
    assert "the container is not healthy yet; its check exits with 1: no stock" in refused.output
    assert time.monotonic() - begun < 120
    deploy(cluster, tmp_path, "sick")
