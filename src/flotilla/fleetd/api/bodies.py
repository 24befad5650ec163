# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Dataclasses in the bodies of requests and answers."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Any, TypeVar

from aiohttp import web

from ...common import codec, protocol
from ...common.unit.name import is_machine_id, quote
from ...messages.volumes import VOLUME_NAME
from ...spec.request import REQUEST_LIST_MAX, REQUEST_TOKENS_MAX
from .answers import ApiError, json_answer
from .handlers import BODY_TIMEOUT, read_body
from .requests import check_content_type

T = TypeVar("T")
_TOKEN = re.compile(rb'"[^"]*"|[,[{]')


def record_answer(record: object) -> web.Response:
    return json_answer(codec.encode(record))


async def json_body(request: web.Request) -> Any:
    check_content_type(request)
    try:
        body = json.loads(await read_body(request))
        json.dumps(body, ensure_ascii=False).encode()  # half of a surrogate pair fails here
    except (ValueError, RecursionError) as error:
        raise ApiError(400, f"unable to decode body: {error}") from None
    return body


async def record_body(request: web.Request, kind: type[T]) -> T:
    return await decode_body(request, lambda data: codec.decode(kind, data, is_exact=True))


@contextmanager
def _refuse_undecodable(request: web.Request) -> Iterator[None]:
    try:
        yield
    except codec.UnknownKeyError as error:
        client = protocol.Version.parse(request.headers.get(protocol.HEADER, ""))
        raise ApiError(protocol.REFUSED, protocol.explain_sent_key(error.key, client)) from None
    except (ValueError, RecursionError) as error:
        raise ApiError(400, f"unable to decode body: {error}") from None


async def decode_body(request: web.Request, decode: Callable[[object], T]) -> T:
    """Return what ``decode`` makes of a request's JSON. Raises ApiError."""
    with _refuse_undecodable(request):
        return decode(await json_body(request))


async def _read_chunk(request: web.Request) -> bytes:
    async with asyncio.timeout(BODY_TIMEOUT):
        return await request.content.readany()


def _check_lists(mapping: dict[str, Any]) -> dict[str, Any]:
    for key, value in mapping.items():
        if isinstance(value, list) and len(value) > REQUEST_LIST_MAX:
            raise ApiError(413, f"{quote(key[:60])} has more than {REQUEST_LIST_MAX} items: split the application")
    return mapping


def parse_large_json(body: bytes | bytearray) -> Any:
    """Return the data of a large body. Raises ApiError past a limit, and what ``json.loads`` raises."""
    tokens = _TOKEN.finditer(body.replace(b"\\\\", b"").replace(b'\\"', b""))
    if next(islice(tokens, REQUEST_TOKENS_MAX, None), None):
        hint = "put folders with many files into an image or a volume"
        raise ApiError(413, f"the body has more than {REQUEST_TOKENS_MAX} texts, commas and brackets: {hint}")
    del tokens  # it holds a copy of the body
    return json.loads(body, object_hook=_check_lists)


async def read_large_record(request: web.Request, kind: type[T], limit: int) -> T:
    """Return the dataclass in a body of up to ``limit`` bytes, which may take long on a slow line. Raises ApiError."""
    check_content_type(request)
    body = bytearray()
    try:
        while chunk := await _read_chunk(request):
            body += chunk
            if len(body) > limit:
                raise ApiError(413, f"the body is larger than {limit} bytes")
    except TimeoutError:
        raise ApiError(408, f"the body has stopped arriving for {BODY_TIMEOUT:g} s") from None
    with _refuse_undecodable(request):
        return await asyncio.to_thread(lambda: codec.decode(kind, parse_large_json(body), is_exact=True))


def check_volume(machine: str, name: str) -> None:
    """Raise ApiError unless these are the id of a machine and the name of a volume or folder."""
    if not is_machine_id(machine):
        raise ApiError(400, f"the machine is {quote(machine)}: give its whole id")
    if not VOLUME_NAME.fullmatch(name):
        raise ApiError(400, f"{quote(name)} is neither the name of a volume nor an absolute path")
