# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What fleet's HTTP API tells of units and machines.

Without imports that take long: ``fleetctl`` is a new process for each command.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from .option import UnitOption

if TYPE_CHECKING:
    from .file import Requirements


HAS_RUN = "has run to completion"
"""The reason that fleet gives for a unit which it does not start again."""
FAILED_EARLIER = "failed-earlier"
"""The substate of a replica that its machine does not start, as it had failed before with ``restart: "no"``."""
KEPT = "stays on machine "
"""Beginning of the reason for a replica that should leave its machine, and has data there that have not moved."""
MOVING = "waits until its volumes have moved"
"""Beginning of the reason for a unit that is stopped for the last copy of its volumes."""


def lacks_place(machine: str, reason: str) -> bool:
    """Return :attr:`Unit.has_no_place` for the machine and the reason that the engine has given a unit."""
    waits = reason.startswith(("waits ", "update waits ", "leaves ", "moves ", HAS_RUN))
    return reason.startswith(("sticks ", KEPT)) or (bool(reason) and not machine and not waits)


CANNOT = "cannot "
"""How the reason begins that fleet gives for content which it will not bring to a machine."""
BUILT = "built-image."
"""Beginning of keys of metadata which say that a machine has an image that no registry has."""
NO_IMAGE = "lacks the image that was built for it"
"""What fleet says of a machine without such a key."""
UNLIMITED_LINES = 100_000_000
"""For LogRateLimitBurst=, so that journald drops none of a container's output."""
UNHEALTHY = "/run/flotilla/unhealthy-"
"""Before the name of a unit, a file that ``fleetctl announce`` keeps while the unit's container is unhealthy."""
FILES = "/run/fleet/files"
"""Where units find passwords and other files that fleet keeps for them."""
FILE_MAX = 500_000
"""Bytes that one of these may have; etcd takes no more than 1.5 MB at a time."""
REMOTE_TYPES = ("nfs", "nfs4", "cifs")
"""Types of file systems whose volumes all machines have."""
SYSTEM_FOLDERS = (
    # people keep applications and their data in these
    r"(?!/usr/(local|src)/(?!(bin|etc|include|lib|lib64|sbin|share)(/|$)).|/var/lib/docker/volumes/.)"
    r"(/|/(bin|boot|dev|etc|lib|lib64|proc|run|sbin|sys|tmp|usr|var/run|var/log|var/lib/docker)(/.*)?)"
)
"""Pattern of paths where a machine has files of its own; elsewhere a service keeps data."""
EMPTIED_AT_BOOT = r"/(tmp|run|var/run|var/lock|dev/shm)(/.*)?"
"""Pattern of paths whose content no program expects to last."""


class Unit(NamedTuple):
    """A unit of the cluster. ``reason`` says why it has no machine, or what it waits for on the one it has.

    ``moved`` says why it is not on the one before.
    """

    name: str
    options: tuple[UnitOption, ...]
    desired_state: str
    current_state: str = ""
    machine_id: str = ""
    reason: str = ""
    moved: str = ""

    @property
    def has_no_place(self) -> bool:
        """Whether no machine can take it: it neither waits until one may, nor is on its way to another, nor has run.

        One that sticks to a machine that is away or drained, or is kept there, has that machine all the same.
        """
        return lacks_place(self.machine_id, self.reason)

    @property
    def hash(self) -> str:
        """What the API names this content by: a SHA-1 in hexadecimal digits."""
        from .file import unit_hash

        return unit_hash(self.options)

    @property
    def needs(self) -> Requirements:
        """What its section [X-Fleet] asks for."""
        from .file import requirements

        return requirements(self.name, self.options)


class UnitState(NamedTuple):
    """What the systemd of one machine says of a unit; ``hash`` is that of the content it runs.

    ``error`` is what keeps the machine from doing what is wanted of the unit. ``digest`` is that of a Quadlet with
    its parts. ``unstarted``: the machine has yet to launch the unit, so an inactive one has not run to its end.
    ``updating``: the machine is replacing that content by a reload, so it may have stopped running.
    """

    name: str
    machine_id: str
    hash: str
    load: str
    active: str
    sub: str
    error: str = ""
    digest: str = ""
    unstarted: bool = False
    updating: bool = False


class Machine(NamedTuple):
    """A machine that is present. ``draining``: units are being moved off it, or were; ``warnings``: what will fail.

    ``name`` is that of the host, "" from upstream's fleetd. ``faults`` has the kind and the words of each.
    """

    id: str
    primary_ip: str
    metadata: Mapping[str, str]
    draining: bool = False
    warnings: tuple[str, ...] = ()
    name: str = ""
    faults: tuple[tuple[str, str], ...] = ()

    def is_called(self, text: str) -> bool:
        """Whether this is its name, with or without the domain, its address, or how its id begins."""
        return self.id.startswith(text) or text in (self.name, self.name.partition(".")[0], self.primary_ip)

    def describe(self) -> dict[str, object]:
        """Return it as modules do."""
        plain = {"metadata": dict(self.metadata), "warnings": list(self.warnings), "faults": dict(self.faults)}
        return {**self._asdict(), **plain}


def choose_machine(machines: Sequence[Machine], wanted: str, error: type[Exception]) -> Machine:
    """Return the machine that is called so, by its name, its address or how its id begins.

    :param error: is raised when none is, or more than one
    """
    matches = [machine for machine in machines if machine.is_called(wanted)]
    if len(matches) == 1:
        return matches[0]
    known = ", ".join(f"{machine.id[:8]} {machine.name}".strip() for machine in matches or machines) or "none"
    if matches:
        raise error(f"machine {wanted!r} may be several ({known}); give the id, or more of it")
    raise error(f"machine {wanted!r} is not one of the fleet's ({known}); check that it is up and its fleetd runs")


def with_names(text: str, machines: Iterable[Machine]) -> str:
    """Return a text of fleetd in which machines are called as people know them."""
    for machine in machines:
        text = text.replace(machine.id, machine.name or machine.id[:8])
    return text
