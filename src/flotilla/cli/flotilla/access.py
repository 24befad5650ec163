# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla access`` and ``flotilla audit``."""

from __future__ import annotations

import os
import stat
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, replace
from datetime import datetime

from ...client.api import Endpoint
from ...client.key_endpoint import KeyEndpoint, try_machine
from ...client.session import err, out
from ...messages.access import ALL, DEPLOY, AccessChange, AccessList, Key, Limits
from ...messages.access_keys import read_key
from ...messages.errors import CtlError, UsageError
from ...messages.times import time_text
from ...plan.access.grants import explain_grant
from ...plan.access.limits import describe_limits, parse_limits
from ...spec.protection import parse_duration
from ..fleetctl.table import to_json
from ..fleetctl.times import parse_time
from .context import Context
from .show import format_minute, format_rows, print_records


def _store(context: Context, access: AccessList) -> AccessChange:
    """Store a list, and say on standard error what has changed."""
    change = context.cluster.write_access(access)
    err("\n".join([*(change.changes or ["Nothing was changed."]), *(f"warning: {one}" for one in change.warnings)]))
    return change


def _with_grants(access: AccessList, patterns: list[str], words: list[str]) -> AccessList:
    return replace(access, grants={**access.grants, **{one: (*access.grants.get(one, ()), *words) for one in patterns}})


def _find_problem(machine: Endpoint) -> str:
    try:
        try_machine(machine).close()
    except CtlError as error:
        return str(error)
    return ""


def _try_key(text: str) -> None:
    """Say at which of its machines a new key works from this computer."""
    machines = KeyEndpoint(read_key(text)).machines
    with ThreadPoolExecutor(len(machines)) as pool:
        problems = dict(zip((one.url for one in machines), pool.map(_find_problem, machines), strict=True))
    if working := [url for url, problem in problems.items() if not problem]:
        err(f"The key works at {', '.join(working)}. It is shown only this once.")
    for problem in filter(None, problems.values()):
        err(f"warning: from this computer the key does not work, perhaps for a firewall: {problem}")


def add_command(context: Context) -> int:
    given = context.arguments
    if (seconds := parse_duration(given.lifetime)) is None:
        raise UsageError(f"--for is {given.lifetime!r}: give a duration such as 12h, 90d or 52w")
    if given.role == DEPLOY and not given.app:
        raise UsageError("the role deploy needs --app: give the name of an application, or a pattern such as 'pr-*'")
    if given.grant and given.role != DEPLOY:
        raise UsageError(f"--grant is for the role deploy, and the role is {given.role}: leave it out")
    access = context.cluster.read_access()
    if access.find_key(given.name):
        raise CtlError(
            f"there is a key {given.name} already: choose another name, or first run 'flotilla access rm {given.name}'"
        )
    key = Key(given.name, given.role, tuple(given.app or [ALL]), int(time.time()) + seconds)
    text = _store(context, _with_grants(replace(access, keys=(*access.keys, key)), given.app, given.grant)).issued[
        key.name
    ]
    with suppress(OSError, ValueError):  # the output is no file of this user
        if stat.S_ISREG(os.fstat(sys.stdout.fileno()).st_mode):
            os.fchmod(sys.stdout.fileno(), 0o600)
    out(text)
    _try_key(text)
    return 0


def ls_command(context: Context) -> int:
    access = context.cluster.read_access()
    if context.as_json:
        keys = [{name: value for name, value in asdict(one).items() if name != "digest"} for one in access.keys]
        sys.stdout.write(to_json({"keys": keys, "grants": access.grants, "limits": asdict(access)["limits"]}))
        return 0
    ends = [format_minute(one.expires) + " (expired)" * (one.expires <= time.time()) for one in access.keys]
    rows = [[one.name, one.role, ",".join(one.applications), end] for one, end in zip(access.keys, ends, strict=True)]
    tables = [[["KEY", "ROLE", "APPLICATIONS", "EXPIRES"], *rows]]
    if grants := [[pattern, one, explain_grant(one)] for pattern, some in access.grants.items() for one in some]:
        tables.append([["APPLICATION", "GRANT", "GIVES"], *grants])
    if limits := [[pattern, ", ".join(describe_limits(one))] for pattern, one in access.limits.items()]:
        tables.append([["APPLICATION", "LIMITS"], *limits])
    sys.stdout.write("\n".join(map(format_rows, tables)))
    return 0


def rm_command(context: Context) -> int:
    access, names = context.cluster.read_access(), context.arguments.names
    if unknown := [name for name in names if not access.find_key(name)]:
        raise CtlError(f"Nothing was changed. There is no key {unknown[0]}: see 'flotilla access ls'")
    _store(context, replace(access, keys=tuple(one for one in access.keys if one.name not in names)))
    return 0


def grant_command(context: Context) -> int:
    given, access = context.arguments, context.cluster.read_access()
    if not given.remove:
        _store(context, _with_grants(access, [given.application], given.words))
        return 0
    had = access.grants.get(given.application, ())
    if unknown := [one for one in given.words if one not in had]:
        raise CtlError(f"Nothing was changed. {given.application} has no grant {unknown[0]}: see 'flotilla access ls'")
    left = tuple(one for one in had if one not in given.words)
    _store(context, replace(access, grants={**access.grants, given.application: left}))
    err("What runs with them goes on until you deploy it without.")
    return 0


def limit_command(context: Context) -> int:
    given, access = context.arguments, context.cluster.read_access()
    try:
        words = dict(word.partition("=")[::2] for word in given.words)
        limits = parse_limits(words, access.limits.get(given.application, Limits()))
    except ValueError as error:
        raise UsageError(str(error)) from None
    if _store(context, replace(access, limits={**access.limits, given.application: limits})).changes:
        err("That holds from the next deployment on.")
    return 0


def audit_command(context: Context) -> int:
    given = context.arguments
    query = {"tail": given.tail, "since": parse_time("--since", given.since, datetime.now()) if given.since else 0}
    entries = context.cluster.read_audit({**query, "application": context.name} if context.given_name else query)
    rows = [
        [
            time_text(one.time),
            *(one.who, one.address, one.application, one.action, one.result),
            ": ".join(filter(None, (one.detail, one.error))),
        ]
        for one in entries
    ]
    headings = ["TIME", "WHO", "FROM", "APPLICATION", "ACTION", "RESULT", "DETAIL"]
    print_records(context, [*map(asdict, entries)], [headings, *rows])
    return 0
