# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Clusters by name. Each has a file with the variables that would else be in the environment: FLEETCTL_TUNNEL=core-01.

It can be read by a shell, too, and written by hand.
"""

from __future__ import annotations

import os
import re
import shlex
from pathlib import Path

from ...client.flags import Flag, Options, variable_of
from ...client.session import Session, out
from ...common.atomic_file import write_atomic
from ...messages.access_keys import is_key
from ...messages.errors import CtlError, UsageError
from .commands import ENVIRONMENT, GLOBAL_FLAGS
from .table import render

_ENDING = ".conf"
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*")
_KEPT = {
    variable_of(flag, ENVIRONMENT): flag
    for flag in GLOBAL_FLAGS
    if not flag.hidden and flag.name not in ("cluster", "debug", "help", "version")
}
"""What a file may have, by the names of variables."""


def _folder() -> str:
    return os.path.join(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config"), "fleetctl")


def _path(cluster: str) -> str:
    """A word with a slash is a file itself, such as the one that site.yml writes."""
    return cluster if "/" in cluster else os.path.join(_folder(), cluster + _ENDING)


def names() -> list[str]:
    try:
        return sorted(name.removesuffix(_ENDING) for name in os.listdir(_folder()) if name.endswith(_ENDING))
    except OSError:
        return []


def settings(cluster: str) -> dict[str, str]:
    """The variables in the file of a cluster."""
    path = _path(cluster)
    try:
        with open(path, encoding="utf-8") as file:
            lines = file.read().splitlines()
    except FileNotFoundError:
        if path == cluster:
            raise CtlError(f"there is no file {path}; site.yml writes one for each cluster, fleetctl.conf") from None
        known = f"known are {', '.join(names())}" if names() else "add it with 'fleetctl cluster add'"
        raise CtlError(f"there is no cluster {cluster}, as there is no file {path}: {known}") from None
    except (OSError, UnicodeDecodeError) as exc:
        raise CtlError(f"cannot read {path}: {exc}") from None
    variables = {}
    for number, line in enumerate(lines, 1):
        try:
            words = shlex.split(line, comments=True)
        except ValueError:  # a quote that has no end
            words = [line, line]
        name, equals, value = words[0].partition("=") if words else ("", "", "")
        if words and (len(words) > 1 or not equals or name not in _KEPT):
            if is_key(line):
                raise CtlError(f"{path} is an access key: give it with --access-key")
            raise CtlError(
                f"line {number} of {path} is {line.strip()!r}, not one of {', '.join(_KEPT)} with = and a value"
            )
        if words:
            variables[name] = value
    return variables


def text_of(options: Options) -> str:
    """The file for what these options say."""
    lines = [
        f"{variable}={shlex.quote(_value(flag, options))}\n"
        for variable, flag in _KEPT.items()
        if flag.name in options.given
    ]
    return "".join(lines)


def _value(flag: Flag, options: Options) -> str:
    text = options.text(flag.name)
    if flag.completes == "file" and not (flag.name == "access-key" and is_key(text)):
        return os.path.abspath(os.path.expanduser(text))
    return text.lower() if isinstance(flag.default, bool) else text


def _describe_way(variables: dict[str, str]) -> str:
    by_key = "an access key" if "FLEETCTL_ACCESS_KEY" in variables else "-"
    return variables.get("FLEETCTL_TUNNEL") or variables.get("FLEETCTL_ENDPOINT", by_key)


def cluster(session: Session, arguments: list[str]) -> int:
    if not arguments:
        rows = [
            [name, _describe_way(variables), _path(name)]
            for name, variables in ((name, settings(name)) for name in names())
        ]
        out(render([["CLUSTER", "THROUGH", "FILE"], *rows]).rstrip("\n"))
        return 0
    if len(arguments) != 2 or arguments[0] != "add" or not _NAME.fullmatch(arguments[1]):
        raise UsageError("give nothing to list clusters, or add and a name of letters, digits, '_', '.' and '-'")
    return _add(session, arguments[1])


def _add(session: Session, name: str) -> int:
    """Nothing is written that does not work."""
    if not session.options.given & {"endpoint", "tunnel", "access-key"}:
        raise UsageError(
            "say how to reach the cluster: --tunnel=HOST over ssh, --access-key=FILE, or --endpoint=https://HOST:PORT"
        )
    text = text_of(session.options)
    machines = len(session.client.machines())
    path = _path(name)
    try:
        os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
        write_atomic(Path(path), text, 0o600 if "access-key" in session.options.given else 0o644)
    except OSError as exc:
        raise CtlError(f"cannot write {path}: {exc.strerror}") from None
    out(f"Cluster {name} has {machines} machine{'s' * (machines != 1)}: fleetctl --cluster={name} list-machines")
    return 0
