# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compares the data that a deployment needs with the cluster's records and with what machines have. Pure.

The leader places units by the records. This makes records of data that it does not know yet, and refuses what could
not run where its data are. :mod:`.losses` lists what would start without them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace

from ..common.network import allowed_values
from ..common.unit.name import expand
from ..common.unit.records import BUILT
from ..messages.machine_calls import ListResources
from ..messages.machine_requests import MachineReport
from ..messages.releases import ClusterState
from ..messages.volumes import Home, Volume, VolumeIndex, advise_on_loss, is_folder, overlaps
from ..spec.deployment import Deployment
from ..spec.service import Service
from .data import find_user


@dataclass
class VolumePlan:
    """What a release needs of volumes.

    :ivar records: those to make before the release, and those that get this application as their owner
    :ivar new: the names of the volumes and folders that no machine has yet
    """

    records: list[Volume] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    new: frozenset[str] = frozenset()


def _units(service: Service) -> list[str]:
    count = 1 if service.alone or service.replicas is None else service.replicas
    return [service.unit(str(number)) for number in range(1, count + 1)]


class VolumePlanner:
    """Plans for a deployment whose services have their ``data``.

    :param reports: what machines have said of their volumes and folders; None before they were asked
    """

    def __init__(self, deployment: Deployment, state: ClusterState, reports: Sequence[MachineReport] | None) -> None:
        self._deployment, self._state, self._reports = deployment, state, reports
        self._stored = {unit.name: unit for unit in state.own_units}
        self._plan = VolumePlan()
        self._external = deployment.external
        self._needed = {
            expand(name, unit): service
            for service in deployment.services
            for unit in _units(service)
            for name in service.data
        }
        self._index = VolumeIndex(state.volumes)

    def _is_needed(self, name: str) -> bool:
        copies = (one for service in self._deployment.services for one in service.unwritten_volumes)
        return any(overlaps(name, needed) for needed in (*self._needed, *copies))

    def _name_user(self, service: Service, name: str) -> str:
        return find_user(self._deployment.services, service, name).name

    def _record(self, name: str, machine: str) -> Volume:
        return Volume(name, machine, "" if name in self._external else self._deployment.name)

    def _add(self, volumes: Iterable[Volume]) -> None:
        """Plan these records, and count them as known from now on."""
        planned = {one.key: one for one in (*self._plan.records, *volumes)}
        self._plan.records = list(planned.values())
        self._index = VolumeIndex(({one.key: one for one in self._state.volumes} | planned).values())

    def unknown(self) -> list[str]:
        """Return the volumes and folders of which the cluster has no record, and which machines may have."""
        return sorted(name for name in self._needed if not self._index.named(name))

    def plan(self) -> VolumePlan:
        for name in self.unknown() if self._reports is not None else ():
            self._find(name, self._needed[name], self._reports or ())
        new = set(self.unknown())
        for service in self._deployment.services:
            for unit in _units(service) if service.data else ():
                self._place(service, unit)
        self._inherit_orphans()
        if self._reports is not None and not self._state.earlier.description:
            self._warn_of_unused(new)
        errors, warnings = (map(self._state.with_names, some) for some in (self._plan.errors, self._plan.warnings))
        return VolumePlan(
            self._plan.records, list(dict.fromkeys(errors)), list(dict.fromkeys(warnings)), frozenset(new)
        )

    def _find(self, name: str, service: Service, reports: Sequence[MachineReport]) -> None:
        """Make records of data that machines have under a name."""
        pin = service.constraints.machine_id
        having = [one.machine for one in reports if name in one.get(ListResources).volumes]
        if is_folder(name) and len(having) == len(reports) > 1 and not (pin or service.separate_data):
            if not service.may_leave_data:
                self._plan.errors.append(
                    f"service {self._name_user(service, name)} writes to {name}, and all machines have files there:"
                    " mount it read-only, or choose the machine that has its data with constraints.machine_id"
                )
        elif having:
            self._add(self._record(name, machine) for machine in having)

    def _is_present(self, pin: str) -> str:
        """Return the id of the machine that a service asks for, if it is there; else ""."""
        return next((one.id for one in self._state.machines if pin and one.id.startswith(pin)), "")

    def _place(self, service: Service, unit: str) -> None:
        names, pin = [expand(name, unit) for name in service.data], service.constraints.machine_id
        own = self._stored[unit].last_machine if unit in self._stored else ""
        home = self._index.locate(names, own, pin, self._deployment.name, service.separate_data)
        if service.may_leave_data:
            return
        if home.error:
            others = sorted({self._name_user(service, name) for name in names} - {service.name})
            beside = f", which runs beside {', '.join(others)}," if others else ""
            why = f"a standby needs all volumes of {self._deployment.name} on one machine, and "
            error = f"service {service.name}{beside} {home.error}"
            self._plan.errors.append(why + error if service.standby_seconds else error)
        elif pin:
            self._pin(service, names)
        elif home.machine:
            self._check_machine(service, unit, home)

    def _pin(self, service: Service, names: Sequence[str]) -> None:
        """Have new data on the machine that a service asks for, whichever unit of its group comes first."""
        pin = service.constraints.machine_id
        others = [one.constraints.machine_id for one in self._deployment.services if one.name != service.name]
        for name in names:
            found = self._index.named(name)
            if any(one.machine.startswith(pin) for one in found):
                continue
            ours = (one for one in found if one.application == self._deployment.name or name in self._external)
            if left := [one for one in ours if not any(other and one.machine.startswith(other) for other in others)]:
                self._plan.errors.append(
                    f"service {service.name} asks for machine {pin}, and {name} is on machine {left[0].machine}: first"
                    f" move it there with 'flotilla volume move {name}'"
                )
            elif machine := self._is_present(pin):
                self._add([self._record(name, machine)])

    def _check_machine(self, service: Service, unit: str, home: Home) -> None:
        machine = next((one for one in self._state.machines if one.id == home.machine), None)
        name = home.volumes[0].name
        said = f"service {self._name_user(service, name)} has {name} on machine {home.machine}, which"
        wanted = allowed_values(text for text in service.constraints.metadata if not text.startswith(BUILT))
        lacking = [key for key, values in wanted.items() if machine and machine.metadata.get(key) not in values]
        is_there = unit in self._stored and self._stored[unit].last_machine == home.machine
        if machine is None and not is_there:
            hint = f"switch it on, or {advise_on_loss(name, self._deployment.name)}"
            self._plan.errors.append(f"{said} is not present: {hint}")
        elif missing := [one.name for one in home.volumes if one.missing and not is_there]:
            self._plan.errors.append(
                f"{said} has lost {missing[0]}: {advise_on_loss(missing[0], self._deployment.name)}"
            )
        elif machine and machine.draining and not is_there:
            self._plan.errors.append(f"{said} is being drained: end that, or run 'flotilla volume move {name}'")
        elif lacking:
            text = f"{said} lacks the metadata {lacking[0]} that it asks for: run 'flotilla volume move {name}'"
            (self._plan.warnings if is_there else self._plan.errors).append(text)

    def _inherit_orphans(self) -> None:
        """Make the application the owner of the volumes that it names, and whose owner has gone."""
        existing = {self._deployment.name, *(unit.application for unit in self._state.other_units)} - {""}
        for name in self._needed:
            found = [] if is_folder(name) or name in self._external else self._index.named(name)
            if len(found) == 1 and found[0].application not in existing:
                self._add([replace(found[0], application=self._deployment.name)])

    def _warn_of_unused(self, new: Collection[str]) -> None:
        """Name the data that an application has left, if no release is kept that says where they were mounted."""
        ours = (one for one in self._state.volumes if one.application == self._deployment.name and not one.copy_of)
        unused = sorted({one.name for one in ours if one.used and not self._is_needed(one.name)})
        if new and unused and not self._state.own_units:
            self._plan.warnings.append(
                f"{', '.join(sorted(new))} begins empty, and no service uses {', '.join(unused)}, which this"
                " application has left: if a volume was renamed, stop it and run 'flotilla volume cp OLD: NEW:'"
            )
