# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The input and the output of the scheduler."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from ...messages.volumes import Volume
from ...store.model import Assignment, Machine, Target, Unit, UnitState
from .host import Host


@dataclass(frozen=True)
class SchedulerInput:
    """What the leader knows at one moment.

    ``states`` are what machines publish, by (machine, unit); ``frozen`` are units of which a record cannot be read:
    they keep what they have. ``waiting`` gives, for a unit that may not be started elsewhere yet because its lost
    machine may still run it, the words that say so. ``moves`` asks to bring a unit to a machine. ``takeover_limit`` is
    set while most machines are lost: so many units a machine may hold when it takes over those of a lost one; 0: any.
    ``places`` are names and addresses of machines, also of some that are gone.
    ``volumes`` are by (machine, name). ``releasing`` are the applications whose release is under way.
    ``paused`` are the units that a backup or restore has stopped, and is to start again.
    ``bystanders`` has, by machine, further units that only take their place. A simulation spares work with them.
    ``orders_starts`` is False in a simulation, where nothing comes up. ``clones`` are the units of clones.
    """

    units: Mapping[str, Unit]
    machines: Mapping[str, Machine]
    targets: Mapping[str, Target]
    assigns: Mapping[tuple[str, str], Assignment]
    states: Mapping[tuple[str, str], UnitState] = field(default_factory=dict)
    frozen: frozenset[str] = frozenset()
    waiting: Mapping[str, str] = field(default_factory=dict)
    moves: Mapping[str, str] = field(default_factory=dict)
    takeover_limit: int = 0
    places: Mapping[str, str] = field(default_factory=dict)
    volumes: Mapping[tuple[str, str], Volume] = field(default_factory=dict)
    releasing: frozenset[str] = frozenset()
    paused: frozenset[str] = frozenset()
    bystanders: Mapping[str, Host] = field(default_factory=dict)
    orders_starts: bool = True
    clones: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Change:
    """All that happens to one unit, written in one transaction.

    ``target`` is the new target record (None: leave it, see ``drop_target``); ``assign`` the assignments to write by
    machine; ``unassign`` the machines whose assignment is removed. ``volumes`` are records to write for the unit, and
    ``drop_volumes`` those to remove.
    """

    name: str
    target: Target | None = None
    drop_target: bool = False
    assign: tuple[tuple[str, Assignment], ...] = ()
    unassign: tuple[str, ...] = ()
    drop_move: bool = False
    volumes: tuple[Volume, ...] = ()
    drop_volumes: tuple[Volume, ...] = ()
