# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The processor time of this run of tests, with that of its programs and local hosts."""

import os
from pathlib import Path

from localhosts import cluster, guest

#: The clusters that this process uses now. Lab keeps it up to date.
CLUSTERS: set[str] = set()


def read_processor_seconds() -> float:
    """Return the seconds so far. Those of removed hosts count only in a suite that tools/lanes.py has started."""
    usage = os.environ.get(cluster.USAGE_VARIABLE)
    removed = Path(usage).read_text().split() if usage else []
    return sum([*os.times()[:4], *map(float, removed), *map(guest.read_processor_seconds, CLUSTERS)])
