# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells of access keys before they expire: their users by a warning, and administrators by a notice."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from ... import etcd as e
from ...messages.access import AccessList, Key
from ...messages.times import time_text
from ...store.keys import Keys
from ...store.model import RecordError, decode_record, encode_record
from ..leader.notices import Notice
from .store import AccessStore

log = logging.getLogger(__name__)

#: How long before a key's end people are told, as for a certificate.
WARNING_SECONDS = 21 * 86400


@dataclass(frozen=True)
class FirstUses:
    """When each key was first used, in seconds since the epoch, by its digest."""

    times: Mapping[str, int] = field(default_factory=dict)


def _describe_end(key: Key, now: float) -> str:
    return f"the access key {key.name} {'expires' if now < key.expires else 'has expired'} on {time_text(key.expires)}"


def find_warning(key: Key, now: float) -> str:
    """Return what a key's user is told with each answer, or "". Pure."""
    if now < key.expires - WARNING_SECONDS:
        return ""
    return f"{_describe_end(key, now)}: ask an administrator for a new one ('flotilla access add')"


def find_notices(access: AccessList, uses: FirstUses, now: float) -> Iterator[Notice]:
    """Yield a notice for each key in its last weeks that was in use before them. A brief key is meant to end. Pure."""
    for key in access.keys:
        if key.digest in uses.times and uses.times[key.digest] < key.expires - WARNING_SECONDS <= now:
            fix = f"give its user a new one ('flotilla access add'), and run 'flotilla access rm {key.name}'"
            yield Notice("access", key.name, f"{_describe_end(key, now)}: {fix}")


class KeyUses:
    """The first uses of keys: one value in etcd, apart from the access list, whose revision guards people's changes."""

    def __init__(self, client: e.Etcd, keys: Keys) -> None:
        self._etcd, self._key, self._access = client, f"{keys.audit}first-uses", AccessStore(client, keys)
        self._known = FirstUses()

    async def _read(self) -> int:
        """Read the record, and return its revision. Raises EtcdError."""
        kv, self._known = await self._etcd.get(self._key), FirstUses()
        if kv is None:
            return 0
        with suppress(RecordError):  # the next use replaces it
            self._known = decode_record(FirstUses, kv.key, kv.value)
        return kv.mod

    async def note(self, key: Key) -> None:
        """Record that a key is in use, and forget removed ones. What fails is left to the key's next request."""
        if key.digest in self._known.times:
            return
        try:
            revision = await self._read()
            if key.digest not in self._known.times:
                digests = {other.digest for other in (await self._access.read()).keys}
                times = {digest: first for digest, first in self._known.times.items() if digest in digests}
                record = encode_record(FirstUses({**times, key.digest: int(time.time())}))
                await self._etcd.txn([e.if_mod(self._key, revision)], [e.op_put(self._key, record)])
        except (e.EtcdError, RecordError) as error:
            log.debug("cannot record the use of the key %s: %s", key.name, error)

    async def list_notices(self) -> list[Notice]:
        """Return the notices of now; none while the records cannot be read, so that all other notices still come."""
        try:
            access = await self._access.read()
            if any(find_warning(key, time.time()) for key in access.keys):
                await self._read()
        except (e.EtcdError, RecordError) as error:
            log.debug("cannot tell which keys expire: %s", error)
            return []
        return list(find_notices(access, self._known, time.time()))
