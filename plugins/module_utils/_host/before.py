# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host had before this collection changed it: a record for each unit, and copies of replaced files."""

from __future__ import annotations

import json
import typing as t

RECORDS = "/var/lib/flotilla/before"
#: Files and links of others that stood where ours are now, by their whole paths below it
REPLACED = "/var/lib/flotilla/replaced"


class Before(t.NamedTuple):
    """How a unit was when ``host_service`` wrote files for it for the first time."""

    written: tuple[str, ...] = ()  # paths that are ours since; what stood there is below `replaced_path`
    ran: t.Mapping[str, bool] = {}  # units that ran already, and whether they started at boot
    joined: tuple[tuple[str, str], ...] = ()  # users and the groups that they are in since


def replaced_path(path: str) -> str:
    """Where the copy of a replaced file is kept."""
    return REPLACED + path


def record_path(unit: str) -> str:
    """Where the record of a unit is kept."""
    return f"{RECORDS}/{unit}.json"


def read_before(unit: str) -> Before | None:
    """The record of a unit; None when there is none. ValueError when it cannot be understood."""
    path = record_path(unit)
    try:
        with open(path, encoding="utf-8") as stream:
            data = json.load(stream)
        ran = {str(name): bool(on) for name, on in data["ran"].items()}
        joined = tuple((str(user), str(group)) for user, group in data.get("joined", ()))
        return Before(tuple(map(str, data["written"])), ran, joined)
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError, AttributeError):
        problem = f"{path} is damaged: restore it from a backup, or remove it if {unit} was new to this host"
    raise ValueError(problem)
