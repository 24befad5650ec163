# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What clients may send: bodies, checked, and what a PUT does to the unit that is there."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from typing import Any

from aiohttp import hdrs, web

from ...common.unit.file import UnitFileError, check_options, check_requirements, rejoined, unit_hash
from ...common.unit.name import UnitNameError, is_part, is_template, quote, validate_unit_name
from ...common.unit.option import UnitOption
from ...store.model import INACTIVE, JOB_STATES, JobState, Unit
from .answers import ApiError, Json

_METADATA_PATH = re.compile(r"/([A-Za-z0-9_.-]+)/metadata/([A-Za-z0-9_.-]+)")


@dataclass(frozen=True)
class Wanted:
    """The body of a PUT, checked: no options (None) keep the content, "" is no desired state."""

    options: tuple[UnitOption, ...] | None
    desired: JobState | None


@dataclass(frozen=True)
class Step:
    """What a PUT does to the unit that is there: the answer, and what to write if anything."""

    status: int
    options: tuple[UnitOption, ...] | None
    desired: JobState
    write: bool = True


def decide_put(name: str, wanted: Wanted, stored: Unit | None) -> Step:
    """Raises :class:`ApiError` for a request that does not go with what is stored."""
    if stored is None and wanted.options is None:
        raise ApiError(409, "unit does not exist and options field empty")
    replaces = wanted.options is not None and (stored is None or unit_hash(wanted.options) != stored.hash)
    if not replaces and wanted.desired is None:
        raise ApiError(409, "must provide DesiredState to update existing unit")
    desired = wanted.desired or INACTIVE
    if is_template(name) and desired != INACTIVE:
        raise ApiError(400, f"cannot activate template {quote(name)}")
    if is_part(name) and desired != INACTIVE:
        raise ApiError(400, f"cannot activate {quote(name)}: it goes where units are that name it")
    if replaces:
        return Step(201, wanted.options, desired)
    return Step(204, None, desired, write=stored is None or stored.desired != desired)


def _body_error(reason: str) -> ApiError:
    return ApiError(400, f"unable to decode body: {reason}")


def _folded(pairs: list[tuple[str, Any]]) -> Json:
    """An object whose keys may be written in any case, as Go takes them."""
    return {key.casefold(): value for key, value in pairs}


def decode_body(raw: bytes) -> Any:
    if not raw.strip():
        raise _body_error("EOF")
    try:
        text = raw.decode("utf-8")
        value = json.loads(text, object_pairs_hook=_folded)
        if "\\u" in text:
            json.dumps(value, ensure_ascii=False).encode()  # half of a surrogate pair fails here
    except RecursionError:
        raise _body_error("it is nested too deeply") from None
    except UnicodeError as exc:
        raise _body_error(f"it is not UTF-8 text ({exc.reason if hasattr(exc, 'reason') else exc})") from None
    except ValueError as exc:
        raise _body_error(str(exc)) from None
    return value


_JSON_TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", type(None): "null"}


def _type_of(value: object) -> str:
    return _JSON_TYPES.get(type(value), "number")


def _field(record: Json, name: str, kind: type, where: str = "") -> Any:
    """A field of a JSON object; absent and null are the empty value of its type."""
    value = record.get(name.casefold())
    if value is None:
        return kind()
    if not isinstance(value, kind):
        raise _body_error(f"field {where}{name} is of type {_type_of(value)}, not {_JSON_TYPES[kind]}")
    return value


def _options_of(items: list[Any]) -> tuple[UnitOption, ...] | None:
    options = []
    for index, item in enumerate(items):
        if not isinstance(item, dict):
            raise _body_error(f"options[{index}] is of type {_type_of(item)}, not object")
        where = f"options[{index}]."
        options.append(UnitOption(*(_field(item, key, str, where) for key in ("section", "name", "value"))))
    return tuple(rejoined(options)) or None


def _desired_of(text: str) -> JobState | None:
    if not text:
        return None
    for state in JOB_STATES:
        if text == state:
            return state
    raise ApiError(400, f"desiredState {quote(text)} is not one of {', '.join(JOB_STATES)}")


def wanted_of(name: str, body: Any) -> Wanted:
    """Check the decoded body of a PUT for the unit ``name``; raises :class:`ApiError`."""
    if not isinstance(body, dict):
        raise _body_error(f"it is of type {_type_of(body)}, not object")
    body_name = _field(body, "name", str)
    options = _options_of(_field(body, "options", list))
    state = _field(body, "desiredState", str)
    if body_name and body_name != name:
        raise ApiError(400, f"name in URL {quote(name)} differs from unit name in request body {quote(body_name)}")
    try:
        validate_unit_name(name)
        if options:
            check_options(options)
            check_requirements(options)
    except UnitNameError as exc:
        raise ApiError(400, str(exc)) from None
    except UnitFileError as exc:
        raise ApiError(400, exc.message) from None
    return Wanted(options, _desired_of(state))


def check_content_type(request: web.Request) -> None:
    values = request.headers.getall(hdrs.CONTENT_TYPE, [])
    if len(values) != 1:
        raise ApiError(415, f"expected 1 Content-Type, got {len(values)}")
    if values[0].partition(";")[0].strip().lower() != "application/json":
        raise ApiError(415, "only acceptable Content-Type is application/json")


def _patch_of(item: Any) -> tuple[str, str, str]:
    if not isinstance(item, dict):
        raise _body_error(f"an operation is of type {_type_of(item)}, not object")
    op = item.get("op")
    if op not in ("add", "remove", "replace"):
        raise ApiError(400, "invalid op: expect add, remove, or replace")
    path = item.get("path")
    match = _METADATA_PATH.fullmatch(path) if isinstance(path, str) else None
    if match is None:
        raise ApiError(400, "machine metadata path invalid")
    if op == "remove":
        return match[1], match[2], ""
    value = item.get("value")
    if isinstance(value, dict):  # the form that upstream's code took, its documentation did not
        value = value.get("value")
    if not (isinstance(value, str) and value):
        raise ApiError(400, "invalid value: add and replace require a value")
    return match[1], match[2], value


def changes_of(body: Any) -> list[tuple[str, str, str]]:
    """(machine id, key, value or "") of each operation; raises :class:`ApiError`."""
    if not isinstance(body, list):
        raise _body_error(f"it is of type {_type_of(body)}, not array of operations")
    return [_patch_of(item) for item in body]
