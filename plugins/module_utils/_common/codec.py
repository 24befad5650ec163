# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Converts dataclasses to JSON values and back, by their annotations."""

from __future__ import annotations

import dataclasses
import functools
import typing as t
from collections.abc import Mapping, Sequence
from enum import EnumType

T = t.TypeVar("T")

#: Metadata of a field whose hashable value many records share, such as the options of a hundred replicas' units.
SHARED = {"shared": True}
_SHARED_VALUES = "$shared"
_EXACT: set[type] = set()


class UnknownKeyError(ValueError):
    """A record has a key that a later version has written, and that must not be lost; ``key`` is its path."""

    def __init__(self, key: str) -> None:
        super().__init__(f"{key} is not known to this version: upgrade this machine with site.yml")
        self.key = key


def exact(kind: type[T]) -> type[T]:
    """Mark a dataclass that says what a user wants: :func:`decode` refuses unknown keys in it, at any depth."""
    _EXACT.add(kind)
    return kind


@functools.cache
def _list_fields(kind: t.Any) -> tuple[dataclasses.Field[t.Any], ...]:
    return dataclasses.fields(kind)


def _is_default(field: dataclasses.Field[t.Any], value: object) -> bool:
    if field.default_factory is dict:
        return value == {}
    return bool(field.default == (tuple(value) if isinstance(value, list) else value))


def encode(record: t.Any) -> dict[str, t.Any]:
    """Return a dataclass as a JSON object, without the fields that have their default.

    A field marked with ``SHARED`` becomes an index into the object's list ``$shared``, which has each value once.
    A value of a type that JSON lacks, such as a date from YAML, becomes its text.
    """
    shared: dict[object, int] = {}

    def convert(value: t.Any) -> t.Any:
        if value is None or isinstance(value, (str, int, float)):
            return value
        if dataclasses.is_dataclass(value):
            pairs = ((field, getattr(value, field.name)) for field in _list_fields(t.cast("t.Any", type(value))))
            return {
                field.name: shared.setdefault(inner, len(shared)) if field.metadata.get("shared") else convert(inner)
                for field, inner in pairs
                if not _is_default(field, inner)
            }
        if isinstance(value, Mapping):
            return {key: convert(inner) for key, inner in value.items()}
        return [convert(inner) for inner in value] if isinstance(value, (list, tuple)) else str(value)

    data: dict[str, t.Any] = convert(record)
    return {**data, _SHARED_VALUES: [convert(value) for value in shared]} if shared else data


class _SharedValues:
    """The list ``$shared`` of a JSON object, of which each value is decoded once."""

    def __init__(self, data: object) -> None:
        values = data.get(_SHARED_VALUES) if isinstance(data, dict) else None
        self._values = values if isinstance(values, list) else []
        self._decoded: dict[tuple[t.Any, int], t.Any] = {}

    def decode(self, kind: t.Any, index: t.Any, path: str, is_exact: bool) -> t.Any:
        if index not in range(len(self._values)):
            raise ValueError(f"{path} is not an index into {_SHARED_VALUES}")
        if (kind, index) not in self._decoded:
            self._decoded[kind, index] = _decode(kind, self._values[int(index)], self, path, is_exact)
        return self._decoded[kind, index]


def decode(kind: type[T], data: object, is_exact: bool = False) -> T:
    """Return the dataclass that :func:`encode` made this value of. Lists become tuples.

    Keys that a later version has added to a report or a state are ignored, so that machines can be upgraded one at a
    time. Raises ValueError, which names the field; :class:`UnknownKeyError` within what is marked :func:`exact`.

    :param is_exact: whether the whole value counts as marked
    """
    return t.cast("T", _decode(kind, data, _SharedValues(data), kind.__name__, is_exact))


@functools.cache
def annotations_of(kind: t.Any) -> dict[str, t.Any]:
    """Return the types of a dataclass's fields by name."""
    return t.get_type_hints(kind)


def without_none(kind: t.Any) -> t.Any:
    """Return ``X`` for the type ``X | None``, and any other type as it is."""
    arguments = t.get_args(kind)
    return arguments[0] if type(None) in arguments else kind


@functools.cache
def _take_apart(kind: t.Any) -> tuple[t.Any, t.Any, tuple[t.Any, ...], bool]:
    """Return a type without ``| None``, the origin and the arguments of that, and whether it is a dataclass."""
    plain = without_none(kind)
    return plain, t.get_origin(plain), t.get_args(plain), dataclasses.is_dataclass(plain)


def _decode(kind: t.Any, value: t.Any, shared: _SharedValues, path: str, is_exact: bool) -> t.Any:
    if type(value) is kind:  # pylint: disable=unidiomatic-typecheck
        return value
    if kind is object or (value is None and without_none(kind) is not kind):
        return value
    kind, origin, arguments, is_record = _take_apart(kind)
    if is_record and isinstance(value, dict):
        return _record(kind, value, shared, path, is_exact)
    if origin in (tuple, Sequence) and isinstance(value, list):
        return tuple(_decode(arguments[0], inner, shared, path, is_exact) for inner in value)
    if origin is Mapping and isinstance(value, dict):
        return {key: _decode(arguments[1], inner, shared, path, is_exact) for key, inner in value.items()}
    if isinstance(value, list) and hasattr(kind, "_fields") and len(value) == len(kind._fields):  # a NamedTuple
        types = enumerate(annotations_of(kind).values())
        return kind(*(_decode(of_type, value[index], shared, path, is_exact) for index, of_type in types))
    if isinstance(kind, EnumType):
        try:
            return kind(value)
        except ValueError:
            raise ValueError(f"{path} has the unknown value {value!r}") from None
    if type(value) is kind or (kind is float and type(value) is int):  # pylint: disable=unidiomatic-typecheck
        return value
    raise ValueError(f"{path} has the wrong type, {type(value).__name__}")


def _record(kind: t.Any, data: dict[str, t.Any], shared: _SharedValues, path: str, is_exact: bool) -> t.Any:
    is_exact = is_exact or kind in _EXACT
    types = annotations_of(kind)
    if is_exact and (unknown := data.keys() - {_SHARED_VALUES, *(field.name for field in _list_fields(kind))}):
        raise UnknownKeyError(f"{path}.{min(unknown)}")
    values = {}
    for field in _list_fields(kind):
        if field.name not in data:
            if field.default is field.default_factory is dataclasses.MISSING:
                raise ValueError(f"{path}.{field.name} is missing")
            continue
        of_type, value, name = types[field.name], data[field.name], f"{path}.{field.name}"
        if field.metadata.get("shared"):
            values[field.name] = shared.decode(of_type, value, name, is_exact)
        else:
            values[field.name] = _decode(of_type, value, shared, name, is_exact)
    return kind(**values)
