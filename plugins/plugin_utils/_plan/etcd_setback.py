# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a restore of etcd would take away from the machines that live."""

from __future__ import annotations

import dataclasses
import json
import os
import typing as t

from .. import _package  # noqa: F401  # pylint: disable=unused-import

# isort: split
from ....src.flotilla.store.keys import Keys
from ....src.flotilla.store.model import LAUNCHED, Assignment, decode_assignment
from ...module_utils._common.config import normal_prefix
from ...module_utils._etcd.snapshot_revision import read_values
from .hosts import Cluster, Controller, Host, Values, on_controller

CHOICES = (
    "add -e fleet_accept_registry=true if that is what you want, or =false to restore etcd while all units run on as"
    " they are and fleet waits"
)


@dataclasses.dataclass(frozen=True)
class EtcdSetbackPlan:
    problems: list[str]


def list_setbacks(held: t.Iterable[Values], assigned: t.Iterable[Assignment]) -> list[str]:
    """Return what would stop and what would go back, in words.

    :arg held: the machines' records of their units, as ``fleetd/agent/local.py`` writes them
    :arg assigned: what the snapshot gives to any machine
    """
    by_name: dict[str, list[Assignment]] = {}
    for assignment in assigned:
        by_name.setdefault(assignment.name, []).append(assignment)
    stopping, changing = set(), set()
    for unit in held:
        # a scheduled job runs while it is only loaded
        if not (unit.get("is_job") or unit["job"] == LAUNCHED):
            continue
        wanted = [old for old in by_name.get(unit["name"], ()) if unit.get("is_job") or old.desired == LAUNCHED]
        if not wanted:
            stopping.add(unit["name"])
        elif all(old.digest != unit["digest"] for old in wanted):
            changing.add(unit["name"])
    effects = {"would stop": stopping, "would go back to an older version, on the data of today": changing}
    return [f"{', '.join(sorted(names))} {effect}" for effect, names in effects.items() if names]


def plan_etcd_setback(
    host: Host, cluster: Cluster, controller: Controller, gathered: Values, here: str
) -> EtcdSetbackPlan:
    """Refuse a snapshot with which a unit would stop or go back. Raises ValueError for a file that is no snapshot.

    :arg gathered: by machine, the output of the task that prints its records of units
    :arg here: the folder in which the command was called
    """
    snapshot = os.path.expanduser(on_controller(host.values["etcd_restore_snapshot"], here))
    held = [json.loads(line) for own in gathered.values() for line in own["__held_units"].get("stdout_lines", ())]
    # the restore itself says what is wrong with the variable
    if not held or not os.path.isfile(snapshot):
        return EtcdSetbackPlan([])
    keys = Keys(normal_prefix(host.values["fleet_etcd_key_prefix"]))
    values = read_values(snapshot, keys.all("assign"))
    setbacks = list_setbacks(held, (decode_assignment(key, keys.split(key)[2], text) for key, text in values.items()))
    return EtcdSetbackPlan([f"with {snapshot}, {'; '.join(setbacks)}: {CHOICES}"] if setbacks else [])
