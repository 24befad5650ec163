# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which units a word on the command line names. All commands ask :func:`select`, so it means the same in each."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable

from ...client.session import Session, mangle
from ...common.unit.name import ALL_TYPES, append_suffix, is_instance, is_part, is_template, prefix_of, template_of
from ...common.unit.records import Unit
from ...messages.errors import CtlError

CANDIDATES = 20  # names that an error lists


def listed(names: Iterable[str]) -> str:
    """Names with commas between them, at most ``CANDIDATES``."""
    names = list(names)
    return ", ".join(names[:CANDIDATES]) + f" and {len(names) - CANDIDATES} more" * (len(names) > CANDIDATES)


def _stem(name: str) -> str:
    return name.rpartition(".")[0]


def has_type(word: str) -> bool:
    """Whether a word ends in a unit type, as ``web.timer``."""
    return append_suffix(word) == word


def _one_type(word: str, names: Collection[str]) -> list[str]:
    """Of units that may differ in their type: what runs a program comes before the timer or pod of the same name."""
    for types in ((".service",), (".container", ".kube"), ("",)):
        chosen = sorted((name for name in names if name.endswith(types)), key=lambda name: (len(name), name))
        if len({name.rpartition(".")[2] for name in chosen}) > 1:
            raise CtlError(f"{word} may be {listed(chosen)}: give the name with its type")
        if chosen:
            return chosen
    return []


def select(word: str, known: Collection[str]) -> list[str]:
    """Those of the ``known`` unit names that a word means; raises :class:`CtlError` if it is ambiguous.

    A name with a type means itself. ``web`` means the first of these that exists: ``web.service``, a ``web`` of another
    type, all instances of ``web@``, that template, a volume, network, image or build called ``web``.
    """
    if append_suffix(word) in known:
        return [append_suffix(word)]
    if has_type(word):
        return []
    same = [name for name in known if _stem(name) == word]
    family = [name for name in known if "@" in name and prefix_of(name) == word and not is_part(name)]
    groups = ([name for name in same if not is_part(name)], [*filter(is_instance, family)], family, same)
    return _one_type(word, next(filter(None, groups), []))


def _stored(session: Session, words: Collection[str]) -> dict[str, Unit]:
    """Stored units by name, among them all that these words may mean."""
    units = session.client.units_named({append_suffix(word) for word in words})
    others = [prefix_of(f"{word}.service") for word in words if not has_type(word) and append_suffix(word) not in units]
    if others:
        query = {"namePrefix": others[0]} if len(set(others)) == 1 else {}
        units.update((unit.name, unit) for unit in session.client.units(**query))
    return units


def _files(argument: str) -> set[str]:
    """Names of the unit files on this computer that an argument without a type may mean."""
    folder, word = os.path.split(argument)
    stems = {word, f"{word.partition('@')[0]}@"}
    names = {f"{stem}.{kind}" for stem in stems for kind in ALL_TYPES}
    return {name for name in names if os.path.isfile(os.path.join(folder, name))}


def resolve(session: Session, arguments: list[str], creates: bool = False) -> list[str]:
    """The arguments with the whole names of the stored units that they mean; paths keep their folder.

    An argument that means none stays as it is. With ``creates``, units count too that can be made of a file on this
    computer or of a template.
    """
    short = [one for one in arguments if not (one.endswith(("/", ".d")) or has_type(os.path.basename(one)))]
    stored = _stored(session, [os.path.basename(argument) for argument in short]).keys()
    resolved = []
    for argument in arguments:
        folder, word = os.path.split(argument)
        known = set(stored)
        if creates and argument in short:
            known |= _files(argument)
            instances = (f"{word}.{kind}" for kind in ALL_TYPES)
            known |= {name for name in instances if is_instance(name) and template_of(name) in known}
        names = select(word, known) if argument in short else []
        resolved += [os.path.join(folder, name) for name in names] or [argument]
    return resolved


def can_be_created(session: Session, argument: str) -> bool:
    """Whether ``start`` could make the unit: there is its file on this computer, or its template."""
    folder, name = os.path.dirname(argument), mangle(resolve(session, [argument], creates=True)[0])
    template = template_of(name)
    has_file = any(os.path.isfile(os.path.join(folder, file)) for file in (name, template) if file)
    return has_file or bool(template and session.client.unit(template))


def similar(session: Session, argument: str) -> list[str]:
    """Stored units that an argument would mean without its type: ``web.container`` for ``web.service``."""
    word = _stem(mangle(argument))
    return sorted(name for name in _stored(session, [word]) if word in (_stem(name), prefix_of(name)))


def _is_sidekick(unit: Unit, names: Collection[str]) -> bool:
    """Whether a unit only accompanies another one: it follows one of ``names``, or role service made it for that."""
    owners = [option.value for option in unit.options if (option.section, option.name) == ("X-Flotilla", "Service")]
    return any(prefix_of(unit.name).startswith(f"{owner}-") for owner in owners) or any(
        peer in names for peer in unit.needs.peers
    )


def _by_beginning(word: str, units: Collection[Unit]) -> list[str]:
    """The one unit, or the instances of the one template, whose name begins so; sidekicks only if nothing else does."""
    start = f"{word}." if re.fullmatch(r".*@\d+", word) else word  # web@2 is not short for web@20
    matches = {unit.name: unit for unit in units if unit.name.startswith(start)}
    runnable = [name for name in matches if not is_template(name) and not is_part(name)]
    names = [name for name in runnable if not _is_sidekick(matches[name], matches)] or runnable or list(matches)
    if len({template_of(name) or name for name in names}) > 1:
        raise CtlError(f"More than one unit has a name that begins with {word}: {listed(sorted(names))}")
    return sorted(names)


def find_units(session: Session, argument: str) -> list[Unit]:
    """The stored units that an argument means, for commands that change no unit.

    A wrong guess does no harm there, so ``web.service`` may stand for ``web``, and the beginning of a name will do.
    """
    word = os.path.basename(argument)
    short = word.removesuffix(".service").removesuffix("@")
    if unit := session.client.unit(append_suffix(word)):
        return [unit]
    units = _stored(session, [short]) if short else {}
    names = select(short, units) or _by_beginning(word, units.values())
    return [units[name] for name in names]


def instances(session: Session, units: Iterable[Unit]) -> list[Unit]:
    """The units, with the instances of a template in its place if it has any."""
    found = []
    for unit in units:
        # Servers that do not know the query give all units.
        family = session.client.units(namePrefix=_stem(unit.name)) if is_template(unit.name) else []
        found += [one for one in family if is_instance(one.name) and template_of(one.name) == unit.name] or [unit]
    return found
