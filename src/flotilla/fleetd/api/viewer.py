# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All that the role viewer may read: resources, and of each its fields. Pure.

What is not listed here is not shown, so a new resource or field is hidden until somebody adds it. List only names,
states, times and figures. Commands, settings and whatever a program has printed may hold a password.
The one exception is the logs of applications, which are what a viewer is for.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from ...common.unit.option import UnitOption
from ...messages.releases import SECTION

Filter = Callable[[Any], Any]
"""Returns what a viewer gets of a JSON value."""

HIDDEN = "(the details need the role deploy or admin)"
_OPTIONS = {
    ("X-Fleet", "Global"),
    *((SECTION, name) for name in ("Group", "Service", "Image")),
}
#: Stands in each unit, so that nobody takes what is left for the whole.
_NOTE = UnitOption("Unit", "Description", HIDDEN)


def _show(value: Any) -> Any:
    """Return a text, a figure or a list of them as it is. A record has to name its fields."""
    if isinstance(value, list):
        return [_show(one) for one in value]
    return None if isinstance(value, dict) else value


def _hide(text: Any) -> str:
    """Tell that there is such a text, as of an error, and not what it says."""
    return HIDDEN if text else ""


def _record(shown: str = "", **others: Filter) -> Filter:
    """Return the filter of a record, or of a list of them: it keeps the fields in ``shown``, and filters the others."""
    fields = {**dict.fromkeys(shown.split(), _show), **others}

    def keep(value: Any) -> Any:
        if isinstance(value, list):
            return [keep(one) for one in value]
        if not isinstance(value, dict):
            return None
        return {name: fields[name](inner) for name, inner in value.items() if name in fields}

    return keep


def _each(inner: Filter) -> Filter:
    """Return the filter of a dictionary whose keys are names."""
    return lambda values: {name: inner(value) for name, value in values.items()}


def _keep_options(options: list[dict[str, str]]) -> list[dict[str, str]]:
    return [_NOTE._asdict(), *(one for one in options if (one.get("section"), one.get("name")) in _OPTIONS)]


def _keep_of_notices(notices: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [{"kind": one["kind"], "since": one["since"], "text": one["summary"]} for one in notices]


def _keep_of_problems(problems: list[dict[str, Any]]) -> list[dict[str, Any]]:
    keep = _record("summary is_wrong state application unit machine")
    return [{**keep(one), "text": _show(one.get("summary", HIDDEN))} for one in problems]


_UNIT = _record("name currentState desiredState machineID", options=_keep_options, moved=_hide, reason=_hide)
_STATE = _record(
    "name machineID systemdActiveState systemdLoadState systemdSubState unstarted updating",
    error=_hide,
)
_MACHINE = _record(
    "id name primaryIP draining certificatesEnd warnings",
    metadata=_each(_show),
    faults=_each(_hide),
)
_RELEASE = _record(
    "number state created author commit rollback_to monitor migrations seen ended summary unobserved",
    verdict=_record("finding time", evidence=_hide),
    changes=_record("service action detail"),
    progress=_record("service done machines", detail=_hide),
    message=_hide,
)
_HISTORY = _record("name revision", releases=_RELEASE)
_VOLUME = _record(
    "name machine application generation used size previous kept_until missing copy_of",
    move=_record("kind phase target"),
    error=_hide,
    loss=_hide,
)
_LOSS = _record("machine no_quorum", costs=_record("application service effect text"))
_APPLICATION = _record(
    "missing announced",
    application=_HISTORY,
    units=_record(
        "name state application service up unplaced last_machine",
        claims=_record("container image"),
        reason=_hide,
        replicas=_record("machine active sub outdated keeps_failing", error=_hide, last_error=_hide),
    ),
    machines=_record("id name address draining subnet faults", metadata=_each(_show)),
    volumes=_VOLUME,
    hosts=_each(_show),
)
_RECORDS: dict[str, Filter] = {
    "application": _record("current"),
    "drain": _show,
    "metadata": _show,
    "notices": _record(etcd=_each(_show), machines=_each(_show), notices=_keep_of_notices),
    "presence": _MACHINE,
    "state": _record("active sub standing", error=_hide),
    "target": _record("machine stuck", moved=_hide, reason=_hide),
    "unit": _record("desired global"),
}


def _keep_of_records(lines: list[dict[str, Any]]) -> list[Any]:
    return [_record("kind machine name", record=_RECORDS[one["kind"]])(one) for one in lines if one["kind"] in _RECORDS]


#: By the names that ``app.py`` gives to resources. None: the same for all roles.
RESOURCES: dict[str, Filter | None] = {
    "announcements": _record(announcements=_record("service unit machine address port")),
    "application": _APPLICATION,
    "applications": _record(applications=_record("name up units clone_of expires", latest=_RELEASE)),
    "discovery": None,
    "events": _record("kind name machine revision deleted"),
    "figures": _record(services=_each(_record("now total day")), silent=lambda texts: [*map(_hide, texts)]),
    "logs": None,
    "machines": _record("nextPageToken", machines=_MACHINE),
    "metrics": None,
    "notices": _record(notices=_keep_of_notices),
    "overview": _record(
        applications=_record(
            "name backup standby has_data clone_of",
            standby_verdict=_record("finding time", evidence=_hide),
            verified=_each(_record("finding time", evidence=_hide)),
            releases=_record(
                "number state created author commit summary is_current verdict needs_attention",
                message=_hide,
                evidence=_hide,
            ),
            replicas=_record(
                "name service unit state machine image next_run",
                reason=_hide,
                schedule=_show,
                last_run=_record("result began ended status machine"),
            ),
            addresses=_record("service url host port target protocol count"),
        ),
        machines=_record("id name address state replicas"),
        etcd=_each(_show),
        problems=_keep_of_problems,
        lacks_alarms=_show,
        what_if=_record("summary may_die", machines=_LOSS),
        drain=_LOSS,
    ),
    "records": _keep_of_records,
    "releases": _HISTORY,
    "state": _STATE,
    "states": _record("nextPageToken", states=_STATE),
    "unit": _UNIT,
    "units": _record("nextPageToken", units=_UNIT),
    "usage": _record("at", units=_each(_record("cpu memory since restarts status result"))),
    "version": None,
    "volume": _record(
        volumes=_record(
            "host present units backup may_be_left kind at_risk",
            backup_error=_hide,
            verified=_each(_record("finding time", evidence=_hide)),
            volume=_VOLUME,
            windows=_record("first last volumes archived"),
            standby=_record(
                "host time is_pending lossless unsaved",
                verdict=_record("finding time", evidence=_hide),
                error=_hide,
                warning=_hide,
            ),
            problems=lambda texts: [*map(_hide, texts[:1])],
        )
    ),
}


def restrict(resource: str, body: bytes) -> bytes:
    """Return what a viewer gets of an answer, or of a part of a stream: lines that are JSON values, or empty."""
    if (keep := RESOURCES[resource]) is None:
        return body
    lines = (line and json.dumps(keep(json.loads(line)), separators=(",", ":")).encode() for line in body.split(b"\n"))
    return b"\n".join(lines)
