# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""submit, load, start, stop, unload, destroy: what changes units."""

from __future__ import annotations

import contextlib
import glob
import os
import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ...client.session import Session, err, mangle, out
from ...client.wait import Outcome, Waiter, judge, read
from ...common.unit.claim import collision
from ...common.unit.file import (
    UnitFileError,
    blank_after_backslash,
    requirements,
    serialize,
    unit_hash,
)
from ...common.unit.name import (
    ALL_TYPES,
    PART_TYPES,
    UnitNameError,
    is_instance,
    is_part,
    is_quadlet,
    is_template,
    prefix_of,
    template_of,
    validate_unit_name,
)
from ...common.unit.option import UnitOption
from ...common.unit.progress import DONE, ENDED, FAILED, Goal
from ...common.unit.quadlet import dependencies, implied_by, references, service_of, triggered
from ...common.unit.records import Unit
from ...common.unit.resources import (
    bundle,
    find_quadlet_refusal,
    providers_first,
    providers_of,
    quadlet_warnings,
    usage_of,
)
from ...common.unit.written import UNIT_MAX, find_misspelling, parse_written
from ...messages.errors import CtlError, UsageError
from .names import can_be_created, listed, resolve, similar
from .quadlet_files import upload

LEVELS = ("inactive", "loaded", "launched")


# -- where units come from -----------------------------------------------------


class ChangePlan(NamedTuple):
    """What a command does to one unit: the options to write (None: leave them), and those it will have."""

    name: str
    write: Sequence[UnitOption] | None
    options: Sequence[UnitOption]
    stored: Unit | None


def files_of(arguments: Iterable[str]) -> list[str]:
    """The arguments, with the unit files of a folder (``shop/``) in its place, parts first and timers last."""
    paths: list[str] = []
    for argument in arguments:
        if argument.endswith(".d") and is_quadlet(argument.removesuffix(".d")):
            continue  # drop-ins belong to the file beside them
        if not argument.endswith("/"):
            paths.append(argument)
        else:
            paths += sorted(_in_folder(argument), key=lambda path: (not is_part(path), bool(triggered(path, ())), path))
    return paths


def _in_folder(folder: str) -> Iterable[str]:
    """Its unit files, and those of folders below it that have Quadlets, which podman reads as well."""
    top = glob.escape(folder)
    below = sorted(glob.glob(f"{top}*/**/*.*", recursive=True))
    folders = {os.path.dirname(path) for path in below if is_quadlet(path)}
    paths = [*glob.glob(f"{top}*.*"), *(path for path in below if os.path.dirname(path) in folders)]
    paths = [path for path in paths if path.rpartition(".")[2] in ALL_TYPES]
    files: dict[str, str] = {}
    for path in filter(os.path.isfile, paths):
        if (first := files.setdefault(os.path.basename(path), path)) != path:
            raise CtlError(f"{first} and {path} would be one unit: rename or remove one of them")
    if not files:
        raise CtlError(f"no unit files in {folder}")
    return files.values()


def _with_named(arguments: Iterable[str], above: tuple[str, ...] = ()) -> list[str]:
    """Before each file of a Quadlet the parts and the pod that it names, as far as they lie beside it."""
    paths: list[str] = []
    for argument in arguments:
        if argument in above:
            continue
        files = _Files(argument)
        options = (files.own() or files.template() or ()) if is_quadlet(files.name) else ()
        named = [other for other in references(files.name, options) if is_part(other) or other.endswith(".pod")]
        beside = [files.path(file) for other in named for file in (other, template_of(other)) if file]
        paths += [*_with_named(filter(os.path.isfile, beside), (*above, argument)), argument]
    return list(dict.fromkeys(paths))


def _runs(name: str) -> bool:
    """Whether it can be started; templates and parts of Quadlets are there for others."""
    return not is_template(name) and not is_part(name)


def _to_stop(arguments: Sequence[str]) -> list[str]:
    """Of a folder only what can run."""
    return [path for path in files_of(arguments) if path in arguments or _runs(mangle(path))]


