# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What can be wrong with a machine that is alive. ``docs/self-healing.md`` says what follows from each."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field

from ..lazy_dataclass import dataclass

ENGINE, DISK, NETWORK, MEMORY, SYSTEMD = KINDS = "engine", "disk", "network", "memory", "systemd"
#: Seconds after which a supervisor repeats its :class:`Health`.
HEALTH_HEARTBEAT = 10.0


@dataclass(frozen=True)
class Health:
    """What a machine's supervisor tells its fleetd.

    :ivar faults: by kind, the words that follow the machine's name, with a hint behind a colon
    :ivar recovering: those kinds that are not seen now, and have not been gone for long enough
    :ivar unhealthy: units whose containers have been up, and fail their health checks now
    :ivar paused: units whose containers somebody has paused; they get no requests, and are not restarted
    :ivar written: unrecorded volumes with a project's files that containers have written to, with their applications
    :ivar floating: the floating addresses that it has
    :ivar warnings: which services have harmed the machine, and how
    :ivar culprits: the units that were killed for that, and would do the same to the next machine
    :ivar engine_root: the folder of the engine's data, once that is known
    """

    faults: Mapping[str, str] = field(default_factory=dict)
    recovering: tuple[str, ...] = ()
    unhealthy: tuple[str, ...] = ()
    paused: tuple[str, ...] = ()
    written: Mapping[str, str] = field(default_factory=dict)
    floating: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    culprits: tuple[str, ...] = ()
    engine_root: str = ""


def cause(text: str) -> str:
    """Return the words of a fault without its hint."""
    return text.partition(": ")[0]
