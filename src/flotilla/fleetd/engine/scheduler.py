# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which unit runs on which machine: one pure function, :func:`plan`.

It sees the wanted units, the present machines, and what is assigned and running now, and gives the changes to make. It
does no I/O and reads no clock; the same input gives the same plan. Placement is upstream's: the machine with the fewest
units, ties to the lowest machine id, and nothing moves while it may stay. Reservations, spreading, limits, sticking and
rolling updates count for units that ask for them.
"""

from __future__ import annotations

import bisect
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from ...common.unit.claim import collision
from ...common.unit.file import Requirements, requirements
from ...common.unit.glob import glob_match
from ...common.unit.records import HAS_RUN, KEPT
from ..model import INACTIVE, Assignment, Target, Unit
from . import unsaved
from .host import Host, counted, group_of, images_of
from .quadlets import resolve
from .readiness import coming_up, is_up
from .snapshot import Change, Snapshot


class Planner:
    """State of one run of :func:`plan`; thrown away after it."""

    def __init__(self, snapshot: Snapshot) -> None:
        quadlets = resolve(snapshot.units, snapshot.targets, snapshot.machines, snapshot.assigns)
        self.snap = replace(snapshot, units=quadlets.units)
        self.incomplete, self.grouped = quadlets.incomplete, quadlets.grouped
        self.followers = quadlets.followers
        self.volumes, self.adopted, self.yielding = quadlets.volumes, quadlets.adopted, quadlets.yielding
        self.hosts = {machine_id: Host(machine) for machine_id, machine in snapshot.machines.items()}
        self.placed: dict[str, str] = {}
        self.fixed: dict[str, str] = {}
        """Units that keep their target whatever becomes of it, with that machine."""
        self.kept: dict[str, int] = {}
        """Replicas that would leave their machine if their data were saved, with the revision of their BackupState."""
        self.reasons: dict[str, str] = {}
        self.leaving: dict[str, tuple[str, str]] = {}
        """Units that have to leave their machine: that machine, and why."""
        self.wanted_globals: dict[str, list[str]] = {}
        self.held: dict[str, set[str]] = {}
        self.running: dict[str, set[str]] = {}
        for machine_id, name in snapshot.assigns:
            self.held.setdefault(name, set()).add(machine_id)
        for machine_id, name in snapshot.states:
            self.running.setdefault(name, set()).add(machine_id)
        self.outgoing: dict[str, list[str]] | None = None
        """Units that machines run and shall not, once everything has its place."""
        self.done: dict[str, int] = {}
        self.updates: dict[str, int] = {}
        """Updates that a group may still begin; -1 after one that did not come up."""

    def run(self) -> tuple[Change, ...]:
        singles = self.keep_what_may_stay()
        self.spread_globals()
        self._drop_unfit(lambda: sorted(self.placed, key=lambda name: (name not in self.yielding, name)))
        self._move_on_request()
        self._place(singles)
        self.reasons.update((name, HAS_RUN) for name in self.done)
        return tuple(change for change in map(self._change, self._names()) if change is not None)

    def _names(self) -> list[str]:
        names = set(self.snap.units) | set(self.snap.targets) | set(self.held) | set(self.snap.moves)
        return sorted(names - self.snap.frozen)

    # -- what is there ------------------------------------------------------------

    def keep_what_may_stay(self) -> list[str]:
        """Enter units that stay where they are; returns the single units that look for a machine, sorted."""
        singles = []
        self._hold_frozen()
        self._keep_unsaved()
        for name in sorted(self.snap.units):
            unit = self.snap.units[name]
            if name in self.snap.frozen or name in self.fixed:
                continue
            if unit.desired != INACTIVE and not unit.is_global and not self._keeps_target(unit):
                singles.append(name)
                machine_id = self._target_machine(name)
                if machine_id in self.hosts:
                    self.put(name, machine_id)
        return singles

    def _target_machine(self, name: str) -> str:
        """Where the unit is meant to be; when the record is lost, the one machine that it is assigned to."""
        target = self.snap.targets.get(name)
        if target is not None:
            return target.machine
        held = self.held.get(name, set())
        return next(iter(held)) if len(held) == 1 else ""

    def _hold_frozen(self) -> None:
        """A frozen unit still takes its place and still conflicts, as its machine was told last."""
        for (machine_id, name), copy in self.snap.assigns.items():
            if name in self.snap.frozen and machine_id in self.hosts:
                self.hosts[machine_id].add(name, requirements(name, copy.options))

    def _keep_unsaved(self) -> None:
        """A replica whose final backup has not succeeded goes back to its machine, or waits for it."""
        for unit, backup in unsaved.replicas(self.snap):
            machine_id, host = backup.unsaved_on, self.hosts.get(backup.unsaved_on)
            self._fix(unit, machine_id)
            if why := self._is_away(machine_id) or self.hosts[machine_id].unfit(unit.needs):
                self.reasons[unit.name] = unsaved.reason(unit.name, backup, self._called(machine_id), why, bool(host))
                self.kept[unit.name] = backup.revision
            if host:
                host.kept |= unsaved.with_followers(unit.name, self.snap)

    def _keeps_target(self, unit: Unit) -> bool:
        """Units that are finished, that stick, or that wait for a lost machine to be surely dead."""
        target = self.snap.targets.get(unit.name, Target())
        if self._is_done(unit, target):
            self.done[unit.name] = unit.revision
        # among Quadlets it moves with the others, which need its service
        if unit.name in self.done and unit.name not in self.grouped:
            # those that share its data follow it there, also when the machine comes back
            if target.machine in self.hosts or (target.machine and unit.needs.sticky):
                self._fix(unit, target.machine)
            return True
        if not target.machine:
            return False
        gone = target.machine not in self.hosts
        if unit.name in self.snap.waiting and gone:
            self._fix(unit, target.machine)
            self.reasons[unit.name] = self.snap.waiting[unit.name]
            return True
        if unit.needs.sticky:
            self._fix(unit, target.machine)
            if why := self._is_away(target.machine) or self.hosts[target.machine].no_image(unit.needs):
                self.reasons[unit.name] = self._sticks(target.machine, why)
            return True
        return False

    def _sticks(self, machine_id: str, why: str) -> str:
        return f"sticks to machine {self._called(machine_id)}, which {why}"

    def _called(self, machine_id: str) -> str:
        """The id of a machine that is present, else its name: clients cannot look up one that is gone."""
        name = machine_id if machine_id in self.hosts else self.snap.places.get(machine_id, machine_id)
        return name.partition("/")[0]

    def _is_away(self, machine_id: str) -> str:
        """Why what sticks to the machine has to wait, or ""."""
        if machine_id not in self.hosts:
            return "is not present"
        return "is being drained" if self.hosts[machine_id].machine.draining else ""

    def _is_done(self, unit: Unit, target: Target) -> bool:
        state = self.snap.states.get((target.machine, unit.name))
        return unit.revision in {target.done, state.done if state is not None else 0} - {0}

    def _fix(self, unit: Unit, machine_id: str) -> None:
        self.fixed[unit.name] = machine_id
        if machine_id in self.hosts:
            self.hosts[machine_id].add(unit.name, unit.needs)

    def put(self, name: str, machine_id: str) -> None:
        self.placed[name] = machine_id
        self.hosts[machine_id].add(name, self.snap.units[name].needs)

    def _take(self, name: str, reason: str) -> None:
        machine_id = self.placed.pop(name)
        self.hosts[machine_id].remove(name)
        self.leaving[name] = machine_id, reason
        self.reasons[name] = reason

    def spread_globals(self) -> None:
        """A global unit goes to each machine that fits and has nothing in conflict with it, in order of names.

        A new Quadlet comes last, so that it takes no port from one that runs.
        """
        units = self.snap.units
        for name in sorted(units, key=lambda name: (name not in self.held and bool(units[name].needs.claims), name)):
            unit = self.snap.units[name]
            if unit.desired == INACTIVE or not unit.is_global or name in self.snap.frozen:
                continue
            chosen = []
            for machine_id in sorted(self.hosts):
                host = self.hosts[machine_id]
                if host.unfit(unit.needs) or host.conflict(name, unit.needs):
                    continue
                if machine_id in self.held.get(name, ()) or not host.no_room(name, unit.needs):
                    host.add(name, unit.needs)
                    chosen.append(machine_id)
            self.wanted_globals[name] = chosen
            if not chosen:
                self.reasons[name] = self._why_nowhere(name, unit.needs)

    def _drop_unfit(self, names: Callable[[], Iterable[str]]) -> None:
        """Units whose machine no longer fits go; that may take the peers of others away, so until nothing changes.

        What goes looks for another machine as soon as it has stopped.
        """
        again = True
        while again:
            again = False
            for name in names():
                machine_id = self.placed[name]
                why = self.refusal(name, self.snap.units[name].needs, self.hosts[machine_id])
                if why:
                    self._take(name, f"leaves machine {machine_id}, which {why}")
                    again = True

    def refusal(self, name: str, needs: Requirements, host: Host) -> str:
        """Why the unit may not run on this host, or ""."""
        if why := host.unfit(needs):
            return why
        for peer in needs.peers:
            if peer not in host.holds:
                return f"does not run {peer}"
        other = host.conflict(name, needs)
        if other:
            claim = collision(needs.claims, host.holds[other].claims)
            return f"runs {other}, which conflicts{f' over {claim}' if claim else ''}"
        other = self._replacer(name, needs, host)
        return f"runs {other}, which replaces it" if other else ""

    def _replacer(self, name: str, needs: Requirements, host: Host) -> str:
        """The unit on the host that replaces this one, or ""; those that replace each other are left alone."""
        if host.choosy:
            for other, theirs in host.holds.items():
                replaced = other != name and any(glob_match(pattern, name) for pattern in theirs.replaces)
                if replaced and not self._replaces(needs, other):
                    return other
        return ""

    def _replaces(self, needs: Requirements, other: str) -> bool:
        """Whether who asks for this replaces the other unit, or one that replaces that, and so on: a circle."""
        globs, seen = list(needs.replaces), set[str]()
        while globs:
            glob = globs.pop()
            if glob_match(glob, other):
                return True
            if glob not in seen:
                seen.add(glob)
                for name, unit in self.snap.units.items():
                    if unit.needs.replaces and glob_match(glob, name):
                        globs.extend(unit.needs.replaces)
        return False

    def _move_on_request(self) -> None:
        """Send units off to the machine that an operator wants them on; they get there when they have stopped."""
        for name, machine_id in sorted(self.snap.moves.items()):
            here = self.placed.get(name)
            if here is not None and here != machine_id and machine_id in self.hosts:
                needs, host = self.snap.units[name].needs, self.hosts[machine_id]
                if not self.refusal(name, needs, host) and not host.no_room(name, needs):
                    self._take(name, f"moves from machine {here} to machine {machine_id}")
                    self._make_way(name, self.hosts[here])

    # -- placing ------------------------------------------------------------------

    def _place(self, singles: Iterable[str]) -> None:
        """Place the rest; followers of a peer get another turn for as long as somebody found a place."""
        order = sorted((len(host.holds), machine_id) for machine_id, host in self.hosts.items())
        waiting = [name for name in singles if name not in self.placed]
        progress = True
        while waiting and progress:
            progress = False
            still = []
            for name in waiting:
                if self._place_one(name, order):
                    progress = True
                else:
                    still.append(name)
            waiting = still

    def _place_one(self, name: str, order: list[tuple[int, str]]) -> bool:
        unit = self.snap.units[name]
        home, why = self._home(unit)
        why = self.snap.waiting.get(name) or self.incomplete.get(name) or why
        if why:
            self.reasons[name] = why
            return False
        stopping = self._still_running(name)
        if stopping:
            self.reasons.setdefault(name, f"waits until machine {stopping} has stopped it")
            return False
        known, limited = self.snap.targets.get(name, Target()).machine, False
        lost = "" if known in self.hosts else known
        candidates = [one for one in order if one[1] == home] if home else self._candidates(name, unit.needs, order)
        for load, machine_id in candidates:
            host = self.hosts[machine_id]
            if self.refusal(name, unit.needs, host) or host.no_room(name, unit.needs):
                continue
            if not home and self._refuses_follower(name, host):
                continue
            if lost and self.snap.takeover_limit and len(host.holds) >= self.snap.takeover_limit:
                limited = True
                continue
            self.put(name, machine_id)
            self.reasons.pop(name, None)
            del order[bisect.bisect_left(order, (load, machine_id))]
            bisect.insort(order, (load + 1, machine_id))
            self._make_way(name, host)
            return True
        if limited:
            self._fix(unit, lost)
            most = self.snap.takeover_limit
            self.reasons[name] = f"waits for machine {lost}: most machines are lost, and those left hold {most} units"
            return True
        self.reasons[name] = self._why_nowhere(name, unit.needs)
        return False

    def _refuses_follower(self, name: str, host: Host) -> str:
        """Why a Quadlet that has to go with this one could not run on the host, or ""."""
        for follower in self.followers.get(name, ()):
            if other := host.conflict(follower, self.snap.units[follower].needs):
                return f"runs {other}, which conflicts with {follower}"
        return ""

    def _home(self, unit: Unit) -> tuple[str, str]:
        """The machine that has data of a unit which comes, and why it waits for it; "" for none.

        One that does not stick goes elsewhere instead, and so does one that asks for other machines by now. A Quadlet
        with data leaves them only when their machine is lost or drained.
        """
        needs = unit.needs
        home = self.snap.targets.get(unit.name, Target()).data or needs.data_on
        if not home or needs.begins_anew or not home.startswith(needs.machine_id) or unit.name in self.snap.moves:
            return "", ""
        why = self._is_away(home)
        if not why:
            host = self.hosts[home]
            if host.mismatch(needs) or any(peer not in host.holds for peer in needs.peers):
                return "", ""
            why = self.refusal(unit.name, needs, host) or host.no_room(unit.name, needs)
            if why and needs.returns and not needs.sticky:
                return home, f"has its data on machine {home}, which {why}"
        if why and not needs.sticky:
            return "", ""
        return home, why and self._sticks(home, why)

    def _candidates(self, name: str, needs: Requirements, order: list[tuple[int, str]]) -> Iterable[tuple[int, str]]:
        """Machines in the order in which they are asked: one that was asked for, then by affinity, load and id.

        Those that have instances of the same template come after all others.
        """
        asked = self.snap.moves.get(name)
        if not (needs.spread_by or needs.affinity or asked):
            return self._apart(group_of(name), order)
        group, values = group_of(name), Counter[str]()
        for host in self.hosts.values():
            values[host.machine.metadata.get(needs.spread_by, "")] += host.groups[group]

        def rank(entry: tuple[int, str]) -> tuple[bool, int, int, tuple[int, str]]:
            host = self.hosts[entry[1]]
            spread = values[host.machine.metadata.get(needs.spread_by, "")] if needs.spread_by else 0
            return entry[1] != asked, spread, -host.affinities[needs.affinity], entry

        return sorted(order, key=rank)

    def _apart(self, group: str, order: list[tuple[int, str]]) -> Iterator[tuple[int, str]]:
        """Most units find their place before the second half is looked at."""
        shared = []
        for entry in order:
            count = self.hosts[entry[1]].groups[group]
            if count:
                shared.append((count, entry))
            else:
                yield entry
        yield from (entry for _count, entry in sorted(shared))

    def _make_way(self, name: str, host: Host) -> None:
        """Take away what the unit replaces where it comes, or what needs it where it goes, and what needs that."""
        self._drop_unfit(lambda: [other for other in host.holds if other in self.placed and other != name])

    def _still_running(self, name: str) -> str:
        """A present machine that runs the unit, or is still told to, and must have stopped it first; or ""."""
        if name in self.leaving and self.snap.units[name].needs.start_first:
            return ""
        holders = self.running.get(name, set()) | self.held.get(name, set())
        if name in self.leaving:
            holders.add(self.leaving[name][0])
        alive = sorted(holders & set(self.hosts))
        return alive[0] if alive else ""

    def _why_nowhere(self, name: str, needs: Requirements) -> str:
        """One sentence that counts the machines by what is wrong with them."""
        if not self.hosts:
            return "no machine is present"
        for peer in needs.peers:
            if self.reasons.get(peer, "").startswith(("sticks ", KEPT)):
                return f"needs {peer}, which {self.reasons[peer]}"
        refusals = {
            machine_id: self.refusal(name, needs, host)
            or host.no_room(name, needs)
            or self._refuses_follower(name, host)
            or "fits only when others have moved"
            for machine_id, host in self.hosts.items()
        }
        if needs.machine_id:
            machine_id = next((one for one in self.hosts if one.startswith(needs.machine_id)), needs.machine_id)
            return f"has to be on machine {machine_id}, which {refusals.get(machine_id, 'is not present')}"
        return f"none of {len(self.hosts)} machines fits: {counted(refusals.values())}"

    # -- what has to be written -----------------------------------------------------

    def _change(self, name: str) -> Change | None:
        unit = self.snap.units.get(name)
        wanted = self._wanted_on(name)
        held = self.held.get(name, set())
        assign: tuple[tuple[str, Assignment], ...] = ()
        if unit is not None and unit.desired != INACTIVE:
            assign = self._assignments(unit, wanted)
        if unit is not None and unit.name in self.wanted_globals:
            held = {
                machine_id for machine_id in held if machine_id in self.hosts or not self._is_done_on(machine_id, unit)
            }
        unassign = tuple(sorted(held - wanted - self._runs_until_started(name)))
        target, drop = self._target(name, unit)
        drop_move = name in self.snap.moves and self._move_is_over(name)
        if not (assign or unassign or drop or drop_move or target is not None):
            return None
        return Change(name, target, drop, assign, unassign, drop_move)

    def _runs_until_started(self, name: str) -> set[str]:
        """Machines that the unit leaves when it, and what it runs beside, is up on another one."""
        unit, machine_id = self.snap.units.get(name), self.placed.get(name, "")
        if unit is None or not machine_id or not unit.needs.start_first:
            return set()
        peers = [self.snap.units[peer] for peer in unit.needs.peers if peer in self.snap.units]
        if all(is_up(one, self.snap.states.get((machine_id, one.name))) for one in (unit, *peers)):
            return set()
        others = [self.hosts[other] for other in self.held.get(name, ()) if other in self.hosts and other != machine_id]
        return {
            host.machine.id
            for host in others
            if not host.conflict(name, unit.needs) and not self._replacer(name, unit.needs, host)
        }

    def _move_is_over(self, name: str) -> bool:
        """The unit has a place, asked for or not, or is none that could move, or the machine is gone."""
        unit = self.snap.units.get(name)
        movable = unit is not None and unit.desired != INACTIVE and not unit.is_global and name not in self.fixed
        return not movable or name in self.placed or self.snap.moves[name] not in self.hosts

    def _wanted_on(self, name: str) -> set[str]:
        if name in self.wanted_globals:
            return set(self.wanted_globals[name])
        machine_id = self.fixed.get(name) or self.placed.get(name)
        if machine_id is None:
            return set()
        host = self.hosts.get(machine_id)
        # Nothing stays on a machine that is being drained, not even what will return to it, unless its data keep it.
        return set() if host is not None and host.machine.draining and name not in host.kept else {machine_id}

    def _assignments(self, unit: Unit, wanted: set[str]) -> tuple[tuple[str, Assignment], ...]:
        """Assignments to write: new ones and changed states at once, changed content as fast as the unit allows."""
        copies = []
        for machine_id in sorted(wanted):
            old = self.snap.assigns.get((machine_id, unit.name))
            done = unit.name in self.done or (unit.is_global and self._is_done_on(machine_id, unit))
            copy = Assignment(unit.name, unit.options, unit.desired, done, unit.revision)
            if old == copy or (unit.name in self.snap.waiting and machine_id not in self.hosts):
                # What a lost machine was told last says whether it stops the unit by itself.
                continue
            no_image = host.no_image(unit.needs) if (host := self.hosts.get(machine_id)) else images_of(unit.needs)
            if old is None and (no_image or self._is_incomplete(unit) or self._is_in_the_way(unit, machine_id)):
                continue
            if old is not None and old.options != copy.options and (no_image or not self._may_change(unit)):
                if old.desired != unit.desired:
                    copies.append((machine_id, replace(old, desired=unit.desired)))
                continue
            copies.append((machine_id, copy))
        return tuple(copies)

    def _is_done_on(self, machine_id: str, unit: Unit) -> bool:
        """Whether a global unit has run to completion there: its state ends with the machine, its assignment stays."""
        key = (machine_id, unit.name)
        state, old = self.snap.states.get(key), self.snap.assigns.get(key)
        return unit.revision in {state.done if state else 0, old.revision if old and old.done else 0} - {0}

    def _is_in_the_way(self, unit: Unit, machine_id: str) -> bool:
        """Whether the machine has yet to stop a unit beside which this one must not run, or a peer that it follows."""
        coming, leaving = [unit], []
        for one in coming:
            leaving += self._outgoing_rivals(one, machine_id)
            peers = (
                self.snap.units.get(peer) for peer in one.needs.peers if (machine_id, peer) not in self.snap.assigns
            )
            coming += [peer for peer in peers if peer is not None and peer not in coming]
        if leaving:
            self.reasons[unit.name] = f"waits until machine {machine_id} has stopped {min(leaving)}"
        return bool(leaving)

    def _outgoing_rivals(self, unit: Unit, machine_id: str) -> list[str]:
        """The units that the machine has yet to stop, and that the unit conflicts with or replaces."""
        if self.outgoing is None:
            self.outgoing = {}
            for where, name in self.snap.states:
                if where in self.hosts and name not in self.hosts[where].holds:
                    self.outgoing.setdefault(where, []).append(name)
        globs = unit.needs.conflicts + unit.needs.replaces
        leaving = []
        for other in self.outgoing.get(machine_id, ()):
            theirs = self.snap.units[other].needs if other in self.snap.units else Requirements()
            if (
                any(glob_match(glob, other) for glob in globs)
                or any(glob_match(glob, unit.name) for glob in theirs.conflicts)
                or (other != unit.name and collision(unit.needs.claims, theirs.claims))
            ):
                leaving.append(other)
        return leaving

    def _is_incomplete(self, unit: Unit) -> bool:
        if unit.name in self.incomplete:
            self.reasons[unit.name] = self.incomplete[unit.name]
        return unit.name in self.incomplete

    def _may_change(self, unit: Unit) -> bool:
        """Whether a copy of the unit may get new content now."""
        if self._is_incomplete(unit):
            return False
        if unit.needs.rolling:
            if self._may_update(unit) <= 0:
                return False
            self.updates[group_of(unit.name)] -= 1
        return True

    def _may_update(self, unit: Unit) -> int:
        """How many more copies of the unit's group may be updated now."""
        group = group_of(unit.name)
        if group not in self.updates:
            coming = coming_up(self.snap, group)
            has_failed = any(state is not None and state.active == "failed" for _name, _machine, state in coming)
            self.updates[group] = -1 if has_failed else unit.needs.rolling - len(coming)
        if self.updates[group] <= 0 and unit.name not in self.reasons:
            coming = coming_up(self.snap, group)
            first = f"{coming[0][0]} on machine {coming[0][1]} to become active" if coming else "others of its group"
            self.reasons[unit.name] = f"update waits for {first}"
        return self.updates[group]

    def _leaves(self, name: str) -> str:
        """The machine that has yet to stop a unit that must not run twice, or was lost before it said so; or ""."""
        known = self.snap.targets.get(name, Target())
        machine_id = known.leaves
        copy = self.snap.assigns.get((known.machine, name))
        if copy is not None and requirements(name, copy.options).on_partition == "stop":
            machine_id = known.machine
        if machine_id in self.hosts:
            return machine_id if (machine_id, name) in self.snap.states else ""
        return machine_id if name in self.snap.waiting else ""

    def _target(self, name: str, unit: Unit | None) -> tuple[Target | None, bool]:
        """The target record to write, and whether to remove it."""
        known = self.snap.targets.get(name)
        data = known.data if known and name not in self.leaving else ""
        volumes = self.volumes.get(name, known.volumes if known else ())
        if unit is None or unit.desired == INACTIVE:
            new = Target(leaves=self._leaves(name))
            if data and name not in self.adopted:
                new = replace(new, data=data, volumes=volumes)
            is_needed = new != Target()
            return (new if is_needed and new != known else None), known is not None and not is_needed
        reason, done = self.reasons.get(name, ""), self.done.get(name, 0)
        if name in self.fixed:
            new = Target(self.fixed[name], reason, done, kept=self.kept.get(name, 0))
        elif name in self.placed:
            new = Target(self.placed[name], reason, done)
        elif unit.is_global and not reason:
            return None, known is not None
        else:
            new = Target("", reason, done, self._leaves(name))
        if name in self.incomplete:  # its machine keeps the content that it has
            new = replace(new, data=data, volumes=known.volumes if known else ())
        elif unit.needs.sticky or unit.needs.returns:
            new = replace(new, data=new.machine or data, volumes=volumes)
        return (None if known == new else replace(new, moved=self._moved(name, known or Target()))), False

    def _moved(self, name: str, known: Target) -> str:
        """Why it is not where it was, which is kept when it has a new place."""
        if name in self.leaving:
            return self.leaving[name][1]
        if known.machine and name in self.placed and known.machine != self.placed[name]:
            return f"machine {known.machine} was lost"
        return known.moved


def plan(snapshot: Snapshot) -> tuple[Change, ...]:
    """The changes that bring assignments in line with what is wanted.

    Postconditions, tested as properties: a single unit is on one machine at most; a unit stays where it is while that
    machine is present and fits; a unit that is not placed has a reason; a unit is not placed while another present
    machine runs it, unless it asks for that (``StartFirst``); applying a plan and planning again changes no assignment
    until a machine acts.
    """
    return Planner(snapshot).run()
