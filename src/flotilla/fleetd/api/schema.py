# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The description of the HTTP API that it gives of itself, for generators of client libraries.

Schemas, method names and paths are those of upstream's API v1; ``Unit.reason`` and ``moved`` and ``Machine.name`` are
ours.
"""

from __future__ import annotations

from typing import Any

from ...store.model import JOB_STATES

Json = dict[str, Any]

_TEXT: Json = {"type": "string"}
_STATE: Json = {"type": "string", "enum": list(JOB_STATES)}


def _schema(schema_id: str, /, **properties: Json) -> Json:
    return {"id": schema_id, "type": "object", "properties": properties}


def _list_of(name: str) -> Json:
    return {"type": "array", "items": {"$ref": name}}


def _page(schema_id: str, field: str, item: str) -> Json:
    return _schema(schema_id, **{field: _list_of(item), "nextPageToken": _TEXT})


_UNIT = "units/{unitName}"
_PAGE = ("nextPageToken",)


def _method(name: str, verb: str, path: str, text: str, query: tuple[str, ...] = (), **bodies: str) -> Json:
    """``bodies`` are the schemas of ``request`` and ``response``."""
    in_path = ["unitName"] if "{unitName}" in path else []
    parameters: Json = {key: {**_TEXT, "location": "path", "required": True} for key in in_path}
    parameters.update({key: {**_TEXT, "location": "query"} for key in query})
    method: Json = {
        "id": f"fleet.{name}",
        "description": text,
        "httpMethod": verb,
        "path": path,
        "parameters": parameters,
    }
    if in_path:
        method["parameterOrder"] = in_path
    return method | {body: {"$ref": schema} for body, schema in bodies.items()}


def _schemas() -> Json:
    metadata = {"type": "object", "properties": {}, "additionalProperties": _TEXT}
    texts = ("systemdLoadState", "systemdActiveState", "systemdSubState")
    schemas = [
        _schema("Machine", id=_TEXT, name=_TEXT, primaryIP=_TEXT, metadata=metadata),
        _page("MachinePage", "machines", "Machine"),
        _schema("UnitOption", **dict.fromkeys(("section", "name", "value"), _TEXT)),
        _schema(
            "Unit",
            **dict.fromkeys(("name", "machineID", "reason", "moved"), _TEXT),
            **dict.fromkeys(("desiredState", "currentState"), _STATE),
            options=_list_of("UnitOption"),
        ),
        _page("UnitPage", "units", "Unit"),
        _schema(
            "UnitState",
            **dict.fromkeys(("name", "hash", "machineID", *texts, "error", "digest"), _TEXT),
            unstarted={"type": "boolean"},
            updating={"type": "boolean"},
        ),
        _page("UnitStatePage", "states", "UnitState"),
    ]
    return {schema["id"]: schema for schema in schemas}


def _resources() -> Json:
    change = "Create a unit, replace its content, or set its desired state."
    first = "The state of one unit on the first machine that has it."
    states = "States of units on machines, one page of them."
    machines = "Machines that are present, one page of them."
    resources = {
        "Machines": [_method("Machine.List", "GET", "machines", machines, _PAGE, response="MachinePage")],
        "Units": [
            _method("Unit.List", "GET", "units", "Units, one page of them.", _PAGE, response="UnitPage"),
            _method("Unit.Get", "GET", _UNIT, "One unit.", response="Unit"),
            _method("Unit.Delete", "DELETE", _UNIT, "Remove a unit."),
            _method("Unit.Set", "PUT", _UNIT, change, request="Unit"),
        ],
        "UnitState": [
            _method("UnitState.Get", "GET", "state/{unitName}", first, response="UnitState"),
            _method(
                "UnitState.List", "GET", "state", states, (*_PAGE, "unitName", "machineID"), response="UnitStatePage"
            ),
        ],
    }
    return {name: {"methods": {one["id"].rpartition(".")[2]: one for one in own}} for name, own in resources.items()}


def document() -> Json:
    """The document, ready for JSON."""
    return {
        "kind": "discovery#restDescription",
        "discoveryVersion": "v1",
        "id": "fleet:v1",
        "name": "schema",
        "version": "v1",
        "title": "fleet API",
        "description": "Systemd units over many machines.",
        "protocol": "rest",
        "labels": [],
        "baseUrl": "$ENDPOINT/fleet/v1/",
        "basePath": "/fleet/v1/",
        "rootUrl": "$ENDPOINT/",
        "servicePath": "fleet/v1/",
        "batchPath": "batch",
        "parameters": {},
        "auth": {},
        "schemas": _schemas(),
        "resources": _resources(),
    }
