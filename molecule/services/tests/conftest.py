# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cluster that examples are deployed to."""

import pytest
from support.lab import Lab


@pytest.fixture(scope="session")
def lab() -> Lab:
    return Lab.of_scenario()


@pytest.fixture(autouse=True)
def all_machines(lab: Lab) -> None:
    """A test may begin while a machine that an earlier one killed is still on its way back."""
    lab.revive()
