# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla secret``: set, ls, rm and export."""

from __future__ import annotations

import getpass
import re
import sys
from collections.abc import Sequence
from dataclasses import asdict, replace

from ...client.session import err, out
from ...compose.extension import OURS
from ...compose.install import ComposeError
from ...compose.program import NoFileError
from ...compose.source import Source
from ...deploy import operations
from ...messages.errors import CtlError, UsageError
from ...messages.secrets import SECRET_NAME, VALUE_MAX, SecretChange, is_utf8
from ...plan.secrets import explain_generated_backup_password
from .context import Context
from .progress import Messages, Progress
from .releases import describe_outcome, read_options
from .show import format_minute, print_records

_INPUT_MAX = VALUE_MAX + len("\ufeff\r\n".encode())


def parse_input(content: bytes) -> str:
    """Return the value in a file: a single line without its end, or several as they are. Raises CtlError."""
    text = content.decode("utf-8-sig", "surrogateescape")
    line, _end, rest = text.partition("\n")
    value = text if rest.strip() else line.rstrip("\r")
    if len(content) > _INPUT_MAX:
        raise CtlError(f"the input has more than {VALUE_MAX} bytes: give a larger file as a secret's 'file:'")
    if not is_utf8(value):
        raise CtlError("the input is not UTF-8 text: save it as UTF-8, or encode it with base64")
    return value


def read_hidden(prompt: str) -> str:
    """Return what is typed unseen, or else the value in the input."""
    if not sys.stdin.isatty():
        return parse_input(sys.stdin.buffer.read(_INPUT_MAX + 1))
    try:
        return getpass.getpass(f"{prompt}: ")
    except EOFError:  # an empty value is refused
        return ""
    except UnicodeDecodeError:
        raise CtlError("the terminal has not sent UTF-8 text: set it to UTF-8") from None


def _read_project(context: Context, names: Sequence[str]) -> tuple[Source, dict[str, str]]:
    """Return the compose files as they are written, and these variables as far as this computer has them."""
    source, compose = context.sources.selection.open()
    return source, {name: value for name, value in compose.variables(names, "unnamed").items() if value}


def _check_generated(context: Context, names: Sequence[str]) -> None:
    """Raise CtlError for what the project shows must not be generated. The cluster checks what it knows."""
    try:
        source, local = _read_project(context, names)
    except NoFileError:  # -p is given
        return
    except ComposeError as error:
        raise CtlError(str(error)) from None
    password = " ".join(map(str, source.values(OURS, "backup", "password")))
    known = {one.name for one in context.cluster.list_secrets(context.name)}
    for name in names:
        if re.search(rf"\$\{{?{re.escape(name)}\b", password):
            raise CtlError(explain_generated_backup_password(name))
        if name in local and name not in known:
            hint = f"keep it with 'flotilla secret set --from-env {name}', or remove it there first"
            raise CtlError(f"{name} has a value in the environment or in .env, which data may need: {hint}")


def _read_change(context: Context) -> SecretChange:
    given = context.arguments
    pairs = [word.partition("=") for word in given.names]
    if not all(SECRET_NAME.fullmatch(name) for name, _equals, _value in pairs):
        raise UsageError('give NAME or NAME=VALUE; a name has letters, digits, "_", "." and "-", and no digit first')
    values, bare = {name: value for name, equals, value in pairs if equals}, [one[0] for one in pairs if not one[1]]
    if values and (given.generate or given.from_env or given.previous):
        raise UsageError("with --generate, --from-env and --previous give names alone")
    if given.previous:
        return SecretChange(revert=tuple(bare))
    if given.generate:
        _check_generated(context, bare)
        return SecretChange(generate=tuple(bare))
    if given.from_env:
        try:
            values = _read_project(context, bare)[1]
        except ComposeError as error:
            raise CtlError(str(error)) from None
        if missing := [name for name in bare if name not in values]:
            raise CtlError(f"{', '.join(missing)} has no value in the environment or in .env: leave out --from-env")
        return SecretChange(values)
    if len(bare) > 1 and not sys.stdin.isatty():
        raise UsageError("the input is one value: give one name for it, and the others as NAME=VALUE")
    return SecretChange({**values, **{name: read_hidden(name) for name in bare}})


def set_command(context: Context) -> int:
    change, options = _read_change(context), read_options(context)
    after, outcome = operations.change_secrets(
        context.cluster, context.name, change, options, Progress(context.name, options)
    )
    for one in (one for one in after.secrets if one.name in change.set_names):
        done = "is set" if one.name in after.changed else "keeps its value"
        out(f"{one.name} of {context.name} {done}{'' if one.users else '; the next flotilla up uses it'}.")
    if outcome:
        out(describe_outcome(context.name, outcome))
    return 0


def ls_command(context: Context) -> int:
    secrets = context.cluster.list_secrets(context.name)
    rows = [
        [
            one.name,
            format_minute(one.time),
            one.author,
            ", ".join(one.users) + " (with an earlier value)" * one.is_outdated,
        ]
        for one in secrets
    ]
    print_records(context, [*map(asdict, secrets)], [["NAME", "SET", "BY", "USED BY"], *rows])
    return 0


def rm_command(context: Context) -> int:
    change = SecretChange(remove=tuple(context.arguments.names))
    would = context.cluster.change_secrets(context.name, replace(change, dry_run=True))
    if missing := [name for name in change.remove if name not in would.changed]:
        raise CtlError(f"{context.name} has no secret {', '.join(missing)}: see 'flotilla secret ls'")
    operations.change_secrets(context.cluster, context.name, change, read_options(context), Messages())
    out(f"Removed {', '.join(change.remove)} of {context.name}.")
    return 0


def export_command(context: Context) -> int:
    passphrase = read_hidden("Passphrase for the export").rstrip("\r\n")
    if sys.stdin.isatty() and passphrase != read_hidden("Once more"):
        raise CtlError("The two passphrases differ.")
    sys.stdout.write(context.cluster.export_secrets(context.name, passphrase))
    if names := [one.name for one in context.cluster.list_secrets(context.name) if one.is_outdated]:
        hint = "deploy, or use 'flotilla secret set --previous', and export again"
        err(f"warning: services run with another value of {', '.join(names)} than the exported one: {hint}")
    return 0
