# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the API takes and gives at ``/applications/NAME/secrets``, and the placeholders that stand for secrets."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import field

from ..common import codec
from ..common.lazy_dataclass import dataclass
from .losses import Loss

SECRET_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,127}")
#: Bytes of one value.
VALUE_MAX = 16_000
#: Names in one change.
NAMES_MAX = 1000
# only letters and digits, which no shell, URL or format changes
_PLACEHOLDER = re.compile("flotillasecret((?:[2-7][0-9a-f])+)x")


def is_utf8(text: str) -> bool:
    """Return whether a text has none of the surrogates that stand for bytes of another encoding."""
    return not re.search("[\ud800-\udfff]", text)


def make_placeholder(name: str) -> str:
    """Return what a client has in place of a secret's value, and the cluster replaces."""
    return f"flotillasecret{name.encode().hex()}x"


def find_placeholders(text: str) -> set[str]:
    """Return the names of the secrets that a text stands for."""
    return {bytes.fromhex(digits).decode() for digits in _PLACEHOLDER.findall(text)}


def replace_placeholders(text: str, find_value: Callable[[str], str]) -> str:
    """Return a text with each placeholder replaced by what a function gives for its name."""
    return _PLACEHOLDER.sub(lambda match: find_value(bytes.fromhex(match[1]).decode()), text)


def show_placeholders(text: str) -> str:
    """Return a text for people, with ``${NAME}`` for each placeholder."""
    return replace_placeholders(text, lambda name: f"${{{name}}}")


@dataclass(frozen=True)
class SecretInfo:
    """A secret without its value.

    :ivar time: at which it was set, in seconds since the epoch
    :ivar users: the services of the current release that use it, and "backup" or "proxy"
    :ivar is_outdated: whether one of them runs with another value
    """

    name: str
    time: int = 0
    author: str = ""
    users: tuple[str, ...] = ()
    is_outdated: bool = False


@dataclass(frozen=True)
class SecretList:
    """The answer to ``GET``, and to ``PATCH``, which names in ``changed`` those that it has set or removed."""

    secrets: tuple[SecretInfo, ...] = ()
    changed: tuple[str, ...] = ()
    losses: tuple[Loss, ...] = ()


@codec.exact
@dataclass(frozen=True)
class SecretChange:
    """The body of ``PATCH``. It is carried out whole or not at all.

    :ivar generate: those that get a random value, unless they have one
    :ivar revert: those that get their previous value back
    :ivar accept_losses: as in the policy of a release
    """

    values: Mapping[str, str] = field(default_factory=dict, repr=False)
    generate: tuple[str, ...] = ()
    remove: tuple[str, ...] = ()
    author: str = ""
    dry_run: bool = False
    revert: tuple[str, ...] = ()
    accept_losses: tuple[str, ...] = ()

    @property
    def set_names(self) -> list[str]:
        """The names of those that are to have a value."""
        return [*self.values, *self.generate, *self.revert]


@dataclass(frozen=True)
class SecretExport:
    """The body of ``POST /applications/NAME/secret-export`` has the passphrase, and its answer the vault."""

    passphrase: str = field(default="", repr=False)
    vault: str = ""
