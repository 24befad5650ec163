# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Standby copies and failovers, with real leaders and agents; machines only pretend to copy."""

import asyncio
import json
import time
from dataclasses import replace
from functools import partial
from itertools import product

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.client import standbys
from flotilla.common.unit.faults import NETWORK
from flotilla.etcd import op_put
from flotilla.fleetd.data import standby, upkeep
from flotilla.fleetd.data.standby_verdict import list_standby_notices
from flotilla.fleetd.data.work import Worker
from flotilla.fleetd.leader import notices
from flotilla.messages.verdict import Finding
from flotilla.messages.volumes import UNCHECKED, StoredSnapshot, Volume, VolumeStatus
from flotilla.store.model import encode_record

DB = "db: {image: db, volumes: ['data:/data']}"
UNIT = "shop-db@1.service"


def status(shop: Shop) -> VolumeStatus:
    return next(
        one
        for one in shop.cluster.run(shop.cluster.api.volumes.statuses())
        if one.volume.name == "shop_data" and one.kind == "volume"
    )


def runs_on(shop: Shop) -> str:
    """The letters of the present machines that run the database."""
    machines = shop.cluster.machines
    return shop.cluster.call(lambda: "".join(one.id[0] for one in machines if UNIT in one.systemd.active))


def write(shop: Shop, ours: str = "{standby: 10s}", more: str = "") -> None:
    (shop.folder / "compose.yaml").write_text(
        f"name: shop\nservices: {{{DB}, {more}}}\nvolumes: {{data: }}\nx-flotilla: {{db: {ours}}}\n"
    )


@pytest.fixture
def second(shop: Shop) -> str:
    """Deploys the database on a, and gives the letter of its standby."""
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop)
    assert "will restart once" in shop.ok("up", "--monitor=0")
    assert ("a", "enter-pool", True) in shop.cluster.tasks
    assert runs_on(shop) == "a"
    return status(shop).standby.host[-1]


def test_a_failover_waits_for_the_fence_and_states_its_loss(shop: Shop, second: str) -> None:
    cluster, grace = shop.cluster, 2.0
    for machine in cluster.machines:
        machine.leader.grace = grace
    cluster.run(cluster.machines[0].die())
    wait("the loss of the machine", SECONDS, lambda: not status(shop).present, pause=0.02)
    lost = time.monotonic()
    wait("the failover", SECONDS, lambda: status(shop).volume.machine[0] == second, pause=0.02)
    assert time.monotonic() - lost > grace / 2
    wait("the database", SECONDS, lambda: second in runs_on(shop), pause=0.05)
    volume = status(shop).volume
    assert (volume.generation, volume.leftovers["a" * 32][:6]) == (2, "aside-")
    assert f"has started on core-{second} with its standby copy of" in volume.loss
    assert f"shop {volume.loss}" in shop.list_data_notices()


