# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The calls of etcd's API that applications may make, within their limits."""

from __future__ import annotations

import asyncio
import itertools
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import NamedTuple

from ... import etcd as e
from ...common.network import ETCD_ENDPOINT
from ...runtime.rate_limit import RateLimit
from .budget import Budget, weigh
from .checks import check_request
from .namespace import Namespace, RefusalError, parts
from .protobuf import MOST_BYTES, Message, from_json, to_json

UNIMPLEMENTED, UNAVAILABLE = 12, 14
#: Bytes of an application's keys and values.
QUOTA = 8 << 20
#: Bytes that it may write on one machine at once, and then a second. etcd keeps old values for an hour.
BURST, RATE = 4 << 20, 16 << 10
#: What a key and a lease count for, beside their content.
KEY_BYTES, LEASE_BYTES = 256, 1024
#: Watches of an application on one machine; each is a connection to etcd.
MOST_WATCHES = 200
#: Bytes of JSON that are read of one answer of etcd. All keys of an application fit.
ANSWER_BYTES = 2 * QUOTA
#: These bound the memory that answers take: calls at a time, and a transaction's operations and ranges at any depth.
MOST_CALLS, MOST_OPERATIONS, MOST_RANGES = 4, 128, 8
#: A lease counts once more for each LEASE_SECONDS of its life, which bounds their number.
LEASE_SECONDS = 600

Send = Callable[[Message], Awaitable[None]]


class Method(NamedTuple):
    """``grpc`` follows /etcdserverpb., and ``path`` is that of JSON."""

    grpc: str
    path: str
    request: str
    response: str
    streams: bool = False


WATCH = Method("Watch/Watch", "/v3/watch", "WatchRequest", "WatchResponse", True)
TXN = Method("KV/Txn", "/v3/kv/txn", "TxnRequest", "TxnResponse")
RANGE = Method("KV/Range", "/v3/kv/range", "RangeRequest", "RangeResponse")
PUT = Method("KV/Put", "/v3/kv/put", "PutRequest", "PutResponse")
DELETE = Method("KV/DeleteRange", "/v3/kv/deleterange", "DeleteRangeRequest", "DeleteRangeResponse")
GRANT = Method("Lease/LeaseGrant", "/v3/lease/grant", "LeaseGrantRequest", "LeaseResponse")
MEMBERS = Method("Cluster/MemberList", "/v3/cluster/member/list", "Empty", "MemberListResponse")
STATUS = Method("Maintenance/Status", "/v3/maintenance/status", "Empty", "StatusResponse")
ALARMS = Method("Maintenance/Alarm", "/v3/maintenance/alarm", "Empty", "HeaderResponse")
_OF_LEASES = (
    Method("Lease/LeaseRevoke", "/v3/lease/revoke", "LeaseRequest", "HeaderResponse"),
    Method("Lease/LeaseKeepAlive", "/v3/lease/keepalive", "LeaseRequest", "LeaseResponse", True),
    Method("Lease/LeaseTimeToLive", "/v3/lease/timetolive", "LeaseRequest", "LeaseTimeToLiveResponse"),
)
METHODS = (WATCH, TXN, RANGE, PUT, DELETE, GRANT, MEMBERS, STATUS, ALARMS, *_OF_LEASES)
NOT_OFFERED = "applications have keys, transactions, leases and watches, and no other calls of etcd"


def _refusal(error: e.EtcdError) -> RefusalError:
    """Clients know etcd's errors by their text, which must not have the member's address before it."""
    if isinstance(error, e.TooLarge):
        return RefusalError(e.EXHAUSTED, f"the answer has more than {ANSWER_BYTES >> 20} MiB: ask for less at a time")
    if isinstance(error, e.Unreachable) or error.code <= 0 or " says: " not in str(error):
        return RefusalError(UNAVAILABLE, "etcdserver: no leader")
    return RefusalError(error.code, str(error).partition(" says: ")[2])


def _check_size(transaction: Message) -> None:
    reads = [*parts(transaction, "request_range"), *parts(transaction, "request_delete_range")]
    others = [*parts(transaction, "request_put"), *parts(transaction, "compare"), *parts(transaction, "request_txn")]
    ranges = sum(bool(one.get("range_end")) for one in (*reads, *others))
    if len(reads) + len(others) > MOST_OPERATIONS or ranges > MOST_RANGES:
        raise RefusalError(e.INVALID, "etcdserver: too many operations in txn request")


async def _check_each(kind: str, requests: AsyncIterator[Message], budget: Budget) -> AsyncIterator[Message]:
    async for request in requests:
        await budget.spend(weigh(request))
        check_request(kind, request)
        yield request


