# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What needs attention: fleetd's one judgement, as the command shows it."""

import json
import time
from dataclasses import replace

import pytest
from release_cluster import SECONDS
from shop import WEB, Shop
from support.wait import wait

from flotilla.cli.flotilla.context import _find_host
from flotilla.common import codec
from flotilla.common.unit.option import UnitOption
from flotilla.etcd import op_put
from flotilla.fleetd.api import viewer
from flotilla.fleetd.api.applications import Applications
from flotilla.fleetd.api.attention import list_problems
from flotilla.fleetd.leader.notices import Notice, Record, decode, encode, missed
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.messages.overview import NO_ALARMS, Overview, Problem
from flotilla.store.keys import Keys
from flotilla.store.model import LAUNCHED, Machine, Target, Unit, UnitState

A, GONE = "a" * 32, "d" * 32


def make_records(*states: UnitState) -> ClusterRecords:
    """Return a cluster of one machine with a plain unit for each state."""
    records = ClusterRecords(Keys("/t/"))
    records.presence[A], records.creates[records.keys.presence(A)] = Machine(A, name="core-a"), 1
    for state in states:
        records.units[state.name] = unit = Unit(state.name, (), LAUNCHED)
        records.targets[state.name] = Target(A)
        records.states[A, state.name] = replace(state, hash=unit.hash)
    return records


def make_state(name: str, active: str, sub: str, error: str = "") -> UnitState:
    return UnitState(f"{name}.service", A, "", "loaded", active, sub, LAUNCHED, error=error)


def judge(records: ClusterRecords, *notices: Notice) -> list[tuple[str, bool]]:
    return [(one.text, one.is_wrong) for one in list_problems(records, (), notices, time.time())]


def test_plain_units_are_judged_as_replicas_are() -> None:
    records = make_records(
        make_state("well", "active", "running"),
        make_state("coming", "activating", "start"),
        make_state("failed", "failed", "failed"),
        make_state("looping", "activating", "auto-restart"),
        make_state("refused", "inactive", "dead", "db.service did not start"),
    )
    records.units["shy.service"] = Unit("shy.service", (), LAUNCHED)
    records.targets["shy.service"] = Target(reason="no machine has metadata disk=ssd")
    assert judge(records) == [
        ("unit failed.service is failed on core-a", True),
        ("unit looping.service is restarting on core-a", True),
        ("unit refused.service is failed on core-a: db.service did not start", True),
        ("unit shy.service is waiting: no machine has metadata disk=ssd", True),
        ("unit coming.service is starting on core-a", False),
    ]


@pytest.mark.parametrize(
    ("kind", "active", "wrong"),
    [("simple", "inactive", [True]), ("oneshot", "inactive", []), ("oneshot", "activating", [])],
)
def test_a_plain_service_must_not_end_and_a_job_may_take_its_time(kind: str, active: str, wrong: list[bool]) -> None:
    records = make_records(state := make_state("work", active, "dead" if active == "inactive" else "start"))
    records.units[state.name] = unit = Unit(state.name, (UnitOption("Service", "Type", kind),), LAUNCHED)
    records.states[A, state.name] = replace(state, hash=unit.hash)
    assert [is_wrong for _text, is_wrong in judge(records)] == wrong


def test_a_problem_that_has_become_a_notice_is_told_once() -> None:
    records = make_records(make_state("mail", "failed", "failed"), make_state("crashing", "active", "running"))
    records.places[""] = {GONE: "core-d/192.0.2.100"}
    told = judge(
        records,
        Notice("machine", f"{GONE} gone", "machine core-d/192.0.2.100 is gone"),
        Notice("unit", "mail.service", "restart mail"),
        Notice("unit", "crashing.service", "restart crashing"),
        Notice("release", "shop standby", "this is just over"),
    )
    assert told[0][0].startswith("machine core-d is gone: switch it on")
    assert told[1:] == [("restart mail", True), ("restart crashing", True), ("this is just over", False)]


