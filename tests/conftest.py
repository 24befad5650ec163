# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Settings of all tests."""

from __future__ import annotations

import os

import pytest
from hypothesis import HealthCheck, settings

# How long an example takes says more about the machine than about the code: none fails for being slow.
# The same code gets the same examples, unless TEST_SEED asks for others.
settings.register_profile(
    "flotilla", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize="TEST_SEED" not in os.environ
)
settings.load_profile("flotilla")
# plays create no secrets in a CI job
os.environ.pop("CI", None)


def pytest_configure(config: pytest.Config) -> None:
    # here and not in pyproject.toml, which ansible-test does not read
    config.addinivalue_line("markers", "root: needs root, and fails without")
