# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API answers: records as JSON, pages of them, and errors."""

from __future__ import annotations

import base64
import binascii
import json
import re
import struct
from collections.abc import Callable, Collection, Sequence
from typing import Any

from aiohttp import web

from ...store.model import INACTIVE, LOADED, Machine, UnitState
from .registry import UnitView

Json = dict[str, Any]


class ApiError(Exception):
    """A request that is answered with an error: status and message of the answer."""

    def __init__(self, status: int, message: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.message = message


def json_answer(body: Json, status: int = 200) -> web.Response:
    text = json.dumps(body, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return web.Response(body=text.encode(), status=status, content_type="application/json")


def filled(record: Json) -> Json:
    """Without the empty fields: the API leaves them out."""
    return {key: value for key, value in record.items() if value}


def unit_json(view: UnitView, listed: bool = False) -> Json:
    """A unit as the API shows it. A list shows a current state of global units, an item does not:
    upstream's two ways, kept."""
    unit = view.unit
    shows_state = listed or not unit.is_global
    return filled(
        {
            "currentState": view.current if shows_state else "",
            "desiredState": unit.desired,
            "machineID": view.target.machine,
            "moved": view.target.moved if unit.desired != INACTIVE else "",
            "name": unit.name,
            "options": [filled(option._asdict()) for option in unit.options],
            "reason": view.target.reason_for(unit),
        }
    )


def has_reason(view: UnitView) -> bool:
    """Whether there is something to tell of a wanted unit: it has no machine, or waits for something."""
    if view.unit.desired == INACTIVE:
        return False
    return bool(view.target.reason) or not (view.target.machine or view.unit.is_global)


def state_json(state: UnitState, launched: Collection[str] = ()) -> Json:
    """A state as the API shows it; ``launched`` are names of units that are wanted so."""
    return filled(
        {
            "digest": state.digest,
            "error": state.error,
            "hash": state.hash,
            "machineID": state.machine,
            "name": state.name,
            "systemdActiveState": state.active,
            "systemdLoadState": state.load,
            "systemdSubState": state.sub,
            "unstarted": state.job == LOADED and state.name in launched,
            "updating": state.updating,
        }
    )


def machine_json(machine: Machine) -> Json:
    return filled(
        {
            "certificatesEnd": machine.certificates_end,
            "draining": machine.draining,
            "faults": machine.faults,
            "id": machine.id,
            "metadata": machine.metadata,
            "name": machine.name,
            "primaryIP": machine.ip,
            "warnings": list(machine.warnings),
        }
    )


def encode_token(limit: int, page: int) -> str:
    return base64.urlsafe_b64encode(struct.pack("<HH", limit, page)).decode()


def _decode_base64(token: str) -> bytes:
    """Raises :class:`ApiError` with the place, counted as upstream counts it."""
    bad = re.search(r"[^A-Za-z0-9_=-]", token)
    try:
        if bad is None:
            return base64.b64decode(token.encode(), altchars=b"-_", validate=True)
    except binascii.Error:
        pass
    at = bad.start() if bad else len(token.rstrip("=")) // 4 * 4
    raise ApiError(400, f"illegal base64 data at input byte {at}")


def page_of(tokens: Sequence[str], limit: int) -> int:
    """The page number (from 1 on) that the ``nextPageToken`` parameters ask for."""
    if not tokens:
        return 1
    if len(tokens) > 1:
        raise ApiError(400, "too many values for page token")
    raw = _decode_base64(tokens[0])
    if len(raw) != 4:
        raise ApiError(400, f"page token is {len(raw)} bytes long, not 4: use one that an answer gave")
    asked_limit, page = struct.unpack("<HH", raw)
    if asked_limit != limit:
        raise ApiError(400, f"token limit must be {limit}")
    if page == 0:
        raise ApiError(400, "token page must be greater than zero")
    return int(page)


def page_answer(
    request: web.Request, field: str, items: Sequence[Any], limit: int, show: Callable[[Any], Json]
) -> web.Response:
    page = page_of(request.query.getall("nextPageToken", []), limit)
    part = items[(page - 1) * limit : page * limit]
    # As upstream: a full page is followed by another one, even if that is empty.
    more = len(part) == limit and page < 0xFFFF
    token = encode_token(limit, page + 1) if more else ""
    return json_answer(filled({field: [show(item) for item in part], "nextPageToken": token}))
