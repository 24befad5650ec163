# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validates a new list of keys, grants and limits, and says how it differs from the one before."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Iterator
from dataclasses import asdict, replace

from ...messages.access import ADMIN, ALL, ROLES, AccessList, Key, Limits
from . import grants
from .limits import describe_limits

KEY_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
_PATTERN = re.compile(r"[A-Za-z0-9*][A-Za-z0-9_.*-]{0,63}")
#: The list is one value in etcd, and is read for each request with a key.
KEYS_MAX = 500
_LATEST = 2**33


def _find_pattern_errors(pattern: str) -> list[str]:
    hint = "give the name of an application, or a pattern such as 'pr-*'"
    return [f"{pattern[:80]!r} names no application: {hint}"] * (not _PATTERN.fullmatch(pattern))


def _find_key_errors(key: Key, is_new: bool, now: float) -> Iterator[str]:
    if not KEY_NAME.fullmatch(key.name):
        yield 'use up to 64 letters, digits, ".", "_" and "-" for its name'
    if key.role not in ROLES:
        yield f"its role is {key.role[:40]!r}: give one of {', '.join(ROLES)}"
    if not key.applications:
        yield "it names no application: give those that it is for, or '*' for all"
    if key.role == ADMIN and tuple(key.applications) != (ALL,):
        yield "the role admin is for the whole cluster: leave its applications out, or give the role deploy"
    yield from (error for pattern in key.applications for error in _find_pattern_errors(pattern))
    if not 0 < key.expires < _LATEST or (is_new and key.expires <= now):
        yield "it would be expired from the start, or last for centuries: give another end"


def find_errors(wanted: AccessList, before: AccessList, now: float) -> Iterator[str]:
    """Yield what is wrong with a list at a time, in seconds since the epoch."""
    names = [one.name for one in wanted.keys]
    if len(names) > KEYS_MAX:
        yield f"{len(names)} keys are too many: keep at most {KEYS_MAX}"
    yield from (f"key {name} is there more than once: keep one" for name in set(names) if names.count(name) > 1)
    for key in wanted.keys:
        yield from (
            f"key {key.name[:80]!r}: {one}" for one in _find_key_errors(key, not before.find_key(key.name), now)
        )
    yield from (error for pattern in (*wanted.grants, *wanted.limits) for error in _find_pattern_errors(pattern))
    yield from filter(None, (grants.find_error(one) for some in wanted.grants.values() for one in some))
    for pattern, limits in wanted.limits.items():
        if not all(math.isfinite(value) and value >= 0 for value in asdict(limits).values()):
            yield f"a limit of {pattern} is below 0: give 0 for none"


def normalize(wanted: AccessList) -> AccessList:
    """Return a list in its order, without entries that say nothing."""
    return replace(
        wanted,
        keys=tuple(sorted(wanted.keys, key=lambda one: one.name)),
        grants={pattern: tuple(sorted({*some})) for pattern, some in sorted(wanted.grants.items()) if some},
        limits={pattern: one for pattern, one in sorted(wanted.limits.items()) if one != Limits()},
    )


def _describe_key(key: Key) -> str:
    end = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(key.expires))
    return f"key {key.name}: {key.role} for {', '.join(key.applications)} until {end}"


def _list_entries(access: AccessList) -> list[str]:
    return [
        *map(_describe_key, access.keys),
        *(f"grant of {pattern}: {one}" for pattern, some in access.grants.items() for one in some),
        *(f"limit of {pattern}: {one}" for pattern, some in access.limits.items() for one in describe_limits(some)),
    ]


def list_changes(before: AccessList, after: AccessList) -> list[str]:
    """Return a line for each key, grant and limit that is removed or added."""
    old, new = _list_entries(before), _list_entries(after)
    return [*(f"remove {one}" for one in old if one not in new), *(f"add {one}" for one in new if one not in old)]


def list_warnings(before: AccessList, after: AccessList) -> list[str]:
    """Return a sentence for what each new grant gives away."""
    return [
        f"{one} gives whoever may deploy {pattern} {grants.explain_grant(one)}"
        for pattern, some in after.grants.items()
        for one in some
        if one not in before.grants.get(pattern, ())
    ]
