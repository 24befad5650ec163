# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""status, ssh, exec: what is done on a machine.

status, journal and restart go through fleetd, which asks the machine. With ``--ssh`` they are run here or through ssh.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, NamedTuple

from ...client.api import ASK_TIMEOUT, Answer
from ...client.flags import Parser
from ...client.session import Session, err, local_machine_id, mangle
from ...client.ssh import ANY_GROUP, Ssh, as_root, call, no_program
from ...common.unit.name import ALL_TYPES, REMOVED_TYPES, expand, is_part, is_quadlet
from ...common.unit.quadlet import contents_of, podman_name, service_of
from ...common.unit.records import Machine, Unit
from ...common.unit.resources import bundle, providers_of
from ...messages.errors import CtlError, UsageError
from .commands import COMMANDS
from .names import find_units, instances, listed, resolve

Json = dict[str, Any]

#: Their members may read the journal of the system.
JOURNAL_GROUPS = ("systemd-journal", "adm", "wheel")
# unit@machine: a full unit name, then what a machine is called
_AT_MACHINE = re.compile(rf"(.+\.(?:{'|'.join(ALL_TYPES + REMOVED_TYPES)}))@([^@/]+)")


def run_on(session: Session, machine: Machine, words: list[str]) -> int:
    """Run a command on a machine and return its status; its output goes where ours goes."""
    if machine.id == local_machine_id():
        return call(words, keep_input=False)
    return call(Ssh.from_options(session.options).command(_address(machine), [shlex.join(words)]), keep_input=False)


def _captured(session: Session, machine: Machine, words: list[str]) -> Answer:
    """As :func:`run_on`, with the output as text."""
    if machine.id != local_machine_id():
        words = Ssh.from_options(session.options).command(_address(machine), [shlex.join(words)])
    try:
        done = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=False)
    except FileNotFoundError:
        raise no_program(words) from None
    return Answer(done.stdout.decode("utf-8", "replace"), done.returncode)


def _address(machine: Machine) -> str:
    if not machine.primary_ip:
        raise CtlError(f"Machine {machine.id} has no address that fleet knows: set public_ip in its fleet.conf")
    return machine.primary_ip


# -- where a unit is -----------------------------------------------------------


def split_place(argument: str) -> tuple[str, str]:
    """(unit, machine) of ``unit@machine``; the machine is "" for any other argument."""
    match = _AT_MACHINE.fullmatch(os.path.basename(argument))
    return (match[1], match[2]) if match else (argument, "")


def machines_with_part(session: Session, part: str) -> list[str]:
    """The ids of the machines that have a part, such as a network, for one of their Quadlets."""
    contents = {unit.name: unit.options for unit in session.client.units() if is_quadlet(unit.name)}
    providers = providers_of(contents)
    users = [name for name in contents if part in contents_of(name, bundle(name, contents, providers)[0])]
    return sorted({state.machine_id for state in session.client.states_named(users)})


def _machine_ids(session: Session, unit: Unit) -> list[str]:
    """The machines that have the unit: its target, or for a global unit all that tell of it."""
    if is_part(unit.name):
        return machines_with_part(session, unit.name)
    if not unit.needs.is_global:
        return [unit.machine_id] if unit.machine_id else []
    return [state.machine_id for state in session.client.states(unit.name) if state.machine_id]


class PlacedUnit(NamedTuple):
    """The unit that an argument names, and the machines that it is on or, with unit@machine, the one named."""

    unit: Unit
    machines: list[Machine]

    @property
    def name(self) -> str:
        return self.unit.name


def find(session: Session, argument: str) -> list[Unit]:
    """The units of ``unit`` or ``unit@machine``: one, or the instances of one template."""
    name = split_place(argument)[0]
    units = instances(session, find_units(session, name))
    if not units:
        raise CtlError(f"Unit {mangle(name)} does not exist.")
    return units


def each_unit(session: Session, arguments: list[str]) -> list[tuple[Unit, str]]:
    """All units that the arguments mean, each with the machine that is named, or ""."""
    return [(unit, split_place(argument)[1]) for argument in arguments for unit in find(session, argument)]


def machines_of(session: Session, argument: str) -> PlacedUnit:
    """The one unit that an argument means, with its machines; several replicas are an error."""
    units = find(session, argument)
    if len(units) > 1:
        raise CtlError(f"{argument} has {len(units)} replicas, name one: {listed(unit.name for unit in units)}")
    return places(session, units[0], split_place(argument)[1])


