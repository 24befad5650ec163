# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hosts that several tests share, although some tests need them unused or leave them unusable."""

import contextlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest


class _Hosts:
    def __init__(self, make: Callable[[Path], Iterator[Any]]) -> None:
        self._make = contextlib.contextmanager(make)
        self._stack = contextlib.ExitStack()
        self._failure: Exception | None = None
        self._made: Any = None
        self.changed = False

    def get(self, folders: pytest.TempPathFactory) -> Any:
        if self._failure is not None:
            raise self._failure  # another try for each test would take minutes to fail in the same way
        if self._made is None:
            try:
                self._made = self._stack.enter_context(self._make(folders.mktemp("lab")))
            except Exception as error:
                self._failure = error
                raise
        return self._made

    def remove(self) -> None:
        self._made, self.changed = None, False
        self._stack.close()


def shared(make: Callable[[Path], Iterator[Any]], scope: type[pytest.Collector] = pytest.Module) -> Any:
    """Turn a generator that makes hosts in a folder into a fixture that all tests of a module (or ``scope``) share.

    The hosts are made anew before a test with the marker ``fresh``, if others have changed them, and after a test with
    the marker ``destructive``. ``fresh(read_only=True)`` says that the test leaves them as they were. Write the fresh
    tests first and the destructive one last: then the hosts are made once, and any other order works as well.
    """
    hosts = _Hosts(make)

    @pytest.fixture
    def fixture(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
        fresh = request.node.get_closest_marker("fresh")
        if fresh and hosts.changed:
            hosts.remove()
        request.node.getparent(scope).addfinalizer(hosts.remove)
        yield hosts.get(tmp_path_factory)
        hosts.changed = not (fresh and fresh.kwargs.get("read_only"))
        if request.node.get_closest_marker("destructive"):
            hosts.remove()

    return fixture