def read_file(path: str) -> list[UnitOption] | None:
    """The options of a unit file, and of a Quadlet's drop-ins; None when there is no such file.

    An instance with drop-ins of its own has its template's file.
    """
    options = _read_file(path)
    folder, name = os.path.split(path)
    if options is None and is_quadlet(name) and is_instance(name) and os.path.isdir(f"{path}.d"):
        options = _read_file(os.path.join(folder, template_of(name)))
    if options is not None and is_quadlet(path):
        options += [option for file in _drop_ins(path) for option in _read_file(file) or ()]
    if options is not None and not options:
        raise CtlError(f"Error creating units: {path} has no options")
    return options


def _drop_ins(path: str) -> list[str]:
    """Those of a Quadlet as podman takes them: by their own names, and of two with one name the more special."""
    folder, name = os.path.split(path)
    kind, words = name.rpartition(".")[2], prefix_of(name).split("-")
    beginnings = [f"{'-'.join(words[:count])}-.{kind}" for count in range(1, len(words))]
    files = {
        os.path.basename(file): file
        for owner in filter(None, (kind, *beginnings, template_of(name), name))
        for file in glob.glob(f"{glob.escape(os.path.join(folder, owner))}.d/*.conf")
    }
    return [files[key] for key in sorted(files)]


def _read_file(path: str) -> list[UnitOption] | None:
    try:
        with open(path, "rb") as file:
            data = file.read(UNIT_MAX + 1)
    except FileNotFoundError:
        return None
    except OSError as exc:
        raise CtlError(f"Error creating units: cannot read {path}: {exc.strerror}") from None
    try:
        options = parse_written(os.path.basename(path), data)
    except UnitFileError as exc:
        raise CtlError(f"Error creating units: {path}: {exc}") from None
    line = blank_after_backslash(data)
    if line:
        err(f"WARNING: {path}: line {line} has white space after its backslash; it is continued all the same")
    return options


class _Files:
    """Unit files on this machine by the argument that names them; templates beside them."""

    def __init__(self, argument: str) -> None:
        self.name = mangle(argument)
        self.folder = os.path.dirname(argument)

    def path(self, name: str) -> str:
        return os.path.join(self.folder, name)

    def own(self) -> list[UnitOption] | None:
        return read_file(self.path(self.name))

    def template(self) -> list[UnitOption] | None:
        return read_file(self.path(template_of(self.name))) if is_instance(self.name) else None


def _bring_files(session: Session, files: _Files, options: list[UnitOption] | None) -> list[UnitOption] | None:
    """The options of a unit file as the cluster stores them; the cluster gets the files that a Quadlet names."""
    if options is None:
        return None
    # a part, such as a volume, stays: it is nothing that runs, and another content restarts all that name it
    options = options if is_part(files.name) else [*options, *_mark(session)]
    return upload(session.client, files.name, files.folder, options)


def _mark(session: Session) -> list[UnitOption]:
    """What a unit remembers of --prune; systemd and podman pass over it, and it restarts nothing."""
    name = session.options.text("prune")
    return [UnitOption("X-Flotilla", "Prune", name)] if name else []


def _plan_existing(session: Session, files: _Files, argument: str, unit: Unit, level: str) -> ChangePlan:
    name, stored = files.name, unit.options
    local = _bring_files(session, files, files.own())
    shown = argument
    if local is None:
        local, shown = _bring_files(session, files, files.template()), files.path(template_of(name))
    if local is None or unit_hash(local) == unit_hash(stored):
        return ChangePlan(name, None, stored, unit)
    if not session.options.on("replace"):
        err(f"WARNING: Unit {name} in registry differs from local unit file {shown}. Add --replace to override.")
        return ChangePlan(name, None, stored, unit)
    if LEVELS.index(unit.desired_state) > LEVELS.index(level):
        command = "start" if unit.desired_state == "launched" else "load"
        raise CtlError(f"Unit {name} is {unit.desired_state} and was not replaced: use fleetctl {command} --replace")
    return ChangePlan(name, local, local, unit)


