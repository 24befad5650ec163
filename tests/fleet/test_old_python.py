# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the hosts' older Python and aiohttp do otherwise than the ones that run these tests."""

from pathlib import Path

import flotilla


def test_nothing_waits_in_a_way_that_swallows_a_cancellation() -> None:
    """The hosts' Python may be 3.11, the one that runs this is newer and would not show it."""
    files = sorted(Path(flotilla.__file__).parent.rglob("*.py"))
    assert files
    assert [path.name for path in files if "asyncio.wait_for(" in path.read_text()] == []


def test_no_limit_of_time_is_aiohttps() -> None:
    """Those of the hosts' aiohttp 3.8 leave a task marked as cancelled; a newer one, as here, would not show it."""
    lines = [line for path in Path(flotilla.__file__).parent.rglob("*.py") for line in path.read_text().splitlines()]
    limits = [line.strip() for line in lines if "ClientTimeout(" in line or "sock_connect=" in line]
    assert set(limits) == {"no_limit = aiohttp.ClientTimeout(total=None)"}
