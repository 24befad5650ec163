# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Orders the units that come and those that go. Pure.

A service under a new name is up before the old one goes, unless their claims collide.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TypeVar

from ..common.unit.claim import NO_CLAIMS, Claims
from ..common.unit.file import requirements
from ..common.unit.glob import glob_match
from ..common.unit.name import template_of
from ..messages.releases import ReleaseUnit, StoredUnit
from ..spec import order
from ..spec.deployment import Deployment

U = TypeVar("U", ReleaseUnit, StoredUnit)


def _matches(patterns: Iterable[tuple[str, ...]], names: Iterable[str]) -> set[tuple[str, str]]:
    """Return each pattern with the names that it matches; most units have the same few patterns."""
    return {(glob, name) for glob in set[str]().union(*patterns) for name in names if glob_match(glob, name)}


def _in_the_way(coming: Sequence[ReleaseUnit], going: Sequence[ReleaseUnit], before: Mapping[str, Claims]) -> set[str]:
    """Return the names of the units that have to go before the others can come."""
    # A replica that is not well would hold up the update of the others of its service.
    templates = {template_of(unit.name) for unit in coming} - {""}
    changes = {(unit.claims, before.get(unit.name, NO_CLAIMS)) for unit in coming}
    needed = [claims.without(old) for claims, old in changes]
    new = [unit for unit in coming if unit.name not in before]
    conflicts = {unit.name: requirements(unit.name, unit.options).conflicts for unit in (*new, *going)}
    refused = {name for _glob, name in _matches((conflicts[one.name] for one in new), [one.name for one in going])}
    refusing = {glob for glob, _name in _matches((conflicts[one.name] for one in going), [one.name for one in new])}
    return {
        unit.name
        for unit in going
        if template_of(unit.name) in templates
        or any(held.collides_with(unit.claims) for held in needed)
        or unit.name in refused
        or refusing.intersection(conflicts[unit.name])
    }


def group_by_level(units: Sequence[U], description: str) -> list[list[U]]:
    """Return units in groups, each of which depends only on earlier ones, by the description of their release."""
    deployment = Deployment.from_json(description) if units else None
    levels, groups = order.levels(deployment.services if deployment else ()), dict[int, list[U]]()
    for unit in units:
        groups.setdefault(levels.get(unit.service, 0), []).append(unit)
    return [groups[level] for level in sorted(groups)]


def _order_removals(going: Iterable[ReleaseUnit], description: str) -> list[ReleaseUnit]:
    """Return these units with the state absent, dependants first."""
    absent: list[ReleaseUnit] = []
    for group in reversed(group_by_level(sorted(going, key=lambda one: one.name), description)):
        # one name is enough: the rollout waits for the whole step that has it
        after = tuple(one.name for one in absent[-1:])
        absent += [ReleaseUnit(one.name, "absent", after=after, service=one.service) for one in group]
    return absent


def in_order(
    coming: Sequence[ReleaseUnit], going: Sequence[ReleaseUnit], before: Mapping[str, Claims], description: str
) -> tuple[ReleaseUnit, ...]:
    """Return the units that come, between those that go first and those that go last, which have the state absent.

    The rollout waits wherever units that go meet others.

    :param going: with the options and claims that they have until then
    :param before: the claims of all units until then, by name
    :param description: of the release that has the units that go
    """
    first = _in_the_way(coming, going, before) if coming and going else set()
    return (
        *_order_removals((one for one in going if one.name in first), description),
        *coming,
        *_order_removals((one for one in going if one.name not in first), description),
    )
