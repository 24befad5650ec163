# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine as the scheduler sees it: what it holds, and why a unit may not run there."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import lru_cache

from ...common.unit.claim import collision
from ...common.unit.faults import MEMORY, SYSTEMD, cause
from ...common.unit.file import Requirements
from ...common.unit.glob import glob_match
from ...common.unit.name import instance_of, template_of
from ...common.unit.records import BUILT, NO_IMAGE
from ...messages.volumes import size_text
from ...store.model import Machine


@lru_cache(2**14)  # each plan asks for all units
def group_of(name: str) -> str:
    """What is limited, spread and updated together: the instances of a template, or a unit alone."""
    return template_of(name) if instance_of(name) else name


@lru_cache(256)
def release_order(release: str) -> list[int]:
    """A release of podman as something that can be compared; "" is older than all."""
    return [int(number) for number in re.findall(r"\d+", release)[:3]]


def images_of(needs: Requirements) -> list[str]:
    """Keys of the metadata of machines that have the images which were built for a unit."""
    return [key for key, _values in needs.metadata if key.startswith(BUILT)]


def counted(refusals: Iterable[str]) -> str:
    """What machines say against a unit, each with how many of them do."""
    counts = Counter(refusals)
    parts = [f"{number} {why}" for why, number in sorted(counts.items(), key=lambda item: (-item[1], item[0]))]
    return "; ".join(parts[:4]) + ("; …" if len(parts) > 4 else "")


@dataclass
class Host:
    """A machine while the plan is made: the units it holds, by name, with what they ask for."""

    machine: Machine
    holds: dict[str, Requirements] = field(default_factory=dict)
    choosy: int = 0
    """How many of them have a say in who runs beside them; 0 spares asking them all."""
    memory: int = 0
    cpus: float = 0.0
    groups: dict[str, int] = field(default_factory=dict)
    affinities: dict[str, int] = field(default_factory=dict)
    kept: set[str] = field(default_factory=set)
    """Replicas that stay even during a drain, as their data have not moved, and the units that run beside them."""
    clones: frozenset[str] = frozenset()
    """The units of clones, on any machine. What they reserve counts only against other clones."""

    def copy(self, machine: Machine) -> Host:
        """Return a host with the same units, on which more can be tried. It keeps none during a drain."""
        counts = self.choosy, self.memory, self.cpus, self.groups.copy(), self.affinities.copy()
        return Host(machine, self.holds.copy(), *counts, clones=self.clones)

    def add(self, name: str, needs: Requirements) -> None:
        self.holds[name] = needs
        self._count(name, needs, 1)

    def remove(self, name: str) -> None:
        needs = self.holds.pop(name, None)
        if needs is not None:
            self._count(name, needs, -1)

    def _count(self, name: str, needs: Requirements, sign: int) -> None:
        self.choosy += sign * bool(needs.conflicts or needs.replaces)
        self.memory += sign * needs.memory
        self.cpus += sign * needs.cpus
        group = group_of(name)
        self.groups[group] = self.groups.get(group, 0) + sign
        if needs.affinity:
            self.affinities[needs.affinity] = self.affinities.get(needs.affinity, 0) + sign

    def faults(self, needs: Requirements) -> list[str]:
        """Return the kinds of the machine's faults that a unit would suffer from."""
        return [kind for kind in self.machine.faults if kind in needs.parts or kind in (MEMORY, SYSTEMD)]

    def no_room(self, name: str, needs: Requirements) -> str:
        """Why what is reserved or limited leaves no room for one more, or ""; only asked when a unit is placed."""
        if faults := self.faults(needs):
            return cause(self.machine.faults[faults[0]])
        if needs.podman and release_order(self.machine.podman) < release_order(needs.podman):
            has = f"has podman {self.machine.podman}" if self.machine.podman else "has no podman with Quadlet"
            return f"{has}, and {needs.podman} is needed"
        outranks = (needs.memory or needs.cpus) and name not in self.clones
        yielding = [self.holds[one] for one in self.clones if one in self.holds] if outranks else []
        if needs.memory:
            left = self.machine.memory - self.memory + sum(one.memory for one in yielding)
            if needs.memory > left:
                return f"has {size_text(max(0, left))} of memory unreserved, not {size_text(needs.memory)}"
        if needs.cpus:
            left_cpus = self.machine.cpus - self.cpus + sum(one.cpus for one in yielding)
            if needs.cpus > left_cpus + 1e-9:
                return f"has {max(0.0, left_cpus):g} processors unreserved, not {needs.cpus:g}"
        if needs.max_per_machine and self.groups.get(group_of(name), 0) >= needs.max_per_machine:
            return f"runs {self.groups[group_of(name)]} of {group_of(name)} already"
        return ""

    def mismatch(self, needs: Requirements) -> str:
        """Why the machine itself is wrong for the unit, or ""."""
        # A replica that stays needs the units beside it, and global ones such as a proxy.
        if self.machine.draining and not (self.kept and (needs.is_global or self.kept.intersection(needs.peers))):
            return "is being drained"
        if needs.machine_id and needs.machine_id not in (self.machine.id, self.machine.id[:8]):
            return f"is not machine {needs.machine_id}"
        if needs.machines and self.machine.id not in needs.machines:
            return "lacks a path that it mounts"
        for key, values in needs.metadata:
            if self.machine.metadata.get(key) not in values and not key.startswith(BUILT):
                return f"lacks metadata {' or '.join(f'{key}={value}' for value in values)}"
        return ""

    def no_image(self, needs: Requirements) -> str:
        """What to do when the unit's image was built and has not been brought here, or ""."""
        lacks = any(key not in self.machine.metadata for key in images_of(needs))
        return f"{NO_IMAGE} (wait for its copy, or deploy again)" if lacks else ""

    def unfit(self, needs: Requirements) -> str:
        """Why the machine cannot run the unit, whatever else it holds, or ""."""
        return self.mismatch(needs) or self.no_image(needs)

    def conflict(self, name: str, needs: Requirements) -> str:
        """The unit on the machine that may not run beside this one, or ""."""
        if needs.conflicts:
            for other in self.holds:
                if other != name and any(glob_match(pattern, other) for pattern in needs.conflicts):
                    return other
        if needs.claims:
            for other, theirs in self.holds.items():
                if other != name and collision(needs.claims, theirs.claims):
                    return other
        if self.choosy:
            for other, theirs in self.holds.items():
                if other != name and any(glob_match(pattern, name) for pattern in theirs.conflicts):
                    return other
        return ""