def test_the_notice_of_a_unit_that_was_removed_or_mended_is_only_advice() -> None:
    crashing = replace(make_state("crashing", "active", "running"), crashes=7)
    records = make_records(make_state("mended", "active", "running"), crashing)
    for name in records.units:
        records.units[name] = Unit(name, (UnitOption("X-Flotilla", "Group", "shop"),), LAUNCHED)
    notices = (Notice("unit", f"{name}.service", name) for name in ("removed", "mended", "crashing"))
    assert judge(records, *notices) == [("crashing", True), ("removed", False), ("mended", False)]


def test_a_fault_is_wrong_and_a_warning_is_advice() -> None:
    records = make_records()
    records.presence[A] = Machine(A, "192.0.2.1", name="core-a", faults={"disk": "is full"}, warnings=("it is old",))
    assert judge(records) == [("machine core-a is full", True), ("machine core-a/192.0.2.1: it is old", False)]


def test_a_viewer_gets_no_words_of_a_program() -> None:
    body = json.dumps(codec.encode(Overview(problems=(Problem("web is failed: hunter2", "web is failed", True),))))
    shown = codec.decode(Overview, json.loads(viewer.restrict("overview", body.encode())))
    assert shown.problems == (Problem("web is failed", "web is failed", True),)


def test_a_machine_that_was_drained_and_reset_is_not_missed() -> None:
    """reset.yml removes the drain right after the machine has gone, and so mostly before the leader looks."""
    record = decode(encode(Record(machines={GONE: "core-d/192.0.2.100"}, let_go=(GONE,))))
    assert list(missed(record.machines, make_records(), record.let_go)) == [A]


def test_a_machine_that_was_installed_anew_is_listed_once() -> None:
    records = make_records()
    records.presence[A] = replace(records.presence[A], name="core-a", ip="192.0.2.1")
    assert missed({GONE: "core-a/192.0.2.1"}, records) == {A: "core-a/192.0.2.1"}
    for other in ("core-a/192.0.2.9", "core-d/192.0.2.1"):  # all machines of an image may have one name
        assert GONE in missed({GONE: other}, records)


def test_the_command_shows_what_fleetd_has_found(shop: Shop) -> None:
    shop.up(1)
    assert "Nothing needs attention." in shop.ok("status")
    store, record = shop.cluster.store, Record((), {GONE: "core-d/192.0.2.100"})
    shop.cluster.run(store.etcd.txn([], [op_put(store.keys.notices, encode(record))]))
    assert "machine core-d is gone" in shop.refused("status")
    for machine in shop.cluster.machines:
        shop.cluster.run(shop.cluster.api.set_drain(machine.id, True))

    def list_wrong_units() -> set[str]:
        said = json.loads(shop.refused("status", "--format=json"))
        assert said["attention"] == [one["text"] for one in said["problems"]]
        return {one["unit"] for one in said["problems"] if one["is_wrong"] and one["application"] == "shop"}

    wait("replicas without a machine", SECONDS, lambda: list_wrong_units() == set(WEB), pause=0.1)


def test_a_first_deployment_with_a_standby_and_a_backup_needs_no_attention(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    (shop.folder / "compose.yaml").write_text(
        "name: shop\nservices: {db: {image: db, volumes: ['data:/data']}}\nvolumes: {data: }\n"
        "x-flotilla: {db: {standby: 1m}, backup: {target: 'sftp:b:/b', password: x}}"
    )
    shop.ok("up")
    wait("the first backup", SECONDS, lambda: shop.ok("status") and shop.cluster.backups, pause=0.3)
    shop.await_operation()
    assert "Nothing needs attention." in shop.ok("status")


def test_status_and_a_new_backup_say_that_nobody_would_be_told(request: pytest.FixtureRequest, monkeypatch) -> None:
    create = Applications.__init__
    monkeypatch.setattr(Applications, "__init__", lambda *arguments: create(*arguments[:4], lacks_alarms=True))
    shop = request.getfixturevalue("shop")
    shop.cluster.volumes["a"] = {"shop_data"}

    def is_said(*words: str) -> bool:
        status, *texts = shop(*words)
        assert status == 0, texts
        return NO_ALARMS in "".join(texts)

    plain = "name: shop\nservices: {db: {image: db, volumes: ['data:/data']}}\nvolumes: {data: }\n"
    (shop.folder / "compose.yaml").write_text(plain)
    assert (is_said("up"), is_said("status")) == (False, True)
    (shop.folder / "compose.yaml").write_text(plain + "x-flotilla: {db: {standby: 1m}}")
    assert is_said("up", "--dry-run")
    (shop.folder / "compose.yaml").write_text(plain + "x-flotilla: {backup: {target: 'sftp:b:/b', password: x}}")
    assert (is_said("up"), is_said("up", "--dry-run")) == (True, False)


def test_a_machine_that_is_gone_is_drained_by_the_name_that_status_shows(shop: Shop) -> None:
    api = shop.cluster.api
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.notices, encode(Record(machines={GONE: "core-d/192.0.2.4"})))]))
    assert "machine core-d is gone" in shop.refused("status")
    assert "There is no machine core-e" in shop.refused("drain", "core-e")
    assert shop.ok("drain", "--dry-run", "core-d") == "core-d is gone, so nothing would move\n"
    assert "machine core-d is gone" in shop.refused("status")
    shop.ok("drain", "core-d")
    assert "core-d" not in shop.ok("status")


