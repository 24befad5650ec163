# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Brings units of a fleet to what is wanted, and waits until they are there.

What is asked (C(parse_units)), what to do (C(plan)) and how far a unit is (C(judge)) are pure functions;
C(execute) and C(wait) do the requests.
"""

from __future__ import annotations

import re
import time
import typing as t
from contextlib import closing, suppress
from dataclasses import dataclass

from .._common.unit.events import Events
from .._common.unit.file import (
    Requirements,
    UnitFileError,
    check_options,
    check_requirements,
    parse_unit,
    requirements,
    runs_once,
    serialize,
)
from .._common.unit.name import UnitNameError, append_suffix, is_part, is_template, template_of, validate_unit_name
from .._common.unit.option import UnitOption
from .._common.unit.progress import (
    DONE,
    ENDED,
    IN_ORDER,
    REFUSED,
    UNPLACED,
    WAITING,
    Goal,
    Patience,
    Progress,
    everywhere,
    progress,
)
from .._common.unit.quadlet import quadlet_options
from .._common.unit.records import NO_IMAGE, Machine, Unit, UnitState
from .._common.unit.resources import quadlet_warnings
from .._http import Deadline, check_seconds
from .._http_errors import ClusterError, OptionError, printable
from .client import FleetClient, describe, fleet_client, with_names

if t.TYPE_CHECKING:
    from ansible.module_utils.basic import AnsibleModule

STATES = ("inactive", "loaded", "launched", "absent")
# what a unit has that is read, beside its name
FIELDS = ("content", "current_state", "desired_state", "hash", "machine_id", "options", "reason", "states")

# a machine that no unit could go to may only be late, as after a reboot
_UNPLACED_SECONDS = 10.0
_CURES = {
    NO_IMAGE: "the play has to reach that machine.",
    "is being drained": "undrain it.",
    "sticks to": "switch it on, as it has the unit's data.",
    "": "add a machine that fits, ask for fewer replicas, or change what the unit demands.",
}
_MOST_TOLD = 5
# of its journal, when a unit does not come up: systemd's own words of some tries, and what the program said in them
_JOURNAL_LINES = 20


@dataclass(frozen=True)
class WantedUnit:
    """One unit asked for; C(options) None: its stored content, or its template's."""

    name: str
    state: str
    options: tuple[UnitOption, ...] | None
    after: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Action:
    """What is to be done for one unit, C(none) if nothing; C(options) are those it has afterwards.

    C(after) are the units that have to be where they should be before that.
    """

    name: str
    kind: str
    state: str
    options: tuple[UnitOption, ...]
    before: Unit | None
    after: frozenset[str] = frozenset()

    @property
    def sends_content(self) -> bool:
        return self.kind in ("created", "replaced")


def parse_units(params: t.Mapping[str, t.Any]) -> list[WantedUnit]:
    """The units asked for, in their order.

    :param params: either C(name), C(content) and C(state), or a list of such in C(units), whose C(state) may be None
    :raises OptionError: for a name or a content that no fleet takes
    """
    entries = params["units"] if params["units"] is not None else [params]
    wanted = [_parse_unit(entry, entry["state"] or params["state"]) for entry in entries]
    names: set[str] = set()
    for unit in wanted:
        if unit.name in names:
            raise OptionError(f"unit {unit.name} is given twice; keep one of them")
        if late := sorted(unit.after - names):
            raise OptionError(
                f"unit {unit.name} comes after {late[0]}, which is not listed before it; change their order"
            )
        names.add(unit.name)
    return wanted


