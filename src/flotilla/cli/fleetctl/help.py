# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Help in the terminal."""

from __future__ import annotations

from ... import __version__
from ...client.flags import Flag
from .commands import COMMANDS, GLOBAL_FLAGS, Command


def value_of(flag: Flag) -> str:
    return "" if isinstance(flag.default, bool) else "=" + type(flag.default).__name__.upper()


def _flag_lines(flags: tuple[Flag, ...]) -> list[str]:
    lines = []
    for flag in flags:
        if not flag.hidden:
            short = f"-{flag.short}, " if flag.short else "    "
            lines.append(f"  {short}{'--' + flag.name + value_of(flag):<28} {flag.text}")
    return lines


def usage(name: str, command: Command) -> str:
    return " ".join(word for word in (f"fleetctl {name}", "[FLAGS]", command.arguments) if word)


_FIRST = (
    ("start hello.service", "from the file hello.service in this folder"),
    ("list-units", "where it runs, or why it does not"),
    ("journal -f hello.service", "what it prints, from whichever machine"),
    ("destroy hello.service", "stop it and forget it"),
)


def general_help() -> str:
    lines = [f"fleetctl {__version__} controls the units of a fleet cluster.", ""]
    lines += ["Usage: fleetctl [FLAGS] COMMAND [ARGUMENTS]", ""]
    lines += ["To begin with:"]
    lines += [f"  {'fleetctl ' + words:<34} {text}" for words, text in _FIRST]
    lines += ["", "Commands:"]
    lines += [f"  {name:<16} {command.text}" for name, command in COMMANDS.items() if not command.hidden]
    lines += ["", "Flags of all commands; each is also an environment variable, as FLEETCTL_ENDPOINT:"]
    lines += _flag_lines(GLOBAL_FLAGS)
    lines += ["", "fleetctl help COMMAND describes one command."]
    return "\n".join(lines)


def command_help(name: str) -> str:
    command = COMMANDS[name]
    lines = [f"{command.text[:1].upper()}{command.text[1:]}.", "", f"Usage: {usage(name, command)}"]
    if command.flags:
        lines += ["", "Flags:", *_flag_lines(command.flags)]
    if command.example:
        lines += ["", "Example:", f"  {command.example}"]
    lines += ["", "fleetctl help lists the flags of all commands."]
    return "\n".join(lines)
