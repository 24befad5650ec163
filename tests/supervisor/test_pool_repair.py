# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How a pool that has turned read-only is mounted anew under the replicas that use it."""

import asyncio
from types import SimpleNamespace

import pytest

from flotilla.messages.volumes import POOL_FOLDER
from flotilla.supervisor import host, pool_repair

UNITS = {"db.service": "0:50", "job.service": "0:50", "web.service": "8:1"}


class Machine:
    """Each of UNITS has a container with a folder of that device. A job ends when the database has stopped."""

    def __init__(self, processes):
        self.processes, self.is_read_only, self.has_unit, self.restarts = processes, True, True, []
        leases = {unit: SimpleNamespace(unit=unit, pid=pid) for pid, unit in enumerate(UNITS, 1)}
        self.containers = SimpleNamespace(leases=leases, may_start=asyncio.Event())
        self.containers.may_start.set()
        self.mount("self", "0:50", POOL_FOLDER)
        for unit, lease in leases.items():
            self.mount(lease.pid, UNITS[unit], "/data")
        self.repair = pool_repair.PoolRepair(self.containers, lambda: ["db.service", "web.service"])

    def mount(self, process, device, folder):
        (self.processes / str(process)).mkdir()
        (self.processes / f"{process}/mountinfo").write_text(f"9 1 {device} /shop {folder} rw - btrfs /dev/loop0 ro\n")

    async def succeeds(self, *words):
        leases = self.containers.leases
        if words[1] == "restart":
            self.is_read_only = not self.has_unit or bool(leases["db.service"].pid)
            return self.has_unit
        self.restarts.append((words[-1], self.containers.may_start.is_set()))
        leases[words[-1]].pid = leases["job.service"].pid = 0
        return True


@pytest.fixture
def machine(tmp_path, monkeypatch):
    made = Machine(tmp_path)
    monkeypatch.setattr(host, "PROCESSES", tmp_path)
    monkeypatch.setattr(pool_repair, "succeeds", made.succeeds)
    monkeypatch.setattr(pool_repair, "is_read_only", lambda: made.is_read_only)
    return made


async def test_only_the_services_that_hold_the_pool_restart_and_none_starts_before_it_is_writable(machine):
    await machine.repair.attempt()
    assert machine.restarts == [("db.service", False)]
    assert (machine.is_read_only, machine.containers.may_start.is_set()) == (False, True)


async def test_nothing_restarts_for_a_disk_of_the_machines_owner(machine):
    machine.has_unit = False
    await machine.repair.attempt()
    assert (machine.restarts, machine.is_read_only) == ([], True)