def test_an_old_copy_is_used_only_if_a_person_says_so(shop: Shop, second: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(standby, "OVERDUE", -19.0)
    shop.cluster.failures["a", "send-snapshot", False] = "has no room"
    wait("a late copy", SECONDS, lambda: "too old" in status(shop).standby.verdict.evidence, pause=0.1)
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the loss of the machine", SECONDS, lambda: not status(shop).present, pause=0.05)
    wait("a leader", SECONDS, lambda: any(one.leader.leading for one in shop.cluster.machines[1:]), pause=0.05)
    time.sleep(1)
    assert (second, "promote", False) not in shop.cluster.tasks
    assert "the standby copy of" in shop.ok("restore", "--yes")
    assert second in runs_on(shop)


@pytest.mark.usefixtures("etcd_process")
def test_a_move_takes_snapshots_and_leaves_a_standby_behind(shop: Shop, second: str) -> None:
    assert "for the last snapshot" in shop.ok("volume", "move", "shop_data")
    assert (runs_on(shop), status(shop).standby.host) == (second, "core-a")
    assert not [task for task in shop.cluster.tasks if task[1] in ("serve", "receive")]
    write(shop, "{}")
    shop.ok("up", "--monitor=0", "--accept-loss=protection:standby")
    dropped = {(letter, "drop-snapshots", False) for letter in ("a", second)}
    wait("no snapshots", SECONDS, lambda: dropped <= set(shop.cluster.tasks), pause=0.05)


def test_a_copy_follows_before_move_even_if_that_fails(shop: Shop, second: str) -> None:
    write(shop, "{standby: 1h, before_move: sync}")
    shop.ok("up", "--monitor=0")
    shop.cluster.failures[command := ("a", "run-command", False)] = "sh: not found"
    shop.ok("volume", "move", "shop_data")
    later = shop.cluster.tasks[shop.cluster.tasks.index(command) :]
    assert [is_last for _machine, action, is_last in later if action == "send-snapshot"][-2:] == [False, True]


def test_a_machine_that_shuts_down_gives_a_last_copy(shop: Shop, second: str) -> None:
    async def while_its_standby_is_drained_for_a_moment() -> None:
        await (api := shop.cluster.api).set_drain(second * 32, True)
        shutdown = asyncio.create_task(api.volumes.hand_over("a" * 32))
        await asyncio.sleep(1)
        await api.set_drain(second * 32, False)
        await shutdown

    shop.cluster.run(while_its_standby_is_drained_for_a_moment())
    volume = status(shop).volume
    assert (volume.machine[0], volume.loss, ("a", "send-snapshot", True) in shop.cluster.tasks) == (second, "", True)


def test_a_drained_standby_machine_is_replaced(shop: Shop, second: str, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.cluster.run(shop.cluster.api.set_drain(second * 32, True))
    verdict = status(shop).standby.verdict
    assert (verdict.finding, "is drained" in verdict.evidence) == (Finding.UNKNOWN, True)
    monkeypatch.setattr(standby, "PATIENCE", 0.0)
    wait("another standby", SECONDS, lambda: status(shop).standby.host[-1] not in ("a", second), pause=0.1)
    assert not status(shop).standby.error


@pytest.mark.parametrize("role", ["standby", "primary"])
def test_a_drain_ends_when_the_standby_is_back(shop: Shop, role: str) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop, "{standby: 1h}")
    shop.ok("up")
    drained, begun = "core-a" if role == "primary" else status(shop).standby.host, time.monotonic()
    shop.ok("drain", drained)
    after = status(shop)
    assert (after.standby.verdict.is_proved, drained in (after.host, after.standby.host)) == (True, False)
    assert time.monotonic() - begun < standby.PATIENCE / 2


def read_state(shop: Shop, machine: str) -> str:
    return next(
        one["state"] for one in json.loads(shop("status", "--format=json")[1])["machines"] if one["name"] == machine
    )


def test_a_machine_is_draining_while_it_has_the_standby_copy(shop: Shop, second: str) -> None:
    shop.cluster.held = {(letter, "receive-snapshot", False) for letter in "bc" if letter != second}
    machine = f"core-{second}"
    shop.cluster.run(shop.cluster.api.set_drain(second * 32, True, moves_volumes=True))
    assert read_state(shop, machine) == "draining"
    shop.cluster.held = set()
    shop.ok("drain", machine)
    assert read_state(shop, machine) == "drained"


def test_a_machine_is_draining_while_it_has_data_that_cannot_move(shop: Shop) -> None:
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop, "{}")
    shop.ok("up", "--monitor=0")
    shop.ok("drain", "core-b", "core-c")
    shop.refused("drain", "core-a")
    assert (runs_on(shop), status(shop).host, read_state(shop, "core-a")) == ("", "core-a", "draining")


def test_a_drain_fails_if_no_machine_is_left_for_the_standby(shop: Shop, second: str) -> None:
    (third,) = {"b", "c"} - {second}
    said = shop.refused("drain", f"core-{third}", f"core-{second}")  # in this order the copy cannot go to the third
    assert f"its standby machine core-{second} is drained, and no other machine could run it" in said
    assert "no other machine could run it" in shop.refused("status")


def test_a_restore_ends_when_the_standby_is_back(shop: Shop, second: str) -> None:
    shop.ok("restore", "--from", "standby", "--yes")
    assert status(shop).standby.verdict.is_proved
    shop.ok("stop")
    shop.ok("restore", "--from", "standby", "--yes")
    assert status(shop).standby.verdict.is_proved
    shop.cluster.failures |= {(letter, "receive-snapshot", False): "has no room" for letter in "abc"}
    said = shop.refused("restore", "--from", "standby", "--yes")
    assert ("now with the data of" in said, "its standby copy fails" in said) == (True, True)


