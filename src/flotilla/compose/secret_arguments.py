# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Keeps values that come from variables out of releases, because any of them may be a password. Pure.

So it does with the words of commands that hold a password. Each such value moves into the service's
``secret_environment``, as a JSON string. The spec has a placeholder in its place, which the supervisor replaces when it
creates a container.
"""

from __future__ import annotations

import json
import re
import typing as t
from dataclasses import replace

from ..spec.container import ContainerConfig
from ..spec.replica import SECRET_PREFIX
from ..spec.service import Service
from .container import Description
from .report import Model, Project, Report
from .source import Source, inner

#: How the name of an option or a variable ends whose value is a password.
_OF_PASSWORD = r"(?:pass|passwd|password|pwd|auth|secret|token|key)"
_ASSIGNED = re.compile(rf"""(?:(?:^|\s)-[\w.-]*{_OF_PASSWORD}\s+(?!-)|{_OF_PASSWORD}=)["']?([^\s"']+)""", re.I)
_IN_URL = re.compile(r"://[^\s/:@]*:([^\s/]+)@")


def _strings(value: t.Any) -> list[str]:
    """The texts of a value, of a list, or of a mapping's values."""
    if isinstance(value, (dict, list)):
        return [text for one in (value.values() if isinstance(value, dict) else value) for text in _strings(one)]
    return [] if value is None else [str(value)]


def _has_variable(source: Source, *path: str) -> bool:
    return any(re.search(r"\$[{\w]", text.replace("$$", "")) for text in _strings(source.values(*path)))


def _from_variables(project: Project, source: Source, *path: str) -> set[str]:
    """The texts at a path of the model that variables have changed, with "%" doubled as in descriptions."""
    if not _has_variable(source, *path):
        return set()
    # What stands in the files as a whole word or value has no variable in it.
    written = "\0".join(_strings(source.values(*path))).replace("$$", "$")
    return {
        text.replace("%", "%%")
        for text in _strings(inner(project.model, path))
        if text and not re.search(rf"""(?<![^\s\0"'=]){re.escape(text)}(?![^\s\0"'])""", written)
    }


def _compile_passwords(service: Model) -> re.Pattern[str]:
    """Return a pattern that finds what a service's variables, options or URLs mark as passwords, also in ``-pWORD``."""
    commands = (service.get("entrypoint"), service.get("command"), (service.get("healthcheck") or {}).get("test"))
    variables = service.get("environment") or {}
    lines = [f"{key}={value}" for key, value in variables.items() if value]
    lines += [" ".join(_strings(command)) for command in commands]
    found = {text for line in lines for text in (*_ASSIGNED.findall(line), *_IN_URL.findall(line))}
    found -= {value for key, value in variables.items() if key.upper().endswith("USER")}  # a name is no secret
    passwords = "|".join(re.escape(text.replace("%", "%%")) for text in found) or "(?!)"
    return re.compile(rf"""(?:^|[\s"'=:]|-[ap])(?:{passwords})(?![^\s"'@;])""")


def hide(name: str, draft: Description, project: Project, source: Source, running: Service | None) -> None:
    """Replace, in the description of a service, passwords, what variables have filled in, and those of several lines.

    :param running: the service as it is stored. What that has unencrypted stays so, or its containers would be replaced
    """
    passwords = _compile_passwords(project.model["services"][name])
    stored = running.config if running else ContainerConfig()
    plain = {*(stored.entrypoint or ()), *(stored.command or ()), *(stored.health_test or ())}
    secrets: dict[str, str] = {}

    def changed(key: str) -> set[str]:
        return _from_variables(project, source, "services", name, *key.split("."))

    def placeholder(text: str) -> str:
        variable = f"{SECRET_PREFIX}{len(secrets) + 1}"
        secrets[variable] = json.dumps(text.replace("%%", "%"), ensure_ascii=False)
        return f"@{variable}@"

    def words(texts: t.Iterable[str], secret: t.Collection[str]) -> list[str]:
        return [placeholder(text) if text in secret else text for text in texts]

    def hide_command(texts: t.Sequence[str], key: str) -> list[str]:
        return words(texts, changed(key) | {text for text in texts if text not in plain and passwords.search(text)})

    def hide_values(values: t.Mapping[str, str], secret: t.Collection[str]) -> dict[str, str]:
        return dict(zip(values, words(values.values(), secret), strict=True))

    def hide_option(text: str) -> str:
        key, _equals, value = text.partition("=")
        paths = (("volumes", volume, "driver_opts") for volume in project.model.get("volumes") or {})
        # a volume's type stays readable, as it tells whether the data are on the machine
        is_secret = key != "type" and any(value in _from_variables(project, source, *path) for path in paths)
        return f"{key}={placeholder(value)}" if is_secret else text

    draft["command"] = hide_command(draft["command"], "command")
    if check := draft["health"].get("command"):
        hidden = hide_command(check if isinstance(check, list) else [check], "healthcheck.test")
        draft["health"]["command"] = hidden if isinstance(check, list) else hidden[0]
    # all of a value but its specifiers
    draft["environment"] = {
        key: re.sub("((?:[^%]+|%%)+)|%.", lambda part: placeholder(part[1]) if part[1] else part[0], value)
        for key, value in draft["environment"].items()
    }
    config: ContainerConfig = draft["config"]
    draft["config"] = replace(
        config,
        entrypoint=config.entrypoint and hide_command(config.entrypoint, "entrypoint"),
        labels=hide_values(config.labels, changed("labels") | changed("deploy.labels")),
        annotations=hide_values(config.annotations, changed("annotations")),
        log_options=hide_values(config.log_options, changed("logging.options")),
        volumes=[replace(mount, options=tuple(map(hide_option, mount.options))) for mount in config.volumes],
    )
    draft["secret_environment"] = {**draft["secret_environment"], **secrets}


def warn_of_visible_variables(section: str, names: t.Iterable[str], report: Report) -> None:
    """Warn of variables in the commands of the section x-flotilla, which stand in releases as they are."""
    for name, key in (*((name, key) for name in names for key in ("before_move", "dump")), ("verify", "check")):
        if _has_variable(report.source, section, name, key):
            hint = "if one is a password, put it into the service's environment, and write $$NAME here"
            report.warn(f"{section}.{name}.{key}", f"its variables are visible to all deployers: {hint}")
