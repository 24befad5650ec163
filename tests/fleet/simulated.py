# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cluster that is nothing but its records in etcd, as machines and the engine write them, for who shows it."""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Sequence
from typing import Any

from flotilla.common.unit.file import parse_unit
from flotilla.etcd import Json, op_delete, op_put, write
from flotilla.fleetd.api.registry import Registry
from flotilla.fleetd.cluster.remote_exec import Answer, Request
from flotilla.fleetd.leader import notices
from flotilla.store.model import (
    JobState,
    Machine,
    Target,
    Unit,
    UnitState,
    encode_machine,
    encode_state,
    encode_target,
    encode_unit,
)

DAY = 86400
FILE = """[Unit]
Description=%p of the shop
After=docker.service

[Service]
ExecStartPre=-/usr/bin/docker rm -f %p-%i
ExecStart=/usr/bin/docker run --rm --name %p-%i registry.example/%p:4.2
Restart=always
"""
JOURNAL = """Dec 20 03:12:07 {machine} systemd[1]: Started {unit}.
Dec 20 03:12:08 {machine} docker[2114]: listening on 0.0.0.0:8080
Dec 20 03:12:09 {machine} docker[2114]: connected to postgres:5432
Dec 20 06:31:44 {machine} docker[2114]: GET /basket 200 4 ms
Dec 20 06:31:45 {machine} docker[2114]: GET /basket/checkout 200 11 ms
"""


class SimulatedCluster(Registry):
    """``asked``: what machines were asked to run. ``quiet``: their journals have no end; ``asking``: open ones."""

    def __init__(self, client: Any, keys: Any) -> None:
        super().__init__(client, keys)
        self.present: dict[str, Machine] = {}
        self.known: dict[str, str] = {}
        self.members: dict[str, bool] = {}
        self.notices: list[notices.Notice] = []
        self.asked: list[tuple[str, Request]] = []
        self.asking = 0
        self.quiet = False
        self.journal = JOURNAL

    async def write(self, *operations: Json) -> None:
        await write(self.etcd, operations)

    async def add_machines(self, *machines: Machine) -> None:
        self.present |= {machine.id: machine for machine in machines}
        self.known |= {machine.id: f"{machine.name}/{machine.ip}" for machine in machines}
        await self.write(*(op_put(self.keys.presence(machine.id), encode_machine(machine)) for machine in machines))
        await self.tell()

    async def tell(self, *told: notices.Notice) -> None:
        """Write the record of notices, as the engine that leads does."""
        self.notices += told
        record = notices.Record(tuple(self.notices), self.known, etcd=self.members)
        await self.write(op_put(self.keys.notices, notices.encode(record)))

    def operations(
        self, name: str, machine: str, active: str = "active", sub: str = "running", reason: str = "", text: str = FILE,
        desired: JobState = "launched", error: str = "",
    ) -> list[Json]:  # fmt: skip
        """What is written for a unit that is on a machine, or on none ("")."""
        unit = Unit(name, tuple(parse_unit(text)), desired)
        operations = [op_put(self.keys.unit(name), encode_unit(unit))]
        if not unit.is_global:
            operations.append(op_put(self.keys.target(name), encode_target(Target(machine, reason))))
        if machine:
            state = UnitState(name, machine, unit.hash, "loaded", active, sub, desired, error=error)
            operations.append(op_put(self.keys.state(machine, name), encode_state(state)))
        return operations

    async def put(self, name: str, machine: str, **more: Any) -> None:
        await self.write(*self.operations(name, machine, **more))

    async def move(self, name: str, source: str, target: str) -> None:
        await self.write(op_delete(self.keys.state(source, name)), *self.operations(name, target))

    async def kill(self, machine: str, names: Sequence[str] = ()) -> None:
        """The machine's lease ends, and with it what the machine has told."""
        states = [op_delete(self.keys.state(machine, name)) for name in names]
        await self.write(op_delete(self.keys.presence(machine)), *states)

    async def execute(self, machine: str, request: Request) -> AsyncIterator[Answer]:
        if request.what == "usage":
            now = time.monotonic_ns()
            yield Answer(json.dumps({"at": now, "units": {"-.slice": {"cpu": now // 4, "memory": 2**31}}}), 0)
            return
        self.asked.append((machine, request))
        self.asking += 1
        place = self.present[machine]
        try:
            yield Answer(self.journal.format(machine=place.name, unit=request.unit))
            if self.quiet:
                await asyncio.Event().wait()
            yield Answer("", 0)
        finally:
            self.asking -= 1


def machine(number: int, name: str = "") -> Machine:
    identity = f"{number * 0x9E3779B97F4A7C15 % 2**128:032x}"
    ends = int(time.time()) + 300 * DAY
    return Machine(
        identity, f"10.79.{number // 250}.{number % 250 + 1}", name=name or f"node-{number}", certificates_end=ends
    )
