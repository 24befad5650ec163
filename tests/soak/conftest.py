# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``make soak``, as root on a Debian machine: the hosts of the fault tests, on which etcd's history is short."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest
from faults import lab as labs
from faults.lab import Lab

# An hour of history, and what etcd keeps in memory for members that are behind, would grow all through a short run.
HISTORY = {"etcd_auto_compaction_retention": "20s", "etcd_extra_flags": {"snapshot-count": 1000}}


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    try:
        yield labs.make(HISTORY)
    finally:
        if not os.environ.get("FAULTS_KEEP"):
            labs.remove()
