# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""In generated clusters, the forecast of a machine's death equals what real leaders and agents then do.

It tries as many clusters as take 10 processor seconds. ``CLUSTERS=500`` tries that many, and ``TEST_SEED`` others.
"""

import asyncio
import os
import random
import time
from collections import Counter, defaultdict
from dataclasses import replace
from unittest.mock import patch

from fakes import SLEEP, FakeMachine, put
from memory_etcd import Server
from release_cluster import ReleaseCluster
from support.seed import SEED

from flotilla.common.network import Peer
from flotilla.common.unit.faults import KINDS
from flotilla.common.unit.file import parse_unit
from flotilla.etcd import op_put
from flotilla.fleetd.data.upkeep import VolumeUpkeep
from flotilla.fleetd.releases.simulation import RecordsCopy, Simulation
from flotilla.fleetd.releases.what_if import Forecast, predict_deaths
from flotilla.messages.releases import ReleaseUnit
from flotilla.messages.what_if import Effect
from flotilla.store.model import LAUNCHED, encode_record

CLUSTERS = int(os.environ.get("CLUSTERS", "0"))
TTL = 6


def draw_units(draw: random.Random, letters: str) -> dict[str, str]:
    """Return the texts of units by name. Each is an application, and some are fenced, tied or choosy."""
    units = {}
    for number in range(draw.randint(3, 7)):
        name, other = f"u{number}", f"u{draw.randrange(number or 1)}.service"
        standby = f"Data={name}\nStandbySec=3600\nOnPartition=stop"
        kinds = ["", "", standby, standby, f"Data={name}", f"Data={name}\nSticky=false", "Sticky=true", "Global=true"]
        kinds += ["OnPartition=stop", "MachineMetadata=disk=ssd", f"MachineID={draw.choice(letters) * 32}"]
        kinds += [f"{key}={other}" for key in ("MachineOf", "Conflicts", "Replaces") if number]
        fleet = f"{draw.choice(kinds)}\nMemoryReservation={draw.choice([1, 1, 2, 3])}G"
        units[f"{name}.service"] = f"{SLEEP}[X-Flotilla]\nGroup={name}\n[X-Fleet]\n{fleet}\n"
    return units


async def boot(draw: random.Random, machine: FakeMachine, disks: ReleaseCluster) -> None:
    metadata, memory = {"disk": draw.choice(["ssd", "hdd"])}, draw.randint(3, 8) * 2**30
    machine.presence.machine = replace(machine.presence.machine, name=machine.id[0], metadata=metadata, memory=memory)
    machine.leader.leader_jobs.append(VolumeUpkeep(machine.leader, machine.etcd, disks._ask).run)
    machine.agent.volumes.ask = lambda request: disks._ask(machine.id, request)
    peer = Peer(machine.id[0], f"198.18.{ord(machine.id[0])}.0/24", machine.ip, 51820)
    await machine.etcd.txn([], [op_put(machine.keys.peer(machine.id), encode_record(peer))])
    await machine.start()


def list_running(machines: list[FakeMachine]) -> set[str]:
    return {name.partition(".")[0] for machine in machines for name in machine.systemd.active}


def is_tied(records, unit, machine: str) -> bool:
    target, peers = records.targets.get(unit.name), (records.units[name] for name in unit.needs.peers)
    is_own = machine in (target and target.machine, unit.needs.machine_id)
    return is_own or any(is_tied(records, peer, machine) for peer in peers)


def check_bystanders(draw: random.Random, records) -> None:
    """Setting units aside changes no forecast, also beside a Quadlet, a fault and a unit that keeps failing."""
    simulation = Simulation(records)
    records = simulation.records
    records.presence.update({key: replace(one, podman="5.4") for key, one in records.presence.items()})
    text = f"[Unit]\nRequires={draw.choice(sorted(records.units))}\n[Container]\nImage=cache\n"
    simulation.release([ReleaseUnit("cache.container", LAUNCHED, tuple(parse_unit(text)))], ())
    sick = records.presence[draw.choice(sorted(records.presence))]
    records.presence[sick.id] = replace(sick, faults={draw.choice(KINDS): "is sick"})
    for key in draw.sample(sorted(records.states), min(1, len(records.states))):
        records.states[key] = replace(records.states[key], active="failed", keeps_failing=True)
    with patch.object(RecordsCopy, "set_bystanders_aside"):
        whole = list(predict_deaths(records, {}))
    assert list(predict_deaths(records, {})) == whole


async def compare(seed: str, folder) -> tuple[dict[str, Effect], dict[str, Effect]]:
    """Kill a machine of a new cluster, and return the effects on its units as they were foretold and as they came."""
    draw, server = random.Random(seed), Server()
    letters = "abcd"[: draw.randint(2, 4)]
    folder.mkdir()
    disks = ReleaseCluster(server, folder)
    disks.loop.close()
    disks.volumes, disks.restored_into_pool = defaultdict(set), set(letters)
    disks.obstacles = {letter: "is broken" for letter in letters if draw.random() < 0.15}
    machines = [FakeMachine(letter, server, folder / letter, TTL) for letter in letters]
    others = asyncio.all_tasks()
    try:
        for machine in machines:
            await boot(draw, machine, disks)
        await asyncio.sleep(1)
        for name, text in draw_units(draw, letters).items():
            await put(machines[0], name, text)
        await asyncio.sleep(2 * TTL)
        before, ran = await machines[0].registry.volumes.read_records(), list_running(machines)
        victim = draw.choice([machine for machine in machines if machine.systemd.active] or machines)
        costs = Forecast(before).predict_death(victim.id).costs
        check_bystanders(draw, before)

        await victim.die()
        await asyncio.sleep(4 * TTL)
        after = await next(machine for machine in machines if machine is not victim).registry.volumes.read_records()
        running, happened = list_running(machines), {}
        for name in ran:
            unit, volumes = after.units[f"{name}.service"], [one for one in after.volumes.values() if one.name == name]
            if name not in running:
                happened[name] = Effect.WAITS if is_tied(after, unit, victim.id) else Effect.NO_ROOM
            elif (victim.id, name) in before.volumes:
                happened[name] = Effect.FAILS_OVER if any(volume.loss for volume in volumes) else Effect.LOSES
        foretold = {cost.application: cost.effect for cost in costs if cost.application in ran}
        return foretold, happened
    finally:
        for machine in machines:
            await machine.crash()
        for task in (left := asyncio.all_tasks() - others):
            task.cancel()
        await asyncio.gather(*left, return_exceptions=True)


async def test_the_forecast_is_what_then_happens(virtual_time, tmp_path) -> None:
    begun, count, effects, wrong = time.process_time(), 0, Counter(), []
    while count < CLUSTERS if CLUSTERS else count < 20 or time.process_time() < begun + 10:
        foretold, happened = await compare(seed := f"{SEED}-{count}", tmp_path / str(count))
        effects.update(happened.values())
        if foretold != happened:
            wrong.append(seed)
            print(f"cluster {seed}: {foretold=}, {happened=}", flush=True)
        count += 1
    print(f"{count} clusters in {time.process_time() - begun:.0f} processor seconds: {effects}")
    assert not wrong
    assert effects.keys() >= {Effect.WAITS, Effect.NO_ROOM, Effect.FAILS_OVER}
