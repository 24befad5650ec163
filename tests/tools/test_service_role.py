# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Role service and the module deploy, as Ansible runs them, on a cluster that is in memory."""

import json
import shutil
import sys
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import PROGRAMS

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "fleet"))

from memory_etcd import Server
from release_cluster import SECONDS, ReleaseCluster, release_cluster
from support import docker_compose
from support.plays import LOCAL, LOST, ROOT, Host, Plays
from support.wait import wait

from flotilla.cli.flotilla.main import main as flotilla
from flotilla.client.api import Client, Endpoint
from flotilla.client.applications import Cluster
from flotilla.deploy.application import Application
from flotilla.deploy.apply import Options, apply
from flotilla.deploy.errors import ReleaseFailedError
from flotilla.deploy.follow import Observer
from flotilla.deploy.sources import Sources
from flotilla.spec.request import Policy


@dataclass
class Fleet(Plays):
    cluster: ReleaseCluster

    def units(self) -> dict[str, str]:
        return self.cluster.units()

    def prepare(self, service: dict[str, Any], rollback: bool = True) -> None:
        """Deploy a service as the role does, without the seconds that a play takes."""
        application = Application(Sources("shop", services=[{"image": "example/image:1", **service}]))
        with closing(Client(Endpoint(f"unix://{self.socket}"), SECONDS)) as client:
            transport = SimpleNamespace(send=lambda requests: [client.exchange_within(*one) for one in requests])
            apply(application, Cluster(transport), Options(Policy(SECONDS, 0, rollback)), Observer())

    def deploy(
        self, *services: dict[str, Any], hosts: dict[str, Host] | None = None, **variables: Any
    ) -> tuple[int, str]:
        """Role service with these services."""
        play = {"hosts": "machines", "gather_facts": False, "roles": ["flotilla.cluster.service"]}
        wanted = [{"image": "example/image:1", **service} for service in services]
        given = {
            "service_application": "shop",
            "service_timeout": 30,
            "service_monitor": 0,
            "service_list": wanted,
            **variables,
        }
        given = {name: value for name, value in given.items() if value is not None}
        return self.play(play, hosts or {"one": LOCAL}, **given)


@pytest.fixture
def fleet(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Fleet]:
    monkeypatch.setenv("PATH", docker_compose.path())
    with release_cluster(Server(), tmp_path, monkeypatch) as cluster:
        yield Fleet(tmp_path, cluster.socket, cluster)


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


def test_an_empty_guard_deploys_nothing(fleet: Fleet) -> None:
    proxies = [{"name": "front", "listen": [{"service": "web", "allow": None}]}]
    code, output = fleet.deploy({"name": "web", "announce": [80], "standby": None}, service_proxies=proxies)
    assert (code, fleet.units()) == (2, {})
    assert "listen.allow is empty" in " ".join(output.split())
    assert "standby is empty" in " ".join(output.split())


def test_without_fleet_there_is_one_reason(fleet: Fleet) -> None:
    fleet.socket = fleet.folder / "none"
    code, output = fleet.deploy({"name": "web"}, hosts={"a": LOCAL, "b": LOCAL})
    assert code == 2
    assert "fleet does not answer on any of a, b: " in " ".join(output.split())
    assert "undefined" not in output


# In place of ssh: a host that answers once.
SSH = """#!/bin/sh
for word; do :; done
if test -e "$0.lost"; then exit 255; fi
touch "$0.lost"
exec sh -c "$word"
"""


def test_another_host_goes_on_for_one_that_is_lost_while_it_deploys(fleet: Fleet) -> None:
    program = fleet.folder / "ssh"
    program.write_text(SSH)
    program.chmod(0o755)
    once = {**LOCAL, "ansible_connection": "ssh", "ansible_ssh_executable": str(program)}
    code, output = fleet.deploy({"name": "web"}, hosts={"a-lost": once, "two": LOCAL})
    assert code == 0, output
    assert fleet.cluster.running() == {"web@1.service": "example/image:1"}


def test_a_new_name_that_does_not_come_up_leaves_the_old_one_alone(fleet: Fleet) -> None:
    fleet.prepare({"name": "web"})
    fleet.cluster.fail("broken")
    code, output = fleet.deploy({"name": "shop", "image": "broken"})
    assert code == 2
    assert fleet.units() == {"web@.service": "inactive", "web@1.service": "launched"}
    assert sum(machine.systemd.starts["web@1.service"] for machine in fleet.cluster.machines) == 1
    # who looks for the reason finds no unit any more whose journal could be read
    assert "it says why" in output
    assert "Release 2 of shop was rolled back: " in output


def test_no_rollback_may_be_asked_for_on_the_command_line(fleet: Fleet) -> None:
    """There false is a text."""
    fleet.cluster.fail("example/image:1")
    code, output = fleet.deploy({"name": "web"}, service_rollback="false")
    assert code == 2
    assert "web-1 failed" in output
    assert "web@1.service" in fleet.units()


