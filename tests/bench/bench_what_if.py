# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Processor time of "if a machine dies" for 100 machines with 1,000 replicas. It needs no hosts.

As on an ordinary day, one machine has a fault and one replica keeps failing. There is a Quadlet, too.

``make bench-what-if`` exits with 1 if that takes two seconds or more.
"""

import sys
import time
from collections import Counter
from dataclasses import replace

from flotilla.common.unit.faults import MEMORY
from flotilla.common.unit.file import parse_unit
from flotilla.fleetd.leader.records import ClusterRecords
from flotilla.fleetd.releases import what_if
from flotilla.fleetd.releases.simulation import Simulation
from flotilla.messages.releases import ReleaseUnit
from flotilla.messages.volumes import StoredSnapshot
from flotilla.store.keys import Keys
from flotilla.store.model import LAUNCHED, Machine, UnitState

MACHINES, APPLICATIONS, GOAL = 100, 50, 2.0


def make_unit(application: str, name: str, fleet: str) -> ReleaseUnit:
    marks = f"[X-Flotilla]\nGroup={application}\nService={name.partition('@')[0]}"
    text = f"[Service]\nExecStart=/bin/true\n{marks}\n[X-Fleet]\nMemoryReservation=1G\n{fleet}\n"
    return ReleaseUnit(f"{name}.service", LAUNCHED, tuple(parse_unit(text)))


def list_units(number: int) -> list[ReleaseUnit]:
    """Return 19 replicas and a database, of which every second has a standby."""
    name, standby = f"app{number}", "StandbySec=60\nOnPartition=stop" if number % 2 else ""
    webs = (make_unit(name, f"{name}-web@{replica}", "") for replica in range(1, 20))
    return [make_unit(name, f"{name}-db@1", f"Data={name}_data\n{standby}"), *webs]


def make_cluster() -> ClusterRecords:
    records, ids = ClusterRecords(Keys("/t/")), [f"{number:032x}" for number in range(MACHINES)]
    for number, machine in enumerate(ids):
        records.presence[machine] = Machine(machine, name=f"node-{number}", memory=16 * 2**30, podman="5.4")
        records.creates[records.keys.presence(machine)] = 1
    simulation = Simulation(records)
    quadlet = ReleaseUnit("cache.container", LAUNCHED, tuple(parse_unit("[Container]\nImage=cache\n")))
    simulation.release([quadlet, *(unit for number in range(APPLICATIONS) for unit in list_units(number))], ())
    records = simulation.records
    records.units.update({name: replace(unit, revision=1) for name, unit in records.units.items()})
    records.assigns.update({key: replace(copy, revision=1) for key, copy in records.assigns.items()})
    for (machine, name), copy in records.assigns.items():
        records.states[machine, name] = UnitState(name, machine, copy.hash, "loaded", "active", "running", LAUNCHED)
    for volume in records.volumes.values():
        other = ids[ids.index(volume.machine) - 1]
        copy = StoredSnapshot(volume.application, other, "1", 1.0, volume.machine, {volume.name: volume.generation})
        records.snapshots[copy.key] = copy
    records.presence[ids[0]] = replace(records.presence[ids[0]], faults={MEMORY: "has no memory left"})
    key = next(key for key in records.states if key[1] == "app1-web@1.service")
    records.states[key] = replace(records.states[key], active="failed", keeps_failing=True, is_culprit=True)
    return records


def main() -> int:
    records, begun = make_cluster(), time.process_time()
    losses = list(what_if.predict_deaths(records, {}))
    seconds, begun = time.process_time() - begun, time.process_time()
    list(what_if.find_new_costs(records, list_units(APPLICATIONS), ()))
    print(f"the plan of a new application: {time.process_time() - begun:.2f} s")
    effects = Counter(cost.effect.value for loss in losses for cost in loss.costs)
    print(f"{len(losses)} machines, {len(records.assigns)} replicas: {seconds:.2f} s (goal {GOAL} s); {dict(effects)}")
    return int(seconds >= GOAL)


if __name__ == "__main__":
    sys.exit(main())
