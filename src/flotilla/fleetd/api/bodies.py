# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Dataclasses in the bodies of requests and answers."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any, TypeVar

from aiohttp import web

from ...common import codec, protocol
from ...common.unit.name import is_machine_id, quote
from ...common.volumes import VOLUME_NAME
from .answers import ApiError, json_answer
from .handlers import read_body
from .requests import check_content_type

T = TypeVar("T")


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


async def decode_body(request: web.Request, decode: Callable[[object], T]) -> T:
    """Return what ``decode`` makes of a request's JSON. Raises ApiError."""
    try:
        return decode(await json_body(request))
    except codec.UnknownKeyError as error:
        client = protocol.Version.parse(request.headers.get(protocol.HEADER, ""))
        raise ApiError(protocol.REFUSED, protocol.explain_sent_key(error.key, client)) from None
    except ValueError as error:
        raise ApiError(400, f"unable to decode body: {error}") from None


def check_volume(machine: str, name: str) -> None:
    """Raise ApiError unless these are the id of a machine and the name of a volume or folder."""
    if not is_machine_id(machine):
        raise ApiError(400, f"the machine is {quote(machine)}: give its whole id")
    if not VOLUME_NAME.fullmatch(name):
        raise ApiError(400, f"{quote(name)} is neither the name of a volume nor an absolute path")
