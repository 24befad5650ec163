# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""One cluster for the tests of sick machines, routes and floating addresses."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import sick_machines
from support.lab import Lab
from support.peers import Application
from support.wait import wait


@pytest.fixture(scope="session")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with sick_machines.cluster(
        tmp_path_factory.mktemp("healing"), os.environ.get("HEALING_CLUSTER", "healing")
    ) as made:
        yield made


@pytest.fixture
def no_earlier_faults(lab: Lab) -> None:
    """Have the machines forget the faults of earlier tests, or they stay out for up to ten minutes after the next."""
    lab.on_all("systemctl restart flotilla-supervisor")


@pytest.fixture
def shop(lab: Lab, tmp_path: Path) -> Iterator[Application]:
    yield (made := Application(lab, tmp_path / "shop"))
    lab.revive()
    wait("machines without faults", 200, lambda: not sick_machines.faults(lab))
    made.remove()
