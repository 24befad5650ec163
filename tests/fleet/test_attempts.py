# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A migration begins once and a replica has its retries, on all machines together."""

import asyncio
import time
from types import SimpleNamespace

import pytest
from fakes import put
from release_cluster import SECONDS
from support.wait import wait, wait_async
from test_ended_services import SEED, await_record, await_seed, read_records, restart

from flotilla.etcd import op_delete
from flotilla.fleetd.agent import attempts
from flotilla.fleetd.host.systemd import ActiveState, Ended

MIGRATE = "shop-migrate.service"
MIGRATION = "migrate: {image: migrate, deploy: {mode: replicated-job}}"
RUNNING, OVER = ActiveState("", "activating", "start"), ActiveState("", "inactive", "dead")


def count_starts_of_living(shop, unit):
    return sum(machine.systemd.starts[unit] for machine in shop.cluster.machines if machine.tasks)


def test_a_release_fails_if_the_machine_of_its_migration_is_lost(shop):
    for machine in shop.cluster.machines:
        machine.systemd.ends[MIGRATE] = Ended("waits")

    async def kill_its_machine():
        def find():
            return next((one for one in shop.cluster.machines if MIGRATE in one.systemd.waiting), None)

        await (await wait_async("its start", SECONDS, find)).die()

    shop.up(1)
    killing = asyncio.run_coroutine_threadsafe(kill_its_machine(), shop.cluster.loop)
    shop.write(1, MIGRATION)
    assert "Rolling back: Replica migrate is not begun again" in shop.refused("up")
    assert (killing.result(), count_starts_of_living(shop, MIGRATE)) == (None, 0)
    for machine in shop.cluster.machines:
        machine.systemd.ends.clear()
    shop.ok("up")
    assert count_starts_of_living(shop, MIGRATE) == 1


def test_up_runs_a_global_migration_again_that_was_cut_on_one_machine(shop):
    machine = shop.cluster.machines[2]
    agent, systemd = machine.agent, machine.systemd
    shop.ok("drain", "core-c")
    shop.up(1, "migrate: {image: migrate, deploy: {mode: global-job}}")
    systemd.ends[MIGRATE] = Ended("waits")
    shop.cluster.run(machine.etcd.txn([], [op_delete(machine.keys.drain(machine.id))]))  # undrain would wait for it
    wait("its start", SECONDS, lambda: MIGRATE in systemd.waiting)
    shop.cluster.run(agent.drain(SECONDS))  # a reboot
    systemd.ends.clear()
    agent.draining = agent.stops.shuts_down = False
    shop.cluster.call(lambda: agent.systemd_is_up(True))
    key = machine.id, MIGRATE
    wait("its refusal", SECONDS, lambda: getattr(read_records(shop).states.get(key), "sub", "") == "failed-earlier")
    shop.ok("up")
    assert systemd.starts[MIGRATE] == 2


@pytest.mark.parametrize("has_finished", [True, False], ids=["finished", "cut"])
async def test_a_migration_does_not_begin_again_after_a_fence(pair, has_finished):
    first, second = pair
    systemd, agent = first.systemd, first.agent
    systemd.ends[MIGRATE] = Ended("waits")
    marks = "[X-Fleet]\nOnPartition=stop\n[X-Flotilla]\nGroup=shop\nJob=true\n"
    await put(first, MIGRATE, f"[Service]\nType=oneshot\nExecStart=/bin/migrate\n{marks}")
    await wait_async("its start", SECONDS, lambda: MIGRATE in systemd.waiting)
    systemd.on_state(MIGRATE, RUNNING)
    lease, agent.publisher.lease = agent.publisher.lease, None  # nobody hears of what follows
    systemd.on_state(MIGRATE, OVER)
    if has_finished:
        systemd.waiting[MIGRATE].set_result(Ended("done"))
        await wait_async("its end", SECONDS, lambda: agent.local[MIGRATE].done)
    agent.fence.is_up = True
    agent._on_fence("cut off")
    await wait_async("its stop", SECONDS, lambda: agent.local[MIGRATE].job == "loaded")
    agent.fence.is_up = False
    await agent.on_lease(lease)
    await wait_async("its return", SECONDS, lambda: agent.local[MIGRATE].job == "launched")
    state = agent.state_of(MIGRATE)
    assert (systemd.starts[MIGRATE], second.systemd.starts[MIGRATE]) == (1, 0)
    assert (bool(state.done), state.sub) == ((True, "dead") if has_finished else (False, "failed-earlier"))


def find_machine(shop):
    def find():
        return next((one for one in shop.cluster.machines if one.tasks and SEED in one.systemd.active), None)

    return wait("the replica", SECONDS, find, pause=0.05)


