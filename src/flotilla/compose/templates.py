# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Swarm's templates in a service's host name, variables and volume names, by which its replicas differ."""

from __future__ import annotations

import re

TEMPLATE = re.compile(r"\{\{\s*\.((?:Node|Service|Task)\.[\w.]+)\s*\}\}")
#: The specifier that the supervisor fills in for each template that differs between replicas.
SPECIFIERS = {"Node.Hostname": "%H", "Node.ID": "%m", "Task.Slot": "%i"}
#: The records of volumes have to be the same on all machines.
IN_VOLUMES = ("Service.Name", "Task.Slot")
SUPPORTED = tuple(sorted({*SPECIFIERS, *IN_VOLUMES}))


def fill_templates(text: str, service: str) -> str:
    """Return a text of the service with this name, with that name or a specifier for each supported template."""
    return TEMPLATE.sub(lambda match: {**SPECIFIERS, "Service.Name": service}.get(match[1], match[0]), text)