def _content_for(session: Session, files: _Files, templates: dict[str, Unit | None]) -> Sequence[UnitOption]:
    """The content of a unit to create; ``templates`` are those read from the registry so far."""
    options: Sequence[UnitOption] | None = _bring_files(session, files, files.own())
    if options is None and is_instance(files.name):
        name = template_of(files.name)
        if name not in templates:
            templates[name] = session.client.unit(name)
        template = templates[name]
        if template is None:
            options = _bring_files(session, files, files.template())
        else:  # its files whose paths depend on the instance
            options = upload(session.client, files.name, files.folder, template.options)
    if options is None:
        raise CtlError(f"Error creating units: unable to find Unit({files.name}) in Registry or on filesystem")
    return options


def _warn_of_requirements(name: str, options: Sequence[UnitOption]) -> None:
    for other in () if is_quadlet(name) else sorted(filter(is_quadlet, dependencies(name, options))):
        err(f"WARNING: Unit {name}: systemd ignores the dependency on {other}: write {service_of(other)}")
    for text in quadlet_warnings(name, options):
        err(f"WARNING: Unit {name}: {text}")
    needs = requirements(name, options)
    for key in needs.unknown:
        err(f'WARNING: Unit {name}: unrecognized requirement in [X-Fleet] section: "{key}"')
    for text in needs.ignored:
        err(f'WARNING: Unit {name}: MachineMetadata "{text}" is not key=value and has no effect')


def _plans(session: Session, arguments: list[str], level: str) -> list[ChangePlan]:
    """What to write for each argument. Everything is read and checked before anything is written."""
    by_name: dict[str, tuple[_Files, str]] = {}
    for argument in _with_named(files_of(arguments)):
        files = _Files(argument)
        by_name.setdefault(files.name, (files, argument))
        try:
            validate_unit_name(files.name)
        except UnitNameError as exc:
            raise CtlError(f"Error creating units: {argument}: {exc}") from None
        if level != "inactive" and is_template(files.name) and argument in arguments:
            verb = {"loaded": "loading", "launched": "starting"}[level]
            raise CtlError(f'Error {verb} units: cannot activate template "{files.name}"')
    stored = session.client.units_named(list(by_name))
    templates: dict[str, Unit | None] = {}
    plans = []
    for name, (files, argument) in by_name.items():
        if name in stored:
            plan = _plan_existing(session, files, argument, stored[name], level if _runs(name) else "inactive")
        else:
            options = _content_for(session, files, templates)
            plan = ChangePlan(name, options, options, None)
        if plan.write is not None:
            refusal = find_quadlet_refusal(name, plan.write, plan.stored.options if plan.stored else ())
            if why := next(filter(None, map(find_misspelling, plan.write)), refusal):
                raise CtlError(f"Error creating units: {name}: {why}")
            _warn_of_requirements(name, plan.write)
        plans.append(plan)
    return plans


def _units_given(session: Session, arguments: list[str], creates: bool = False) -> list[str]:
    """The arguments with whole unit names, see :func:`.names.resolve`; none is an error."""
    if not arguments:
        raise UsageError("No units given")
    return resolve(session, arguments, creates)


# -- waiting -------------------------------------------------------------------


def _wait(session: Session, goals: list[Goal]) -> list[Outcome]:
    """Wait for all goals, say what is reached and what went wrong."""

    def reached(name: str, unit: Unit | None) -> None:
        where = f" on {session.machine_legend(unit.machine_id)}" if unit is not None and unit.machine_id else ""
        out(f"Unit {name} {(unit and unit.current_state) or 'inactive'}{where}")

    attempts = session.options.number("block-attempts")
    outcomes = Waiter(session.client, attempts, reached, err).wait(goals)
    for outcome in outcomes:
        if outcome.text:
            err(session.with_names(outcome.text))
        if not outcome.ok and outcome.ran:
            _tell_last_words(session, outcome.name, outcome.machine)
        if not outcome.ok:
            _tell_of_failed_part(session, outcome.text)
    return outcomes