def test_all_commands_know_a_gone_machine_and_a_dry_drain_says_what_waits_for_it(shop: Shop) -> None:
    text = "name: shop\nservices: {db: {image: db, volumes: ['data:/data']}, web: {image: web}}\nvolumes: {data: }"
    (shop.folder / "compose.yaml").write_text(text)
    shop.ok("up")
    (machine,) = (one for one in shop.cluster.machines if "shop-db@1.service" in one.agent.local)
    name, api = f"core-{machine.id[0]}", shop.cluster.api
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.notices, encode(Record(machines={machine.id: f"{name}/"})))]))
    shop.cluster.run(machine.die())
    wait("its notice", SECONDS, lambda: f"machine {name} is gone" in shop("status")[1], pause=0.3)
    said = wait("the wait", SECONDS, lambda: (answer := shop("drain", "--dry-run", name))[0] and answer[1], pause=0.3)
    assert said.splitlines()[1:] == [
        f"With {name} drained, db-1 of shop would go on waiting (sticks to machine {name}, which is not present)"
    ]
    assert f"Machine {name} is gone" in shop.refused("volume", "move", "shop_data", name)


def test_the_names_of_the_folders_inventory_work_in_commands(shop: Shop) -> None:
    address = shop.cluster.machines[0].ip
    hosts = f"node-1: {{ansible_host: {address}}}, node-2: {{ansible_host: core-b.example}}, node-3: "
    (shop.folder / "inventory.yml").write_text(f"machines: {{hosts: {{node-1: }}}}\nall: {{hosts: {{{hosts}}}}}")
    assert "With core-a, core-b drained" in shop.ok("drain", "--dry-run", "node-1", "node-2")
    assert "There is no machine node-3" in shop.refused("drain", "node-3")
    (shop.folder / "inventory.yml").write_text("all: [")
    assert "There is no machine node-1" in shop.refused("drain", "node-1")


@pytest.mark.parametrize(
    ("hosts", "tunnel", "found"),
    [
        ("node-1: {ansible_host: a.test}, node-2: {ansible_host: b.test}", "b.test,c.test", "a.test"),
        ("node-1: {ansible_host: a.test, ansible_password: !vault '$ANSIBLE_VAULT;1.1;AES256 61'}", "", "a.test"),
        ("node-1: {ansible_host: !vault '$ANSIBLE_VAULT;1.1;AES256 61'}", "", ""),
        ("node-1: {ansible_host: a.staging.test}", "a.production.test", ""),
        ("node-1: {ansible_host: a.test, ansible_port: 2222}, node-2: {ansible_host: a.test}", "", ""),
    ],
)
def test_an_inventory_names_no_machine_that_it_may_not_mean(tmp_path, monkeypatch, hosts, tunnel, found) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "inventory.yml").write_text(f"all: {{hosts: {{{hosts}}}}}")
    assert _find_host(tunnel, "node-1") == found
    (tmp_path / "inventory.yml").write_text("$ANSIBLE_VAULT;1.1;AES256\n6162\n6364\n")
    assert _find_host(tunnel, "node-1") == ""
