# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""etcd's JSON gateway in front of an etcd in memory, so that the real client can be tested in virtual time."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from aiohttp import web
from aiohttp.test_utils import TestServer
from memory_etcd import MemoryEtcd, Server, end_of, key_of

from flotilla.etcd import KV, EtcdError, Json, WatchEvent
from flotilla.etcd.messages import b64


def _encode(kv: KV) -> Json:
    revisions = {"create_revision": kv.create, "mod_revision": kv.mod}
    return {"key": b64(kv.key), "value": b64(kv.value), "lease": kv.lease, **revisions}


def _encode_event(event: WatchEvent) -> Json:
    if event.kv:
        return {"kv": _encode(event.kv)}
    return {"type": "DELETE", "kv": {"key": b64(event.key), "mod_revision": event.revision}}


async def _answer(etcd: MemoryEtcd, call: str, body: Json) -> Json:
    match call:
        case "kv/range":
            numbers = (int(body.get(name, 0)) for name in ("limit", "revision"))
            found = await etcd.range(key_of(body), end_of(body), *numbers, body.get("keys_only", False))
            return {"kvs": [*map(_encode, found.kvs)]}
        case "kv/txn":
            result = await etcd.txn(body["compare"], body["success"])
            counted = zip(result.ranges, result.counts, strict=True)
            ranges = ({"response_range": {"kvs": [*map(_encode, kvs)], "count": count}} for kvs, count in counted)
            deleted = {"response_delete_range": {"deleted": result.deleted}}
            return {"succeeded": result.succeeded, "responses": [*ranges, deleted]}
        case "lease/grant":
            etcd.server.keep_time()
            return {"ID": await etcd.lease_grant(int(body["TTL"]))}
        case "lease/keepalive":
            return {"result": {"TTL": await etcd.lease_keepalive(int(body["ID"]))}}
        case "lease/revoke":
            await etcd.lease_revoke(int(body["ID"]))
            return {}
        case "lease/timetolive":
            return {}  # no lease is overdue
    raise NotImplementedError(call)


@asynccontextmanager
async def serving(server: Server) -> AsyncIterator[str]:
    """Serve on loopback in the running event loop, and yield the URL."""
    etcd = MemoryEtcd(server)

    def with_header(answer: Json) -> Json:
        return {"header": {"cluster_id": 1, "revision": server.revision}, **answer}

    async def call(request: web.Request) -> web.Response:
        try:
            return web.json_response(with_header(await _answer(etcd, request.match_info["call"], await request.json())))
        except EtcdError as error:
            return web.json_response({"code": error.code, "message": str(error)}, status=400)

    async def watch(request: web.Request) -> web.StreamResponse:
        asked, response = (await request.json())["create_request"], web.StreamResponse()
        with suppress(ConnectionError):
            await response.prepare(request)
            async for batch in etcd.watch(key_of(asked), int(asked["start_revision"]) or server.revision + 1):
                result = with_header({"created": not batch, "events": [*map(_encode_event, batch)]})
                await response.write(f"{json.dumps({'result': result})}\n".encode())
        return response

    application = web.Application()
    application.add_routes([web.post("/v3/watch", watch), web.post("/v3/{call:.*}", call)])
    async with TestServer(application) as gateway:
        yield str(gateway.make_url(""))
