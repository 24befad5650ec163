# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fault tests: ``make test-faults``, as root on a Debian machine.

One cluster of three hosts is deployed for the session; before each test everything the test before did is undone.
``FAULTS_KEEP=1`` leaves the cluster for the next run, ``FAULTS_PLAY=0`` then does without the play.
"""

import random
from collections.abc import Iterator

import pytest
from faults.cluster import FaultCluster, deployed
from support.seed import SEED


def pytest_configure(config: pytest.Config) -> None:
    """Make the marker known, as unknown ones are errors."""
    config.addinivalue_line("markers", "quick: takes little time; make test-faults-quick runs it")


@pytest.fixture(scope="session")
def hosts() -> Iterator[FaultCluster]:
    with deployed(priority=True) as made:
        yield made


@pytest.fixture
def cluster(hosts: FaultCluster) -> Iterator[FaultCluster]:
    hosts.reset()
    yield hosts
    hosts.stop_recording()
    hosts.heal()


@pytest.fixture
def seed() -> random.Random:
    """A generator that draws the same numbers in every run."""
    return random.Random(SEED)
