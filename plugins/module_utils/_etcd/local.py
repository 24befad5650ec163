# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a host keeps of an etcd member beside its data."""

from __future__ import annotations

import os
import re

VARIABLE = "FLOTILLA_ETCD_BOOTSTRAP="
#: In the data directory: the playbook that is changing the data, until nobody needs it any more to go on.
UNFINISHED = ".unfinished"


def parse_bootstrap(text: str) -> str:
    """The start options in the file that exists until a member has joined; "" when there are none."""
    lines = [line.strip() for line in text.splitlines()]
    values = [line[len(VARIABLE) :] for line in lines if line.startswith(VARIABLE)]
    return values[-1].strip('"') if values else ""


def parse_peer_url(unit: str) -> str:
    """Where a unit file of role etcd has the other members reach this one; "" when it does not say."""
    match = re.search(r"--initial-advertise-peer-urls=(\S+)", unit)
    return match[1] if match else ""


def parse_data_dir(unit: str) -> str:
    """Where a unit file of role etcd has the member keep its data; "" when it does not say."""
    match = re.search(r"--data-dir=(\S+)", unit)
    return match[1] if match else ""


def read_unfinished(data_dir: str) -> str:
    """The playbook that has begun to change the data and is not done, "" when there is none."""
    try:
        with open(os.path.join(data_dir, UNFINISHED), encoding="utf-8") as handle:
            return handle.read().strip()
    except FileNotFoundError:
        return ""


def newest_snapshot(folder: str) -> int:
    """The log entry up to which a member's newest raft snapshot goes, 0 when there is none."""
    try:
        names = os.listdir(folder)
    except FileNotFoundError:
        return 0
    matches = [re.fullmatch(r"[0-9a-f]{16}-([0-9a-f]{16})\.snap", name) for name in names]
    return max((int(match[1], 16) for match in matches if match), default=0)
