# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The record by which a machine says on whose promise its units may run on.

``fleetd/cluster/promise_rule.py`` has the rule.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Promiser:
    """The machine that is asked not to take over an application: the one with its standby copy."""

    application: str
    machine: str


@dataclass(frozen=True)
class Promisers:
    """What a machine has stored under ``promisers/``. It has no lease, as it counts when the machine is gone.

    :ivar certificate: by which the promisers know the machine without etcd, as in its presence record
    """

    by_unit: Mapping[str, Promiser] = field(default_factory=dict)
    certificate: str = ""