def test_a_restore_waits_for_the_only_other_machine_to_remove_what_it_had(shop: Shop, second: str) -> None:
    cluster, (third,) = shop.cluster, {"b", "c"} - {second}
    cluster.run(cluster.api.etcd.txn([], [op_put(cluster.api.keys.drain(third * 32), "{}")]))
    shop.ok("stop")
    cluster.volumes["a"].clear()
    cluster.held |= {("a", "keep-aside", False), ("a", "discard-move", False)}
    cluster.call(lambda: asyncio.get_running_loop().call_later(40, cluster.held.clear))
    shop.ok("restore", "--from", "standby", "--yes")
    assert (status(shop).host[-1], status(shop).standby.host[-1]) == (second, "a")


def test_a_failover_waits_for_the_check_of_a_new_copy_and_is_not_shown_before(shop: Shop, second: str) -> None:
    cluster = shop.cluster
    cluster.held.add((second, "check-standbys", False))
    copy = cluster.run(cluster.api.volumes.read_records()).snapshots[second * 32, "shop"]
    record = encode_record(replace(copy, obstacle=UNCHECKED))
    cluster.run(cluster.api.etcd.txn([], [op_put(cluster.api.keys.snapshot(*copy.key), record)]))
    assert "failover not proved" in shop.ok("volume", "ls")
    assert json.loads(shop.ok("volume", "inspect", "shop_data"))[0]["standby"] == ""
    (shown,) = json.loads(shop("status", "--format=json")[1])["applications"]
    assert shown["standby_verdict"]["finding"] == "unknown"
    cluster.run(cluster.machines[0].die())
    time.sleep(20)
    assert (second, "promote", False) not in cluster.tasks
    cluster.held.clear()
    wait("the failover", SECONDS, lambda: second in runs_on(shop), pause=0.05)


@pytest.mark.parametrize("is_reached", [True, False])
def test_a_machine_whose_tunnel_fails_is_asked_for_a_last_copy(
    shop: Shop, second: str, monkeypatch: pytest.MonkeyPatch, is_reached: bool
) -> None:
    async def note_calls(worker: Worker, machine: str, *calls: object) -> object:
        peers.update((one.name, one.direct) for one in calls if getattr(one, "final", False))
        return await request(worker, machine, *calls)

    cluster, peers, request = shop.cluster, {}, Worker.request
    monkeypatch.setattr(Worker, "request", note_calls)
    for machine in cluster.machines:
        machine.presence.machine = replace(machine.presence.machine, stream_certificate=f"of {machine.id[0]}")
        cluster.call(partial(machine.presence.tell_podman, "any news has it write its record"))
    if not is_reached:
        cluster.held |= set(product("abc", ("send-snapshot", "receive-snapshot"), (True, False)))
    begun = time.monotonic()
    cluster.call(lambda: cluster.machines[0].presence.tell_faults({NETWORK: "it is alone"}, "supervisor"))
    wait("the database elsewhere", 2 * SECONDS, lambda: runs_on(shop) == second, pause=0.2)
    has_waited = time.monotonic() - begun > standby.LAST_COPY_SECONDS
    assert (bool(status(shop).volume.loss), has_waited) == (not is_reached, not is_reached)
    certificates = {name: peer.certificate for name, peer in peers.items()}
    assert certificates == {"send-snapshot": f"of {second}", "receive-snapshot": "of a"}


def test_the_copy_of_wiped_data_stays_when_the_standby_is_given_up(shop: Shop, second: str) -> None:
    cluster = shop.cluster
    cluster.failures["a", "check", False] = "shop_data has had data on this machine, and is gone"
    write(shop, "{}")
    cluster.tasks.clear()
    shop("up")
    wait("a look at the volume", SECONDS, lambda: ("a", "check", False) in cluster.tasks, pause=0.05)
    time.sleep(1)
    assert (second, "drop-snapshots", False) not in cluster.tasks


def test_the_copy_of_a_removed_volume_is_no_standby_for_a_new_one_of_its_name(shop: Shop) -> None:
    cluster = shop.cluster
    cluster.held |= {(letter, "drop-snapshots", False) for letter in "abc"}
    write(shop, "{standby: 1h}")
    cluster.volumes["a"] = {"shop_data"}
    shop.ok("up", "--monitor=0")
    shop.ok("down", "--volumes", "--yes")
    removed = time.time()
    cluster.failures |= dict.fromkeys(cluster.held, "is busy")
    cluster.held.clear()
    cluster.volumes["a"] = {"shop_data"}
    shop.ok("up", "--monitor=0")
    assert status(shop).standby.time > removed