def test_a_replica_that_waits_for_its_machine_fails_the_play_and_rolls_nothing_back(fleet: Fleet) -> None:
    database, cluster = {"name": "db", "constraints": {"sticky": True}}, fleet.cluster
    fleet.prepare(database)
    (holder,) = (machine for machine in cluster.machines if "db@1.service" in machine.systemd.active)
    cluster.run(holder.die())
    wait(
        "the replica to wait",
        SECONDS,
        lambda: any(one.unplaced for one in cluster.run(cluster.store.state("shop")).units),
    )
    code, output = fleet.deploy(database, {"name": "web"})
    assert code == 2
    assert "db-1 has no machine to run on" in output, output
    assert fleet.units()["web@1.service"] == "launched"
    assert fleet.deploy(database, {"name": "web"}, service_allow_downtime=True)[0] == 0


def test_a_version_that_was_given_up_is_tried_again_when_it_is_deployed_again(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    fleet.prepare({"name": "db"})
    fleet.cluster.fail("db:2")
    for machine in fleet.cluster.machines:
        # the old version was stopped for the new one, so the machine does not try again by itself
        monkeypatch.setattr(machine.systemd, "reload_failure", AsyncMock(return_value="failed"))
    with pytest.raises(ReleaseFailedError):
        fleet.prepare({"name": "db", "image": "db:2"}, rollback=False)
    for machine in fleet.cluster.machines:
        machine.systemd.failing.clear()
    code, output = fleet.deploy({"name": "db", "image": "db:2"})
    assert (code, fleet.cluster.running()) == (0, {"db@1.service": "db:2"}), output


def test_check_mode_shows_the_difference_and_a_second_run_changes_nothing(fleet: Fleet) -> None:
    web = {"name": "web", "secret_environment": {"PASSWORD": "canary"}}
    assert "changed=1" in fleet.deploy(web, service_monitor=1)[1]
    assert fleet.cluster.states() == ["deployed"], "the role waits for the end of the watch"
    assert "changed=0" in fleet.deploy(web)[1]
    code, output = fleet.deploy({**web, "image": "example/image:2"}, flags=("--check", "--diff", "-vvv"))
    assert (code, fleet.cluster.states()) == (0, ["deployed"]), output
    assert "changed=1" in output
    assert "+Image=example/image:2" in output
    for sign, version in ("-1", "+2"):
        assert f'{sign}      "flotilla.image": "example/image:{version}"' in output, "of the spec"
    assert "canary" not in output


def test_the_role_and_the_command_store_the_same(fleet: Fleet, capfd: pytest.CaptureFixture[str]) -> None:
    file = fleet.folder / "compose.yaml"
    file.write_text("name: shop\nservices: {web: {image: x, ports: ['80:80'], environment: {A: b}}}")
    code, output = fleet.deploy(service_compose=["compose.yaml"], service_application=None)
    assert code == 0, output
    assert flotilla(["up", "-f", str(file), f"--endpoint=unix://{fleet.socket}", "--format=json"]) == 0
    assert json.loads(capfd.readouterr().out)["changes"] == []


def test_the_role_works_as_the_git_job_has_it(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    """That is without the link src/flotilla/common, which ansible-galaxy drops too if it gets a relative path."""
    installed = fleet.folder / "collections/ansible_collections/flotilla/cluster"
    for place, (folder, *patterns) in PROGRAMS["collection"].items():
        source = ROOT / "roles" / folder
        for path in (path for pattern in patterns for path in source.glob(pattern)):
            copy = installed / place / path.relative_to(source)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, copy)
    monkeypatch.setenv("ANSIBLE_COLLECTIONS_PATH", str(fleet.folder / "collections"))
    code, output = fleet.deploy({"name": "web"}, flags=("-vv",), ansible_python_interpreter=sys.executable)
    assert code == 0, output
    assert str(installed) in output


def test_a_misspelt_variable_removes_nothing(fleet: Fleet) -> None:
    fleet.prepare({"name": "web"})
    before = fleet.units()
    code, output = fleet.deploy(service_list=None, services_list=[{"name": "web", "image": "example/image:1"}])
    assert "services_list is not a variable of flotilla.cluster" in " ".join(output.split())
    assert (code, fleet.units()) == (2, before)


def test_a_deployment_has_a_name_of_its_own(fleet: Fleet) -> None:
    """What another playbook has deployed would be removed by one that shares its name and not its lists."""
    code, output = fleet.deploy({"name": "web"}, service_application=None)
    assert code == 2
    assert "service_application" in output
    assert fleet.units() == {}


def test_a_compose_file_is_deployed_and_removed(fleet: Fleet) -> None:
    (fleet.folder / "compose.yaml").write_text(
        "name: shop\nnetworks: {a: , b: }\n"
        "services: {web: {image: x, networks: [a]}, job: {image: x, environment: {A: 1.10}, networks: [b]}}"
    )
    given = {"service_compose": ["compose.yaml"], "service_application": None}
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
