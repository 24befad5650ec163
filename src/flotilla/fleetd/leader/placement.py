# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The first half of the scheduler: it chooses a machine for each unit. It does no I/O and reads no clock."""

from __future__ import annotations

import bisect
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from ...common.unit.claim import collision
from ...common.unit.file import Requirements, requirements
from ...common.unit.glob import glob_match
from ...common.unit.quadlet import triggered
from ...common.unit.records import HAS_RUN, KEPT, MOVING
from ...messages.volumes import Home
from ...store.model import INACTIVE, Failed, Target, Unit
from .healing import MOST_MACHINES, Healing, without_common_faults
from .host import Host, counted, group_of
from .quadlets import resolve
from .scheduler_input import SchedulerInput
from .volumes import Homes

_NO_TARGET = Target()  # making one for each unit would slow every plan down


class Placement:
    """Which unit belongs on which machine. It holds the state of one plan, and is thrown away after it."""

    def __init__(self, given: SchedulerInput) -> None:
        self.data = Homes(given)
        quadlets = resolve(given, self.data)
        self.given = replace(given, units=quadlets.units)
        self.homes = self.data.of_all(unit for name, unit in quadlets.units.items() if name not in given.frozen)
        """Of the units that have data."""
        self.incomplete = {**{name: one.error for name, one in self.homes.items() if one.error}, **quadlets.incomplete}
        self.grouped, self.followers, self.yielding = quadlets.grouped, quadlets.followers, quadlets.yielding
        self.hosts = {
            key: given.bystanders[key].copy(machine) if key in given.bystanders else Host(machine)
            for key, machine in without_common_faults(given.machines).items()
        }
        for host in self.hosts.values():
            host.clones = given.clones
        self.healing = Healing(self.given)
        self.failed: dict[str, Failed] = {}
        """Of the units that leave their machine in this plan because they keep failing."""
        self.placed: dict[str, str] = {}
        self.fixed: dict[str, str] = {}
        """Units that keep their target whatever becomes of it, with that machine."""
        self.reasons: dict[str, str] = {}
        self.leaving: dict[str, tuple[str, str]] = {}
        """Units that have to leave their machine: that machine, and why."""
        self.wanted_globals: dict[str, list[str]] = {}
        self.held: dict[str, set[str]] = {}
        self.running: dict[str, set[str]] = {}
        for machine_id, name in given.assigns:
            self.held.setdefault(name, set()).add(machine_id)
        for machine_id, name in given.states:
            self.running.setdefault(name, set()).add(machine_id)
        self.done: dict[str, int] = {}
        self.triggered = {
            triggered(name, unit.options) for name, unit in self.given.units.items() if unit.desired != INACTIVE
        }
        """The units that a timer, path or socket starts."""

    def place_all(self) -> None:
        """Give each unit a machine, or the reason why it has none."""
        singles = self.keep_what_may_stay()
        self.spread_globals()
        self._drop_unfit(lambda: sorted(self.placed, key=lambda name: (name not in self.yielding, name)))
        self._move_on_request()
        if self.healing.is_needed:
            self._heal(singles)
        self._place(singles)
        self.reasons.update((name, HAS_RUN) for name in self.done)

    # -- what is there ------------------------------------------------------------

    def keep_what_may_stay(self) -> list[str]:
        """Enter units that stay where they are; returns the single units that look for a machine, sorted."""
        singles = []
        self._hold_frozen()
        self._keep_unmoved()
        for name in sorted(self.given.units):
            unit = self.given.units[name]
            if name in self.given.frozen or name in self.fixed:
                continue
            if unit.desired != INACTIVE and not unit.is_global and not self._keeps_target(unit):
                singles.append(name)
                machine_id = self._target_machine(name)
                if machine_id in self.hosts:
                    self.put(name, machine_id)
        return singles

    def _target_machine(self, name: str) -> str:
        """Where the unit is meant to be; when the record is lost, the one machine that it is assigned to."""
        target = self.given.targets.get(name)
        if target is not None:
            return target.machine
        held = self.held.get(name, set())
        return next(iter(held)) if len(held) == 1 else ""

    def _hold_frozen(self) -> None:
        """A frozen unit still takes its place and still conflicts, as its machine was told last."""
        for (machine_id, name), copy in self.given.assigns.items():
            if name in self.given.frozen and machine_id in self.hosts:
                self.hosts[machine_id].add(name, requirements(name, copy.options))

    def add_followers(self, names: Iterable[str]) -> list[str]:
        """Return the names of these units, of those that have to run beside them, and so on."""
        found = list(names)
        for leader in found:
            followers = (one for one in self.given.units.values() if leader in one.needs.peers)
            found += [one.name for one in followers if one.desired != INACTIVE and one.name not in found]
        return found

    def _keep_unmoved(self) -> None:
        """Units whose volumes a drain has failed to move run on where those are."""
        for name, home in self.homes.items():
            failed = next((one for one in home.volumes if one.fails_drain and one.error), None)
            host, unit = self.hosts.get(home.machine), self.given.units[name]
            if not (failed and host and host.machine.draining) or name in self.fixed:
                continue
            host.kept.update(self.add_followers([name]))
            if not self._is_done(unit, self.given.targets.get(name, Target())):
                self._fix(unit, home.machine)
                self.reasons[name] = (
                    f"{KEPT}{home.machine}, which is being drained, because {failed.name} did not move: {failed.error};"
                    " drain again for another try, or with --keep-volumes to stop it"
                )

    def _keeps_target(self, unit: Unit) -> bool:
        """Units that are finished, that stick, or that wait for a lost machine to be surely dead."""
        target = self.given.targets.get(unit.name, _NO_TARGET)
        if self._is_done(unit, target):
            self.done[unit.name] = unit.revision
        # it moves like any other unit if a timer, or the other Quadlets of its group, need its service
        if unit.name in self.done and unit.name not in self.grouped and unit.name not in self.triggered:
            # those that share its data follow it there, also when the machine comes back
            if home := self.homes.get(unit.name, Home()).machine:
                self._fix(unit, home)
                # a drain is over only when its volumes have arrived, also those that nothing else uses
                if home in self.hosts and any(one.move for one in self.homes[unit.name].volumes):
                    self.hosts[home].kept.add(unit.name)
            elif target.machine in self.hosts or (target.machine and unit.needs.sticky):
                self._fix(unit, target.machine)
            return True
        if not target.machine:
            return False
        gone = target.machine not in self.hosts
        if unit.name in self.given.waiting and gone:
            self._fix(unit, target.machine)
            self.reasons[unit.name] = self.given.waiting[unit.name]
            return True
        if not self._is_tied(unit, target.machine):
            return False
        self._fix(unit, target.machine)
        self._stay(unit, target.machine)
        return True

    def _stay(self, unit: Unit, machine_id: str) -> None:
        """Note what a unit that is tied to a machine waits for there."""
        volumes = self.homes.get(unit.name, Home()).volumes
        is_copied = machine_id in self.hosts and any(one.move for one in volumes)
        is_on_trial = machine_id in self.hosts and any(one.disposable for one in volumes)
        if (is_copied or is_on_trial) and (machine_id, unit.name) in self.given.assigns:
            # a drain waits for the first copy, or for the removal of a verification's clone, while the unit runs on
            self.hosts[machine_id].kept.update(self.add_followers([unit.name]))
        elif is_copied:
            self.reasons[unit.name] = MOVING
        elif why := self._is_away(machine_id) or self.hosts[machine_id].no_image(unit.needs):
            failure = next((f"; {one.name} did not move: {one.error}" for one in volumes if one.error), "")
            self.reasons[unit.name] = self._sticks(machine_id, why) + failure
        elif unit.name in self.homes and unit.name in self.incomplete:
            self.reasons[unit.name] = self.incomplete[unit.name]

    def _is_tied(self, unit: Unit, machine_id: str) -> bool:
        """Whether a unit keeps its machine whatever becomes of that: it sticks, or its data are there."""
        home = self.homes.get(unit.name)
        if home is None:
            return unit.needs.sticky
        if unit.needs.may_leave_data or any(one.is_stopped for one in home.volumes):
            return False
        return home.machine == machine_id or bool(home.error)

    def _sticks(self, machine_id: str, why: str) -> str:
        return f"sticks to machine {self._called(machine_id)}, which {why}"

    def _called(self, machine_id: str) -> str:
        """The id of a machine that is present, else its name: clients cannot look up one that is gone."""
        name = machine_id if machine_id in self.hosts else self.given.places.get(machine_id, machine_id)
        return name.partition("/")[0]

    def _is_away(self, machine_id: str) -> str:
        """Why what sticks to the machine has to wait, or ""."""
        if machine_id not in self.hosts:
            return "is not present"
        return "is being drained" if self.hosts[machine_id].machine.draining else ""

    def _is_done(self, unit: Unit, target: Target) -> bool:
        if not unit.revision:
            return False
        for machine_id in self.running.get(unit.name, ()):
            # a migration may finish on a machine that it was told to leave
            counts = unit.is_job or machine_id == target.machine
            if counts and self.given.states[machine_id, unit.name].done == unit.revision:
                return True
        return target.done == unit.revision

    def _fix(self, unit: Unit, machine_id: str) -> None:
        self.fixed[unit.name] = machine_id
        if machine_id in self.hosts:
            self.hosts[machine_id].add(unit.name, unit.needs)

    def put(self, name: str, machine_id: str) -> None:
        self.placed[name] = machine_id
        self.hosts[machine_id].add(name, self.given.units[name].needs)

    def _take(self, name: str, reason: str) -> None:
        machine_id = self.placed.pop(name)
        self.hosts[machine_id].remove(name)
        self.leaving[name] = machine_id, reason
        self.reasons[name] = reason

    def spread_globals(self) -> None:
        """A global unit goes to each machine that fits and has nothing in conflict with it, in order of names.

        A new Quadlet comes last, so that it takes no port from one that runs.
        """
        units = self.given.units
        for name in sorted(units, key=lambda name: (name not in self.held and bool(units[name].needs.claims), name)):
            unit = self.given.units[name]
            if unit.desired == INACTIVE or not unit.is_global or name in self.given.frozen:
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
                why = self.refusal(name, self.given.units[name].needs, self.hosts[machine_id])
                if why:
                    self._take(name, f"leaves machine {machine_id}, which {why}")
                    again = True

    def refusal(self, name: str, needs: Requirements, host: Host) -> str:
        """Why the unit may not run on this host, or ""."""
        if why := host.unfit(needs) or self._without_data(name, host.machine.id):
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

    def _without_data(self, name: str, machine_id: str) -> str:
        """Why a machine cannot give a unit its data, or ""."""
        home = self.homes.get(name)
        if home is None or name in self.incomplete:
            return ""
        if not home.machine:
            is_new = (machine_id, name) not in self.given.assigns
            in_the_way = is_new and self.data.has_leftover(self.given.units[name].needs.data, machine_id)
            return "has another unit's copy of its volumes" if in_the_way else ""
        if home.machine != machine_id:
            return f"does not have {home.volumes[0].name}"
        return "hands its volumes over" if any(one.is_stopped for one in home.volumes) else ""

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
                for name, unit in self.given.units.items():
                    if unit.needs.replaces and glob_match(glob, name):
                        globs.extend(unit.needs.replaces)
        return False

    def _move_on_request(self) -> None:
        """Send units off to the machine that an operator wants them on; they get there when they have stopped."""
        for name, machine_id in sorted(self.given.moves.items()):
            here = self.placed.get(name)
            if here is not None and here != machine_id and machine_id in self.hosts:
                needs, host = self.given.units[name].needs, self.hosts[machine_id]
                if not self.refusal(name, needs, host) and not host.no_room(name, needs):
                    self._take(name, f"moves from machine {here} to machine {machine_id}")
                    self._make_way(name, self.hosts[here])

    def failed_on(self, unit: Unit) -> Failed:
        return self.failed.get(unit.name) or self.healing.failed(unit)

    def _heal(self, singles: Iterable[str]) -> None:
        """Send off the units that suffer on their machine, if another one takes them. Nothing leaves its data."""
        # those that are on their way need room too
        waiting = [self.given.units[name] for name in singles if name not in self.placed and name in self.running]
        reserved: dict[str, Host | None] = {}
        for name in sorted(self.placed):
            unit = self.given.units[name]
            if name not in self.placed or unit.needs.returns or name in self.homes or name in self.done:
                continue
            host = self.hosts[here := self.placed[name]]
            fault = self.healing.fault(unit, host)
            failed = None if fault else self.healing.after_failure(unit, here)
            if not (fault or failed):
                continue
            reserved |= {one.name: self._reserve(one, ()) for one in waiting if one.name not in reserved}
            reserved[name] = self._reserve(unit, failed.machines if failed else (here,))
            if reserved[name] and failed:
                self.failed[name], machines = failed, " and ".join(failed.machines)
                self._take(name, f"leaves machine {machines}, where it kept failing; at most {MOST_MACHINES} are tried")
            elif reserved[name]:
                self._take(name, f"leaves machine {here}, which {fault}")
            self._make_way(name, host)
        for name, other in reserved.items():
            if other:
                other.remove(name)

    def _reserve(self, unit: Unit, avoided: Iterable[str]) -> Host | None:
        """Have a host that would take a unit hold it, and return that."""
        name, needs = unit.name, unit.needs
        for host in sorted(
            (self.hosts[one] for one in self.hosts.keys() - avoided), key=lambda one: (len(one.holds), one.machine.id)
        ):
            if not (self.refusal(name, needs, host) or host.no_room(name, needs) or self._refuses_follower(name, host)):
                host.add(name, needs)
                return host
        return None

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
        unit = self.given.units[name]
        home, why = self._home(unit)
        why = self.given.waiting.get(name) or self.incomplete.get(name) or why
        if why:
            self.reasons[name] = why
            return False
        stopping = self._still_running(name)
        if stopping:
            self.reasons.setdefault(name, f"waits until machine {stopping} has stopped it")
            return False
        known, limited = self.given.targets.get(name, Target()).machine, False
        lost = "" if known in self.hosts else known
        candidates = [one for one in order if one[1] == home] if home else self._candidates(name, unit.needs, order)
        if tried := self.failed_on(unit).machines:
            candidates = sorted(candidates, key=lambda one: one[1] in tried)
        for load, machine_id in candidates:
            host = self.hosts[machine_id]
            if self.refusal(name, unit.needs, host) or host.no_room(name, unit.needs):
                continue
            if not home and self._refuses_follower(name, host):
                continue
            if lost and self.given.takeover_limit and len(host.holds) >= self.given.takeover_limit:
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
            most = self.given.takeover_limit
            self.reasons[name] = f"waits for machine {lost}: most machines are lost, and those left hold {most} units"
            return True
        self.reasons[name] = self._why_nowhere(name, unit.needs)
        return False

    def _refuses_follower(self, name: str, host: Host) -> str:
        """Why a Quadlet that has to go with this one could not run on the host, or ""."""
        for follower in self.followers.get(name, ()):
            if other := host.conflict(follower, self.given.units[follower].needs):
                return f"runs {other}, which conflicts with {follower}"
        return ""

    def _home(self, unit: Unit) -> tuple[str, str]:
        """The machine that has data of a unit which comes, and why it waits for it; "" for none.

        Without ``Data=``, one that does not stick goes elsewhere instead, and so does one that asks for other machines
        by now.
        """
        needs = unit.needs
        if needs.data:
            return self._recorded_home(unit)
        home = self.given.targets.get(unit.name, Target()).data or needs.data_on
        if not home or needs.begins_anew or not home.startswith(needs.machine_id) or unit.name in self.given.moves:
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

    def _recorded_home(self, unit: Unit) -> tuple[str, str]:
        machine_id, volumes, _error = self.homes[unit.name]
        if not machine_id:
            return "", ""
        if any(one.is_stopped for one in volumes):
            return machine_id, MOVING
        why = self._is_away(machine_id)
        if not why:
            host = self.hosts[machine_id]
            why = self.refusal(unit.name, unit.needs, host) or host.no_room(unit.name, unit.needs)
            if coming := [peer for peer in unit.needs.peers if self._is_coming(peer, host)]:
                return machine_id, f"waits for {coming[0]}"
        return machine_id, why and self._sticks(machine_id, why)

    def _is_coming(self, name: str, host: Host) -> bool:
        """Whether a unit is on its way to a host that has its data."""
        is_delayed = self.reasons.get(name, "").startswith(("waits ", "leaves "))
        return name not in host.holds and is_delayed and self.homes.get(name, Home()).machine == host.machine.id

    def _candidates(self, name: str, needs: Requirements, order: list[tuple[int, str]]) -> Iterable[tuple[int, str]]:
        """Machines in the order in which they are asked: one that was asked for, then by affinity, load and id.

        Those that have instances of the same template come after all others.
        """
        asked = self.given.moves.get(name)
        if not (needs.spread_by or needs.affinity or asked):
            return self._apart(group_of(name), order)
        group, values = group_of(name), Counter[str]()
        for host in self.hosts.values():
            values[host.machine.metadata.get(needs.spread_by, "")] += host.groups.get(group, 0)

        def rank(entry: tuple[int, str]) -> tuple[bool, int, int, tuple[int, str]]:
            host = self.hosts[entry[1]]
            spread = values[host.machine.metadata.get(needs.spread_by, "")] if needs.spread_by else 0
            return entry[1] != asked, spread, -host.affinities.get(needs.affinity, 0), entry

        return sorted(order, key=rank)

    def _apart(self, group: str, order: list[tuple[int, str]]) -> Iterator[tuple[int, str]]:
        """Most units find their place before the second half is looked at."""
        shared = []
        for entry in order:
            count = self.hosts[entry[1]].groups.get(group)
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
        if name in self.leaving and self.given.units[name].needs.start_first:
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
            if peer in self.homes and self.reasons.get(peer, "").startswith(("waits ", "leaves ")):
                return f"waits for {peer}"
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
