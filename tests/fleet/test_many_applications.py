# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Work for one application that must not grow with the others. It is counted, and never timed."""

from collections.abc import Callable

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait

from flotilla.fleetd.protection.operations import Operations


def spy(monkeypatch: pytest.MonkeyPatch, owner: object, name: str) -> list[tuple]:
    """Return a list that gets the arguments of each call of a function."""
    calls: list[tuple] = []
    function: Callable = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(arguments) or function(*arguments))
    return calls


def test_no_times_are_worked_out_for_an_application_without_copies(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    looks, due = spy(monkeypatch, Operations, "_begin_due"), spy(monkeypatch, Operations, "_list_due")
    shop.up(1)
    wait("the leader's look", SECONDS, lambda: looks, pause=0.05)
    assert shop.cluster.call(lambda: len(due)) == 0
