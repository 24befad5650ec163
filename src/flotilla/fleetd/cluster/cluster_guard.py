# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Guards a machine against another or an older registry than the one it followed, across restarts of fleetd.

etcd that was wiped, restored from an older snapshot or replaced, and a changed key prefix, look like a registry in
which most units are missing. A machine that knew more before must not take that for the owner's wish: it freezes, which
is to say that everything runs on and nothing is started or stopped, until an operator accepts the registry as it is.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass
from typing import Any

from ... import etcd as e
from ...runtime.state_files import StateFiles

log = logging.getLogger(__name__)

LOOK = 1.0  # seconds between two looks for the operator's word, and between two records


@dataclass(frozen=True)
class Known:
    """What is remembered of the registry; 0 and "": nothing."""

    cluster_id: int = 0
    revision: int = 0
    prefix: str = ""


def known_of(record: Mapping[str, Any]) -> Known:
    """The remembered registry; one that cannot be read is none."""
    cluster, revision, prefix = record.get("cluster_id"), record.get("revision"), record.get("prefix")
    if isinstance(cluster, int) and isinstance(revision, int) and isinstance(prefix, str):
        return Known(cluster, revision, prefix)
    return Known()


def refusal(known: Known, prefix: str) -> str:
    """Why the registry below ``prefix`` may not be followed, or ""; the rest is for the client to see in answers."""
    if known.prefix in ("", prefix):
        return ""
    return f"etcd_key_prefix is {prefix} and this machine's units come from {known.prefix}; {e.FROZEN}"


class ClusterGuard:
    """Keeps an etcd client to the registry that was followed before."""

    def __init__(
        self, client: e.Etcd, state_files: StateFiles, prefix: str, accepted: Callable[[], None] = lambda: None
    ) -> None:
        self.etcd = client
        self.state_files = state_files
        self.prefix = prefix
        self.accepted = accepted
        self.known = known_of(state_files.read("registry"))
        client.cluster.id = self.known.cluster_id
        client.cluster.revision = self.known.revision
        client.cluster.refusal = refusal(self.known, prefix)
        if client.cluster.refusal:
            log.error("%s", client.cluster.refusal)

    async def run(self) -> None:
        """Remember how far the registry has come, and take the operator's word, for ever."""
        while True:
            if self.state_files.read("accept"):
                self._accept()
            self.save()
            await asyncio.sleep(LOOK if self.known.cluster_id else 0.1)

    def save(self) -> None:
        """Write down what is known now."""
        cluster = self.etcd.cluster
        now = Known(cluster.id, cluster.revision, self.prefix)
        if now.cluster_id and now != self.known and not cluster.refusal:
            self.known = now
            self.state_files.keep("registry", asdict(now))

    def _accept(self) -> None:
        log.warning(
            "the registry is accepted as it is now; before, it was cluster %x at revision %d with prefix %s",
            self.known.cluster_id,
            self.known.revision,
            self.known.prefix,
        )
        self.state_files.remove("accept")
        self.state_files.remove("registry")
        self.known = Known()
        self.accepted()
        self.etcd.accept()


def accept(state_files: StateFiles) -> None:
    """Leave the operator's word for the running fleetd, or the next one."""
    state_files.write("accept", {"accept": True})
