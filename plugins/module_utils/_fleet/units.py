# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Brings units of a fleet to what is wanted, and waits until they are there.

``_common/unit/actions.py`` decides; ``execute`` and ``wait`` make the requests.
"""

from __future__ import annotations

import re
import time
import typing as t
from contextlib import closing, suppress

from .._common.unit.actions import (
    JOURNAL_LINES,
    Action,
    Failure,
    Observation,
    StepWait,
    WantedUnit,
    plan_actions,
    program_lines,
    steps,
)
from .._common.unit.events import Events
from .._common.unit.file import (
    UnitFileError,
    requirements,
    serialize,
)
from .._common.unit.name import UnitNameError, append_suffix, is_part, is_template, template_of, validate_unit_name
from .._common.unit.option import UnitOption
from .._common.unit.progress import (
    REFUSED,
    Progress,
)
from .._common.unit.records import Unit, UnitState, with_names
from .._common.unit.resources import find_quadlet_refusal, quadlet_warnings
from .._common.unit.written import find_misspelling, parse_written
from .._http import check_seconds
from .._http_errors import ClusterError, OptionError, printable
from .client import FleetClient, describe, fleet_client

if t.TYPE_CHECKING:
    from ansible.module_utils.basic import AnsibleModule

STATES = ("inactive", "loaded", "launched", "absent")
# what a unit has that is read, beside its name
FIELDS = ("content", "current_state", "desired_state", "hash", "machine_id", "options", "reason", "states")

_MOST_TOLD = 5


def parse_units(params: t.Mapping[str, t.Any]) -> list[WantedUnit]:
    """The units asked for, in their order.

    :param params: either ``name``, ``content`` and ``state``, or a list of such in ``units``, whose ``state`` may be
        None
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
        options = parse_written(name, entry["content"])
        if not options:
            raise UnitFileError("it holds no option")
    except UnitFileError as error:
        raise OptionError(f"the content of unit {name} is not a unit file: {error}; correct it") from error
    return WantedUnit(name, state, tuple(options), after)


def unit_warnings(wanted: t.Iterable[WantedUnit]) -> list[str]:
    """What fleet takes and does not act on, one sentence each; worth a warning."""
    warnings = []
    for unit in wanted:
        needs = requirements(unit.name, unit.options or ())
        warnings += [
            f"unit {unit.name}: fleet knows no option {printable(key)!r} in section [X-Fleet]" for key in needs.unknown
        ]
        warnings += [
            f"unit {unit.name}: fleet ignores MachineMetadata {printable(text)!r}, which is not key=value"
            for text in needs.ignored
        ]
        warnings += [f"unit {unit.name}: {text}" for text in quadlet_warnings(unit.name, unit.options or ())]
    return warnings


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


def observe(client: FleetClient, actions: t.Sequence[Action]) -> Observation:
    """All that ``judge`` needs for these."""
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
    unplaced = {action.name for action in actions if action.before is not None and action.before.has_no_place}
    step = StepWait(actions, seconds, time.monotonic(), unplaced)
    events: Events | None = None
    units: dict[str, Unit] = {}
    states: dict[str, list[UnitState]] = {}
    while True:
        seen = observe(client, step.pending)
        units.update(seen.units)
        for action in step.pending:
            states[action.name] = [state for state in seen.states if state.name == action.name]
        if failure := step.update(seen, time.monotonic()):
            raise ClusterError(_failure_text(client, failure, seconds))
        if not step.pending:
            return Observation(units, [state for own in states.values() for state in own], ())
        if events is None:
            _try_again(client, step.pending, step.progress)
            # what changes between this look and the stream's beginning is seen by the next look, at once
            events = Events(client.events(), first_look=0)
            if events.open:
                step.trust_order()
        events.pause({*(action.name for action in step.pending), "machine"}, max(step.wake_at - time.monotonic(), 0))


def _try_again(client: FleetClient, actions: t.Iterable[Action], steps: t.Mapping[str, Progress]) -> None:
    """Asks again for what is stored and refused: fleet has a version tried anew if its machine has given it up."""
    for action in actions:
        if action.kind == "none" and steps[action.name].kind == REFUSED:
            client.put_unit(action.name, action.state)


def _failure_text(client: FleetClient, failure: Failure, seconds: float) -> str:
    """The module's message, with the unit's last lines: whoever reads it may have no unit any more to ask."""
    text = _with_names(client, failure.text, 5000)
    if failure.timed_out:
        text = (
            f"after {seconds:g} s without progress at {client.endpoint}: {text}; correct that, raise timeout, or set"
            " wait=false"
        )
    else:
        text += f" ({client.endpoint})" if failure.unit else "."
    if not failure.machine:
        return text
    lines = program_lines(failure.unit, client.journal(failure.unit, failure.machine, JOURNAL_LINES))
    return (
        "\n  ".join([f"{text}; its journal ends with:", *lines])
        if lines
        else f"{text}; see fleetctl journal {failure.unit}"
    )


def _with_names(client: FleetClient, text: str, most: int) -> str:
    """The text, of so many characters, with names of hosts in place of machine ids."""
    with suppress(ClusterError):  # what has happened is told in any case
        text = with_names(text, client.machines() if re.search("machine [0-9a-f]{32}", text) else ())
    return printable(text, most)


def plan_units(wanted: t.Sequence[WantedUnit], stored: t.Mapping[str, Unit]) -> list[Action]:
    """What to do, in the order asked.

    :raises OptionError: for a unit that has no content anywhere, or new content that would not do what it says
    """
    try:
        actions = plan_actions(wanted, stored)
    except ValueError as error:
        raise OptionError(str(error)) from None
    for action in (one for one in actions if one.sends_content):
        refusal = find_quadlet_refusal(action.name, action.options, action.before.options if action.before else ())
        if why := next(filter(None, map(find_misspelling, action.options)), refusal):
            raise OptionError(f"unit {action.name}: {why}")
    return actions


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
    """Does it step by step, and returns what there is then; ``seconds`` None: without waiting for anything."""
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
    for warning in unit_warnings(wanted):
        module.warn(warning)
    seconds = params["timeout"]
    check_seconds("timeout", seconds)
    seen: Observation | None = None
    with closing(fleet_client(params)) as client:
        actions = plan_units(wanted, client.units_named(names_to_fetch(wanted)))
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
