# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``dataclasses.dataclass`` for what short programs load: a frozen class gets its methods at their first use.

The standard decorator compiles them at each import, a millisecond for each class. A command, or a request to a
machine, loads hundreds of classes and uses few. The subclass of such a class needs this decorator too.
"""

from __future__ import annotations

import copy
import dataclasses
import typing as t

_METHODS = ("__init__", "__repr__", "__eq__", "__hash__")


def _refuse_change(_record: object, name: str, *_value: object) -> t.NoReturn:
    raise dataclasses.FrozenInstanceError(f"cannot change the field {name!r}")


class _PendingMethod:
    """Stands for a method until it is looked up. Two threads that do so at once get equal methods."""

    def __init__(self, kind: type[t.Any], name: str) -> None:
        self._kind, self._name = kind, name

    def __get__(self, record: object, owner: type | None = None) -> t.Any:
        kind = self._kind
        fields = [(field.name, field.type, copy.copy(field)) for field in dataclasses.fields(kind)]
        namespace = {name: getattr(kind, name) for name in ("__doc__", "__post_init__") if hasattr(kind, name)}
        twin = dataclasses.make_dataclass(kind.__name__, fields, namespace=namespace, frozen=True)
        for name in _METHODS:
            setattr(kind, name, vars(twin)[name])
        return vars(twin)[self._name].__get__(record, owner)


def _freeze(kind: type[t.Any], kw_only: bool) -> type[t.Any]:
    if own := vars(kind).keys() & _METHODS:
        raise TypeError(f"{kind.__name__} defines {min(own)}: use dataclasses.dataclass for it")
    kind.__doc__ = kind.__doc__ or kind.__name__  # or it would be made from the signature, which takes long too
    dataclasses.dataclass(kind, init=False, repr=False, eq=False, kw_only=kw_only)
    for name in _METHODS:
        setattr(kind, name, _PendingMethod(kind, name))
    for name in ("__setattr__", "__delattr__"):
        setattr(kind, name, _refuse_change)
    return kind


if t.TYPE_CHECKING:
    from dataclasses import dataclass as dataclass  # pylint: disable=unused-import,useless-import-alias
else:

    def dataclass(kind: type | None = None, /, *, frozen: bool = False, kw_only: bool = False, **others: bool) -> t.Any:
        """Return a dataclass, or the decorator that makes one."""
        if kind or others or not frozen:
            return dataclasses.dataclass(kind, frozen=frozen, kw_only=kw_only, **others)
        return lambda kind: _freeze(kind, kw_only)
