# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A machine with an engine that is played."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.played_engine import Machine


@pytest.fixture
def machine() -> Iterator[Machine]:
    # the path of a socket has to be short
    with tempfile.TemporaryDirectory() as folder, Machine(Path(folder)) as made:
        yield made