def _parse_unit(entry: t.Mapping[str, t.Any], state: str) -> WantedUnit:
    if not entry["name"]:
        raise OptionError("name is empty; give the name of a unit")
    name = append_suffix(entry["name"])
    try:
        validate_unit_name(name)
    except UnitNameError as error:
        raise OptionError(f"{printable(name)!r} cannot be the name of a unit: {error}; correct the name") from error
    if is_template(name) and state in ("loaded", "launched"):
        raise OptionError(
            f"{name} is a template, which cannot be {state}; store it with state=inactive, and start an"
            f" instance of it such as {name.replace('@', '@1', 1)}"
        )
    if is_part(name) and state != "absent":
        state = "inactive"  # it goes where units are that name it
    after = frozenset(map(append_suffix, entry.get("after") or []))
    if entry["content"] is None or state == "absent":
        return WantedUnit(name, state, None, after)
    try:
        options = quadlet_options(name, parse_unit(entry["content"]))
        if not options:
            raise UnitFileError("it holds no option")
        check_options(options)
        check_requirements(options)
    except UnitFileError as error:
        raise OptionError(f"the content of unit {name} is not a unit file: {error}; correct it") from error
    return WantedUnit(name, state, tuple(options), after)


def doubts(wanted: t.Iterable[WantedUnit]) -> list[str]:
    """What fleet takes and does not act on, one sentence each; worth a warning."""
    sentences = []
    for unit in wanted:
        needs = requirements(unit.name, unit.options or ())
        sentences += [
            f"unit {unit.name}: fleet knows no option {printable(key)!r} in section [X-Fleet]" for key in needs.unknown
        ]
        sentences += [
            f"unit {unit.name}: fleet ignores MachineMetadata {printable(text)!r}, which is not key=value"
            for text in needs.ignored
        ]
        sentences += [f"unit {unit.name}: {text}" for text in quadlet_warnings(unit.name, unit.options or ())]
    return sentences


def names_to_fetch(wanted: t.Sequence[WantedUnit]) -> list[str]:
    """The units to look at before deciding: those asked for, and templates that may give them content."""
    names = [unit.name for unit in wanted]
    given = set(names)
    for unit in wanted:
        template = template_of(unit.name)
        if unit.options is None and unit.state != "absent" and template and template not in given:
            given.add(template)
            names.append(template)
    return names


def plan(wanted: t.Sequence[WantedUnit], stored: t.Mapping[str, Unit]) -> list[Action]:
    """What to do, in the order asked.

    :param stored: the units of C(names_to_fetch) that exist
    :raises OptionError: for a unit that has no content anywhere
    """
    contents = {unit.name: unit.options for unit in wanted if unit.options is not None}
    return [_action(unit, stored, contents) for unit in wanted]


def _action(
    wanted: WantedUnit,
    stored: t.Mapping[str, Unit],
    contents: t.Mapping[str, tuple[UnitOption, ...]],
) -> Action:
    before = stored.get(wanted.name)
    if wanted.state == "absent":
        return Action(wanted.name, "none" if before is None else "deleted", "absent", (), before, wanted.after)
    options = wanted.options
    if options is None and before is not None:
        options = before.options
    if options is None:
        options = _template_content(wanted.name, stored, contents)
    if before is None:
        kind = "created"
    elif serialize(before.options) != serialize(options):
        kind = "replaced"
    else:
        kind = "none" if before.desired_state == wanted.state else "state"
    return Action(wanted.name, kind, wanted.state, options, before, wanted.after)


def _template_content(
    name: str, stored: t.Mapping[str, Unit], contents: t.Mapping[str, tuple[UnitOption, ...]]
) -> tuple[UnitOption, ...]:
    template = template_of(name)
    if template in contents:
        return contents[template]
    if template in stored and template != name:
        return stored[template].options
    if template and template != name:
        raise OptionError(
            f"unit {name} does not exist, and neither does its template {template}; give content for one of them"
        )
    raise OptionError(f"unit {name} does not exist; give its content")


