# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declares the keys of a description as fields of a dataclass, and checks a user's dictionary against them."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
import math
import typing as t
from collections.abc import Callable, Iterator, Mapping, Sequence

from ..common.codec import annotations_of, without_none

T = t.TypeVar("T")

_BOOLEANS = {
    **dict.fromkeys(("true", "yes", "on", "y", "t", "1"), True),
    **dict.fromkeys(("false", "no", "off", "n", "f", "0"), False),
}
_WANTED = {int: "a whole number", float: "a number", bool: "true or false"}


class Key(t.NamedTuple):
    """What is known of a key beside its type.

    :ivar default: the default that the documentation shows, or None
    :ivar name: as users write it; "" if that is the name of the field
    """

    description: str
    required: bool
    default: object
    choices: tuple[str, ...]
    secret: bool
    name: str
    guard: bool


def key(
    description: str,
    *,
    default: t.Any = dataclasses.MISSING,
    default_factory: Callable[[], t.Any] | None = None,
    required: bool = False,
    shown_default: object = None,
    choices: tuple[str, ...] = (),
    secret: bool = False,
    name: str = "",
    guard: bool = False,
) -> t.Any:
    """Return a field that users may set; it is required if it has no default.

    :param shown_default: what applies while the field is empty
    :param secret: whether its value must stay out of messages and of the cluster's records
    :param guard: whether something is open or unprotected without it, so that an empty value is refused
    """
    is_shown = type(default) in (bool, str, int) and (default is False or default not in ("", 0, -1))
    shown = default if shown_default is None and is_shown else shown_default
    required = required or (default is dataclasses.MISSING and default_factory is None)
    metadata = {"key": Key(description, required, shown, choices, secret, name, guard)}
    # pylint: disable=invalid-field-call  # the caller is a dataclass
    if default_factory:
        return dataclasses.field(default_factory=default_factory, repr=not secret, metadata=metadata)
    return dataclasses.field(default=default, repr=not secret, metadata=metadata)


@functools.cache
def keys_of(kind: t.Any) -> Mapping[str, tuple[str, t.Any, Key]]:
    """Map each key of a dataclass, as users write it, to the name of its field, its type and its :class:`Key`."""
    types = annotations_of(kind)
    declared = [(field.name, field.metadata["key"]) for field in dataclasses.fields(kind) if "key" in field.metadata]
    return {one.name or name: (name, without_none(types[name]), one) for name, one in declared}


def empty_error(kind: t.Any, name: str, value: object) -> str:
    """Return why a key of a dataclass cannot have this empty value, in words that follow its name; "" if it can.

    A null is what remains when a key's entries are commented out, and what docker compose makes of ``[]``. It stands
    for an empty list or dictionary, and never for a default. An empty text is what remains of a variable that is unset.
    """
    if not (known := keys_of(kind).get(name)):
        return ""
    _field, of_type, declared = known
    if declared.guard and value in (None, "", [], (), {}):
        return "is empty, which would leave something open or unprotected: fill it, or leave the key out"
    if value is None and t.get_origin(of_type) not in (Sequence, Mapping):
        return "has no value: give one, or leave the key out"
    return ""


def empty_errors(kind: t.Any, given: Mapping[str, object]) -> Iterator[tuple[str, str]]:
    """Yield path and :func:`empty_error` of each such key of a dictionary, and of the sections in it."""
    for name, value in given.items():
        if error := empty_error(kind, name, value):
            yield name, error
        elif isinstance(value, Mapping) and (known := keys_of(kind).get(name)) and dataclasses.is_dataclass(known[1]):
            yield from ((f"{name}.{path}", error) for path, error in empty_errors(known[1], value))


def find_choice_errors(record: t.Any, path: str = "") -> Iterator[str]:
    """Yield an error for each key of a dataclass, at any depth, whose value is none of its choices."""
    for name, (field, _type, declared) in keys_of(record.__class__).items():
        value = getattr(record, field)
        if declared.choices and value not in (*declared.choices, getattr(type(record), field)):
            yield f"{path}{name} is {_shown(value)}: give one of {', '.join(declared.choices)}"
        for inner in filter(dataclasses.is_dataclass, value if isinstance(value, (list, tuple)) else [value]):
            yield from find_choice_errors(inner, f"{path}{name}.")


