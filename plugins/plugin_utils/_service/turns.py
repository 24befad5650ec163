# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Which units have to go before others come, and which stay until those are up.

Pure. A service under a new name is up before the old one goes, unless both cannot be: two containers cannot have one
port of a machine, and must not write to one volume.
"""

from __future__ import annotations

import functools
import re
import typing as t

from ...module_utils._common.unit import file as _unit_file
from ...module_utils._common.unit import glob as _unit_glob
from ...module_utils._common.unit import name as _unit_name
from ...module_utils._common.unit.option import UnitOption

Unit = dict[str, t.Any]

# what only one on a machine can have: of a container by its arguments, of a proxy by the lines of its configuration
# The option "arguments" is written as people type it, so each way that docker knows counts.
_PORTS = re.compile(r'(?:--publish[=\s]|\s-p[=\s]?)"?(?:[^\s"]*:)?([0-9]+):[0-9]|^(?:bind|listen) (?:\S*:)?([0-9]+)')
_VOLUMES = re.compile(r'(?:--volume[=\s]|\s-v(?:[=\s]|(?=\S+:/)))"?([^\s":]+):(?![^\s"]*:ro\b)')
_QUOTED = re.compile(r'(?:"--volume=|(?:--volume|\s-v)[=\s]")([^":]+):(?![^"]*:ro\b)')  # may have blanks
_MOUNTS = re.compile(r'--mount[=\s]"?(?![^\s"]*,(?:readonly|ro)\b)[^\s"]*?\b(?:source|src)=([^\s",]+)')
_NETWORK = re.compile(r"--net(?:work)?[=\s](host)\b")
# often mounted without ":ro", and no data of anybody
_SHARED = frozenset({"/etc/localtime", "/etc/timezone", "/run/docker.sock", "/var/run/docker.sock"})


@functools.lru_cache(maxsize=4096)
def options_of(content: str) -> tuple[UnitOption, ...]:
    """A template and its replicas are one text."""
    return tuple(_unit_file.parse_unit(content))


@functools.lru_cache(maxsize=4096)
def _held(content: str) -> frozenset[str]:
    """Ports and volumes of its machine that a unit has for itself."""
    return held_by(*(option.value for option in options_of(content) if option.name in ("ExecStart", "Line")))


def held_by(*lines: str) -> frozenset[str]:
    """The same for command lines of containers and lines of a proxy's configuration."""
    texts = [line.replace("\\\n", " ") for line in lines]
    ports = {f"port {one or other}" for text in texts for one, other in _PORTS.findall(text)}
    others = (pattern.findall(text) for text in texts for pattern in (_VOLUMES, _QUOTED, _MOUNTS, _NETWORK))
    return frozenset(ports.union(*others)) - _SHARED


def _first_to_go(comes: t.Mapping[str, str], goes: t.Mapping[str, str], now: t.Mapping[str, str]) -> set[str]:
    """Of the units that go, those that the others have to wait for."""
    # A replica that is not well would hold up the update of the others of its service.
    groups = {_unit_name.template_of(name) for name in comes} - {""}
    needed = {thing for name, content in comes.items() for thing in _held(content) - _held(now.get(name, ""))}
    new = {name: content for name, content in comes.items() if name not in now}

    def conflicts(units: t.Mapping[str, str]) -> dict[str, tuple[str, ...]]:
        return {name: _unit_file.requirements(name, options_of(content)).conflicts for name, content in units.items()}

    def hit(patterns: t.Iterable[tuple[str, ...]], names: t.Iterable[str]) -> set[tuple[str, str]]:
        """Patterns with the names that they mean; most units have the same few."""
        return {(glob, name) for glob in set().union(*patterns) for name in names if _unit_glob.glob_match(glob, name)}

    theirs = conflicts(goes)
    shunned = {name for _glob, name in hit(conflicts(new).values(), goes)}
    shunning = {glob for glob, _name in hit(theirs.values(), new)}
    return {
        name
        for name, content in goes.items()
        if _unit_name.template_of(name) in groups
        or needed & _held(content)
        or name in shunned
        or shunning.intersection(theirs[name])
    }


def in_turn(comes: t.Sequence[Unit], goes: t.Mapping[str, str], now: t.Mapping[str, str]) -> list[Unit]:
    """Units for M(flotilla.cluster.fleet_unit), which waits wherever units that go meet others.

    :param comes: units that shall be there, as that module takes them
    :param goes: contents of units that shall not, by name
    :param now: contents of units as they are, by name
    """
    if not goes:
        return list(comes)
    first = _first_to_go({unit["name"]: unit["content"] for unit in comes}, goes, now) if comes else set()
    before, after = (
        [{"name": name, "state": "absent"} for name in sorted(names)] for names in (first, goes.keys() - first)
    )
    return [*before, *comes, *after]
