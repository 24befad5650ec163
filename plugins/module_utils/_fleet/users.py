# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What fleet's users and roles of etcd are called."""

from __future__ import annotations

from .._common.unit.name import is_machine_id

_MACHINE = "fleet-machine-"


def machine_role(machine: str) -> str:
    """Name of the role, and of the user, of a machine."""
    return f"{_MACHINE}{machine}"


def machine_of(name: str) -> str | None:
    """The id of the machine whose role or user it is, None for any other."""
    machine = name[len(_MACHINE) :]
    return machine if name.startswith(_MACHINE) and is_machine_id(machine) else None
