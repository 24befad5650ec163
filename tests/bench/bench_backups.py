# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The slowest request to PostgreSQL with uploads during backups; the goal is a second. ``make bench-backups``."""

import time

import pytest
from backup.conftest import _with_postgresql, lab, server, shop  # noqa: F401
from backup.load import deploy, query, uploading

GOAL_SECONDS = 1.0
ROWS = 1_000_000


@pytest.mark.usefixtures("_with_postgresql")
def test_the_slowest_request_during_backups(shop, lab, server):  # noqa: F811
    deploy(shop, lab.hosts[0], lab.hosts[1], backup=server.settings)
    shop.await_first_backup()
    query(shop, f"CREATE TABLE filler AS SELECT repeat(md5(n::text), 4) FROM generate_series(1, {ROWS}) n")
    with uploading(lab) as without:
        time.sleep(30)
    with uploading(lab) as load:
        for _backup in range(3):
            shop.flotilla("backup")
    print(f"slowest of {len(load.confirmed)} requests: {load.slowest:.2f} s; without a backup: {without.slowest:.2f} s")
    assert (load.failures, load.slowest < GOAL_SECONDS) == ([], True)
