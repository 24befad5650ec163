# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state that the clients of one etcd share in a process."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Any

import aiohttp


@dataclass
class Cluster:
    """What clients of one cluster share, whichever user they are: connections, and what was seen of the cluster."""

    id: int = 0
    """0 until the first answer, or set beforehand to the cluster that must answer."""
    revision: int = 0
    """The highest revision seen; an answer below it is an error."""
    refusal: str = ""
    """Why nothing may be asked at all but to renew leases, or "". Only an operator takes it back."""
    generation: int = 0
    """How often an operator has accepted a registry; revisions and tokens of an earlier one mean nothing."""
    requests: int = 0
    """Requests sent, for the metrics."""
    session: aiohttp.ClientSession | None = None
    most_connections: int = 64
    """0 for any number. Each watch has one of its own."""
    most_answer_bytes: int = 0
    """What is read of the answer to a call before :class:`TooLarge` is raised; 0 for any size."""
    watches: dict[aiohttp.ClientResponse, int] = field(default_factory=dict)
    """The open ones, with the numbers of their endpoints."""
    closed: bool = False
    first: int = 0
    """The endpoint that answered last."""
    returning: asyncio.Task[None] | None = None
    """What goes back to the nearest endpoint when that answers again."""
    doubt: str = ""
    """Why, and since when, etcd seems to be another one; a second look decides."""
    doubted: float = 0.0
    unsure: bool = True
    """Contact was lost, or never made: nothing is written before something was read."""
    listings: dict[object, Any] = field(default_factory=dict)
    """What :func:`~.listings.read_decoded` has read last."""

    def move_watches(self, index: int) -> None:
        """Have the watches at other endpoints go on at this one, which has just answered.

        A member that hangs keeps its connections open, so only calls show that its watches get nothing.
        """
        for response in [one for one, own in self.watches.items() if own != index]:
            del self.watches[response]
            response.close()