def test_a_copy_stays_good_when_a_release_adds_or_removes_a_volume() -> None:
    data, more = Volume("data", "a", used=True), Volume("more", "a", used=True)
    copy = StoredSnapshot("shop", "b", "1-x", source="a", generations={"data": 1, "old": 1})
    assert copy.can_replace([data])
    assert copy.can_replace([data, replace(more, used=False)])
    assert (copy.can_replace([data, more]), copy.lacks([data, more])) == (False, [more])
    assert not copy.can_replace([replace(data, generation=2, used=False)])


def test_a_copy_of_later_data_than_etcd_knows_of_is_kept() -> None:
    copy = StoredSnapshot("shop", "c", "1", source="b", generations={"data": 2}, ids={"data": "id"})
    records = [
        Volume("data", machine, generation=n, id="id") for machine, n in (("a", 1), ("a", 2), ("b", 2), ("a", 3))
    ]
    assert [copy.list_orphans([one]) for one in records] == [["data"], ["data"], [], []]


def test_a_deployment_fails_while_it_has_no_copy(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (standbys, upkeep):
        monkeypatch.setattr(module, "STANDBY_RETRY", 5.0)
    shop.cluster.failures |= {(letter, "enter-pool", False): "cannot mount the pool" for letter in "abc"}
    write(shop)
    assert "its standby copy fails: core-" in shop.refused("up", "--monitor=0")
    (notice,) = list_standby_notices(shop.cluster.run(shop.cluster.api.volumes.read_records()))
    assert ("cannot mount" in notice.text, "cannot mount" in notice.summary) == (True, False), "viewers get no output"
    assert len(runs_on(shop)) == 1


@pytest.fixture
def _with_quick_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(upkeep, "CHECK_SECONDS", 0.2)


@pytest.mark.usefixtures("_with_quick_checks")
def test_no_standby_is_shown_and_no_failover_made_while_its_machine_fails_the_check(shop: Shop, second: str) -> None:
    cluster = shop.cluster
    assert status(shop).standby.verdict.is_proved
    cluster.obstacles = dict.fromkeys("bc", "lacks /dev/ttyUSB0")
    wait("the check", SECONDS, lambda: not status(shop).standby.verdict.is_proved, pause=0.05)
    assert "no failover" in shop.ok("volume", "ls")
    assert shop.list_data_notices() == [f"shop: its standby machine core-{second} lacks /dev/ttyUSB0"]
    cluster.run(cluster.machines[0].die())
    wait("the loss of the machine", SECONDS, lambda: not status(shop).present, pause=0.05)
    cluster.tasks.clear()
    wait("more checks", SECONDS, lambda: cluster.tasks.count((second, "check-standbys", False)) > 3, pause=0.05)
    assert (second, "promote", False) not in cluster.tasks
    cluster.obstacles = {}
    wait("the failover", SECONDS, lambda: second in runs_on(shop), pause=0.05)


@pytest.mark.usefixtures("_with_quick_checks")
def test_a_lost_copy_is_made_again_on_a_machine_that_passes_the_check(shop: Shop, second: str) -> None:
    shop.cluster.obstacles[second] = "has no room"
    del shop.cluster.snapshots[second, "shop"]
    wait(
        "another standby",
        SECONDS,
        lambda: (one := status(shop).standby).verdict.is_proved and one.host[-1] != second,
        pause=0.05,
    )


@pytest.mark.parametrize("far", ["b", "c"])
def test_the_standby_is_in_another_zone(shop: Shop, far: str) -> None:
    api = shop.cluster.api
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.metadata(one * 32, "zone"), str(one == far)) for one in "abc"]))
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop)
    shop.ok("up")
    assert (status(shop).standby.host[-1], status(shop).standby.warning) == (far, "")


def test_a_standby_needs_a_quorum_without_its_machine(shop: Shop) -> None:
    def set_members(**answers: bool) -> None:
        record = notices.Record(etcd={f"https://core-{one}:2379": answer for one, answer in answers.items()})
        shop.cluster.run(shop.cluster.api.etcd.txn([], [op_put(shop.cluster.api.keys.notices, notices.encode(record))]))

    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop)
    set_members(a=True, b=True)
    assert "three members of etcd" in shop.refused("up")
    set_members(a=True, b=True, d=False)
    assert ("would have no quorum" in shop.ok("up"), status(shop).standby.verdict.is_proved) == (True, False)
    set_members(b=True, c=True, d=False)
    assert status(shop).standby.verdict.is_proved