class Tenant:
    """One application on this machine. ``client`` returns the machine's own client, or raises EtcdError."""

    def __init__(self, application: str, client: Callable[[], e.Etcd]) -> None:
        self._space, self._client = Namespace(application), client
        self._limit = RateLimit(BURST, RATE)
        self._size, self._written, self._measured = 0, 0, -float("inf")
        self._watches, self._calls = 0, asyncio.Semaphore(MOST_CALLS)
        self.refused_at = -float("inf")
        """When a write was last refused for its rate or its size, by the monotonic clock."""

    async def serve(self, method: Method, requests: AsyncIterator[Message], send: Send, budget: Budget) -> None:
        """Answer the requests of one call of the container with this budget. Raises RefusalError."""

        async def send_within_budget(response: Message) -> None:
            with budget.hold(size := weigh(response)):
                await send(response)
                await budget.spend(size)

        try:
            checked = _check_each(method.request, requests, budget)
            if method is WATCH:
                await self._watch_all(checked, send_within_budget, budget)
            else:
                async for request in checked:
                    await send_within_budget(self._space.strip(await self._answer(method, request)))
        except e.EtcdError as error:
            raise _refusal(error) from None

    async def _call(self, method: Method, request: Message) -> Message:
        async with self._calls:
            answer = await self._client().call(method.path, to_json(method.request, request))
        return from_json(method.response, answer.get("result", answer))

    async def _answer(self, method: Method, request: Message) -> Message:
        if method in _OF_LEASES:
            self._space.check_lease(request.get("ID", 0))
            request = request if "keys" in request and "timetolive" in method.path else {"ID": request["ID"]}
        elif method is GRANT:
            self._charge(LEASE_BYTES * (1 + request.get("TTL", 0) // LEASE_SECONDS))
            request["ID"] = self._space.lease(secrets.randbits(32))
        elif method in (MEMBERS, ALARMS):
            header = (await self._call(RANGE, {"key": self._space.prefix}))["header"]
            return {"header": header, "members": [{"ID": 1, "name": "gateway", "clientURLs": [ETCD_ENDPOINT]}]}
        elif method is not STATUS:
            name = {RANGE: "request_range", PUT: "request_put", DELETE: "request_delete_range"}.get(method)
            await self._admit({name: request} if name else request, is_read=method is RANGE)
        return await self._call(method, request)

    def _charge(self, size: int) -> None:
        if self._limit.wait(now := time.monotonic()):
            self.refused_at = now
            raise RefusalError(e.EXHAUSTED, "etcdserver: too many requests")
        self._limit.take(size, now)

    async def _admit(self, transaction: Message, is_read: bool) -> None:
        _check_size(transaction)
        self._space.confine_transaction(transaction)
        puts = list(parts(transaction, "request_put"))
        size = sum(KEY_BYTES + len(one["key"]) + len(one.get("value", b"")) for one in puts)
        if not is_read:
            # with ignore_value, etcd stores the value that the key has once more
            self._charge((size or KEY_BYTES) + MOST_BYTES * sum(bool(one.get("ignore_value")) for one in puts))
        if not size:
            return
        # other machines write too, and keys are replaced and removed
        is_near = self._size + self._written + size > QUOTA
        if self._written > QUOTA // 16 or time.monotonic() > self._measured + (1 if is_near else 600):
            self._written, self._measured = 0, time.monotonic()
            kvs = (await self._call(RANGE, {"key": self._space.prefix, "range_end": self._space.end})).get("kvs", ())
            self._size = sum(KEY_BYTES + len(one["key"]) + len(one.get("value", b"")) for one in kvs)
        if self._size + self._written + size > QUOTA:
            self.refused_at = time.monotonic()
            raise RefusalError(e.EXHAUSTED, f"an application has {QUOTA >> 20} MiB in etcd: delete some keys")
        self._written += size

    def _translate_event(self, number: int, answer: e.Json) -> Message:
        """Return an answer of etcd as one of the client's watch with this number, and empty the original."""
        response: Message = self._space.strip(from_json(WATCH.response, answer))
        answer.pop("events", None)  # a silent watch would keep them
        return {**response, "watch_id": number} if number else response

    async def _watch(self, number: int, request: Message, send: Send, budget: Budget, created: asyncio.Event) -> None:
        self._watches += 1
        try:
            body = to_json(WATCH.request, {"create_request": request})
            # one large value would else be in memory once for each watch
            with budget.meter() as meter:
                async with aclosing(self._client().watch_answers(body, meter)) as answers:
                    async for answer in answers:
                        meter(0)
                        await send(self._translate_event(number, answer))
                        created.set()
        finally:
            self._watches -= 1
            created.set()

    async def _watch_all(self, requests: AsyncIterator[Message], send: Send, budget: Budget) -> None:
        """Watches go on when the client has no more requests. When one breaks all do, and the client resumes them."""
        watches, numbers = dict[int, asyncio.Task[None]](), itertools.count()
        try:
            async with asyncio.TaskGroup() as group:
                async for request in requests:
                    if (wanted := request.get("create_request")) is not None:
                        if self._watches >= MOST_WATCHES:
                            raise RefusalError(e.EXHAUSTED, f"an application has {MOST_WATCHES} watches on a machine")
                        self._space.confine(wanted)
                        watches = {number: task for number, task in watches.items() if not task.done()}
                        number = wanted.pop("watch_id", 0) or next(one for one in numbers if one not in watches)
                        if number in watches:
                            raise RefusalError(e.INVALID, f"watch_id {number} is in use: give another one, or none")
                        created = asyncio.Event()
                        watches[number] = group.create_task(self._watch(number, wanted, send, budget, created))
                        await created.wait()  # clients know the answers by their order
                    elif (number := request.get("cancel_request", {"watch_id": -1}).get("watch_id", 0)) in watches:
                        watches.pop(number).cancel()
                        await send({"header": {}, "watch_id": number, "canceled": True})
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
