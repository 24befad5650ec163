# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``make soak``, as root on a Debian machine: the hosts of the fault tests, on which etcd's history is short."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from faults.cluster import FaultCluster, deployed
from support.shared import shared

# An hour of history, and what etcd keeps in memory for members that are behind, would grow all through a short run.
HISTORY = {"etcd_auto_compaction_retention": "20s", "etcd_extra_flags": {"snapshot-count": 1000}}


def _cluster(_folder: Path) -> Iterator[FaultCluster]:
    with deployed(HISTORY) as made:
        yield made


cluster = shared(_cluster, pytest.Session)
