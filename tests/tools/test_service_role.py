# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What speaks to fleet for many hosts, as Ansible runs it: fleet's API is real, the cluster behind it in memory."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "fleet"))

from api_server import Server
from memory_etcd import file_store
from memory_store import MACHINES, Behaviour, Cluster, MemoryStore
from support import docker_compose

from flotilla.fleetd.remote_exec import Answer

ROOT = Path(__file__).resolve().parents[2]
Host = dict[str, Any]
LOST = {"ansible_host": "127.0.0.1", "ansible_port": 1, "ansible_connection": "ssh"}
LOCAL = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}


@dataclass
class Fleet:
    """A cluster in memory, and what plays that speak to it."""

    folder: Path
    server: Server
    cluster: Cluster

    def units(self) -> dict[str, str]:
        """The desired state of each unit."""
        return self.server.run(lambda: {name: unit.desired for name, unit in self.cluster.store.units.items()})

    def play(
        self, play: dict[str, Any], hosts: dict[str, Host], members: dict[str, Host] | None = None, **variables: Any
    ) -> tuple[int, str]:
        """The exit status and the output of a play; ``members`` are of etcd alone."""
        groups = {"machines": {"hosts": hosts}, "etcd": {"hosts": members or {}}}
        (self.folder / "hosts.json").write_text(json.dumps({"all": {"children": groups}}))
        endpoint = {"endpoint": f"unix://{self.server.path}", "timeout": 60}
        defaults = {"group/flotilla.cluster.fleet": endpoint, "flotilla.cluster.fleet_machine": {"machine": "{{ id }}"}}
        (self.folder / "play.yml").write_text(json.dumps([{**play, "module_defaults": defaults}]))
        program = str(Path(sys.executable).with_name("ansible-playbook"))
        done = subprocess.run(
            [
                program,
                "-i",
                str(self.folder / "hosts.json"),
                str(self.folder / "play.yml"),
                "-e",
                json.dumps(variables),
            ],
            cwd=ROOT,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        return done.returncode, done.stdout + done.stderr

    def playbook(self, name: str, *hosts: dict[str, Host], **variables: Any) -> tuple[int, str]:
        """The same of one of our playbooks."""
        for folder in ("tasks", "templates"):
            if not (self.folder / folder).exists():
                (self.folder / folder).symlink_to(ROOT / "playbooks" / folder)
        _check, play = yaml.safe_load((ROOT / "playbooks" / f"{name}.yml").read_text())
        return self.play(play, *hosts, **variables)

    def deploy(
        self, *services: dict[str, Any], hosts: dict[str, Host] | None = None, **variables: Any
    ) -> tuple[int, str]:
        """Role service with these services."""
        play = {"hosts": "machines", "gather_facts": False, "roles": ["flotilla.cluster.service"]}
        wanted = [{"image": "example/image:1", **service} for service in services]
        given = {"service_group": "shop", "service_timeout": 5, "service_list": wanted, **variables}
        given = {name: value for name, value in given.items() if value is not None}
        return self.play(play, hosts or {"one": LOCAL}, **given)


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[Fleet]:
    store = MemoryStore()
    cluster = Cluster(store)
    with Server(store, tmp_path / "fleet.sock", files=file_store(tmp_path)) as server:
        yield Fleet(tmp_path, server, cluster)


def test_a_lost_host_holds_up_no_deployment(fleet: Fleet) -> None:
    code, output = fleet.deploy({"name": "web"}, hosts={"a": LOST, "b": LOST, "c": LOCAL, "d": LOCAL})
    assert code == 0, output
    assert "[a -> d]" not in output
    assert fleet.units() == {"web@.service": "inactive", "web@1.service": "launched"}


def test_a_host_after_a_local_one_is_not_taken_for_the_controller(fleet: Fleet) -> None:
    """b's Python is missing, and c is lost. Only the controller could answer in c's place."""
    by_default = {"ansible_host": "127.0.0.1", "ansible_port": 1, "ansible_python_interpreter": sys.executable}
    hosts = {"a": LOST, "b": {**LOCAL, "ansible_python_interpreter": "/missing"}, "c": by_default}
    code, output = fleet.deploy({"name": "web"}, hosts=hosts)
    assert "fleet does not answer on any of a, b, c" in " ".join(output.split())
    assert (code, fleet.units()) == (2, {})


def test_without_fleet_there_is_one_reason(fleet: Fleet) -> None:
    fleet.server.stop()
    code, output = fleet.deploy({"name": "web"}, hosts={"a": LOCAL, "b": LOCAL})
    assert code == 2
    assert "fleet does not answer on any of a, b. a: GET unix:" in " ".join(output.split())
    assert "Report the failure" not in output
    assert "undefined" not in output


# In place of ssh: a host that answers once.
SSH = """#!/bin/sh
for word; do :; done
if test -e "$0.lost"; then exit 255; fi
touch "$0.lost"
exec sh -c "$word"
"""


def test_a_host_that_is_lost_while_it_deploys_is_told(fleet: Fleet) -> None:
    program = fleet.folder / "ssh"
    program.write_text(SSH)
    program.chmod(0o755)
    once = {**LOCAL, "ansible_connection": "ssh", "ansible_ssh_executable": str(program)}
    code, output = fleet.deploy({"name": "web"}, hosts={"a-lost": once, "two": LOCAL})
    assert code != 0
    assert "to continue from another host" in output
    assert "undefined" not in output


def test_a_new_name_that_does_not_come_up_leaves_the_old_one_alone(fleet: Fleet) -> None:
    assert fleet.deploy({"name": "web"})[0] == 0
    store = fleet.cluster.store
    deleted: list[str] = []
    act = store.watchers
    store.watchers = lambda event: (event.kind == "unit" and event.deleted and deleted.append(event.name), act(event))[
        1
    ]
    store.answers = [Answer("pull access denied\n"), Answer("", 0)]
    fleet.cluster.behave["shop@1.service"] = Behaviour(active="failed", sub="failed")
    code, output = fleet.deploy({"name": "shop"})
    assert code == 2
    assert deleted == ["shop@.service", "shop@1.service"]
    assert fleet.units() == {"web@.service": "inactive", "web@1.service": "launched"}
    told = output[output.index("Report the failure") :]
    # who looks for the reason finds no unit any more whose journal could be read
    assert "pull access denied" in told
    assert "The units were rolled back." in told


def test_no_rollback_may_be_asked_for_on_the_command_line(fleet: Fleet) -> None:
    """There false is a text."""
    fleet.cluster.behave["web@1.service"] = Behaviour(active="failed", sub="failed")
    code, output = fleet.deploy({"name": "web"}, service_rollback="false")
    assert code == 2
    assert "web@1.service failed" in output.partition("Report the failure")[2]
    assert "web@1.service" in fleet.units()


def test_a_replica_that_waits_for_its_machine_fails_the_play_and_rolls_nothing_back(fleet: Fleet) -> None:
    assert fleet.deploy({"name": "db"})[0] == 0
    reason = "sticks to machine 1, which is away"
    fleet.cluster.behave["db@1.service"] = Behaviour(reason=reason)
    fleet.server.run(lambda: fleet.cluster.store.place("db@1.service", "", reason))
    code, output = fleet.deploy({"name": "db"}, {"name": "web"}, service_timeout=30)
    assert code == 2
    assert "db@1.service has no machine to run on" in output.partition("Require that units")[2], output
    assert fleet.units()["web@1.service"] == "launched"
    assert fleet.deploy({"name": "db"}, {"name": "web"}, service_timeout=30, service_allow_downtime=True)[0] == 0


def test_a_version_that_was_given_up_is_tried_again_when_it_is_deployed_again(fleet: Fleet) -> None:
    assert fleet.deploy({"name": "db"})[0] == 0
    store = fleet.cluster.store
    (state,) = store.published.values()
    fleet.server.run(lambda: store.publish(replace(state, hash="0" * 40, error="it ended", given_up=True)))
    code, output = fleet.deploy({"name": "db"})
    assert code == 0, output


def test_a_misspelt_variable_removes_nothing(fleet: Fleet) -> None:
    assert fleet.deploy({"name": "web"})[0] == 0
    before = fleet.units()
    code, output = fleet.deploy(service_list=None, services_list=[{"name": "web", "image": "example/image:1"}])
    assert "services_list is not a variable of flotilla.cluster" in " ".join(output.split())
    assert (code, fleet.units()) == (2, before)


def test_a_deployment_has_a_name_of_its_own(fleet: Fleet) -> None:
    """What another playbook has deployed would be removed by one that shares its name and not its lists."""
    code, output = fleet.deploy({"name": "web"}, service_group=None)
    assert code == 2
    assert "service_group" in output
    assert fleet.units() == {}


def machine(number: int, **more: Any) -> Host:
    """A host that is one of the machines in memory."""
    return {"id": MACHINES[number].id, "fleet_public_ip": MACHINES[number].ip, **more}


def test_a_lost_machine_does_not_keep_others_from_being_drained_and_used_again(fleet: Fleet) -> None:
    hosts = {"a-lost": machine(0, **LOST), "two": machine(1, **LOCAL), "three": machine(2, **LOCAL)}
    for name, draining in (("drain", True), ("undrain", False)):
        code, output = fleet.playbook(name, hosts, drain_hosts="two")
        assert code == 0, output
        assert fleet.cluster.store.present[MACHINES[1].id].draining is draining


def test_a_volume_is_looked_for_beside_a_lost_machine(fleet: Fleet) -> None:
    hosts = {"a-lost": machine(0, **LOST), "two": machine(1, **LOCAL)}
    code, output = fleet.playbook("volume_restore", hosts, volume_unit="db@1.service", volume_time="2026-12-20")
    assert code == 2, output
    assert "db@1.service is on none of two: a-lost did not answer, so run this again when it is back" in output


@pytest.mark.root
def test_what_a_killed_run_has_left_is_not_deployed(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    program, shop = fleet.folder / "bin" / "fleetctl", fleet.folder / "shop"
    left = Path("/run/fleet/deploy/shop")
    for folder in (program.parent, shop, left):
        folder.mkdir(parents=True, exist_ok=True)
    program.write_text(f'#!/bin/sh\n[ "$1" = start ] && ls "$3" > {fleet.folder}/seen\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
    (left / "old.container").touch()
    (shop / "new.container").touch()
    try:
        code, output = fleet.playbook("quadlets", {"one": LOCAL}, quadlets=str(shop))
        assert code == 0, output
        assert (fleet.folder / "seen").read_text() == "new.container\n"
        assert [*left.parent.iterdir()] in ([left], [])
    finally:
        shutil.rmtree(left, ignore_errors=True)


def test_the_report_asks_a_machine_that_has_fleet(fleet: Fleet) -> None:
    hosts = {"a-lost": machine(0, **LOST), "two": machine(1, **LOCAL)}
    _code, output = fleet.playbook("status", hosts, {"member": LOCAL})
    assert "a-lost cannot be reached" in output
    assert "fleet does not answer" not in output
    assert "[member -> two]" in output


def test_a_compose_file_is_deployed_and_removed(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{docker_compose.folder()}:{os.environ['PATH']}")
    (fleet.folder / "compose.yaml").write_text(
        "name: shop\nnetworks: {a: , b: }\n"
        "services: {web: {image: x, networks: [a]}, job: {image: x, environment: {A: 1.10}, networks: [b]}}"
    )
    given = {"service_compose": ["compose.yaml"], "service_group": None}
    code, output = fleet.deploy({"name": "more"}, **given)
    assert code == 0, output
    assert "services.job.environment.A: the value of A is read as a number" in " ".join(output.split())
    names = ("more", "shop-job", "shop-web")
    assert fleet.units() == {
        f"{name}{unit}": state
        for name in names
        for unit, state in (("@.service", "inactive"), ("@1.service", "launched"))
    }
    code, output = fleet.deploy({"name": "more"}, service_state="absent", **given)
    assert (code, fleet.units()) == (0, {}), output