def _tell_of_failed_part(session: Session, text: str) -> None:
    """Show the journal of the network, volume, image or build whose service a unit's failure names."""
    if match := re.search(rf"(\S+)-({'|'.join(PART_TYPES)})\.service, which it needs", text):
        from .remote import machines_with_part  # takes long to load

        part = f"{match[1]}.{match[2]}"
        with contextlib.suppress(CtlError):  # the failure itself is reported, with or without the journal
            for machine in machines_with_part(session, part)[:1]:
                _tell_last_words(session, part, machine)


def read_last_lines(session: Session, name: str, machine: str) -> list[str]:
    """Return the end of a failed unit's journal; nothing if its machine cannot be asked."""
    try:
        answer = session.client.ask("journal", name, machine, session.client.timeout, lines="10", output="cat")
    except CtlError:  # the failure itself is reported, with or without the journal
        return []
    return answer.text.splitlines()


def _tell_last_words(session: Session, name: str, machine: str) -> None:
    for line in read_last_lines(session, name, machine):
        err(f"  {line}")


def finish(session: Session, goals: list[Goal], verb: str) -> int:
    """Wait, or with --no-block only say what was set going."""
    if session.options.on("no-block"):
        for goal in goals:
            out(f"Triggered unit {goal.name} {verb}")
        return 0
    return 0 if all(outcome.ok for outcome in _wait(session, goals)) else 1


# -- commands ------------------------------------------------------------------


def _store(session: Session, plan: ChangePlan) -> None:
    """Bring what does not run by itself."""
    if plan.write is None:
        return
    session.client.put_unit(plan.name, "inactive", plan.write)
    out(f"Unit {plan.name} inactive")


def submit(session: Session, arguments: list[str]) -> int:
    arguments = _units_given(session, arguments, creates=True)
    for plan in _plans(session, arguments, "inactive"):
        _store(session, plan)
    return _prune(session, arguments)


def _started_by_others(plans: Sequence[ChangePlan], arguments: list[str]) -> set[str]:
    """Units of a folder that a timer, path or socket starts, and that one host would not start at its boot."""
    services = {triggered(plan.name, plan.options) for plan in plans}
    return {
        plan.name
        for plan in plans
        if service_of(plan.name, plan.options) in services and all(one.section != "Install" for one in plan.options)
    }.difference(map(mangle, arguments))


def _digests(session: Session, plans: Sequence[ChangePlan]) -> dict[str, str]:
    """What machines will have of Quadlets that get a new version of a part, by which alone they may restart."""
    if not any(plan.write is not None and plan.stored is not None and is_part(plan.name) for plan in plans):
        return {}
    from ...store.model import digest_of  # takes long to load

    contents = {unit.name: unit.options for unit in session.client.units()}
    contents.update((plan.name, tuple(plan.options)) for plan in plans)
    quadlets = (plan.name for plan in plans if is_quadlet(plan.name))
    providers = providers_of(contents)
    return {name: digest_of(serialize(bundle(name, contents, providers)[0])) for name in quadlets}


def _raise_to(session: Session, arguments: list[str], level: str, verb: str) -> int:
    arguments = _units_given(session, arguments, creates=True)
    goals, spread = [], set()
    plans = _plans(session, arguments, level)
    _make_way(session, arguments, plans)
    waiting, digests = _started_by_others(plans, arguments), _digests(session, plans)
    order = providers_first({plan.name: tuple(plan.options) for plan in plans})
    for plan in sorted(plans, key=lambda one: order.index(one.name)):
        if not _runs(plan.name):
            _store(session, plan)
            continue
        state = "loaded" if plan.name in waiting else level
        before = "inactive" if plan.stored is None else plan.stored.desired_state
        changes = plan.write is not None or before != state
        if changes:
            session.client.put_unit(plan.name, state, plan.write)
        if changes and requirements(plan.name, plan.options).is_global:
            out(f"Triggered global unit {plan.name} {verb}")
            spread.add(plan.name)
        goal = Goal(plan.name, state, unit_hash(plan.options), before == "launched", digests.get(plan.name, ""))
        goals.append((goal, changes))
    if session.options.on("no-block"):
        status = finish(session, [goal for goal, changes in goals if changes and goal.name not in spread], verb)
    else:
        status = finish(session, _unless_there(session, goals), verb)
    return status or _prune(session, arguments)