def read(kind: type[T], given: object, errors: list[str], path: str = "") -> T | None:
    """Return the dataclass that a dictionary describes, or None if it has errors.

    :param errors: gets a sentence for each key or value that does not fit
    :param path: of the dictionary within the description, with a dot behind it
    """
    keys, before = keys_of(t.cast("t.Any", kind)), len(errors)
    if not isinstance(given, Mapping):
        # the value is not shown, as it may be a password
        errors.append(f"{path.rstrip('.') or 'it'} is not a dictionary: give one with {', '.join(keys)}")
        return None
    for unknown in (name for name in given if name not in keys):
        import difflib  # fleetd loads this module, and is to be small

        near = difflib.get_close_matches(str(unknown), keys, 1)
        hint = f"did you mean {near[0]}?" if near else f"there are {', '.join(keys)}"
        errors.append(f"{path}{unknown} is not known: {hint}")
    values = {}
    for name, (field, of_type, declared) in keys.items():
        if name not in given:
            errors += [f"{path}{name} is missing"] * declared.required
        elif empty := empty_error(kind, name, given[name]):
            errors.append(f"{path}{name} {empty}")
        else:
            try:
                values[field] = _value(f"{path}{name}", of_type, declared, given[name], errors)
            except ValueError as error:
                errors.append(str(error))
    return kind(**values) if len(errors) == before else None


def _value(name: str, kind: t.Any, declared: Key, given: t.Any, errors: list[str]) -> object:
    """Return a value in the type of its key. Raises ValueError with a sentence."""
    origin = t.get_origin(kind)
    if dataclasses.is_dataclass(kind):
        return read(t.cast("t.Any", kind), given, errors, f"{name}.")
    if given is None:
        return () if origin is Sequence else {}
    if origin is Sequence:
        return _list(name, t.get_args(kind)[0], given, errors)
    if origin is Mapping:
        if not isinstance(given, Mapping) or not all(isinstance(inner, str) for inner in given):
            raise ValueError(f"{name} is not a dictionary with string keys: give one such as {{KEY: value}}")
        return dict(given)
    if kind is object:
        return given
    return _text(name, given, declared) if kind is str else _scalar(name, kind, given)


def _text(name: str, given: object, declared: Key) -> str:
    text = "no" if given is False and "no" in declared.choices else str(given)  # YAML reads no as false
    if declared.choices and text not in declared.choices:
        raise ValueError(f"{name} is {_shown(given)}: give one of {', '.join(declared.choices)}")
    if isinstance(given, (Mapping, list, tuple)):
        raise ValueError(f"{name} is a {'dictionary' if isinstance(given, Mapping) else 'list'}: give a string")
    return text


def _scalar(name: str, kind: type, given: t.Any) -> object:
    """In quotes, or from a template, numbers and booleans are strings."""
    if kind is bool and str(given).lower() in _BOOLEANS:
        return _BOOLEANS[str(given).lower()]
    # what is no number is refused below
    with contextlib.suppress(TypeError, ValueError, OverflowError):
        number = float(given)
        is_number = bool not in (kind, type(given)) and math.isfinite(number)
        if is_number and (kind is float or number.is_integer()):
            return kind(number)
    raise ValueError(f"{name} is {_shown(given)}: give {_WANTED[kind]}")


def _list(name: str, kind: t.Any, given: object, errors: list[str]) -> tuple[object, ...]:
    """A single dictionary or number may stand without a list; a single string is mostly a mistake."""
    listed = given if isinstance(given, (list, tuple)) else [given]
    if dataclasses.is_dataclass(kind):
        return tuple(read(t.cast("t.Any", kind), one, errors, f"{name}.") for one in listed)
    if kind is int:
        return tuple(_scalar(name, int, one) for one in listed)
    if isinstance(given, str):
        raise ValueError(f'{name} is the string "{given}": give a list, such as {json.dumps(given.split())}')
    if listed is not given:
        raise ValueError(f"{name} is {_shown(given)}: give a list")
    for one in listed:
        if isinstance(one, bool) or not isinstance(one, (str, int, float)):
            raise ValueError(f"{name} holds {_shown(one)}, which is not a string: quote it")
    return tuple(map(str, listed))


def _shown(value: object) -> str:
    return json.dumps(value, default=str, skipkeys=True)
