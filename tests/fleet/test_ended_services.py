# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A service that has ended by itself is not run again on its data, until a person starts or changes it."""

from __future__ import annotations

import asyncio
import json
import time

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_operations import await_first_backup

from flotilla.fleetd.agent.states import NotUpError
from flotilla.messages.data_calls import InstallVolumes

DB, SEED = "shop-db@1.service", "shop-seed@1.service"
GLOBAL_MIGRATION = "migrate: {image: migrate, deploy: {mode: global-job}}"


def write(shop: Shop, command="fill", **more):
    db = {"image": "db", "volumes": ["data:/data"]}
    seed = {**db, "restart": "no", "depends_on": ["db"], "command": command, **more}
    backup = {"target": "sftp:b:/b", "password": "word", "times": "*-02-29"}
    file = {"name": "shop", "services": {"db": db, "seed": seed}, "volumes": {"data": {}}}
    (shop.folder / "compose.yaml").write_text(json.dumps({**file, "x-flotilla": {"backup": backup}}))


def read_records(shop):
    return shop.cluster.run(shop.cluster.api.volumes.read_records())


def await_seed(shop, sub, letters="a", unit=SEED):
    """Wait until just these machines tell of the seed, with this state."""

    def read():
        return {key[0][0]: one.sub for key, one in read_records(shop).states.items() if key[1] == unit}

    wait(f"the seed {sub} on {letters}", SECONDS, lambda: read() == dict.fromkeys(letters, sub), pause=0.05)


def restart(shop, machine):
    """Do to the seed what a machine does for "flotilla start"."""
    shop.cluster.run(machine.systemd.stop_by_hand(SEED))
    shop.cluster.run(machine.systemd.start(SEED))
    shop.cluster.run(machine.agent.publish_now(SEED))


def deploy(shop, **more):
    shop.cluster.volumes["a"] = {"shop_data"}
    write(shop, **more)
    shop.ok("up")
    await_first_backup(shop)
    shop.cluster.unpooled = {"shop_data"}  # so that backups stop the services


def deploy_and_end(shop, is_well=True, **more):
    deploy(shop, **more)
    shop.cluster.call(lambda: shop.cluster.machines[0].systemd.end(SEED, is_well))
    await_seed(shop, "exited" if is_well else "failed")


@pytest.mark.parametrize("is_well", [True, False], ids=["exited", "failed"])
def test_a_backup_a_restore_and_a_copy_start_only_what_was_running(shop: Shop, is_well):
    deploy_and_end(shop, is_well)
    shop.ok("backup")
    shop.ok("restore", "--yes")
    shop.cluster.volumes["a"].add("other")
    shop.ok("volume", "ls")
    shop.ok("volume", "cp", "--yes", "other:", "shop_data:")
    assert (shop.starts("shop-db@1.service"), shop.starts(SEED)) == (4, 1)


def test_it_stays_exited_through_a_move_and_the_loss_of_its_machine(shop: Shop):
    deploy_and_end(shop)
    shop.ok("backup")
    shop.ok("volume", "move", "shop_data", "core-b")
    await_seed(shop, "exited", "b")
    assert ("has exited, and stays so" in shop.ok("up"), shop.starts(SEED)) == (True, 1)
    shop.cluster.run(shop.cluster.machines[1].die())
    wait("the loss", SECONDS, lambda: "machine away" in shop.ok("volume", "ls"), pause=0.1)
    shop.ok("restore", "--yes", "--machine=core-c")
    await_seed(shop, "exited", "c")
    assert shop.starts(SEED) == 1


def test_it_runs_again_when_a_person_starts_or_changes_it(shop: Shop):
    deploy_and_end(shop)
    shop.ok("volume", "move", "shop_data", "core-b")
    await_seed(shop, "exited", "b")
    shop.cluster.run(shop.cluster.machines[1].systemd.start(SEED))  # as the machine does for "flotilla start"
    wait("no record of its exit", SECONDS, lambda: not read_records(shop).targets[SEED].exited, pause=0.05)
    shop.ok("volume", "move", "shop_data", "core-c")
    await_seed(shop, "running", "c")
    for again in (lambda: (shop.ok("stop"), shop.ok("start")), lambda: (write(shop, "fill more"), shop.ok("up"))):
        shop.cluster.call(lambda: shop.cluster.machines[2].systemd.end(SEED))
        wait("the record of its exit", SECONDS, lambda: read_records(shop).targets[SEED].exited, pause=0.05)
        again()
        await_seed(shop, "running", "c")
    assert shop.starts(SEED) == 5