def _unless_there(session: Session, goals: list[tuple[Goal, bool]]) -> list[Goal]:
    """Without the units that nothing was changed of and that are what they shall be: nothing is said of those.

    What has failed is tried again, as the reason may lie elsewhere and be mended.
    """
    same = {goal.name for goal, changes in goals if not changes}
    seen = read(session.client, same)
    left = []
    for goal, _changes in goals:
        kind = judge(goal, seen).kind if goal.name in same else ""
        for state in seen.states[goal.name] if kind == FAILED else ():
            if state.active == "failed":
                session.client.ask("restart", goal.name, state.machine_id, None)
        if kind not in (DONE, ENDED):
            left.append(goal)
    return left


def load(session: Session, arguments: list[str]) -> int:
    return _raise_to(session, arguments, "loaded", "load")


def start(session: Session, arguments: list[str]) -> int:
    return _raise_to(session, arguments, "launched", "start")


def _gone(session: Session, arguments: list[str]) -> list[Unit]:
    """Units with the mark of --prune that the arguments do not bring; instances of their templates stay."""
    mark = _mark(session)
    if not mark:
        return []
    kept = {mangle(path) for path in _with_named(files_of(arguments))}
    brought = [unit for unit in session.client.units() if mark[0] in unit.options]
    return [unit for unit in brought if kept.isdisjoint((unit.name, template_of(unit.name)))]


def _make_way(session: Session, arguments: list[str], plans: Sequence[ChangePlan]) -> None:
    """Before new units come, destroy what goes and has a port, a name or a volume that they need for themselves."""
    new = [usage_of(one.name, tuple(one.options)) for one in plans if one.write is not None and is_quadlet(one.name)]
    gone = {unit.name: usage_of(unit.name, unit.options) for unit in _gone(session, arguments)} if new else {}
    claims = tuple(claim for usage in new for claim in usage.claims)
    data = {one for plan in plans if plan.stored is None for one in usage_of(plan.name, tuple(plan.options)).data}
    names = [name for name, usage in gone.items() if collision(claims, usage.claims) or data & usage.data]
    if names and (destroy(session, names) or _until_gone(session, names)):  # which waits also with --no-block
        raise CtlError(f"Nothing was started, as the new units need what {listed(names)} still has")


def _prune(session: Session, arguments: list[str]) -> int:
    names = [unit.name for unit in _gone(session, arguments)]
    return destroy(session, names) if names else 0


def verify(_session: Session, _arguments: list[str]) -> int:
    """Of upstream, where it had lost its meaning already."""
    raise UsageError("verify is gone, as units are not signed any more; compare hashes: list-unit-files --full")


def _to_lower(session: Session, arguments: list[str]) -> list[Unit]:
    """The stored units to stop or unload.

    Scripts stop what they are about to start for the first time. So a unit that is not stored is only told of if
    ``start`` could create it; any other name is a mistake, and raises :class:`CtlError`.
    """
    paths = {mangle(path): path for path in _to_stop(_units_given(session, arguments))}
    units = session.client.units_named(paths)
    for name, path in paths.items():
        if name not in units and not can_be_created(session, path):
            raise CtlError(no_such_unit(session, name))
    _tell_missing(list(paths), list(units))
    return [units[name] for name in paths if name in units]


def no_such_unit(session: Session, name: str) -> str:
    """The message for a unit that is not stored, with the names that may have been meant."""
    others = similar(session, name)
    return f"Unit {name} does not exist" + f": did you mean {listed(others)}?" * bool(others)


def _tell_missing(names: list[str], existing: list[str]) -> None:
    if len(names) > 1:
        for name in names:
            if name not in existing:
                err(f"Unit {name} not found in registry")
    if not existing:
        err("Units not found in registry")


