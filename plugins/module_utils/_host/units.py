# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Units of systemd: how they are, and what is done with them."""

from __future__ import annotations

import os
import time
import typing as t

from .._common.journal import build_journal_command
from . import command
from .command import COMMAND_TIMEOUT, HostError
from .model import UNIT_DIRECTORIES, ChangePlan, UnitState

PROPERTIES = (
    "LoadState,ActiveState,SubState,UnitFileState,InvocationID,ExecMainStartTimestampMonotonic,"
    "ActiveEnterTimestampMonotonic,NeedDaemonReload,Result"
)
# Where systemd looks for unit files of the system, as far as packages and administrators write there.
UNIT_FOLDERS = tuple(path if path.endswith("/system/") else f"{path}system/" for path in UNIT_DIRECTORIES)


class UnitError(HostError):
    """systemd did not do what it was asked to do with a unit."""


def parse_units(names: t.Sequence[str], text: str, now_wall: float, now_monotonic: float) -> dict[str, UnitState]:
    """Parse "systemctl show" for several units, whose blocks come in the order of the question.

    Monotonic times become wall clock, to be compared with the times of files.
    """
    units: dict[str, UnitState] = {}
    for name, block in zip(names, text.strip("\n").split("\n\n"), strict=False):
        values = dict(line.split("=", 1) for line in block.splitlines() if "=" in line)
        started = int(values.get("ExecMainStartTimestampMonotonic") or 0) or int(
            values.get("ActiveEnterTimestampMonotonic") or 0
        )
        units[name] = UnitState(
            load=values.get("LoadState", ""),
            active=values.get("ActiveState", ""),
            sub=values.get("SubState", ""),
            file_state=values.get("UnitFileState", ""),
            invocation=values.get("InvocationID", ""),
            started_at=now_wall - (now_monotonic - started / 1e6) if started else 0.0,
            need_reload=values.get("NeedDaemonReload") == "yes",
            succeeded=values.get("Result", "success") == "success",
        )
    return units


def look(names: t.Sequence[str]) -> dict[str, UnitState]:
    """State of all units in one call."""
    if not names:
        return {}  # systemd would tell of itself
    units = parse_units(names, _show(PROPERTIES, names), time.time(), time.monotonic())
    doubtful = [name for name, unit in units.items() if unit.need_reload]
    changed = _changed_on_disk(doubtful) if doubtful else ()
    return {name: unit._replace(need_reload=name in changed) for name, unit in units.items()}


def _show(properties: str, names: t.Iterable[str]) -> str:
    argv = ["systemctl", "show", "--no-pager", f"--property={properties}", "--", *names]
    return command.must(argv, "Reading the state of units").stdout


def _changed_on_disk(names: t.Sequence[str]) -> set[str]:
    """Those of the units whose files have changed since systemd read them.

    systemd 257 says that of all units as soon as any is linked or enabled, which fleet does with each of its own.
    """
    # the first is 0 until the first reload, and the second is the boot's
    times = _show("UnitsLoadTimestampMonotonic,UnitsLoadStartTimestampMonotonic", ()).split()
    ago = time.monotonic() - max((int(line.partition("=")[2]) for line in times), default=0) / 1e6
    loaded = time.time() - ago
    blocks = _show("FragmentPath,DropInPaths", names).strip("\n").split("\n\n")
    changed = set()
    for name, block in zip(names, blocks, strict=False):
        paths = [path for line in block.splitlines() for path in line.partition("=")[2].split()]
        folders = [folder for folder in (f"{place}{name}.d" for place in UNIT_FOLDERS) if os.path.isdir(folder)]
        if any(not os.path.exists(path) or os.stat(path).st_ctime > loaded for path in [*paths, *folders]):
            changed.add(name)
    return changed


def systemctl(
    verb: str,
    units: t.Sequence[str],
    doing: str,
    timeout: float = COMMAND_TIMEOUT,
    flags: t.Sequence[str] = (),
    environment: t.Mapping[str, str] | None = None,
) -> None:
    """Have systemd do something; `doing` says what for. Raises UnitError when it does not."""
    argv = ["systemctl", verb, *flags, "--", *units] if units else ["systemctl", verb, *flags]
    try:
        command.must(argv, doing, timeout, environment)
    except HostError as error:
        raise UnitError(*error.args) from None


