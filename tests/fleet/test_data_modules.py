# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The modules backup, restore, volume and volume_info, in plays against a cluster whose machines pretend to copy."""

import json
import os
import subprocess
from dataclasses import replace

import pytest
from shop import Shop
from support.commands import ANSIBLE_PLAYBOOK, ROOT
from support.warm_python import warm_python
from test_operations import await_first_backup

from flotilla.deploy import data_operations
from flotilla.deploy.data_operations import Deadline, make_request, run_operation
from flotilla.messages.connections import TIMED_OUT
from flotilla.messages.errors import CtlError, UnreachableError
from flotilla.messages.protection import Operation, Protection

FILE = {
    "name": "shop",
    "services": {"db": {"image": "db", "volumes": ["data:/data"]}},
    "volumes": {"data": None},
    "x-flotilla": {"backup": {"target": "sftp:b:/b", "password": "word", "times": "*-02-29"}},
}
DB = "shop-db@1.service"


@pytest.fixture
def deployed(shop: Shop) -> Shop:
    shop.cluster.volumes["a"] = {"shop_data"}
    (shop.folder / "compose.yaml").write_text(json.dumps(FILE))
    shop.ok("up")
    await_first_backup(shop)
    return shop


def once(module, key, /, **options):
    return [{f"flotilla.cluster.{module}": options, "register": key, "ignore_errors": True}]


def thrice(module, key, /, **options):
    """Return the tasks that run a module in check mode, and then twice."""
    (task,) = once(module, key, **options)
    return [{**task, "register": f"{key}_tried", "check_mode": True}, task, {**task, "register": f"{key}_again"}]


def play(shop, *groups):
    """Run tasks, and return their results by the names under which they are registered."""
    tasks, file = [task for group in groups for task in group], shop.folder / "results.json"
    results = "{{ {" + ", ".join(f"'{task['register']}': {task['register']}" for task in tasks) + "} | to_json }}"
    defaults = {"group/flotilla.cluster.fleet": {"endpoint": os.environ["FLEETCTL_ENDPOINT"]}}
    tasks.append({"ansible.builtin.copy": {"content": results, "dest": str(file), "mode": "0600"}})
    (shop.folder / "play.yml").write_text(
        json.dumps([{"hosts": "all", "gather_facts": False, "module_defaults": defaults, "tasks": tasks}])
    )
    done = subprocess.run(
        [
            *ANSIBLE_PLAYBOOK,
            "-i",
            "here,",
            "-c",
            "local",
            "-e",
            f"ansible_python_interpreter={warm_python()}",
            "play.yml",
        ],
        env={**os.environ, "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "ANSIBLE_PIPELINING": "1"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(file.read_text())


def list_changes(results, name):
    runs = [results[f"{name}{end}"] for end in ("_tried", "", "_again")]
    assert not any(run.get("failed") for run in runs), runs
    return [run["changed"] for run in runs]


def test_a_restore_fails_if_an_address_no_longer_answers(deployed: Shop) -> None:
    served = {**FILE, "services": {"db": {**FILE["services"]["db"], "ports": ["8080:80"]}}}
    (deployed.folder / "compose.yaml").write_text(json.dumps(served))
    deployed.ok("up")
    deployed.cluster.outcomes[8080] = TIMED_OUT
    result = play(deployed, once("restore", "restore", application="shop", time="2999-01-01", timeout=5))["restore"]
    assert (result["failed"], "shop-db does not answer at" in result["msg"]) == (True, True), result


def test_a_backup_is_made_verified_and_restored_once(deployed: Shop) -> None:
    results = play(
        deployed,
        thrice("backup", "backup", application="shop", verify=True),
        once("backup", "fresh", application="shop", max_age=0),
        once("restore", "needless", application="shop"),
        thrice("restore", "restore", application="shop", time="{{ fresh.backups[-1].time }}"),
        once("restore", "wrong", application="shop", time="2026-01-01", source="standby"),
        once("backup", "absent", application="blog"),
        once("volume_info", "info", application="shop", refresh=True),
    )
    assert list_changes(results, "backup") == list_changes(results, "restore") == [True, True, False]
    assert [one["verdict"]["finding"] for one in results["fresh"]["backups"]] == ["proved"] * 2
    assert results["backup"]["verification"] == results["backup_again"]["verification"]
    assert results["backup"]["verification"]["finding"] == "unknown", "it has no check"
    assert (results["needless"]["changed"], results["restore"]["volumes"]) == (False, ["shop_data"])
    assert "leave out time, or source standby" in results["wrong"]["msg"]
    assert "no application blog" in results["absent"]["msg"]
    (row,) = results["info"]["volumes"]
    assert (row["generation"], row["last_backup"]) == (2, results["restore"]["time"])
    assert (deployed.starts("shop-verify-db@1.service"), DB in deployed.cluster.running()) == (1, True)


def test_a_volume_is_moved_copied_and_removed_once(deployed: Shop) -> None:
    results = play(
        deployed,
        thrice("volume", "move", name="shop_data", machine="core-b"),
        thrice("volume", "copied", name="spare", machine="core-c", copy_of="/opt/old"),
        once("volume_info", "info", timeout=5),
        thrice("volume", "remove", name="spare", state="absent"),
        once("volume", "used", name="shop_data", state="absent"),
    )
    assert [list_changes(results, name) for name in ("move", "copied", "remove")] == [[True, True, False]] * 3
    assert results["move_tried"]["units"] == results["move"]["units"] == [DB]
    places = {row["name"]: row["machine"] for row in results["info"]["volumes"] if not row["kept_until"]}
    assert places == {"shop_data": "core-b", "spare": "core-c"}
    assert (results["used"]["failed"], DB in deployed.cluster.machines[1].systemd.active) == (True, True)


def test_a_move_fails_if_its_replica_does_not_come_up(deployed: Shop) -> None:
    deployed.cluster.fail("db")
    result = play(deployed, once("volume", "move", name="shop_data", machine="core-b"))["move"]
    assert "shop_data is on core-b now, but not all of its replicas are up" in result["msg"]


class AbsentCluster:
    """Takes an operation, and then does not answer so many times."""

    def __init__(self, failures):
        self.failures = failures

    def begin_operation(self, request):
        self.operation = Operation(request.application, request.kind, request.token, 1)
        return self.operation

    def read_protection(self, application, _revision):
        self.failures -= 1
        if self.failures >= 0:
            raise UnreachableError("no answer")
        return Protection(application, ended={"check": replace(self.operation, ended=2, result=("done",))})


def test_an_operation_is_followed_while_fleetd_is_away_but_not_after_the_deadline(monkeypatch) -> None:
    monkeypatch.setattr(data_operations.time, "sleep", lambda _seconds: None)
    assert run_operation(AbsentCluster(3), make_request("shop", "check"), Deadline()).result == ("done",)
    with pytest.raises(CtlError, match="the check has not ended yet; the cluster goes on"):
        run_operation(AbsentCluster(10**9), make_request("shop", "check"), Deadline(0.01))
