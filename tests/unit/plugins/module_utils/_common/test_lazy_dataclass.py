# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A dataclass whose methods are compiled late does what a standard one does."""

from __future__ import annotations

import dataclasses
from typing import ClassVar

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common import lazy_dataclass


@pytest.fixture(params=[dataclasses.dataclass, lazy_dataclass.dataclass], ids=["standard", "lazy"])
def kinds(request):
    """Return a class and its subclass, neither of which has been used."""

    @request.param(frozen=True)
    class Login:
        scheme: ClassVar[str] = "ssh"
        user: str
        password: str = dataclasses.field(default="", repr=False, compare=False)

        def __post_init__(self):
            if not self.user:
                raise ValueError("no user")

    @request.param(frozen=True, kw_only=True)
    class Tunnel(Login):
        ports: tuple = dataclasses.field(default_factory=tuple)

    return Login, Tunnel


def test_values_compare_hash_and_print_by_their_fields(kinds):
    login, tunnel = kinds
    assert {tunnel("ada", "one"), tunnel("ada", "two"), login("ada")} == {tunnel("ada", ports=()), login("ada")}
    assert login("ada") != tunnel("ada") != tunnel("ada", ports=(22,))
    assert repr(tunnel("ada", "secret")).endswith(".Tunnel(user='ada', ports=())")
    assert dataclasses.replace(tunnel("ada", "one"), ports=(22,)).password == "one"
    assert tunnel.__match_args__ == ("user", "password")


def test_arguments_are_checked(kinds):
    with pytest.raises(TypeError, match=r"Tunnel.__init__\(\) takes from 2 to 3 positional"):
        kinds[1]("ada", "one", (22,))
    with pytest.raises(ValueError, match="no user"):
        kinds[1]("")


@pytest.mark.parametrize("name", ["user", "other"])
def test_a_value_cannot_be_changed(kinds, name):
    with pytest.raises(dataclasses.FrozenInstanceError):
        setattr(kinds[0]("ada"), name, "bob")
    with pytest.raises(dataclasses.FrozenInstanceError):
        delattr(kinds[0]("ada"), name)


def test_a_value_that_was_made_without_init_compares_too(kinds):
    one, other = object.__new__(kinds[0]), object.__new__(kinds[0])  # as pickle makes them
    vars(one)["user"] = vars(other)["user"] = "ada"
    assert one == other


def test_a_method_of_the_class_is_never_replaced():
    with pytest.raises(TypeError, match=r"Own defines __repr__: use dataclasses\.dataclass"):
        lazy_dataclass.dataclass(frozen=True)(type("Own", (), {"__repr__": lambda self: ""}))