def test_a_clone_runs_it_only_if_its_file_has_changed_it(shop: Shop):
    deploy_and_end(shop)
    shop.ok("backup")
    shop.ok("up", "-p", "same", "--clone=shop")
    write(shop, "fill more")
    shop.ok("up", "-p", "other", "--clone=shop")
    units = ("same-db@1.service", "same-seed@1.service", "other-seed@1.service")
    assert [shop.starts(name) for name in units] == [1, 0, 1]


def test_a_global_service_stays_exited_on_each_machine_by_itself(shop: Shop):
    shop.up(1, "seed: {image: seed, restart: 'no', deploy: {mode: global}}")
    (unit,) = (name for name in shop.cluster.running() if "seed" in name)
    shop.cluster.call(lambda: shop.cluster.machines[0].systemd.end(unit))

    def list_done():
        return [key[0][0] for key, one in read_records(shop).assigns.items() if key[1] == unit and one.done]

    wait("the record of its exit", SECONDS, lambda: list_done() == ["a"], pause=0.05)


@pytest.mark.parametrize("is_well", [True, False], ids=["exited", "failed"])
def test_a_restore_names_what_it_leaves_down(shop: Shop, is_well):
    deploy_and_end(shop, is_well)
    shop.ok("backup")
    assert "seed has ended, and stays so: run it with 'flotilla -p shop start seed'" in shop.ok("restore", "--yes")


def test_a_restore_starts_what_was_refused_for_lack_of_its_data(shop: Shop, monkeypatch):
    deploy(shop)
    shop.ok("backup")
    agent = shop.cluster.machines[0].agent

    async def check(want, is_installed):
        if want.name == SEED and not shop.cluster.volumes["a"]:
            raise NotUpError("its volume is gone")

    monkeypatch.setattr(agent.volumes, "check", check)
    monkeypatch.setattr("flotilla.fleetd.agent.agent.RETRY_MOST", 3600)
    shop.cluster.run(agent.drain(SECONDS))  # a reboot, after which a disk is empty
    shop.cluster.volumes["a"].clear()
    agent.draining = agent.stops.shuts_down = False
    shop.cluster.call(lambda: agent.systemd_is_up(True))
    await_seed(shop, "failed")
    assert ("stays so" in shop.ok("restore", "--yes"), SEED in shop.cluster.running()) == (False, True)


def await_record(shop, unit=SEED, letters="a"):
    """Wait until just these machines are told that a unit has ended."""

    def list_done():
        return "".join(
            sorted(key[0][0] for key, one in read_records(shop).assigns.items() if key[1] == unit and one.done)
        )

    wait("the record of its end", SECONDS, lambda: list_done() == letters, pause=0.05)


def move(shop, machine, is_well):
    """Move the volume. A seed that had failed is named, and is no failure of the move."""
    said = shop.ok("volume", "move", "shop_data", machine)
    assert ("had failed before, and stays so" in said, f"is on {machine}" in said) == (not is_well, True), said


@pytest.mark.parametrize(("kind", "is_well"), [("network_mode", True), ("pid", False), ("ipc", True)])
def test_it_does_not_start_with_the_service_whose_namespace_it_shares(shop: Shop, is_well, kind):
    deploy_and_end(shop, is_well, **{kind: "service:db"})
    shop.ok("backup")
    shop.ok("restore", "--yes")
    assert shop.starts(SEED) == 1
    move(shop, "core-b", is_well)
    shop.ok("backup")
    await_seed(shop, "exited" if is_well else "failed-earlier", "b")
    assert (shop.starts(DB), shop.starts(SEED)) == (5, 1)


