# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The list of keys, grants and limits, which is one value in etcd."""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import logging
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from ... import etcd as e
from ...messages.access import AccessList, Key
from ...messages.access_keys import name_key
from ...runtime.tasks import wait_at_most
from ...store.keys import Keys
from ...store.model import RecordError, decode_record, encode_record

log = logging.getLogger(__name__)

#: Seconds after which the keys of open requests are checked again: a key may expire, and a watch may be cut off.
RECHECK_SECONDS = 2.0
#: Seconds for which their requests go on while etcd does not answer, as during an election.
UNCONFIRMED_SECONDS = 8.0


class InvalidKeyError(Exception):
    """A client's key is not valid; the text says why and what to do."""


def digest_key(text: str) -> str:
    """Return the SHA-256 of a key's text in hexadecimal digits. It has too many random bits to need a slow hash."""
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()


def find_valid_key(access: AccessList, text: str, now: float) -> Key:
    """Return the key with this text at a time since the epoch. Raises InvalidKeyError. Pure."""
    name, hint = name_key(text)[:64], "ask an administrator for a new one ('flotilla access add')"
    key = access.find_key(name)
    if key is None or not hmac.compare_digest(key.digest, digest_key(text)):
        raise InvalidKeyError(f"the access key {name!r} was removed or replaced, or is of another cluster: {hint}")
    if key.expires <= now:
        end = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(key.expires))
        raise InvalidKeyError(f"the access key {name!r} has expired on {end}: {hint}")
    return key


class AccessStore:
    """Its calls may raise EtcdError and RecordError."""

    def __init__(self, client: e.Etcd, keys: Keys) -> None:
        self._etcd, self._key = client, keys.access
        self._known = AccessList()
        self._open: dict[Callable[[], None], Key] = {}
        self._guard: asyncio.Task[None] | None = None

    async def read_with_revision(self) -> tuple[AccessList, int]:
        """Return the list, and the revision of etcd at which it was read."""
        listing = await self._etcd.range(self._key)
        if not listing.kvs:
            return AccessList(), listing.revision
        if (kv := listing.kvs[0]).mod != self._known.revision:
            self._known = replace(decode_record(AccessList, kv.key, kv.value), revision=kv.mod)
        return self._known, listing.revision

    async def read(self) -> AccessList:
        """Return the list as a quorum of etcd has it now."""
        return (await self.read_with_revision())[0]

    async def write(self, access: AccessList) -> bool:
        """Store a list unless the stored one has another revision; returns whether it is stored."""
        put = e.op_put(self._key, encode_record(replace(access, revision=0)))
        return (await self._etcd.txn([e.if_mod(self._key, access.revision)], [put])).succeeded

    @contextmanager
    def guard(self, key: Key, abort: Callable[[], None]) -> Iterator[None]:
        """Call a function if a key is removed, changed or expires while the block runs, or cannot be confirmed."""
        self._open[abort] = key
        if self._guard is None or self._guard.done():
            self._guard = asyncio.create_task(self._keep_guard(), name="fleet-api-keys")
        try:
            yield
        finally:
            del self._open[abort]

    def _abort_invalid(self, access: AccessList, requests: Mapping[Callable[[], None], Key]) -> None:
        for abort, key in requests.items():
            now = access.find_key(key.name)
            if now is None or replace(now, expires=key.expires) != key or now.expires <= time.time():
                log.info("ending a request of the key %s, which is not valid or cannot be confirmed", key.name)
                abort()

    async def _keep_guard(self) -> None:
        confirmed = time.monotonic()
        await asyncio.sleep(RECHECK_SECONDS / 4)  # most requests have ended by then
        while self._open:
            try:
                async with asyncio.timeout(RECHECK_SECONDS):
                    before = dict(self._open)  # a request that begins meanwhile may have a newer key
                    access, revision = await self.read_with_revision()
                confirmed = time.monotonic()
                self._abort_invalid(access, before)
                await wait_at_most(RECHECK_SECONDS, e.await_change(self._etcd, self._key, revision))
            except (e.EtcdError, RecordError, TimeoutError):
                if time.monotonic() > confirmed + UNCONFIRMED_SECONDS:
                    self._abort_invalid(AccessList(), dict(self._open))
                await asyncio.sleep(RECHECK_SECONDS / 4)
