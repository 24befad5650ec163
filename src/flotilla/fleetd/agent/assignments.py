# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What etcd assigns to this machine."""

from __future__ import annotations

import logging
from collections.abc import Callable

from ... import etcd as e
from ...common.unit.file import UnitFileError, check_requirements
from ...common.unit.name import UnitNameError
from ...store.keys import Keys
from ...store.model import Assignment, RecordError, decode_assignment
from .local import check_runnable

log = logging.getLogger(__name__)


class Assignments:
    """Follows them. ``on_change`` is called with a unit's name, ``on_listing`` when all were read anew."""

    def __init__(
        self,
        client: e.Etcd,
        keys: Keys,
        machine_id: str,
        on_change: Callable[[str], None],
        on_listing: Callable[[], None],
    ) -> None:
        self.etcd = client
        self.keys = keys
        self.machine_id = machine_id
        self.on_change = on_change
        self.on_listing = on_listing
        self.wanted: dict[str, Assignment] = {}
        self.unusable: dict[str, str] = {}
        """Units whose assignment cannot be read, and why: they stay as they are."""
        self.known = False
        """Whether they were read at least once; before that nothing is removed."""
        self.revisions: dict[str, int] = {}
        """The revision of each assignment as it was read."""
        self._at = 0
        """The revision up to which they are known."""

    async def run(self) -> None:
        """Follow the assignments in etcd for ever."""
        delay = 0.2
        while True:
            try:
                revision = await self.read()
                delay = 0.2
                async for batch in e.follow(self.etcd, self.keys.assign(self.machine_id), revision + 1):
                    for change in batch:
                        if change.revision > self._at:
                            self._take(change.key, change.kv)
                    if batch:
                        self._at = max(self._at, batch[-1].revision)
            except e.Compacted as exc:
                log.info("%s; reading the assignments again", exc)
            except e.EtcdError as exc:
                log.warning("cannot follow the assignments, everything stays as it is: %s", exc)
                delay = await e.backoff(delay)

    async def read(self) -> int:
        """Take the assignments as etcd holds them; their revision.

        What has come meanwhile, by the watch or another reading, may be newer, and must not be undone. What was known
        before may have a higher revision too, when an operator has accepted an older registry: it does not count.
        """
        while True:
            before = self._at
            listing = await self.etcd.prefix(self.keys.assign(self.machine_id))
            if self._at == before or self._at <= listing.revision:
                self.take_listing(listing)
                return listing.revision

    def take_listing(self, listing: e.RangeResult) -> None:
        for kv in listing.kvs:
            self._take(kv.key, kv)
        self.known = True
        self._at = listing.revision
        for name in {*self.wanted, *self.unusable} - {self.keys.split(kv.key)[2] for kv in listing.kvs}:
            self._forget(name)
        self.on_listing()

    def _forget(self, name: str) -> None:
        for known in (self.wanted, self.revisions, self.unusable):
            known.pop(name, None)

    def _take(self, key: str, kv: e.KV | None) -> None:
        name = self.keys.split(key)[2]
        if kv is None:
            self._forget(name)
        else:
            self.revisions[name] = kv.mod
            self.unusable.pop(name, None)
            try:
                # What etcd holds is checked again: a name is a path, and a template wedges systemd's lists.
                assignment = decode_assignment(key, name, kv.value)
                check_runnable(name)
                check_requirements(assignment.options)
                self.wanted[name] = assignment
            except (RecordError, UnitNameError, UnitFileError) as exc:
                log.error("assignment %s is not usable, the unit stays as it is: %s", name, exc)
                self.unusable[name] = f"the assignment in etcd is not usable, the unit stays as it is: {exc}"
        self.on_change(name)