def steps(actions: t.Iterable[Action]) -> list[list[Action]]:
    """The actions in their order, parted where one has to wait: each step has to hold before the next begins.

    Units that go and others wait for one another, so that what takes the place of a unit can be up before that goes, or
    begin when it is gone. What is not there already parts nothing, and neither does a unit that stays as it is.
    """
    parts: list[list[Action]] = [[]]
    goes: bool | None = None
    for action in actions:
        waits = action.kind != "none" and not action.after.isdisjoint(other.name for other in parts[-1])
        if action.state != "absent" or action.kind == "deleted":
            waits = waits or (goes is not None and goes != (action.state == "absent"))
            goes = action.state == "absent"
        if waits:
            parts.append([])
        parts[-1].append(action)
    return parts


def diff_of(actions: t.Iterable[Action]) -> list[dict[str, str]]:
    """The text of each unit that changes, with its desired state above it."""
    return [
        {
            "before_header": action.name,
            "after_header": action.name,
            "before": ""
            if action.before is None
            else _state_and_text(action.before.desired_state, action.before.options),
            "after": "" if action.kind == "deleted" else _state_and_text(action.state, action.options),
        }
        for action in actions
        if action.kind != "none"
    ]


def _state_and_text(state: str, options: t.Sequence[UnitOption]) -> str:
    return f"# desired state: {state}\n{serialize(options)}"


@dataclass(frozen=True)
class Observation:
    """What the cluster says of some units at one time."""

    units: t.Mapping[str, Unit]
    states: t.Sequence[UnitState]
    machines: t.Sequence[Machine]


def judge(action: Action, seen: Observation) -> Progress:
    """How far a unit is from the state that the action asks for, systemd's part of it included."""
    unit = seen.units.get(action.name)
    states = [state for state in seen.states if state.name == action.name]
    if action.state == "absent":
        if unit is not None:
            return Progress(WAITING, f"unit {action.name} is still stored")
        return progress(Goal(action.name, "inactive"), None, states)
    stops = action.before is not None and action.before.desired_state == "launched"
    goal = Goal(action.name, action.state, "" if unit is None else unit.hash, stops)
    if unit is None or not unit.needs.is_global:
        step = progress(goal, unit, states)
    else:
        machines = _matching(unit.needs, seen.machines)
        # To be up on all of no machines is not to be launched.
        step = everywhere(goal, unit, states, None if machines == [] and action.state == "launched" else machines)
    if step.kind == ENDED and unit is not None and unit.needs.rolling and not runs_once(unit.options):
        # what is updated copy by copy has to be up, or the next one would go for nothing
        return step._replace(kind=WAITING)
    return step


def _matching(needs: Requirements, machines: t.Sequence[Machine]) -> list[str] | None:
    """Ids of the machines that a global unit runs on; None when conflicts make that the cluster's own decision."""
    if needs.conflicts:
        return None
    return [
        machine.id
        for machine in machines
        if not machine.draining and all(machine.metadata.get(key) in values for key, values in needs.metadata)
    ]


def observe(client: FleetClient, actions: t.Sequence[Action]) -> Observation:
    """All that C(judge) needs for these."""
    names = [action.name for action in actions]
    units = client.units_named(names)
    spread = any(unit.needs.is_global for unit in units.values())
    return Observation(units, client.states_named(names), client.machines() if spread else ())


def execute(client: FleetClient, actions: t.Iterable[Action]) -> None:
    """Sends what is to be done."""
    for action in actions:
        if action.kind == "deleted":
            client.delete_unit(action.name)
        elif action.kind != "none":
            client.put_unit(action.name, action.state, action.options if action.sends_content else None)


