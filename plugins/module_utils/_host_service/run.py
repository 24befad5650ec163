# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What ``host_service`` does with its services: files one after the other, systemd once, starts side by side.

A service is looked at and planned on its own (`_host/plan`). Only when none of them has a problem is anything changed.
"""

from __future__ import annotations

import contextlib
import threading
import time
import typing as t

from .._host import before, files, in_use, spec, system, units
from .._host import plan as plans
from .._host.command import HostError
from .._host.model import ChangePlan, Desired, Observed, Stamp, UnitState

# What a unit said since then belongs to this run.
BEGIN = time.time()
SOON = 10.0  # seconds that a service which runs already has for its answer, when nobody waits for it


class NotUp(Exception):
    """A unit did not start or does not answer.

    :ivar message: sentences for the user, the end of the unit's journal included
    :ivar journal: the last lines of the journal
    :ivar not_ready: a sentence for each check that never passed
    """

    def __init__(self, name: str, problem: str, not_ready: t.Sequence[str] = (), quiet: bool = False) -> None:
        unit = units.look([name])[name]
        self.not_ready = list(not_ready)
        self.journal = [] if quiet else units.journal_tail(name, BEGIN)
        said = " Its journal ends with:\n" + "\n".join(self.journal) if self.journal else ""
        changed = "".join(f" Its settings are changed by {path}." for path in units.drop_ins(name))
        self.message = f"{problem} {name} is {unit.active} ({unit.sub}).{changed}{said}"
        super().__init__(self.message)


def observe(desired: Desired, states: t.Mapping[str, UnitState]) -> Observed:
    """Everything `make_plan` has to know about this host, whose units are in these states."""
    bare = [*(x.path for x in desired.directories), *(x.path for x in desired.links), *desired.restore]
    paths = {path: files.look(path, False) for path in (*bare, *(tree.link_path for tree in desired.trees))}
    paths.update({path: system.look_at_gone(path) for path in desired.absent})
    paths.update({path: files.look(path, True) for path in (*(spec.path for spec in desired.files), *desired.reads)})
    record = before.read_before(desired.name)
    joined = record.joined if record else ()
    ours = [*(spec.path for spec in desired.files if spec.merge), *desired.restore]
    members = [(user.name, group) for user in desired.users for group in (user.group, *user.groups)]
    users, groups = system.look_at_accounts(
        [*desired.files, *desired.directories],
        [user for user, _group in (*members, *joined)],
        [*desired.groups, *(group for _user, group in (*members, *joined))],
    )
    return Observed(
        paths=paths,
        trees={tree.root: system.look_at_tree(tree) for tree in desired.trees},
        users=users,
        groups=groups,
        units={name: states[name] for name in (desired.name, *desired.sockets) if name in states},
        stamp=system.read_stamp(desired.name),
        before=record,
        replaced={path: files.look(before.replaced_path(path), True) for path in ours},
    )


class Service:
    """One service on its way from its description to a unit that answers."""

    def __init__(self, params: t.Mapping[str, t.Any]) -> None:
        """Take checked parameters. Raises ValueError with one sentence for the user."""
        self.described = self.desired = spec.desired_from(params)
        self.name = self.desired.name
        self.checks: t.Sequence[t.Mapping[str, t.Any]] = params["ready"]
        self.timeout: int = params["ready_timeout"]
        self.patient: bool = params["wait"]
        self.warnings: t.Sequence[str] = params["warnings"]
        self.observed = Observed()
        self.plan: ChangePlan | None = None
        self.unit = UnitState()
        self.ready = True
        self.deadline = 0.0
        self.access: t.Mapping[str, t.Any] | None = None
        self.changes: list[str] = []
        self.accessed: dict[str, t.Any] = {}
        if params["etcd_auth"]:
            from . import access as _host_access

            self.access = _host_access.checked(params["etcd_auth"])

    @property
    def planned(self) -> ChangePlan:
        """The plan; `look` comes first."""
        if self.plan is None:
            raise ValueError(f"{self.name}: nothing has been checked yet.")
        return self.plan

    def look(self, states: t.Mapping[str, UnitState]) -> None:
        """Look at the host and decide."""
        self.observed = observe(self.described, states)
        self.desired = in_use.for_this_host(self.described, self.observed)
        self.unit = self.observed.units.get(self.name, UnitState())
        if self.unit.running:
            self.observed = self.observed._replace(broken=self._broken())
        self.plan = plans.make_plan(self.desired, self.observed)

    def _broken(self) -> tuple[str, ...]:
        """Why the running unit has to restart though it has all its files."""
        checks = [check for check in self.checks if check["restart"]]
        if not checks:
            return ()
        from .._host import ready as _host_ready

        return tuple(f"a check failed: {answer}" for answer in map(_host_ready.try_check, checks) if answer)

    def write(self) -> None:
        """Stop what has to stop, and bring all files to where they belong."""
        self.deadline = time.monotonic() + self.timeout
        plan = self.planned
        stopping = [*plan.stop_sockets, self.name] if plan.action == "stop" or plan.stop_sockets else []
        try:
            units.stop(stopping, plan.disable, self.timeout)
        except units.UnitError as error:
            raise NotUp(self.name, f"{error}.") from None
        system.write_plan(plan, self._prepare)

    def _prepare(self) -> None:
        """Note what was there, and that what runs is about to be outdated."""
        system.remember(self.name, self.planned)
        if self.planned.touches_running and self.unit.running and self.planned.action != "stop":
            digest = plans.restart_digest(self.desired, self.observed)
            system.write_stamp(self.name, Stamp(digest, self.unit.invocation, pending=self.desired.restart != "never"))

    def bring_up(self) -> None:
        """Start or restart the unit and wait until it answers."""
        plan, before = self.planned, self.unit
        try:
            left = max(1.0, self.deadline - time.monotonic())
            if self.desired.state != "stopped" or plan.start_sockets:
                units.start(self.name, plan, before, left, block=self.patient)
        except units.UnitError as error:
            raise NotUp(self.name, f"{error}.") from None
        if self.desired.state == "stopped":
            self.unit = units.look([self.name])[self.name] if plan.changed else before
            return
        self.unit = units.look([self.name])[self.name] if plan.action != "none" else before
        if not plan.restart_due:
            stamp = Stamp(plans.restart_digest(self.desired, self.observed), self.unit.invocation)
            if stamp != self.observed.stamp or plan.touches_running:
                system.write_stamp(self.name, stamp)
        self._wait(settled=plan.action == "none" and self.unit.active == "active")
        if self.ready:
            self._give_access()

    def _give_access(self) -> None:
        """Make the users of the etcd that answers now."""
        if self.access is None:
            return
        from .._http_errors import ClusterError
        from . import access as _host_access

        try:  # a slow start may have left too little of its own time
            self._accessed(_host_access.make(self.access, time.monotonic() + self.timeout, False))
        except ClusterError as error:
            raise HostError(f"{self.name}: its users cannot be made: {error}.") from None

    def foresee_access(self) -> None:
        """What `_give_access` would do, as far as there is somebody to ask."""
        if self.access is None or self.desired.state == "stopped":
            return
        from .._http_errors import ClusterError
        from . import access as _host_access

        # an etcd that is not there yet, or whose users get their passwords only in a run that changes something
        with contextlib.suppress(ClusterError):
            self._accessed(_host_access.make(self.access, time.monotonic(), True))

    def _accessed(self, done: t.Any) -> None:
        self.changes = done.changes
        self.accessed = done._asdict()

    def _alive(self) -> bool:
        return units.look([self.name])[self.name].active != "failed"

    def _wait(self, settled: bool) -> None:
        """Wait until all checks pass and the unit is up."""
        # what ran all the time answers, if only late on a busy machine
        deadline = self.deadline if self.patient else time.monotonic() + (SOON if settled else 0)
        not_ready: list[str] = []
        has_no_way = False
        if self.checks:
            from .._host import ready as _host_ready

            missing = _host_ready.wait_ready(self.checks, deadline, self._alive)
            not_ready = [f"{_host_ready.describe(check)}: {answer}" for check, answer in missing]
            has_no_way = any(check["type"] == "tcp" for check, _answer in missing)
        if not self.patient:
            self.ready = not not_ready and (settled or units.look([self.name])[self.name].active == "active")
            return
        if not_ready:
            took = self.timeout - (self.deadline - time.monotonic())
            problem = f"{self.name} is not ready after {took:.0f} s: {'; '.join(not_ready)}."
            # a unit that cannot reach others says so at length, and would hide the one sentence that helps
            raise NotUp(self.name, problem, not_ready, quiet=has_no_way)
        if not settled:
            self._settle()

    def _settle(self) -> None:
        """Wait until the unit has started; one that ends by itself and well has done so, too."""
        unit = units.look([self.name])[self.name]
        while unit.active in ("activating", "reloading") and unit.sub != "auto-restart":
            if time.monotonic() >= self.deadline:
                raise NotUp(self.name, f"{self.name} is still {unit.active} after {self.timeout:g} s.")
            time.sleep(0.1)
            unit = units.look([self.name])[self.name]
        if not unit.running and not (unit.active == "inactive" and unit.succeeded):
            raise NotUp(self.name, f"{self.name} was started but did not stay up.")
        self.unit = unit

    def result(self, check_mode: bool, diff: bool) -> dict[str, t.Any]:
        """What the module returns about this service."""
        plan = self.planned
        active = self.unit.active
        if check_mode:
            active = {"none": active, "stop": "inactive"}.get(plan.action, "active")
        result: dict[str, t.Any] = {
            "changed": plan.changed or bool(self.changes),
            "files_changed": plan.paths,
            "started": plan.action == "start",
            "restarted": plan.action == "restart",
            "restart_pending": plan.restart_due,
            "restart_reasons": list(plan.reasons) if plan.action == "restart" or plan.restart_due else [],
            "trees": {tree.root: f"{tree.root}/{tree.version}" for tree in self.desired.trees},
            "active_state": active,
            "invocation_id": self.unit.invocation,
            "ready": self.ready,
        }
        users_diff = self.accessed.pop("diff", None)
        if self.accessed:
            result["etcd_auth"] = self.accessed
        if diff and plan.changed:
            from .._host.diff import differences

            result["diff"] = differences(self.desired, self.observed, plan)
        if diff and self.changes:
            result.setdefault("diff", []).append(users_diff)
        return result


@contextlib.contextmanager
def locked(services: t.Sequence[Service]) -> t.Iterator[None]:
    """Keep other runs away from all of these units. The order is the same for everybody, so none waits for ever."""
    with contextlib.ExitStack() as held:
        for name in sorted({service.name for service in services}):
            held.enter_context(system.locked(name))
        yield


def look(services: t.Sequence[Service]) -> None:
    """Look and decide for each; systemd is asked once for all."""
    names = [name for service in services for name in (service.name, *service.described.sockets)]
    states = units.look(list(dict.fromkeys(names)))
    for service in services:
        service.look(states)


def doubled(services: t.Sequence[Service]) -> list[str]:
    """What is described by more than one service, as sentences."""
    seen: dict[str, str] = {}
    problems = []
    for service in services:
        desired = service.desired
        paths = [f.path for f in desired.files] + [x.path for x in desired.links] + [x.root for x in desired.trees]
        for what in (service.name, *paths):
            if what in seen:
                problems.append(f"{what} is described for {seen[what]} and for {service.name}; keep one of them.")
            seen[what] = service.name
    return problems


def problems_of(services: t.Sequence[Service], check_mode: bool) -> list[str]:
    """Why nothing can be changed, as sentences."""
    problems = doubled(services)
    for service in services:
        problems += [*service.planned.problems, *([] if check_mode else service.planned.unknown_owners)]
    return problems


def carry_out(services: t.Sequence[Service]) -> None:
    """Make all services so. Raises NotUp for those that did not come up, after the others did, and HostError."""
    for service in services:
        service.write()
    try:
        units.change_files([service.planned for service in services])
    except units.UnitError as error:
        raise HostError(f"{error}.") from None
    if len(services) == 1:
        services[0].bring_up()
    else:
        _all_at_once([service.bring_up for service in services])
    for service in services:
        if service.described.restore:
            system.forget(service.name, service.described.restore)


def _all_at_once(works: t.Sequence[t.Callable[[], None]]) -> None:
    """Run all; afterwards raise what the first of those raised that failed, with what the others said."""
    failed: list[BaseException] = []

    def attempt(work: t.Callable[[], None]) -> None:
        try:
            work()
        except BaseException as error:
            failed.append(error)

    threads = [threading.Thread(target=attempt, args=(work,)) for work in works]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for error in failed:
        if not isinstance(error, NotUp):
            raise error
    if failed:
        first, *others = [error for error in failed if isinstance(error, NotUp)]
        first.message = "\n".join([first.message, *(other.message for other in others)])
        raise first