def _is_native(unit: str) -> bool:
    """Whether systemd has a file of its own for a unit, an instance's template included."""
    name, _at, suffix = unit.partition("@")
    template = f"{name}@.{suffix.rpartition('.')[2]}" if suffix else unit
    return any(os.path.exists(os.path.join(folder, file)) for folder in UNIT_FOLDERS for file in (unit, template))


def _enable(verb: str, units: t.Sequence[str]) -> None:
    """Enable units in one go.

    For each unit that has a start script of old beside its unit file, systemctl would run a program of the
    distribution that changes nothing for systemd and has it reload twice.
    """
    environment = {"SYSTEMCTL_SKIP_SYSV": "1"} if all(map(_is_native, units)) else {}
    systemctl(verb, units, "Enabling " + ", ".join(units), flags=["--quiet"], environment=environment)


def stop(names: t.Sequence[str], disable: t.Sequence[str], timeout: float) -> None:
    """Stop and disable; before any file goes, because systemd needs the unit file for both."""
    if names:
        systemctl("stop", names, "Stopping " + ", ".join(names), timeout)
    if disable:
        systemctl("disable", disable, "Disabling " + ", ".join(disable), flags=["--quiet"])


def change_files(plans: t.Sequence[ChangePlan]) -> None:
    """Enable and reload, for all plans at once. Each of the first ones reloads by itself, so one reload happens."""
    reenable = list(dict.fromkeys(name for plan in plans for name in plan.reenable))
    enable = list(dict.fromkeys(name for plan in plans for name in plan.enable))
    if reenable:
        _enable("reenable", reenable)
    if enable:
        _enable("enable", enable)
    if any(plan.reload for plan in plans) and not (reenable or enable):
        systemctl("daemon-reload", [], "Reloading systemd")


def start(name: str, plan: ChangePlan, before: UnitState, timeout: float, block: bool = True) -> None:
    """Start or restart the unit and its sockets, in an order systemd accepts.

    Without `block` it does not wait until the unit itself has started.
    """
    flags = [] if block else ["--no-block"]
    # systemd is about to try a unit again that failed. A start would join a try that has begun meanwhile, with the
    # files of before, and end as that does.
    retried = plan.action == "start" and before.active == "activating"
    anew = plan.action == "restart" or retried
    if before.active == "failed" or retried:
        # Otherwise a unit that used up its start limit would be refused.
        command.run(["systemctl", "reset-failed", "--", name])
    sockets = [*plan.start_sockets, *plan.restart_sockets]
    if anew:
        # In one call systemd stops the unit before its sockets, which it would not start beside it, and the unit knows
        # that it will be back: fleetd takes a stop for the wish to move all units away.
        what = ", ".join([*sockets, name])
        systemctl("restart", [*sockets, name], f"{'Starting' if retried else 'Restarting'} {what}", timeout, flags)
        return
    if sockets:
        verb = "restart" if plan.restart_sockets else "start"
        systemctl(verb, sockets, f"Starting {', '.join(sockets)}", timeout)
    if plan.action == "start":
        systemctl("start", [name], f"Starting {name}", timeout, flags)


def drop_ins(name: str) -> list[str]:
    """Files of this host that change a unit's own, but for those that roles write."""
    paths = _show("DropInPaths", [name]).partition("DropInPaths=")[2].split()
    return [path for path in paths if path.startswith(("/etc/", "/run/")) and "/flotilla" not in path]


def journal_tail(name: str, since: float, lines: int = 15) -> list[str]:
    """The last lines of a unit's journal since a time (seconds since the epoch); if there are none, the last at all."""
    for start in (int(since), 0):
        said = command.run(build_journal_command(f"--unit={name}", lines, "short-iso", start)).stdout.splitlines()
        # journalctl's own remarks, such as "-- No entries --"
        if entries := [line for line in said if not line.startswith("-- ")]:
            return entries[-lines:]
    return []