def wait(client: FleetClient, actions: t.Sequence[Action], seconds: float) -> Observation:
    """Waits until every unit is where it should be: on the API's events, or where it has none by asking.

    :param seconds: how long it may take until one more is there, or a global one on one more machine
    :returns: what was seen of all of them, of each when it was there
    :raises ClusterError: when none gets there in time, or systemd has given up on one
    """
    deadline = Deadline(seconds)
    furthest: dict[str, int] = {}
    pending = list(actions)
    patience = Patience({UNPLACED: _UNPLACED_SECONDS})
    events: Events | None = None
    units: dict[str, Unit] = {}
    states: dict[str, list[UnitState]] = {}
    while True:
        seen = observe(client, pending)
        units.update(seen.units)
        for action in pending:
            states[action.name] = [state for state in seen.states if state.name == action.name]
        steps = {action.name: judge(action, seen) for action in pending}
        now = time.monotonic()
        left = {name: patience.left(name, step, now) for name, step in steps.items()}
        if _get_on(steps, furthest):
            deadline = Deadline(seconds)
        pending = [action for action in pending if not _is_over(client, action, steps[action.name], left[action.name])]
        if not pending:
            return Observation(units, [state for own in states.values() for state in own], ())
        if deadline.passed:
            raise ClusterError(_too_late(client, {action.name: steps[action.name] for action in pending}, seconds))
        if events is None:
            _try_again(client, pending, steps)
            # what changes between this look and the stream's beginning is seen by the next look, at once
            events = Events(client.events(), first_look=0)
            if events.open:
                patience = Patience({UNPLACED: _UNPLACED_SECONDS, **IN_ORDER})
        events.pause({*left, "machine"}, min([deadline.left(), *(end for end in left.values() if end)]))


def _try_again(client: FleetClient, actions: t.Iterable[Action], steps: t.Mapping[str, Progress]) -> None:
    """Asks again for what is stored and refused: fleet has a version tried anew if its machine has given it up."""
    for action in actions:
        if action.kind == "none" and steps[action.name].kind == REFUSED:
            client.put_unit(action.name, action.state)


def _get_on(steps: t.Mapping[str, Progress], furthest: dict[str, int]) -> bool:
    """Whether a unit has come further than ever before; C(furthest) remembers how far each was."""
    far = {name: step.there + (step.kind == DONE) for name, step in steps.items()}
    further = {name: there for name, there in far.items() if there > furthest.get(name, 0)}
    furthest.update(further)
    return bool(further)


def _is_over(client: FleetClient, action: Action, step: Progress, left: float | None) -> bool:
    """Whether there is nothing more to wait for.

    :param left: seconds until an end that the step tells of counts; None when it is none
    :raises ClusterError: for an end that is not what was asked for
    """
    if step.kind == DONE or (step.kind == ENDED and action.kind == "none"):
        return True
    if left is None or left > 0:
        return False
    if step.kind == ENDED:
        return True
    if step.kind != UNPLACED:
        raise ClusterError(
            f"{_told(client, [step])} ({client.endpoint}){_last_words(client, action.name, step.machine)}"
        )
    # While a machine is away, the others get their new version.
    if action.before is not None and action.before.has_no_place:
        return True
    cure = next((cure for words, cure in _CURES.items() if words in step.text), _CURES[""])
    raise ClusterError(f"{_told(client, [step])}; {cure}")


def _told(client: FleetClient, steps: t.Collection[Progress]) -> str:
    texts = []
    for step in steps:
        what, colon, why = step.text.rstrip(".").partition(": ")
        texts.append(f"{what}{f' on machine {step.machine}' if step.machine else ''}{colon}{why}")
    return _with_names(client, "; ".join(texts), 1000 * len(steps))


def _with_names(client: FleetClient, text: str, most: int) -> str:
    """The text, of so many characters, with names of hosts in place of machine ids."""
    with suppress(ClusterError):  # what has happened is told in any case
        text = with_names(text, client.machines() if re.search("machine [0-9a-f]{32}", text) else ())
    return printable(text, most)


def _last_words(client: FleetClient, name: str, machine: str) -> str:
    """What a unit has said last: whoever reads the error may have no unit any more that could be asked."""
    if not machine:
        return ""
    lines = client.journal(name, machine, _JOURNAL_LINES)
    # systemd names the unit in each of its lines, and they say nothing new
    lines = [line for line in lines if name not in line] or lines
    return "\n  ".join(["; its journal ends with:", *lines]) if lines else f"; see fleetctl journal {name}"


