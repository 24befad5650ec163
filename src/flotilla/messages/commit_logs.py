# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The record of the log that an application's databases stream to its standby machine.

``fleetd/data/log_rule.py`` has the rule.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from ..common.layout import RUNTIME
from ..common.lazy_dataclass import dataclass

#: Has a folder for each application, with the settings by which its commits wait. No copy of a volume has them.
SETTINGS_FOLDER = "/var/lib/flotilla/standby"
#: Where the containers of an application with a standby have that folder. No mount of theirs can lie above it.
SETTINGS_MOUNT = "/.flotilla-standby"
#: Has a folder for each application, with its relays and the calls by which its stream can be resumed.
STREAMS_FOLDER = f"{RUNTIME}/commit-logs"
#: The names of the files with these calls.
SERVED, RECEIVED = "served.json", "received.json"

#: Reasons after which a new log is tried as soon as there is a standby that has passed its check.
BROKEN, NO_STANDBY = "its stream has broken", "its standby machine is not ready"


class LogPhase(StrEnum):
    """A log passes these in their order, may skip to ENDED, and never goes back."""

    STARTING = "starting"
    RECEIVING = "receiving"
    """The receivers run, so the log continues each snapshot that is made from now on."""
    SYNCHRONOUS = "synchronous"
    """The receivers have every acknowledged commit, and each further one waits for them."""
    ENDED = "ended"
    """Nothing is promised any more, but commits may still wait."""
    RELEASED = "released"


@dataclass(frozen=True)
class CommitLog:
    """An application's newest log. One that has never begun is RELEASED, and says why in ``reason``.

    :ivar number: grows with each log
    :ivar source: the id of the machine with the databases
    :ivar machine: the id of the machine with the receivers
    :ivar generations: of all volumes of the application, by name
    :ivar volumes: the names of those whose database streams
    :ivar partial: those of them with commits that do not wait, or with another database
    :ivar notes: the databases that keep the interval, a sentence each
    :ivar warnings: the same for what the user can mend, each with the fix
    :ivar reason: why it has ended, or could not begin
    """

    number: int = 0
    phase: LogPhase = LogPhase.RELEASED
    source: str = ""
    machine: str = ""
    generations: Mapping[str, int] = field(default_factory=dict)
    volumes: tuple[str, ...] = ()
    partial: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    reason: str = ""

    @property
    def is_open(self) -> bool:
        """Whether its receivers run, as far as the cluster knows."""
        return self.phase in (LogPhase.RECEIVING, LogPhase.SYNCHRONOUS)


@dataclass(frozen=True)
class Server:
    """A running database that can stream its log.

    :ivar folder: of its data, relative to the volume
    :ivar container: the engine's id of it
    :ivar user: ``UID:GID`` of its processes
    :ivar programs: the folder of its programs in the image
    :ivar socket: like ``config_file`` a path in the container
    :ivar image_volumes: the folders for which the engine would make volumes
    :ivar image: the engine's id of it; for another machine the leader puts in what its release has pinned
    """

    volume: str
    folder: str
    container: str
    unit: str
    user: str
    programs: str
    socket: str
    config_file: str
    image_volumes: tuple[str, ...] = ()
    image: str = ""


@dataclass(frozen=True)
class Survey:
    """What a machine has found in an application's volumes.

    :ivar notes: like ``warnings`` and ``partial`` as in :class:`CommitLog`
    :ivar awaited: the number of the log for which commits wait there; 0 if they do not
    :ivar silent: the volumes with a database that may be able to stream, and does not answer
    """

    servers: tuple[Server, ...] = ()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    awaited: int = 0
    silent: tuple[str, ...] = ()
    partial: tuple[str, ...] = ()
