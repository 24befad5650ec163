# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which units use which volumes, and where a group of them can move. Pure."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from ...messages.volumes import MoveKind, MovePlan, StoredSnapshot, Volume, is_folder, overlaps
from ..leader.conflicts import judge_move
from ..leader.host import Host, counted
from ..leader.placement import Placement
from ..leader.records import ClusterRecords
from .kept_copies import list_last_copies

Key = tuple[str, str]


class RefusedError(Exception):
    """Why a volume cannot be moved or removed now, and what to do."""


@dataclass(frozen=True)
class Protected:
    """The volumes of an application that asks for a standby copy every so many ``seconds``.

    :ivar copy: the newest one that can replace these volumes, on another machine, one that is present if there is any
    :ivar error: why it can have none
    """

    application: str
    seconds: int
    volumes: tuple[Volume, ...]
    copy: StoredSnapshot | None
    error: str

    @property
    def machine(self) -> str:
        return self.volumes[0].machine


class Users:
    """The volumes of a registry with the units that use them: those that are to run or to stay loaded."""

    def __init__(self, records: ClusterRecords) -> None:
        self._records = records
        self._placement = Placement(records.to_scheduler_input())
        self.units = self._placement.given.units
        self._of_unit = {
            name: (home if home.machine else self._placement.data.recorded(self.units[name])).volumes
            or self._beside(name)
            for name, home in self._placement.homes.items()
        }
        self._of_volume: dict[Key, list[str]] = {}
        for name, volumes in sorted(self._of_unit.items()):
            for volume in volumes:
                self._of_volume.setdefault(volume.key, []).append(name)
        self._is_placed = False

    def _beside(self, name: str) -> tuple[Volume, ...]:
        """A unit whose new content is refused for its volumes runs on with those on its machine."""
        machine = self._records.targets[name].last_machine if name in self._records.targets else ""
        found = (one for data in self.units[name].needs.data for one in self._placement.data.index.named(data))
        return tuple(one for one in found if one.machine == machine)

    def of(self, volumes: Collection[Volume]) -> tuple[str, ...]:
        """Return the names of the units that use one of these volumes."""
        return tuple(sorted({name for one in volumes for name in self._of_volume.get(one.key, ())}))

    def list_global_users(self, volume: Volume) -> tuple[str, ...]:
        """Return the names of the global units that write to a volume or folder, on its machine."""
        units = (self.units.get(name) for machine, name in self._records.assigns if machine == volume.machine)
        return tuple(sorted(one.name for one in units if one and one.is_global and one.writes(volume.name)))

    def list_all_users(self, volume: Volume) -> tuple[str, ...]:
        """Return the names of the units that use a volume. One whose service has become global keeps its record."""
        return self.of([volume]) or self.list_global_users(volume)

    def list_data(self, application: str) -> list[Volume]:
        """Return all that an application's backups have: what its services write to, and its own that they read."""

        def is_saved(volume: Volume) -> bool:
            units = (self.units[name] for name in self.list_all_users(volume))
            own = [one for one in units if one.application == application]
            return any(volume.application == application or one.writes(volume.name) for one in own)

        records = self._records
        others = {key: one for key, one in records.found.items() if not records.is_gone(key[0])}
        return sorted(filter(is_saved, (others | records.volumes).values()), key=lambda one: one.key)

    def old_copies(self) -> list[Volume]:
        """Return the kept copies that may go to make room, the oldest first."""
        last = list_last_copies(self._records)
        kept = (one for one in self._records.volumes.values() if one.kept_until and one not in last)
        unused = (one for one in kept if not (one.move or self.of([one])))
        return sorted(unused, key=lambda one: (one.kept_until, one.key))

    def group(self, volume: Volume) -> list[Volume]:
        """Return a volume with all that have to be on its machine, as a unit uses both or one lies in the other."""
        here = [one for one in self._records.volumes.values() if one.machine == volume.machine]
        found = {volume.key: volume}
        waiting = [volume]
        while waiting:
            one = waiting.pop()
            shared = [other for name in self._of_volume.get(one.key, ()) for other in self._of_unit[name]]
            for other in (*shared, *(other for other in here if overlaps(one.name, other.name))):
                if other.key not in found:
                    found[other.key] = other
                    waiting.append(other)
        return [found[key] for key in sorted(found)]

    @cached_property
    def protected(self) -> dict[str, Protected]:
        """By application."""
        asking: dict[str, list[str]] = {}
        for name, volumes in self._of_unit.items():
            if volumes and self.units[name].needs.standby and self.units[name].application:
                asking.setdefault(self.units[name].application, []).append(name)
        return {application: self._protected(application, names) for application, names in asking.items()}

    def _protected(self, application: str, names: Sequence[str]) -> Protected:
        records, own = self._records, {one.key: one for name in sorted(names) for one in self._of_unit[name]}
        group, error = self.group(next(iter(own.values()))), ""
        if apart := [one.name for one in own.values() if one not in group]:
            error = f"{apart[0]} is not beside {group[0].name}: bring them together with 'flotilla volume move'"
        elif others := [name for name in self.of(group) if name not in names]:
            error = f"{others[0]} uses its volumes and would not be fenced: take them out of that unit"
        copies = [one for one in self._copies(application) if one.can_replace(group)]
        copy = max(copies, key=lambda one: (not records.is_gone(one.machine), one.name), default=None)
        return Protected(application, min(self.units[name].needs.standby for name in names), tuple(group), copy, error)

    def _copies(self, application: str) -> Iterator[StoredSnapshot]:
        stored = self._records.snapshots.values()
        return (one for one in stored if one.application == application and one.is_copy)

    def protection(self, volume: Volume) -> Protected | None:
        """Return the standby that a volume is part of, if any."""
        return self._protected_by_volume.get(volume.key)

    @cached_property
    def _protected_by_volume(self) -> dict[Key, Protected]:
        """Of two applications that share a volume, the first one counts."""
        return {volume.key: one for one in reversed(self.protected.values()) for volume in one.volumes}

    def _refusal(self, volumes: Collection[Volume], names: Collection[str], host: Host, later: bool) -> str:
        """Why a machine cannot take these volumes and units, or "".

        :param later: whether it may get the units' images later
        """
        machine = host.machine.id
        if host.machine.draining:
            return "is being drained"
        index = self._placement.data.index
        if own := [one.name for volume in volumes for one in index.named(volume.name) if one.machine == machine]:
            return f"has its own {own[0]}"
        if self._placement.data.has_leftover([one.name for one in volumes], machine):
            return "has yet to remove its copy from an earlier move"
        trial = host.copy(host.machine)
        for name in names:
            needs = self.units[name].needs
            if apart := [peer for peer in needs.peers if peer not in names and peer not in host.holds]:
                return f"does not run {apart[0]}, beside which {name} has to be"
            conflict = (other := trial.conflict(name, needs)) and f"runs {other}, which conflicts"
            if why := (trial.mismatch if later else trial.unfit)(needs) or conflict or trial.no_room(name, needs):
                return f"{why} for {name}" if why.startswith("lacks") else f"{why} ({name})"
            trial.add(name, needs)
        return ""

    def _obstacles(self, volumes: Sequence[Volume], names: Collection[str], kind: MoveKind) -> Iterator[str]:
        records, first = self._records, volumes[0]
        if records.is_gone(first.machine) and not kind.uses_standby_copy:
            hint = "bring it back, or see 'flotilla restore --help'"
            yield f"its machine {records.host_name(first.machine)} is not present: {hint}"
        if conflict := judge_move(records, kind, volumes, names).obstacle:
            yield conflict
        for one in volumes:
            if one.machine in one.leftovers and not kind.uses_standby_copy:
                yield f"the last move of {one.name} is being cleaned up: try again in a moment"
            if not names and (writers := self.list_global_users(one)):
                yield f"{writers[0]} runs on every machine, and writes to {one.name}: copy it with 'flotilla volume cp'"
        for unit in (self.units[name] for name in names):
            if unit.needs.machine_id:
                yield f"{unit.name} asks for its machine (MachineID=, constraints.machine_id): first take that away"

    def refusals(self, volumes: Sequence[Volume], later: bool = False) -> dict[str, str]:
        """Map each other machine that is present to why it cannot take a group with its units, or to "".

        Those with the fewest units come first.
        """
        if not self._is_placed:
            self._placement.keep_what_may_stay()
            self._placement.spread_globals()
            self._is_placed = True
        names = self._placement.add_followers(self.of(volumes))
        hosts = sorted(self._placement.hosts.values(), key=lambda one: (len(one.holds), one.machine.id))
        others = (one for one in hosts if one.machine.id != volumes[0].machine)
        return {one.machine.id: self._refusal(volumes, names, one, later) for one in others}

    def plan_move(self, volume: Volume, target: str, kind: MoveKind = MoveKind.REQUESTED) -> MovePlan:
        """Return the move of a volume's group to a machine; for "" to its standby, else the one with the fewest units.

        The units count as being on that machine for later calls. Raises :class:`RefusedError`.
        """
        volumes, own = self.group(volume), self.protection(volume)
        names, standby = self._placement.add_followers(self.of(volumes)), own.copy.machine if own and own.copy else ""
        if obstacle := next(self._obstacles(volumes, names, kind), ""):
            raise RefusedError(f"{volume.name} cannot move: {obstacle}")
        if kind.uses_standby_copy and not (target := standby):
            raise RefusedError(f"{volume.name} has no standby copy: see 'flotilla volume ls'")
        refusals = self.refusals(volumes)
        if target and (why := refusals.get(target, "is not present")):
            raise RefusedError(f"{volume.name} cannot move to {self._records.host_name(target)}, which {why}")
        fitting = [one for one, why in refusals.items() if not why]
        if not fitting:
            raise RefusedError(
                f"{volume.name} has no other machine to go to: {counted(refusals.values()) or 'add one'}"
            )
        is_usable = standby in fitting and own and own.copy and not own.copy.has_failed_check
        target = target or (standby if is_usable else min(fitting, key=standby.__eq__))
        for name in names:
            self._placement.hosts[target].add(name, self.units[name].needs)
        return MovePlan(tuple(volumes), tuple(sorted(names)), target, self._records.host_name(target), bool(standby))

    def plan_switchovers(self, machine: str) -> list[MovePlan]:
        """Return the moves of a machine's applications to their standbys, where that is possible now."""
        plans = []
        for one in self.protected.values():
            if (
                one.machine == machine
                and one.copy
                and one.copy.is_of(one.volumes)
                and not (one.copy.late or one.copy.has_failed_check)
            ):
                with contextlib.suppress(RefusedError):  # it waits for its machine, as those without a standby do
                    plans.append(self.plan_move(one.volumes[0], one.copy.machine, MoveKind.SWITCHOVER))
        return plans

    def plan_drain(self, machine: str) -> tuple[list[MovePlan], list[Volume]]:
        """Return the moves that empty a machine, and the records of what cannot move, with the reason as ``error``.

        What no unit uses stays, as do the volumes of units that may leave them. A verification's clone is removed.
        """
        plans, refused, seen = [], [], set[Key]()
        for key, volume in sorted(self._records.volumes.items()):
            users = self.of([volume])
            if key[0] != machine or key in seen or volume.move or volume.disposable or not users:
                continue
            group = self.group(volume)
            seen.update(one.key for one in group)
            if all(self.units[name].needs.may_leave_data for name in self.of(group)):
                continue
            try:
                if folders := [one.name for one in group if is_folder(one.name)]:
                    raise RefusedError(f"a folder moves only on request: 'flotilla volume move {folders[0]}'")
                plans.append(self.plan_move(volume, "", MoveKind.DRAIN))
            except RefusedError as error:
                refused.append(replace(volume, error=str(error).removeprefix(f"{volume.name} cannot move: ")))
        return plans, refused
