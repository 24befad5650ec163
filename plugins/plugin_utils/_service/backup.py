# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups of a service's volumes: what its unit does with them, and what saves them beside it.

Pure. C(fleetctl volumes) does the work on machines. What it has to know lies in a file of the service, as that has the
password: the unit only names it, where a change restarts nothing.
"""

from __future__ import annotations

import json
import re
import typing as t

from ...module_utils._unit.records import SYSTEM_FOLDERS
from . import command_line as _command_line
from . import proxy as _proxy

Description = t.Mapping[str, t.Any]
Options = list[tuple[str, str]]

# systemd's own grammar is wider; it has the last word when it loads the unit
CALENDAR = re.compile(r"[A-Za-z0-9*:,./~ _+-]+")
KEEP = 7
FIRST = "1min"
LEAVING = 3600  # seconds in which a replica that is stopped may save what it has


def volumes(service: Description) -> list[str]:
    """C(SOURCE:FOLDER) of each volume in which the service keeps data."""
    parts = [str(volume).split(":") for volume in service.get("volumes") or []]
    return [
        f"{part[0]}:{part[1]}"
        for part in parts
        if len(part) > 1 and "ro" not in "".join(part[2:]).split(",") and not re.fullmatch(SYSTEM_FOLDERS, part[0])
    ]


def file_of(service: Description, group: str) -> dict[str, t.Any] | None:
    """The file with what machines have to know, as M(flotilla.cluster.fleet_file) takes it."""
    backup = service.get("backup")
    if not backup:
        return None
    content = {
        "target": str(backup["target"]),
        "environment": {
            **{str(key): str(value) for key, value in (backup.get("environment") or {}).items()},
            "RESTIC_PASSWORD": str(backup["password"]),
        },
        "before": str(backup.get("before") or ""),
        "copies": {str(key): str(value) for key, value in (backup.get("copies") or {}).items()},
        "keep": int(backup.get("keep") or KEEP),
        "restore": bool(backup.get("restore")),
        # each machine has data of its own then
        "global": bool(service.get("global")),
    }
    return {"name": f"{group}/{service['name']}-backup", "content": json.dumps(content, sort_keys=True), "mode": "0400"}


def _command(action: str, service: Description) -> str:
    name, everywhere = str(service["name"]), service.get("global")
    unit, container = (f"{name}.service", name) if everywhere else (f"{name}@%i.service", f"{name}-%i")
    return _command_line.command([_proxy.FLEETCTL, "volumes", action, unit, container, *volumes(service)])


def prepares(service: Description) -> Options:
    """What the unit of a replica does before its container starts: restore what is missing, or asked for by hand."""
    return [("ExecStartPre", _command("prepare", service))] if service.get("backup") else []


def leaves(service: Description) -> Options:
    """What it does when the container has stopped: save what another machine will need."""
    return [("ExecStop", f"-{_command('leave', service)}")] if (service.get("backup") or {}).get("restore") else []


def sticks(service: Description) -> bool:
    """Whether a replica stays with its data, unless the description says something else."""
    backup = service.get("backup") or {"restore": True}
    return not backup.get("restore") and not service.get("global")


def sidekicks(service: Description) -> dict[str, _proxy.Sections]:
    """What saves the volumes of each replica, and its timer, by their types."""
    if not service.get("backup"):
        return {}
    name = str(service["name"]) if service.get("global") else f"{service['name']}@%i"
    return {
        "service": {
            "Unit": [("Description", f"Backup of {name}"), ("After", "docker.service fleet.service")],
            "Service": [
                ("Type", "oneshot"),
                ("ExecStart", _command("save", service)),
                ("TimeoutStartSec", "infinity"),
                # a stop waits for the command "before"
                ("KillMode", "mixed"),
                ("TimeoutStopSec", str(LEAVING)),
                # the repository may be away, or locked by a machine that died
                ("Restart", "on-failure"),
                ("RestartSec", "300"),
                ("Nice", "10"),
                ("IOSchedulingClass", "idle"),
            ],
        },
        "timer": {
            "Unit": [("Description", f"Times of the backup of {name}")],
            # the first one soon, as what was restored here exists nowhere else
            "Timer": [("OnActiveSec", FIRST), ("OnCalendar", str(service["backup"].get("times") or "daily"))],
        },
    }


def problems(service: Description) -> list[str]:
    """What is wrong with the backup of a service, in sentences."""
    backup = service.get("backup")
    if not backup:
        return []
    sentences = [
        f"backup and {key} are mutually exclusive: save the volumes of what runs all the time"
        for key in ("schedule", "once")
        if service.get(key)
    ]
    if not volumes(service):
        sentences.append("backup needs volumes in which the service keeps data")
    if (service.get("constraints") or {}).get("sticky") and backup.get("restore"):
        sentences.append(
            "backup.restore and constraints.sticky are mutually exclusive: with the first the service moves and takes"
            " the last backup along, with the second it waits for its machine"
        )
    if not CALENDAR.fullmatch(str(backup.get("times") or "daily")):
        sentences.append(
            f'backup.times is "{backup["times"]}": give a calendar event of systemd, such as hourly or *-*-* 03:30:00'
        )
    if int(backup.get("keep", KEEP)) < 1:
        sentences.append(f"backup.keep is {backup['keep']}: give 1 or more")
    folders = [volume.partition(":")[2].rstrip("/") for volume in volumes(service)]
    for folder, copy in (backup.get("copies") or {}).items():
        if str(folder) not in folders:
            sentences.append(f'backup.copies holds "{folder}", which is no volume: give one of {", ".join(folders)}')
        if not any(f"{copy}/".startswith(f"{other}/") for other in folders if other != str(folder)):
            sentences.append(f'backup.copies holds the copy "{copy}", which is in no other volume: add one for it')
    return sentences