def places(session: Session, unit: Unit, place: str) -> PlacedUnit:
    name = unit.name
    because = f": {unit.reason}" if unit.reason else ""
    ids = _machine_ids(session, unit)
    if place:
        machine = session.machine(place)
        if machine.id not in ids:
            raise CtlError(f"Unit {name} is not on machine {machine.id}.")
        return PlacedUnit(unit, [machine])
    if not ids:
        raise CtlError(f"Unit {name} does not appear to be loaded" + (because or "."))
    known = session.machines()
    gone = [machine_id for machine_id in ids if machine_id not in known]
    if gone:
        raise CtlError(f"Machine {gone[0]}, which unit {name} is on, is not present any more{because}")
    return PlacedUnit(unit, [known[machine_id] for machine_id in ids])


# -- asking machines -----------------------------------------------------------


class RemoteCommand(NamedTuple):
    """A command for machines: how fleetd is asked for it, and the words that run it over ssh.

    ``timeout`` is in seconds, None for as long as it takes.
    """

    what: str
    words: list[str]
    timeout: float | None
    query: Mapping[str, str] = MappingProxyType({})


def send(session: Session, command: RemoteCommand, unit: str, machine: Machine) -> Answer:
    """Return the machine's answer, which comes through fleetd or over ssh."""
    if session.options.on("ssh"):
        return _captured(session, machine, command.words)
    return session.client.ask(command.what, unit, machine.id, command.timeout, **command.query)


def _do(session: Session, command: RemoteCommand, unit: str, machine: Machine) -> int:
    if session.options.on("ssh"):
        return run_on(session, machine, command.words)
    answer = send(session, command, unit, machine)
    sys.stdout.write(answer.text)
    sys.stdout.flush()
    return answer.code


def each_machine(session: Session, placed: PlacedUnit, command: RemoteCommand) -> int:
    """Do it on every machine in turn; the last status that is not 0 is returned."""
    result = 0
    for machine in placed.machines:
        if len(placed.machines) > 1:
            err(f"==> {placed.name} on {session.machine_legend(machine.id)}")
        result = _do(session, command, placed.name, machine) or result
    return result


# -- commands ------------------------------------------------------------------


def _status_command(session: Session, unit: Unit) -> RemoteCommand:
    words = ["systemctl", "status", "--no-pager", "-l", "--", service_of(unit.name, unit.options)]
    # it ends with lines of the journal; who cannot become root still gets the rest
    return RemoteCommand("status", as_root(words, unless_in=[ANY_GROUP]), max(session.client.timeout, ASK_TIMEOUT))


def status(session: Session, arguments: list[str]) -> int:
    if not arguments:
        raise UsageError("No units given")
    if session.options.text("format") == "json":
        return _status_json(session, arguments)
    result = 0
    for index, (unit, place) in enumerate(each_unit(session, arguments)):
        if index:
            print(flush=True)
        try:
            placed = places(session, unit, place)
        except CtlError as exc:  # one replica without a machine must not hide the others
            err(str(exc))
            result = 1
            continue
        errors = [state.error for state in session.client.states(placed.name)]
        for reason in dict.fromkeys([placed.unit.reason, *errors]):
            if reason:
                err(f"Unit {placed.name}: {session.with_names(reason)}")
        result = each_machine(session, placed, _status_command(session, placed.unit)) or result
    return result


def _status_json(session: Session, arguments: list[str]) -> int:
    """One record for each unit and machine; one without a machine for a unit that is on none."""
    from .table import to_json

    records: list[Json] = []
    result = 0
    for unit, place in each_unit(session, arguments):
        states = {state.machine_id: state for state in session.client.states(unit.name)}
        base = {"unit": unit.name, "dstate": unit.desired_state, "reason": unit.reason or None}
        if not place and not _machine_ids(session, unit):
            nothing = dict.fromkeys(("machine", "load", "active", "sub", "exit_status", "output"))
            records.append({**base, **nothing})
            result = result or 1
            continue
        for machine in places(session, unit, place).machines:
            answer = send(session, _status_command(session, unit), unit.name, machine)
            state = states.get(machine.id)
            told = {key: getattr(state, key, "") or None for key in ("load", "active", "sub")}
            base["reason"] = getattr(state, "error", "") or unit.reason or None
            records.append({**base, "machine": machine.id, **told, "exit_status": answer.code, "output": answer.text})
            result = answer.code or result
    sys.stdout.write(to_json(records))
    return result


def only_one(session: Session, placed: PlacedUnit, what: str) -> None:
    if len(placed.machines) > 1:
        each = ", ".join(f"{placed.name}@{session.short_name(machine.id)}" for machine in placed.machines)
        raise CtlError(f"Unit {placed.name} is on {len(placed.machines)} machines, {what} one: {each}")


