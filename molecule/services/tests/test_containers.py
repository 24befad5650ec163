# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What becomes of containers that fail, that have to be killed, and that a crash of their machine leaves."""

import json
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.lab import Lab, changes
from support.wait import wait

UNIT = "trial@1.service"
# It fails at once without its database, takes no notice of SIGTERM, and has a volume without a name.
SERVICE = {
    "name": "trial",
    "image": "flotilla/busybox:1",
    # an anonymous volume at any folder but one for scratch is kept, and ties the service to its machine
    "volumes": ["/run/database:/database", "/cache"],
    "command": ["/bin/sh", "-c", "test -e /database/up && exec sleep 1000000"],
    "stop_timeout": 1,
}


def deploy(lab: Lab, folder: Path, group: str, *services: dict[str, object], fails: bool = False) -> str:
    """Have these services, and no others, in a deployment."""
    variables = {"service_application": group, "service_list": services}
    roles = [{"role": "flotilla.cluster.service", "vars": variables}]
    playbook = folder / f"{group}.yml"
    playbook.write_text(json.dumps([{"hosts": "machines", "gather_facts": False, "roles": roles}]))
    return lab.play(playbook, fails=fails)


@pytest.fixture(scope="module")
def trial(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """The service is deployed."""
    folder = tmp_path_factory.mktemp("trial")
    for machine in lab.hosts:
        lab.on(machine, "mkdir -p /run/database && touch /run/database/up")
    deploy(lab, folder, "trial", SERVICE)
    yield
    deploy(lab, folder, "trial")


def place(lab: Lab, asked: str = "") -> str:
    found: list[str] = wait("the service", 60, lambda: lab.active(UNIT, asked))
    return found[0]


def left(lab: Lab, machine: str) -> list[str]:
    """Containers of the service and volumes that belong to none."""
    listed = (
        "docker ps --all --quiet --filter label=flotilla.service=trial; docker volume ls --quiet --filter dangling=true"
    )
    return lab.on(machine, listed).split()


@pytest.mark.usefixtures("trial")
def test_it_goes_on_trying_until_its_database_is_back(lab: Lab) -> None:
    machine = place(lab)
    lab.on(machine, "rm /run/database/up; docker kill trial-1")
    restarts = f"systemctl show --property=NRestarts --value {UNIT}"
    wait("four tries", 60, lambda: int(lab.on(machine, restarts)) > 3)
    lab.on(machine, "touch /run/database/up")
    assert place(lab) == machine


@pytest.mark.usefixtures("trial")
def test_one_that_has_to_be_killed_has_not_failed_and_leaves_nothing_when_unloaded(lab: Lab) -> None:
    machine = place(lab)
    assert (kept := left(lab, machine))
    lab.fleetctl("stop trial@1")
    assert lab.on(machine, f"systemctl is-failed {UNIT} || :").strip() != "failed"
    assert left(lab, machine) == kept
    lab.fleetctl("unload trial@1")
    assert left(lab, machine) == []
    lab.fleetctl("start trial@1")


@pytest.mark.usefixtures("trial")
def test_what_a_crash_has_left_goes_when_the_machine_is_back(lab: Lab) -> None:
    machine = place(lab)
    other = lab.others(machine)[0]
    lab.kill(machine)
    try:
        wait("the service elsewhere", 60, lambda: lab.active(UNIT, other) not in ([], [machine]))
    finally:
        lab.start(machine)
    wait("docker there again", 60, lambda: lab.on(machine, "systemctl is-active docker.service"))
    assert not lab.on(machine, "docker ps --quiet --filter label=flotilla.service=trial")
    wait("the removal of its container", 60, lambda: left(lab, machine) == [])
    assert place(lab, other) != machine


def test_a_changed_environment_file_reaches_the_containers(lab: Lab, tmp_path: Path) -> None:
    reader = {**SERVICE, "name": "reader", "command": ["sleep", "1000000"], "environment_files": ["/run/reader-%i.env"]}

    def passwords() -> list[str]:
        listed = "docker ps --quiet --filter label=flotilla.service=reader"
        read = f"{listed} | xargs --no-run-if-empty docker inspect --format '{{{{index .Config.Env 0}}}}'"
        return sorted(word for machine in lab.hosts for word in lab.on(machine, read).split())

    def change(copy: int, password: str) -> None:
        for machine in lab.hosts:
            lab.on(machine, f"echo PASSWORD={password} >/run/reader-{copy}.env")

    change(1, "old")
    change(2, "old")
    deploy(lab, tmp_path, "reader", {**reader, "replicas": 2})
    assert changes(deploy(lab, tmp_path, "reader", {**reader, "replicas": 2})) == 0
    change(2, "new")
    assert changes(deploy(lab, tmp_path, "reader", {**reader, "replicas": 2})) == 1
    assert passwords() == ["PASSWORD=new", "PASSWORD=old"]
    assert changes(deploy(lab, tmp_path, "reader", {**reader, "replicas": 2})) == 0
    deploy(lab, tmp_path, "reader")


def test_a_first_version_that_never_gets_healthy_ends_the_play_with_its_reason(lab: Lab, tmp_path: Path) -> None:
    health = {"command": "echo no stock; false", "interval": 1, "retries": 1}
    sick = {**SERVICE, "name": "sick", "command": ["sleep", "1000000"], "health": health}
    begun = time.monotonic()
    refused = deploy(lab, tmp_path, "sick", sick, fails=True)
    assert "the container is not healthy yet; its check exits with 1: no stock" in refused
    assert time.monotonic() - begun < 120
    deploy(lab, tmp_path, "sick")