def fail(shop, times=1):
    """Have the replica fail, and restart it as systemd does unless it is stopped within a second."""
    for _time in range(times):
        machine = find_machine(shop)
        systemd = machine.systemd
        shop.cluster.call(lambda own=systemd: own.on_state(SEED, ActiveState("", "activating", "auto-restart")))
        time.sleep(1)
        if SEED in systemd.active:
            shop.cluster.call(lambda own=systemd: own.on_state(SEED, ActiveState("", "active", "running")))
    return machine


def test_retries_are_counted_over_all_machines_until_a_person_starts_it(shop):
    shop.up(1, "seed: {image: seed, restart: 'on-failure:3'}")
    shop.cluster.run(fail(shop, 2).die())
    machine = fail(shop)
    assert SEED in machine.systemd.active
    fail(shop)
    await_seed(shop, "failed-earlier", machine.id[0])
    await_record(shop, letters=machine.id[0])
    shop.ok("drain", f"core-{machine.id[0]}")
    (last,) = (one for one in shop.cluster.machines if one.tasks and one is not machine)
    await_seed(shop, "failed-earlier", last.id[0])
    assert not last.systemd.starts[SEED]

    restart(shop, last)
    await_record(shop, letters="")
    assert SEED in fail(shop, 3).systemd.active
    assert SEED not in fail(shop).systemd.active


def test_a_run_that_outlasts_the_window_begins_the_count_anew(shop):
    shop.up(1, "seed: {image: seed, deploy: {restart_policy: {condition: on-failure, max_attempts: 1, window: 20s}}}")
    fail(shop)
    time.sleep(21)
    assert SEED in fail(shop).systemd.active
    assert SEED not in fail(shop).systemd.active


@pytest.mark.parametrize("is_new_process", [False, True], ids=["same fleetd", "new fleetd"])
def test_crashes_that_are_days_apart_do_not_add_up(shop, monkeypatch, is_new_process):
    shop.up(1, "seed: {image: seed, restart: 'on-failure:1'}")
    agent = fail(shop).agent

    def read_states_before_assignments():
        agent.attempts.forget(SEED)
        agent.states.forget(SEED)
        want = agent.assignments.wanted.pop(SEED)
        agent.on_state(SEED, ActiveState("loaded", "active", "running"))
        agent.assignments.wanted[SEED] = want

    if is_new_process:
        shop.cluster.call(read_states_before_assignments)
    monkeypatch.setattr(attempts, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + 25 * 3600))
    assert SEED in fail(shop).systemd.active
    assert SEED not in fail(shop).systemd.active


@pytest.fixture
def restarts(shop, monkeypatch):
    """Have the machines restart a unit when they are asked to."""
    execute = shop.cluster.execute

    async def execute_restarts(machine_id, request):
        if request.what == "restart":
            (machine,) = (one for one in shop.cluster.machines if one.id == machine_id)
            await machine.systemd.start(request.unit)
            await machine.agent.publish_now(request.unit)
        async for answer in execute(machine_id, request):
            yield answer

    monkeypatch.setattr(shop.cluster.api, "execute", execute_restarts)
    monkeypatch.setattr(shop.cluster, "execute", execute_restarts)


@pytest.mark.parametrize("command", ["start", "up"])
def test_a_command_starts_a_replica_that_has_no_retry_left(shop, restarts, command):
    shop.up(1, "seed: {image: seed, restart: 'on-failure:1'}")
    await_seed(shop, "failed-earlier", fail(shop, 2).id[0])
    shop.ok(command)
    assert SEED in fail(shop).systemd.active


def fail_without_restart(shop, others):
    shop.up(1, services := f"seed: {{image: seed, restart: 'no'}}, {others}")
    machine = find_machine(shop)
    shop.cluster.call(lambda: machine.systemd.end(SEED, is_well=False))
    await_record(shop, letters=machine.id[0])
    return SEED, services


def use_up_retries(shop, others):
    shop.up(1, services := f"seed: {{image: seed, restart: 'on-failure:1'}}, {others}")
    await_seed(shop, "failed-earlier", fail(shop, 2).id[0])
    return SEED, services


def fail_as_migration(shop, others):
    shop.cluster.fail("migrate")
    shop.write(1, services := f"seed: {{image: migrate, deploy: {{mode: replicated-job}}}}, {others}")
    assert "Replica seed failed" in shop.refused("up", "--no-rollback")
    for machine in shop.cluster.machines:
        machine.systemd.failing.clear()
    shop.ok("up", "--no-deps", "web", "report", "api")
    assert shop.starts("shop-seed.service") == 1
    return "shop-seed.service", services


