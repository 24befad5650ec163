# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Backups of a service's volumes: their settings, and the units that save them beside each replica.

Pure. ``node volumes`` does the work on machines. What it has to know lies in a file of the service, as that has the
password: the unit only names it, where a change restarts nothing.
"""

from __future__ import annotations

import re

from ...common.machine_requests import BackupCheck
from ...common.volumes import is_bind
from ...spec.service import Service
from ..data import saved_mounts
from .replica import FINAL_BACKUP_SECONDS, volumes_command
from .unit_file import Sections

# systemd's own grammar is wider; it has the last word when it loads the unit
#: At most weekdays, date, time and zone: five fields are a line of cron.
CALENDAR = re.compile(r" *[\w*:,./~+-]+( +[\w*:,./~+-]+){0,3} *", re.ASCII)
FIRST = "1min"


def checks(service: Service, file: str) -> list[BackupCheck]:
    """Return what machines have to try for each replica before the settings in this file are deployed."""
    limits = service.constraints
    anywhere = not (limits.metadata or limits.machine_id or limits.machine_of)
    count = 1 if service.alone or service.replicas is None else service.replicas
    return [
        BackupCheck(service.unit(str(number)), service.container.replace("%i", str(number)), file, anywhere)
        for number in range(1, count + 1)
    ]


def sidekicks(service: Service) -> dict[str, Sections]:
    """Return the sections of a replica's backup service and timer, by unit names with ``%i`` for its number."""
    if not service.backup:
        return {}
    copy = "" if service.is_global else "@%i"
    name, saver = f"{service.name}{copy}", f"{service.name}-backup{copy}"
    return {
        f"{saver}.service": {
            "Unit": [("Description", f"Backup of {name}"), ("After", "docker.service fleet.service")],
            "Service": [
                ("Type", "oneshot"),
                ("ExecStart", volumes_command("save", service)),
                ("TimeoutStartSec", "infinity"),
                # a stop waits for the command "before"
                ("KillMode", "mixed"),
                ("TimeoutStopSec", str(FINAL_BACKUP_SECONDS)),
                # the repository may be away, or locked by a machine that died
                ("Restart", "on-failure"),
                ("RestartSec", "300"),
                ("Nice", "10"),
                ("IOSchedulingClass", "idle"),
            ],
        },
        f"{saver}.timer": {
            "Unit": [("Description", f"Times of the backup of {name}")],
            # the first one soon, as what was restored here exists nowhere else
            "Timer": [("OnActiveSec", FIRST), ("OnCalendar", service.backup.times or "daily")],
        },
    }


def errors(service: Service) -> list[str]:
    """Return the errors in a service's ``backup``."""
    backup = service.backup
    if not backup:
        return []
    errors = [
        f"backup and {key} are mutually exclusive: save the volumes of what runs all the time"
        for key, value in {"schedule": service.schedule, "once": service.once}.items()
        if value
    ]
    mounts = saved_mounts(service)
    if not mounts:
        errors.append("backup needs volumes in which the service keeps data")
    errors += [
        f"backup cannot save {one.source}, a disk that is mounted only while the container runs: mount the disk on the"
        " machine, and give its folder"
        for one in mounts
        if one.has_device and "type=none" not in one.options and not is_bind(one.options)
    ]
    errors += [f'backup cannot save {one.source}: give a path without ":"' for one in mounts if ":" in one.source]
    if service.constraints.sticky and backup.restore:
        errors.append(
            "backup.restore and constraints.sticky are mutually exclusive: with the first the service moves and takes"
            " the last backup along, with the second it waits for its machine"
        )
    if not CALENDAR.fullmatch(backup.times or "daily"):
        errors.append(
            f'backup.times is "{backup.times}": give a calendar event of systemd, such as hourly or *-*-* 03:30:00'
        )
    if backup.keep_seconds is None:
        errors.append(f'backup.keep is "{backup.keep}": give hours, days or weeks, such as 48h, 30d or 8w, or forever')
    folders = [one.target for one in mounts]
    for folder, copy in backup.copies.items():
        if folder not in folders:
            errors.append(f'backup.copies holds "{folder}", which is no volume: give one of {", ".join(folders)}')
        if not any(f"{copy}/".startswith(f"{other}/") for other in folders if other != folder):
            errors.append(f'backup.copies holds the copy "{copy}", which is in no other volume: add one for it')
    return errors
