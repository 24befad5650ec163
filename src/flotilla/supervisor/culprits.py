# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The services that have harmed this machine: what people are told of them, and which of them may not start."""

from __future__ import annotations

import asyncio
import json
import logging
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from ..common import codec
from ..common.atomic_file import write_atomic
from . import host
from .inspection import DIGEST_LABEL, SERVICE_LABEL, Inspection

log = logging.getLogger(__name__)

#: Seconds for which a service is named after it has last done harm, and for which it is at least kept from starting.
NAMED_SECONDS, BARRED_SECONDS = 3600.0, 60.0
_LOOK_SECONDS = 5.0


class Sanction(Enum):
    """Each includes those before it."""

    NAMED = auto()
    KILLED = auto()
    BARRED = auto()


@dataclass(frozen=True)
class Incident:
    """What one service has done to one resource.

    :ivar at: when it last did, by the monotonic clock
    :ivar barred: the digests of the containers that may not start; a changed service has others
    :ivar was_killed: whether it was, and would have to be on the next machine too
    """

    resource: str
    text: str
    at: float
    units: tuple[str, ...] = ()
    barred: tuple[str, ...] = ()
    was_killed: bool = False


@dataclass(frozen=True)
class _Record:
    incidents: Mapping[str, Incident] = field(default_factory=dict)


class Culprits:
    """The incidents of this machine. They outlive the supervisor, and end with a reboot."""

    def __init__(self) -> None:
        self._path = host.STATE / "culprits.json"
        self._incidents: dict[str, Incident] = {}
        self._changed: Callable[[], None] = lambda: None
        with suppress(OSError, ValueError):  # there was none since the boot
            self._incidents = dict(codec.decode(_Record, json.loads(self._path.read_bytes())).incidents)

    @property
    def warnings(self) -> tuple[str, ...]:
        return tuple(sorted(incident.text for incident in self._incidents.values()))

    @property
    def units(self) -> tuple[str, ...]:
        """Those that were killed."""
        killed = (incident for incident in self._incidents.values() if incident.was_killed)
        return tuple(sorted({unit for incident in killed for unit in incident.units}))

    def _set(self, incidents: dict[str, Incident]) -> None:
        if incidents != self._incidents:
            self._incidents = incidents
            with suppress(OSError):  # a full /run must not end the guard
                write_atomic(self._path, json.dumps(codec.encode(_Record(incidents))), 0o600)
            self._changed()

    def blame(self, containers: Sequence[Inspection], resource: str, deed: str, sanction: Sanction) -> None:
        """Name the services of containers; ``deed`` follows each name. The caller kills them."""
        for container in containers:
            service = container.labels.get(SERVICE_LABEL) or container.name
            key, text = f"{resource} {service}", f"the service {service} {deed}"
            if not (known := self._incidents.get(key)):
                log.warning("%s", text)
            units, barred = ({*known.units}, {*known.barred}) if known else (set(), set())
            if container.unit:
                units.add(container.unit)
                if sanction is Sanction.BARRED:
                    barred.add(container.labels[DIGEST_LABEL])
            was_killed = sanction is not Sanction.NAMED
            incident = Incident(
                resource, text, time.monotonic(), tuple(sorted(units)), tuple(sorted(barred)), was_killed
            )
            self._set({**self._incidents, key: incident})

    def _list_barring(self) -> Iterable[Incident]:
        return (incident for incident in self._incidents.values() if incident.barred)

    def find_refusal(self, container: Inspection) -> str:
        """Return why a container may not start, or ""."""
        digest = container.labels.get(DIGEST_LABEL)
        return next((incident.text for incident in self._list_barring() if digest in incident.barred), "")

    def pardon(self, resource: str) -> bool:
        """Let those start again that have been barred long enough for a resource; return whether there were any."""
        now = time.monotonic()
        over = {
            key: replace(incident, at=now, barred=())
            for key, incident in self._incidents.items()
            if incident.barred and incident.resource == resource and now > incident.at + BARRED_SECONDS
        }
        self._set(self._incidents | over)
        return bool(over)

    def forget_past(self) -> None:
        """Forget the incidents that are over, and those whose units have left this machine."""

        def is_current(incident: Incident) -> bool:
            is_here = not incident.units or any((host.STATE / "replicas" / unit).exists() for unit in incident.units)
            return is_here and (bool(incident.barred) or time.monotonic() < incident.at + NAMED_SECONDS)

        self._set({key: incident for key, incident in self._incidents.items() if is_current(incident)})

    async def run(self, changed: Callable[[], None]) -> None:
        """Call ``changed`` after each change, for ever."""
        self._changed = changed
        while True:
            self.forget_past()
            await asyncio.sleep(_LOOK_SECONDS)
