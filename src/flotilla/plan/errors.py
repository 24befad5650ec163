# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Why the planner refuses a request."""

from __future__ import annotations

from ..common.lazy_dataclass import dataclass


class PlanError(Exception):
    """No release can be planned; each argument is a sentence that says why."""


class DeniedError(Exception):
    """A deployer asks for more than an application is granted; the text says what, and who may grant it."""


@dataclass(frozen=True)
class Conflict:
    """Something that a release wants and another application owns, and where the description asks for it.

    :ivar text: a sentence with the owner and the fix
    :ivar key: "ports" or "volumes" of the service; "" for its name
    :ivar proxy: the name of the proxy that wants it for the service, or ""
    """

    text: str
    service: str
    key: str = ""
    proxy: str = ""
