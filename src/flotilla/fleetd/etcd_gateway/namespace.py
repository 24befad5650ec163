# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The keys and leases of one application. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ... import etcd as e
from ...common.network import APPLICATION_KEYS, derive_lease_tag
from .protobuf import Message

#: Messages in a request that name a key, by the fields that hold them.
_WITH_KEYS = ("compare", "request_range", "request_put", "request_delete_range")
_HOLDERS = ("success", "failure", "request_txn")


class RefusalError(Exception):
    """An answer with one of gRPC's status codes."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


def _listed(value: Any) -> list[Message]:
    return value if isinstance(value, list) else [value]


def parts(request: Message, name: str) -> Iterator[Message]:
    """Yield the messages under a name in a transaction, at any depth."""
    yield from _listed(request.get(name, []))
    for holder in _HOLDERS:
        for inner in _listed(request.get(holder, [])):
            yield from parts(inner, name)


class Namespace:
    """An application sees an etcd that has nothing but its own keys."""

    def __init__(self, application: str) -> None:
        self.prefix = f"{APPLICATION_KEYS}{application}/".encode()
        self.end = e.prefix_end(self.prefix.decode())
        self._tag = derive_lease_tag(application)

    def lease(self, number: int) -> int:
        """Return the id of a lease of its own. The upper half of an id says whose it is, so no record is needed."""
        return self._tag << 32 | number % 2**32

    def check_lease(self, lease: int) -> None:
        if lease != self.lease(lease):
            raise RefusalError(e.NOT_FOUND, "etcdserver: requested lease not found")

    def confine(self, message: Message) -> None:
        """Put the key or range of a message below the prefix. Raises :class:`RefusalError`."""
        if not (key := message.get("key", b"")) and not message.get("range_end"):
            raise RefusalError(e.INVALID, "etcdserver: key is not provided")
        message["key"] = self.prefix + key
        if end := message.get("range_end"):
            message["range_end"] = self.end if end == b"\0" else self.prefix + end  # a zero stands for no end

    def confine_transaction(self, request: Message) -> None:
        """Do that for all that a transaction names. Raises :class:`RefusalError`."""
        for name in _WITH_KEYS:
            for message in parts(request, name):
                self.confine(message)
        for put in parts(request, "request_put"):
            if put.get("lease"):
                self.check_lease(put["lease"])

    def strip(self, value: Any, name: str = "") -> Any:
        """Return a response without the prefix in its keys."""
        if isinstance(value, dict):
            return {key: self.strip(inner, key) for key, inner in value.items()}
        if isinstance(value, list):
            return [self.strip(inner, name) for inner in value]
        return value.removeprefix(self.prefix) if name in ("key", "keys") else value
