# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps a unit from starting without the data that it has had on this machine."""

from __future__ import annotations

import logging
import shutil
import time
from pathlib import Path

from ... import etcd as e
from ...common.unit.file import requirements, runs_once
from ...common.unit.resources import data_of
from ...messages.machine_requests import MachineRequest
from ...messages.required_entries import name_entry
from ...messages.volume_calls import CheckVolumes
from ...messages.volumes import overlaps
from ...store.keys import Keys
from ...store.model import Assignment, Unit, decode_volume
from ..cluster.remote_exec import ask_this_machine
from .assignments import Assignments
from .states import NotUpError

log = logging.getLogger(__name__)

VALID_SECONDS = 5.0  # for which the check before a unit is installed also counts for its start


class VolumeGuard:
    """The leader places a unit by the records; only its machine can see that a volume has been removed or replaced.

    ``required`` gets a folder for each unit that must keep its data: see ``node/required_volumes.py``.
    """

    def __init__(self, assignments: Assignments, client: e.Etcd, keys: Keys, machine_id: str, required: Path) -> None:
        self._assignments, self._etcd, self._keys, self._machine_id = assignments, client, keys, machine_id
        self._passed: tuple[Assignment | None, float] = (None, 0.0)
        self._required = required
        self.ask = ask_this_machine

    async def check(self, want: Assignment, is_installed: bool) -> None:
        """Raise NotUpError if a volume of the unit is gone, empty or older than its record. Raises EtcdError.

        It is checked before it is installed, too, as timers and other units can start it from then on.
        """
        if is_installed and self._passed[0] is want and time.monotonic() < self._passed[1]:
            return
        await self._check(want)
        self._passed = (None, 0.0) if is_installed else (want, time.monotonic() + VALID_SECONDS)

    async def refusal(self, name: str) -> str:
        """Return why a unit must not be restarted, or "". Without etcd it may, as it would after a crash."""
        try:
            if want := self._assignments.wanted.get(name):
                await self._check(want)
        except NotUpError as error:
            return str(error)
        except e.EtcdError as error:
            log.warning("unit %s is restarted without a look at its volumes: %s", name, error)
        return ""

    def forget(self, name: str) -> None:
        """Require no volume of a unit any more."""
        shutil.rmtree(self._required / name, ignore_errors=True)  # it holds no data, and most units have none

    async def _check(self, want: Assignment) -> None:
        needs = requirements(want.name, want.options)
        names = (*needs.data, *data_of(want.name, want.options), *Unit(want.name, want.options).data_if_written)
        is_over = want.done and runs_once(want.options)  # a replica that has ended can be started at any time
        if not names or needs.may_leave_data or needs.is_global or is_over:
            self.forget(want.name)
            return
        prefix = self._keys.volume(self._machine_id)
        kvs = (await self._etcd.prefix(prefix)).kvs
        records = (decode_volume(kv.key, self._machine_id, kv.key.removeprefix(prefix), kv.value) for kv in kvs)
        used = tuple(one.identity for one in records if one.used and any(overlaps(one.name, name) for name in names))
        (folder := self._required / want.name).mkdir(parents=True, exist_ok=True)
        for link in {*folder.glob("[!.]*")} - {folder / name_entry(one.name) for one in used}:  # its record was removed
            link.unlink(missing_ok=True)
        if used and (report := await self.ask(MachineRequest.of(CheckVolumes(used, want.name)))).failure:
            raise NotUpError("; ".join(report.errors) or f"its volumes cannot be checked: {report.unreachable}")