def test_a_person_starts_one_that_shares_a_namespace(shop: Shop):
    deploy_and_end(shop, network_mode="service:db")
    shop.ok("backup")
    machine = shop.cluster.machines[0]
    restart(shop, machine)
    await_seed(shop, "running")
    await_record(shop, letters="")
    shop.ok("backup")
    assert (shop.starts(SEED), SEED in shop.cluster.running()) == (3, True)
    shop.cluster.call(lambda: machine.systemd.end(SEED))
    await_seed(shop, "exited")
    shop.ok("backup")
    assert shop.starts(SEED) == 3
    shop.ok("down")
    wait("no file of it", SECONDS, lambda: not [*machine.directory.rglob(SEED)], pause=0.05)


def test_it_stays_exited_when_a_release_replaces_the_owner_of_its_namespace(shop: Shop):
    deploy_and_end(shop, network_mode="service:db")
    await_record(shop)
    file = shop.folder / "compose.yaml"
    file.write_text(file.read_text().replace('"image": "db"', '"image": "db:2"', 1))
    shop.ok("up")
    await_seed(shop, "exited")
    assert (shop.starts(DB), shop.starts(SEED)) == (2, 1)


def test_one_that_fails_while_the_owner_of_its_namespace_restarts_has_not_ended(shop: Shop):
    deploy(shop, pid="service:db")
    systemd = shop.cluster.machines[0].systemd
    shop.cluster.call(lambda: (systemd.end(DB, is_well=False), systemd.end(SEED, is_well=False)))
    await_seed(shop, "failed")
    time.sleep(5)  # for the engine to draw its conclusions
    shop.cluster.run(systemd.start(DB))
    await_seed(shop, "running")


def test_it_stays_failed_through_a_move_and_the_loss_of_its_machine_until_it_is_started(shop: Shop):
    deploy_and_end(shop, is_well=False)
    shop.ok("backup")
    move(shop, "core-b", is_well=False)
    await_seed(shop, "failed-earlier", "b")
    shop.cluster.run(shop.cluster.machines[1].die())
    wait("the loss", SECONDS, lambda: "machine away" in shop.ok("volume", "ls"), pause=0.1)
    assert "seed has ended, and stays so" in shop.ok("restore", "--yes", "--machine=core-c")
    await_seed(shop, "failed-earlier", "c")
    assert shop.starts(SEED) == 1
    restart(shop, shop.cluster.machines[2])
    await_record(shop, letters="")
    shop.ok("volume", "move", "shop_data", "core-a")
    await_seed(shop, "running")


def test_a_machine_is_drained_and_used_again_beside_one_that_has_failed(shop: Shop):
    """As reboot.yml does it."""
    deploy_and_end(shop, is_well=False)
    await_record(shop)
    shop("drain", "--keep-volumes", "core-a")  # it ends with 1, as the database is down meanwhile
    shop.ok("undrain", "core-a")
    assert (DB in shop.cluster.running(), shop.starts(SEED)) == (True, 1)


def test_one_that_has_failed_leaves_a_drained_machine_although_it_starts_first(shop: Shop):
    shop.up(1, "seed: {image: seed, restart: 'no', deploy: {update_config: {order: start-first}}}")
    (machine,) = (one for one in shop.cluster.machines if SEED in one.systemd.active)
    shop.cluster.call(lambda: machine.systemd.end(SEED, is_well=False))
    await_record(shop, letters=machine.id[0])
    assert "is drained" in shop.ok("drain", f"core-{machine.id[0]}")
    assert shop.starts(SEED) == 1


def test_a_move_fails_if_a_replica_fails_on_its_new_machine(shop: Shop, monkeypatch):
    deploy(shop)
    monkeypatch.setattr(
        shop.cluster.machines[1].systemd, "_fails", lambda text: "Description=Service shop-seed" in text
    )
    assert "not all of its replicas are up" in shop.refused("volume", "move", "shop_data", "core-b")


