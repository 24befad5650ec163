# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How an application is taken over from docker compose on one of the machines."""

from __future__ import annotations

from ..common.lazy_dataclass import dataclass


@dataclass(frozen=True)
class Takeover:
    """What happens on the machine with this id and name before a release, which ends or undoes it.

    :ivar containers: names of those that docker compose has made
    :ivar running: those of them that run now
    :ivar copies: pairs of a volume or folder that they use, and the volume that takes its place
    :ivar is_final: whether a later release has built on it, so that a rollback of that one brings nothing back
    """

    machine: str
    host: str
    containers: tuple[str, ...]
    running: tuple[str, ...]
    copies: tuple[tuple[str, str], ...]
    is_final: bool = False

    def lines(self) -> list[str]:
        """Return what it does, for a person."""
        copies = (f"{source} is copied to the volume {name} on {self.host}" for source, name in self.copies)
        return [f"docker compose's containers on {self.host} are replaced: {', '.join(self.containers)}", *copies]

    def describe_return(self, obstacle: str) -> str:
        """Return what has become of the containers after a failure; ``obstacle`` is why they do not run, or ""."""
        outcome = f"stay stopped: {obstacle}" if obstacle else "run as before"
        return f"docker compose's containers on {self.host} {outcome}"
