# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Completion for bash: verbs and flags from the parser, services and applications from the cluster."""

from __future__ import annotations

import argparse
import contextlib

from ...client.session import out
from ...messages.errors import CtlError, UsageError
from ...messages.service_names import short_name
from .arguments import parser
from .context import Context

_SCRIPT = """\
_flotilla() {
    local IFS=$'\\n'
    COMPREPLY=($("$1" completion bash -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _flotilla flotilla"""
_TAKE_SERVICES = (
    "up",
    "build",
    "stats",
    "port",
    "ps",
    "logs",
    "exec",
    "run",
    "restart",
    "stop",
    "start",
    "pull",
    "scale",
    "port-forward",
)


def _from_cluster(before: list[str], verb: str) -> list[str]:
    """Return applications after -p, and else the services of the application that the words before the verb mean."""
    wants_application = before[-1] in ("-p", "--project-name")
    head = before[: before.index(verb)] if verb else before[:-1]
    with (
        # a shell offers nothing where the cluster cannot be asked
        contextlib.suppress(CtlError, UsageError),
        contextlib.closing(Context(parser().parse_known_args([*head, "ls"])[0])) as context,
    ):
        if wants_application:
            return [one.name for one in context.cluster.applications()]
        return [short_name(context.name, service) for service in context.services([])]
    return []


def candidates(words: list[str]) -> list[str]:
    """Return what the last of the words may become; nothing where the shell is to offer files."""
    # bash parts --flag=value into three words
    *before, last = [word for word in words[:-1] if word != "="] + [words[-1].lstrip("=")]
    main = parser()
    # argparse has no public way to its actions
    verbs = next(action.choices for action in main._actions if isinstance(action, argparse._SubParsersAction))
    verb = next((word for word in before if word in verbs), "")
    own = verbs[verb] if verb else main
    if verb in ("volume", "backup", "secret"):
        inner = next(action.choices for action in own._actions if isinstance(action, argparse._SubParsersAction))
        if not (known := [word for word in before if word in inner]) and not last.startswith("-"):
            return [word for word in inner if word.startswith(last)]
        own = inner[known[0]] if known else own
    actions = [action for action in own._actions if action.help != argparse.SUPPRESS]
    flag = next((one for one in actions if before and before[-1] in one.option_strings and one.nargs != 0), None)
    if flag:
        found = _from_cluster(before, verb) if flag.dest == "project_name" else list(flag.choices or ())
    elif last.startswith("-"):
        found = [name for action in actions for name in action.option_strings if name.startswith("--")]
    else:
        found = _from_cluster(before, verb) if verb in _TAKE_SERVICES else [] if verb else list(verbs)
    return [word for word in found if word.startswith(last)]


def completion_command(context: Context) -> int:
    words = context.arguments.words
    words = words[1:] if words[:1] == ["--"] else words
    out("\n".join(candidates(words)) if words else _SCRIPT)
    return 0