def stop(session: Session, arguments: list[str]) -> int:
    units = _to_lower(session, arguments)
    for unit in units:
        wanted = unit.desired_state == "launched" or unit.needs.is_global
        if unit.current_state in ("", "inactive") and not wanted:
            raise CtlError(f"Unable to stop unit {unit.name} in state inactive")
    goals, spread, done = [], [], []
    for unit in units:
        if unit.needs.is_global:
            session.client.put_unit(unit.name, "loaded")
            out(f"Triggered global unit {unit.name} stop")
            spread.append(Goal(unit.name, "loaded", stops=True))
        elif "launched" in (unit.desired_state, unit.current_state):
            session.client.put_unit(unit.name, "loaded")
            done.append(unit.name)
            # One that was never placed has nothing to stop; one between two machines has.
            if unit.machine_id or session.client.states(unit.name):
                goals.append(Goal(unit.name, "loaded", stops=True))
    return _lowered(session, goals, spread, done, "stop", "stopped")


def unload(session: Session, arguments: list[str]) -> int:
    goals: list[Goal] = []
    spread: list[Goal] = []
    for unit in _to_lower(session, arguments):
        is_stored_only = unit.desired_state == "inactive" and unit.current_state in ("", "inactive")
        if is_stored_only and not session.client.states(unit.name):
            continue
        session.client.put_unit(unit.name, "inactive")
        if unit.needs.is_global:
            out(f"Triggered global unit {unit.name} unload")
        (spread if unit.needs.is_global else goals).append(Goal(unit.name, "inactive"))
    return _lowered(session, goals, spread, [goal.name for goal in goals], "unload", "unloaded")


def _lowered(session: Session, goals: list[Goal], spread: list[Goal], names: list[str], verb: str, done: str) -> int:
    """Wait for the goals; ``spread`` are those of global units, which have been told as triggered already."""
    status = finish(session, goals if session.options.on("no-block") else [*goals, *spread], verb)
    if status == 0 and names:
        err(f"Successfully {done} units [{' '.join(names)}].")
    return status


def _without_needed(session: Session, names: list[str], arguments: list[str]) -> list[str]:
    """Of a folder, those parts stay that other units name: these could not move any more."""
    spare = set(filter(is_part, names)).difference(map(mangle, arguments))
    stored = {unit.name: unit.options for unit in session.client.units()} if spare else {}
    users = [name for name in stored if is_quadlet(name) and _runs(name) and name not in names]
    named: dict[str, str] = {}
    providers = providers_of(stored)
    # a part may be named by one that is not of the folder
    for user in users:
        for name in (*references(user, stored[user]), *implied_by(user, bundle(user, stored, providers)[0])):
            for part in (name, template_of(name)):
                if is_part(part) and part in stored and part not in named:
                    named[part] = user
                    users.append(part)
    stay = {part: user for part, user in named.items() if part in spare}
    for part, user in stay.items():
        err(f"Unit {part} stays, as {user} names it")
    return [name for name in names if name not in stay]


def destroy(session: Session, arguments: list[str]) -> int:
    arguments = _units_given(session, arguments)
    names = list(dict.fromkeys(mangle(argument) for argument in files_of(arguments)))
    names = sorted(_without_needed(session, names, arguments), key=is_part)  # not before those that name them
    removed = []
    for name in names:
        if session.client.delete_unit(name):
            out(f"Destroyed {name}")
            removed.append(name)
    _tell_missing(names, removed)
    # What is not there counts as destroyed, as with upstream, unless it is there with another type.
    missing = [path for path in arguments if mangle(path) in names and mangle(path) not in removed]
    mistaken = [mangle(path) for path in missing if not os.path.isfile(path) and similar(session, path)]
    for name in mistaken:
        err(no_such_unit(session, name))
    return (0 if session.options.on("no-block") else _until_gone(session, names)) or int(bool(mistaken))


def _until_gone(session: Session, names: list[str]) -> int:
    """Wait until no machine has these units any more; 1 if --block-attempts are over before that."""
    waiter = Waiter(session.client, session.options.number("block-attempts"), lambda _name, _unit: None, err)
    failed = [outcome for outcome in waiter.wait([Goal(name, "inactive") for name in names]) if not outcome.ok]
    for outcome in failed:
        err(outcome.text)
    return 1 if failed else 0