def _too_late(client: FleetClient, steps: t.Mapping[str, Progress], seconds: float) -> str:
    told = _told(client, list(steps.values())[:_MOST_TOLD])
    more = len(steps) - _MOST_TOLD
    if more > 0:
        told += f"; and {more} more"
    late = next((name for name, step in steps.items() if step.reached), "")
    words = _last_words(client, late, steps[late].machine) if late else ""
    return (
        f"after {seconds:g} s without progress at {client.endpoint}: {told}; correct that, raise timeout, or set"
        f" wait=false{words}"
    )


def results(actions: t.Sequence[Action], seen: Observation | None) -> list[dict[str, t.Any]]:
    """What the module returns for each unit.

    :param seen: what there is in the end; None in check mode, where it cannot be known
    """
    units = []
    for action in actions:
        unit = None if seen is None else seen.units.get(action.name)
        if unit is not None and seen is not None:
            units.append({"action": action.kind, **describe(unit, seen.states)})
        else:
            units.append({"action": action.kind, "name": action.name, "desired_state": action.state})
    return units


def _carry_out(client: FleetClient, actions: t.Sequence[Action], seconds: float | None) -> Observation:
    """Does it step by step, and returns what there is then; C(seconds) None: without waiting for anything."""
    if seconds is None:
        execute(client, actions)
        return observe(client, actions)
    units: dict[str, Unit] = {}
    states: list[UnitState] = []
    for step in steps(actions):
        execute(client, step)
        seen = wait(client, step, seconds)
        units.update(seen.units)
        states += seen.states
    return Observation(units, states, ())


def run(module: AnsibleModule) -> dict[str, t.Any]:
    """What the module does and returns."""
    params = module.params
    wanted = parse_units(params)
    for doubt in doubts(wanted):
        module.warn(doubt)
    seconds = params["timeout"]
    check_seconds("timeout", seconds)
    seen: Observation | None = None
    with closing(fleet_client(params)) as client:
        actions = plan(wanted, client.units_named(names_to_fetch(wanted)))
        if not module.check_mode:
            seen = _carry_out(client, actions, seconds if params["wait"] else None)
        unplaced = [unit for unit in seen.units.values() if unit.has_no_place] if seen else []
        texts = {
            unit: f"unit {unit.name} has no machine to run on: {_with_names(client, unit.reason, 1000)}"
            for unit in unplaced
        }
        down = [text for unit, text in texts.items() if unit.desired_state == "launched"]
        if down and params["wait"] and not params["allow_downtime"]:
            raise ClusterError(f"{'; '.join(down[:_MOST_TOLD])}; all other units are as wanted")
        for text in texts.values():
            module.warn(text)
    result: dict[str, t.Any] = {
        "changed": any(action.kind != "none" for action in actions),
        "units": results(actions, seen),
    }
    if module._diff:
        result["diff"] = diff_of(actions)
    return result


def read_units(params: t.Mapping[str, t.Any]) -> list[dict[str, t.Any]]:
    """What the info module returns: the units named, or all of them, by name, with all fields or those asked for."""
    fields = FIELDS if params["fields"] is None else tuple(params["fields"])
    with closing(fleet_client(params, params["timeout"])) as client:
        if params["names"] is None:
            units = {unit.name: unit for unit in client.units()}
            states = client.states() if "states" in fields else []
        else:
            names = list(dict.fromkeys(append_suffix(name) for name in params["names"]))
            units = client.units_named(names)
            states = client.states_named(names) if "states" in fields else []
    return [_read(units[name], states, fields) for name in sorted(units)]


def _read(unit: Unit, states: t.Sequence[UnitState], fields: t.Sequence[str]) -> dict[str, t.Any]:
    described = describe(unit, states)
    if "content" in fields:
        described["content"] = serialize(unit.options)
    if "options" in fields:
        described["options"] = [option._asdict() for option in unit.options]
    return {"name": unit.name, **{field: described[field] for field in fields}}