def test_one_that_a_stop_has_to_kill_has_not_ended(shop: Shop, monkeypatch):
    deploy(shop)
    systemd = shop.cluster.machines[0].systemd
    stop = systemd.stop

    async def kill(name):
        if name == SEED and name in systemd.active:
            systemd.end(SEED, is_well=False)
            await asyncio.sleep(5)  # so that its state is written
        await stop(name)

    monkeypatch.setattr(systemd, "stop", kill)
    agent = shop.cluster.machines[0].agent
    shop.cluster.run(agent.drain(SECONDS))  # a reboot
    agent.draining = agent.stops.shuts_down = False
    shop.cluster.call(lambda: agent.systemd_is_up(True))
    await_seed(shop, "running")
    shop.ok("backup")
    await_seed(shop, "running")
    shop.ok("volume", "move", "shop_data", "core-b")
    await_seed(shop, "running", "b")


def end_global_seed(shop, is_well):
    """Deploy a global seed, end it on the first machine, and return its unit's name."""
    deploy(shop, volumes=[], deploy={"mode": "global"})
    (unit,) = (name for name in shop.cluster.running() if "seed" in name)
    shop.cluster.call(lambda: shop.cluster.machines[0].systemd.end(unit, is_well))
    await_record(shop, unit)
    return unit


@pytest.mark.parametrize("is_well", [True, False], ids=["exited", "failed"])
def test_a_global_service_is_started_again_only_where_it_was_running(shop: Shop, is_well):
    unit = end_global_seed(shop, is_well)
    shop.ok("backup")
    # a backup does not wait for a service that was not up before
    wait("its start", SECONDS, lambda: all(unit in one.systemd.active for one in shop.cluster.machines[1:]), pause=0.05)
    said = shop.ok("restore", "--yes")
    assert [one.systemd.starts[unit] for one in shop.cluster.machines] == [1, 3, 3]
    assert "seed has ended, and stays so" in said
    assert read_records(shop).states["a" * 32, unit].sub == ("exited" if is_well else "failed")
    shop.ok("stop")
    shop.ok("start")
    assert [one.systemd.starts[unit] for one in shop.cluster.machines] == [2, 4, 4]


@pytest.mark.parametrize("is_well", [True, False], ids=["exited", "failed"])
def test_a_global_service_stays_ended_through_a_drain_until_it_is_stopped(shop: Shop, is_well):
    shop.up(1, f"seed: {{image: seed, restart: 'no', deploy: {{mode: global}}}}, {GLOBAL_MIGRATION}")
    unit, systemd = "shop-seed.service", shop.cluster.machines[0].systemd
    shop.cluster.call(lambda: systemd.end(unit, is_well))
    await_record(shop, unit)
    shop.ok("drain", "core-a")
    shop.ok("undrain", "core-a")
    await_record(shop, unit)
    await_record(shop, "shop-migrate.service", "abc")
    wait("its file", SECONDS, lambda: ("a" * 32, unit) in read_records(shop).states, pause=0.05)
    time.sleep(2)
    assert read_records(shop).states["a" * 32, unit].sub == ("exited" if is_well else "failed-earlier")
    assert (systemd.starts[unit], systemd.starts["shop-migrate.service"], unit in read_records(shop).targets) == (
        1,
        1,
        False,
    )
    shop.ok("drain", "core-a")
    shop.ok("stop", "seed")
    shop.ok("start", "seed")
    shop.ok("undrain", "core-a")
    wait("its start", SECONDS, lambda: systemd.starts[unit] == 2, pause=0.05)


def test_a_global_service_stays_exited_through_a_restore_that_has_to_be_repeated(shop: Shop):
    unit = end_global_seed(shop, is_well=True)
    shop.ok("backup")
    shop.cluster.failures["a", InstallVolumes.name, True] = "no room"
    assert "restore again" in shop.refused("restore", "--yes")
    shop.cluster.failures.clear()
    shop.cluster.call(lambda: [one.leader._changed.set() for one in shop.cluster.machines])
    time.sleep(5)  # for the engine to plan without an operation
    shop.ok("restore", "--yes")
    assert [one.systemd.starts[unit] for one in shop.cluster.machines] == [1, 3, 3]
