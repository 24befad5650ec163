# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The section x-flotilla of a compose file, which takes only what compose has no key for.

``make docs`` writes docs/x-flotilla.schema.json from the tables here.
"""

from __future__ import annotations

import difflib
import re
from typing import Any

from ..spec import keys
from ..spec.keys import empty_errors, keys_of
from ..spec.protection import SETTINGS
from ..spec.proxy import Proxy
from ..spec.service import Service
from . import published
from .container import Description
from .report import Model, Report

OURS = "x-flotilla"
#: The keys of a service that the section refuses, each with the key of a compose service that says the same.
IN_COMPOSE = {
    "after": "depends_on",
    "arguments": "cap_add, user, sysctls and the like",
    "command": "command",
    "constraints.max_per_machine": "deploy.placement.max_replicas_per_node",
    "constraints.metadata": "deploy.placement.constraints",
    "constraints.spread_by": "deploy.placement.preferences",
    "endpoint_mode": "deploy.endpoint_mode",
    "environment": "environment",
    "files": "configs or secrets",
    "global": "deploy.mode",
    "health": "healthcheck",
    "image": "image",
    "internal": "networks",
    "monitor": "deploy.update_config.monitor",
    "name": "container_name",
    "namespaces": "network_mode, pid or ipc",
    "networks": "networks",
    "once": "deploy.mode",
    "parallel": "deploy.update_config.parallelism",
    "ports": "ports",
    "pull": "pull_policy",
    "replicas": "deploy.replicas",
    "resources": "deploy.resources",
    "restart": "restart",
    "secret_environment": "environment",
    "stop_timeout": "stop_grace_period",
    "update_order": "deploy.update_config.order",
    "volumes": "volumes",
}
#: The keys that it takes for each service.
KEYS = sorted({*keys_of(Service), *published.OF_PROXY} - IN_COMPOSE.keys())
#: In place of those descriptions that speak of ``service_list``.
DESCRIPTIONS = {
    "announce": "Further container ports to register for C(fleetctl follow), and for routes of other applications.",
    "constraints": "Where replicas may run, beyond C(deploy.placement).",
    "external_volumes": "Folders of the machine that it shares with another application.",
    "listen": "Host names, paths and ports at which all machines serve it.",
    "schedule": "A systemd calendar event, such as V(daily) or V(*-*-* 03:30:00), at which it runs to completion.",
}


def _drop_foreign(name: str, more: Model, report: Report) -> Description:
    """Return what the section says of a service without the keys that it does not take, which are refused."""
    inner = more["constraints"] if isinstance(more.get("constraints"), dict) else {}
    for key in (*map(str, more), *(f"constraints.{one}" for one in inner)):
        if key in IN_COMPOSE:
            report.refuse(f"{OURS}.{name}.{key}", f"compose says this itself: use {IN_COMPOSE[key]} in services.{name}")
        elif key in SETTINGS:
            report.refuse(f"{OURS}.{name}.{key}", f"this is for the whole application: write it as {OURS}.{key}")
        elif key in more and key not in KEYS:
            near = difflib.get_close_matches(key, KEYS, 1)
            hint = f"did you mean {near[0]}?" if near else f"there are {', '.join(KEYS)}"
            report.refuse(f"{OURS}.{name}.{key}", f"this key is not known: {hint}")
    allowed = {key: value for key, value in inner.items() if f"constraints.{key}" not in IN_COMPOSE}
    return {key: allowed if value is inner else value for key, value in more.items() if key in KEYS}


def _split(name: str, given: Any, model: Model) -> tuple[Any, Any]:
    """Return what an entry of the section says of the application, and of a service, which may be called backup."""
    if name not in SETTINGS:
        return {}, given
    if name not in model["services"] or not isinstance(given, dict):
        return given or None, {}
    own = {key: value for key, value in given.items() if key in keys_of(SETTINGS[name])}
    return own, {key: value for key, value in given.items() if key not in own}


def read_settings(model: Model, report: Report) -> dict[str, Any]:
    """Return ``backup`` and ``verify`` as far as the section has them: each as its dataclass, or None if invalid."""
    ours, found = model[OURS] if isinstance(model.get(OURS), dict) else {}, dict[str, Any]()
    for name in SETTINGS.keys() & ours.keys():
        errors: list[str] = []
        if (given := _split(name, ours[name], model)[0]) != {}:
            found[name] = keys.read(SETTINGS[name], given, errors)
        for error in errors:
            report.refuse(f"{OURS}.{name}", error)
    return found


def read_section(model: Model, report: Report) -> Model:
    """Return the valid keys of the section, by the names of services."""
    ours = model.get(OURS) or {}
    for name in (name for name in model["services"] if report.source.values("services", name, OURS)):
        report.refuse(
            f"services.{name}.{OURS}", f"has no effect here: write it at the top of the file, as {OURS}.{name}"
        )
    _refuse_misspelt(report)
    if not isinstance(ours, dict):
        report.refuse(OURS, "must map service names to their keys, such as db: {standby: 1m}")
        return {}
    _refuse_dropped(ours, report)
    ours = {
        name: rest
        for name, more in ours.items()
        if (rest := _split(name, more, model)[1]) != {} or name not in SETTINGS
    }
    invalid = [name for name, more in ours.items() if name not in model["services"] or not isinstance(more, dict)]
    for name in invalid:
        report.refuse(f"{OURS}.{name}", "must be backup, verify or the name of a service, with its keys under it")
    return {
        name: _without_empty(name, _drop_foreign(name, more, report), report)
        for name, more in ours.items()
        if name not in invalid
    }


def _refuse_misspelt(report: Report) -> None:
    """Refuse keys that look like x-flotilla: docker compose accepts any that begins with x-, and guards would be lost.

    One such as x-flotilla-defaults may hold an anchor.
    """
    places = [("", content) for content in report.source.contents()]
    for services in filter(lambda one: isinstance(one, dict), report.source.values("services")):
        places += [(f"services.{name}.", service) for name, service in services.items()]
    for place, content in places:
        for key in map(str, content) if isinstance(content, dict) else ():
            if not re.fullmatch(f"{OURS}([-_.].+)?", key) and difflib.get_close_matches(key.lower(), [OURS], 1, 0.85):
                report.refuse(f"{place}{key}", f"would be ignored: write {OURS}, at the top of the file")


def _refuse_dropped(ours: Model, report: Report) -> None:
    """Refuse keys that a file has under x-flotilla, and that docker compose has not passed on.

    It ignores the section in included files, and lets that of a later file replace all of an earlier one.
    """
    for section in report.source.values(OURS):
        for name, more in section.items() if isinstance(section, dict) else ():
            arrived = ours.get(name)
            for key in more if isinstance(more, dict) else ():
                if not isinstance(arrived, dict) or key not in arrived:
                    hint = f"write all of {OURS} in one file, which is not an included one"
                    report.refuse(f"{OURS}.{name}.{key}", f"docker compose drops this key: {hint}")


def _without_empty(name: str, more: Model, report: Report) -> Description:
    """Return a service's keys of x-flotilla without those that cannot be empty and are, which are refused.

    Once they are merged with what the service says itself, an empty value looks like none.
    """
    of_proxy = {key: value for key, value in more.items() if key in published.OF_PROXY}
    empty = dict([*empty_errors(Service, more), *empty_errors(Proxy, of_proxy)])
    for path, error in empty.items():
        report.refuse(f"{OURS}.{name}.{path}", error)
    return {key: value for key, value in more.items() if key not in empty}


def merge_section(ours: Model, drafts: Model) -> None:
    """Merge the keys of x-flotilla into the drafts: lists and dictionaries are extended, other values replaced."""
    for name, more in ours.items():
        for key, value in more.items():
            current = drafts[name].get(key)
            if key == "wait_for_ports":
                drafts[name][key] = [] if value is None else value
            elif value is None:  # docker compose's word for an empty list, which adds nothing
                drafts[name].setdefault(key, value)
            elif isinstance(current, dict) and isinstance(value, dict):
                drafts[name][key] = {**current, **value}
            else:
                drafts[name][key] = (
                    [*current, *value] if isinstance(current, list) and isinstance(value, list) else value
                )