def _ssh_machine(session: Session, arguments: list[str]) -> tuple[Machine, list[str]]:
    """The machine to go to, and the words of the command to run there."""
    by_machine, by_unit = session.options.text("machine"), session.options.text("unit")
    if by_machine and by_unit:
        raise CtlError("--machine and --unit cannot be used together")
    if by_machine:
        return session.machine(by_machine), arguments
    if by_unit:
        return _only(session, by_unit), arguments
    if not arguments:
        raise CtlError("Unable to proceed: one machine or unit must be provided")
    place, rest = arguments[0], arguments[1:]
    machine = session.find_machine(place)
    name = split_place(place)[0]
    if machine is not None and session.client.unit(mangle(resolve(session, [name])[0])) is not None:
        raise CtlError(f"{place} is a machine and a unit, say which with --machine or --unit")
    if machine is None and not find_units(session, name):
        raise CtlError("Unable to proceed: could not find matching unit or machine")
    return machine if machine is not None else _only(session, place), rest


def _only(session: Session, argument: str) -> Machine:
    placed = machines_of(session, argument)
    only_one(session, placed, "name")
    return placed.machines[0]


def ssh(session: Session, arguments: list[str]) -> int:
    machine, words = _ssh_machine(session, arguments)
    if machine.id == local_machine_id():
        shell = os.environ.get("SHELL") or "/bin/sh"
        return call([shell, "-c", " ".join(words)] if words else [shell], keep_input=True)
    return call(Ssh.from_options(session.options).command(_address(machine), words), keep_input=True)


# -- containers ----------------------------------------------------------------

_NAME = re.compile(r"\s--name[= ]\s*([\w.%@-]+)")
# Units of role service and podman's own have a label; those that are written by hand call their container something.
_IN_CONTAINER = """\
unit=$1 name=$2 flags=$3; shift 3
for engine in docker podman; do
  command -v $engine >/dev/null || continue
  for filter in "label=flotilla.unit=$unit" "label=PODMAN_SYSTEMD_UNIT=$unit" ${name:+"name=^/?$name\\$"}; do
    all=$($engine ps --format='{{.ID}} {{.Names}}' --filter "$filter")
    id=$(echo "$all" | grep -Ev ' [0-9a-f]{12}-(infra|service)$' | sed 's/ .*//; q')  # a pod's own have no programs
    [ -z "$id" ] || eval "exec $engine exec $flags"' "$id" "$@"'
  done
done
echo "Unit $unit has no container that runs here" >&2
exit 1
"""


def container_name(unit: Unit) -> str:
    """What the unit calls its container on the command line that runs it; "" when it does not say."""
    if unit.name.endswith(".container"):
        return podman_name(unit.name, unit.options)
    commands = (option.value for option in unit.options if option.name == "ExecStart")
    names = [match[1] for match in map(_NAME.search, commands) if match]
    return expand(names[-1], unit.name) if names else ""


def execute(session: Session, arguments: list[str]) -> int:
    """exec: where ssh goes, as an interactive program needs a terminal of its own there."""
    if not arguments:
        raise UsageError("No unit given")
    # Flags may follow the unit, too, as with kubectl.
    words = Parser(COMMANDS["exec"].flags).parse(arguments[1:], session.options, interspersed=False)
    placed = machines_of(session, arguments[0])
    only_one(session, placed, "name")
    machine, on = placed.machines[0], session.options.on
    terminal = os.isatty(0) and os.isatty(1) and not on("no-tty") and (on("tty") or not on("interactive"))
    flags = [f"--{name}={value}" for name in ("user", "workdir", "env") for value in session.options.all(name)]
    service = service_of(placed.name, placed.unit.options)
    quoted = shlex.join(["-it" if terminal else "-i", *flags])
    script = ["sh", "-c", _IN_CONTAINER, "sh", service, container_name(placed.unit), quoted]
    script = as_root([*script, *(words or ["sh"])], unless_in=["docker"])
    if machine.id == local_machine_id():
        return call(script, keep_input=True)
    program = Ssh.from_options(session.options)._replace(terminal=terminal)
    return call(program.command(_address(machine), [shlex.join(script)]), keep_input=True)


def fd_forward(_session: Session, arguments: list[str]) -> int:
    """Join our input and output with a socket: what upstream's fleetctl calls here for its --tunnel."""
    import selectors
    import socket

    if len(arguments) != 1:
        raise CtlError("One socket must be provided")
    path = arguments[0].removeprefix("unix://")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as sock, selectors.DefaultSelector() as selector:
        try:
            sock.connect(path)
        except OSError as exc:
            raise CtlError(f"cannot connect to {path}: {exc.strerror}") from None
        selector.register(0, selectors.EVENT_READ)
        selector.register(sock, selectors.EVENT_READ)
        while True:
            for key, _events in selector.select():
                if key.fd == 0:
                    data = os.read(0, 65536)
                    if data:
                        sock.sendall(data)
                    else:
                        selector.unregister(0)
                        sock.shutdown(socket.SHUT_WR)
                else:
                    data = sock.recv(65536)
                    if not data:
                        return 0
                    while data:
                        data = data[os.write(1, data) :]