def test_a_doubt_that_no_check_can_end_is_no_success_and_stops_no_failover(shop: Shop, second: str) -> None:
    api, members = shop.cluster.api, {"https://core-a:2379": True, "https://x:2379": False, "https://y:2379": False}
    shop.cluster.run(api.etcd.txn([], [op_put(api.keys.notices, notices.encode(notices.Record(etcd=members)))]))
    assert (status(shop).standby.verdict.finding, "not proved" in status(shop).at_risk) == (Finding.UNKNOWN, True)
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the failover", SECONDS, lambda: second in runs_on(shop), pause=0.05)


def test_the_copy_outlives_down_and_goes_with_its_volume(shop: Shop, second: str) -> None:
    shop.ok("down")
    time.sleep(1)
    assert "shop_data.standby" in shop.ok("volume", "ls")
    assert f"its standby copy on core-{second} goes too" in shop.ok("volume", "rm", "--yes", "shop_data")
    wait("no snapshots", SECONDS, lambda: not shop.cluster.snapshots, pause=0.05)


def test_an_application_that_is_down_gets_lost_data_back_by_the_advised_command(shop: Shop, second: str) -> None:
    shop.ok("down")
    shop.cluster.run(shop.cluster.machines[0].die())
    wait("the loss of the machine", SECONDS, lambda: not status(shop).present, pause=0.05)
    assert "'flotilla -p shop restore'" in shop.refused("up")
    assert "the standby copy of" in shop.ok("-p", "shop", "restore", "--yes")
    shop.ok("up")
    assert second in runs_on(shop)


def test_a_failover_repeats_a_migration_that_the_copy_lacks(shop: Shop) -> None:
    def write_version(version: int) -> None:
        web = "web: {image: web, depends_on: {migrate: {condition: service_completed_successfully}}}"
        migrate = f"migrate: {{image: 'migrate:{version}', volumes: ['data:/data']}}"
        write(shop, "{standby: 1h}", f"{migrate}, {web}")

    cluster, unit = shop.cluster, "shop-migrate.service"
    cluster.volumes["a"] = {"shop_data"}
    write_version(1)
    shop.ok("up")
    first = status(shop).standby
    write_version(2)
    shop.ok("up")
    assert status(shop).standby.time > first.time, "a copy follows each release"
    cluster.failures |= {(letter, "receive-snapshot", False): "has no room" for letter in "bc"}
    write_version(3)
    assert "its standby copy fails" in shop.refused("up")
    assert shop.starts(unit) == 3
    cluster.run(cluster.machines[0].die())
    (machine,) = (one for one in cluster.machines if one.id[0] == first.host[-1])
    wait("the migration on the standby", SECONDS, lambda: machine.systemd.starts[unit], pause=0.05)
    cluster.failures.clear()
    shop.await_operation()
    shop.ok("up")
    assert machine.systemd.starts[unit] == 1


def test_the_last_copy_of_lost_data_is_set_aside_before_it_is_replaced(shop: Shop, second: str) -> None:
    shop.ok("stop")
    shop.cluster.volumes["a"].clear()
    assert "is kept" in shop.ok("volume", "rm", "--yes", "shop_data")
    shop.ok("up")
    wait("the copy", SECONDS, lambda: any(".aside-" in name for name in shop.cluster.volumes[second]), pause=0.05)


def test_each_failover_is_a_notice_of_its_own(shop: Shop, second: str) -> None:
    image, keys = shop.cluster.run(shop.cluster.api.volumes.read_records()), set()
    for moment in (1000, 2000):
        image.volumes = {key: replace(one, loss="has started", loss_time=moment) for key, one in image.volumes.items()}
        keys |= {one.key for one in notices.of_volumes(image)}
    assert len(keys) == 2


def test_a_standby_machine_that_is_away_is_one_notice(shop: Shop, second: str) -> None:
    shop.cluster.run(shop.cluster.machines["abc".index(second)].die())
    wait("its loss", SECONDS, lambda: "is not present" in str(shop.list_data_notices()), pause=0.05)
    write(shop, "{standby: 2h}")
    shop.refused("up", "--monitor=0")
    (notice,) = shop.list_data_notices()
    assert ("its standby copy fails" in notice, "is not present" in notice) == (True, True)
    assert status(shop).standby.verdict.evidence == status(shop).standby.error
