# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Variables of the play that would stand in units, where no password belongs. Pure."""

from __future__ import annotations

import json
import re
import typing as t

from .report import Project, Report
from .source import inner

# keys of a service that go into its unit as they are, and where people write passwords
_KEYS = ("command", "entrypoint", "healthcheck.test", "labels", "deploy.labels", "annotations", "logging.options")
# a port, a count, a switch
_HARMLESS = re.compile(r"(?i)[0-9]{0,5}|true|false")
# A value of this length stands nowhere by chance; it may have come by way of another variable.
_LONG = 8


def _texts(value: t.Any) -> str:
    if isinstance(value, dict):
        return " ".join(f"{key}={item}" for key, item in value.items())
    return " ".join(map(str, value or []))


def warn(project: Project, report: Report) -> None:
    """Tell each of them by its name, but for those that are numbers or tags of images."""
    services = project.model["services"]
    tags = [str(service.get("image")).rpartition("/")[2].partition(":")[2] for service in services.values()]
    paths = [["services", name, *key.split(".")] for name in services for key in _KEYS]
    paths += [["volumes", name, "driver_opts"] for name in project.model.get("volumes") or {}]
    for variable, value in project.given.items():
        if _HARMLESS.fullmatch(value) or any(tag.startswith(value) for tag in tags):
            continue
        named = re.compile(rf"\$\{{?{re.escape(variable)}\b")
        for path in paths:
            if value in _texts(inner(project.model, path)) and (
                len(value) >= _LONG or named.search(json.dumps(report.source.values(*path)))
            ):
                cure = "use passwords only in environment and secrets, and set other variables in .env"
                report.warn(".".join(path), f"the value of {variable} is visible to anyone who can read units: {cure}")