@pytest.mark.parametrize("bring_down", [fail_without_restart, use_up_retries, fail_as_migration])
def test_what_has_failed_for_good_runs_again_only_in_an_up_that_asks_for_it(shop, restarts, bring_down):
    shop.ok("secret", "set", "-p", "shop", "KEY=first-value")
    others = "report: {image: report, depends_on: [seed]}, api: {image: api, environment: {KEY: '${KEY}'}}"
    unit, services = bring_down(shop, others)
    before = shop.starts(unit)
    shop.write(2, services)
    for words in (
        ("up", "web"),
        ("rollback", "--yes"),
        ("scale", "report=2"),
        ("secret", "set", "KEY=second-value"),
        ("up", "--no-deps", "report"),
    ):
        latest = shop.cluster.history().latest.number
        shop.ok(*words)
        assert (shop.starts(unit), shop.cluster.history().latest.number) == (before, latest + 1), words
    shop.ok("up", "report")
    assert shop.starts(unit) == before + 1


def test_a_command_that_changes_nothing_makes_no_release_for_what_it_leaves_down(shop, restarts):
    fail_without_restart(shop, "")
    for words in (("up", "web"), ("scale", "web=2")):
        shop.ok(*words)
        assert (shop.starts(SEED), shop.cluster.history().latest.number) == (1, 1), words


def test_an_automatic_rollback_does_not_start_what_the_release_has_not_reached(shop, restarts):
    kill(shop, "depends_on: [web]")
    shop.cluster.fail("web:2")
    shop.write(2, "seed: {image: 'seed:2', restart: 'no', depends_on: [web]}")
    shop.refused("up")
    assert (shop.cluster.history().latest.state, shop.starts(SEED)) == ("rolled-back", 1)


@pytest.mark.parametrize("has_exited", [True, False], ids=["exited", "running"])
def test_a_fence_does_not_lose_an_exit_of_which_nobody_has_heard(shop, has_exited):
    services, ours = "{seed: {image: seed, restart: 'no'}}", "{seed: {constraints: {single: true}}}"
    (shop.folder / "compose.yaml").write_text(f"name: shop\nservices: {services}\nx-flotilla: {ours}")
    shop.ok("up")
    machine = find_machine(shop)
    agent, lease = machine.agent, machine.agent.publisher.lease

    def lose_etcd():
        agent.publisher.lease = None
        if has_exited:
            machine.systemd.end(SEED)
        agent.fence.is_up = True
        agent._on_fence("cut off")

    shop.cluster.call(lose_etcd)
    wait("its stop", SECONDS, lambda: agent.local[SEED].job == "loaded")
    agent.fence.is_up = False
    shop.cluster.run(agent.on_lease(lease))
    wait("its return", SECONDS, lambda: agent.local[SEED].job == "launched")
    assert shop.starts(SEED) == (1 if has_exited else 2)
    await_record(shop, letters=machine.id[0] if has_exited else "")
    shop.ok("stop", "seed")
    shop.ok("start", "seed")
    await_seed(shop, "running", find_machine(shop).id[0])


def set_faults(shop, machine, faults):
    shop.cluster.call(lambda: machine.presence.tell_faults(faults, "vitals"))
    shop.cluster.call(lambda: machine.agent.attempts.note_faults(bool(faults)))


def kill(shop, more=""):
    """Deploy a replica that is not restarted, and have it fail. Returns its machine."""
    shop.up(1, f"seed: {{image: seed, restart: 'no', {more}}}")
    machine = find_machine(shop)
    shop.cluster.call(lambda: machine.systemd.end(SEED, is_well=False))
    await_record(shop, letters=machine.id[0])
    return machine


def test_a_replica_that_has_failed_with_its_machine_runs_elsewhere(shop):
    machine = kill(shop)
    set_faults(shop, machine, {"engine": "has no engine"})
    assert find_machine(shop) is not machine


def test_beside_its_data_it_runs_when_the_fault_is_over_but_not_in_a_loop(shop):
    machine = kill(shop, "volumes: ['data:/data']")
    set_faults(shop, machine, {"memory": "has no memory"})
    await_record(shop, letters="")
    assert shop.starts(SEED) == 1
    set_faults(shop, machine, {})
    await_seed(shop, "running", machine.id[0])
    shop.cluster.call(lambda: machine.systemd.end(SEED, is_well=False))
    for faults in ({"memory": "has no memory"}, {}):
        set_faults(shop, machine, faults)
        time.sleep(5)
    await_record(shop, letters=machine.id[0])
    assert shop.starts(SEED) == 2


def test_a_later_fault_excuses_no_failure(shop, monkeypatch):
    monkeypatch.setattr(attempts, "FAULT_SECONDS", 2)
    machine = kill(shop)
    time.sleep(3)
    set_faults(shop, machine, {"engine": "has no engine"})
    time.sleep(5)
    assert (shop.starts(SEED), bool(read_records(shop).targets[SEED].failed_with)) == (1, True)
