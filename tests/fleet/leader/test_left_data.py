# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit whose volumes are on two machines runs on only if it still has those that it uses."""

from dataclasses import replace

import pytest
from world import unit, world

from flotilla.messages.volumes import Volume

DB, OLD, NEW = "db.service", "a" * 32, "b" * 32


@pytest.mark.parametrize(("used", "machines"), [(["files", "rows"], []), (["files"], [OLD])])
def test_no_unit_runs_where_a_restore_has_taken_its_volume_away(used, machines) -> None:
    cluster = world(unit(DB, Data=used), machines="a")
    cluster.settle()
    cluster.units[DB] = unit(DB, Data=["files", "rows"])
    rows = cluster.volumes.pop((OLD, "rows"), Volume("rows", OLD))
    cluster.volumes[NEW, "rows"] = replace(rows, machine=NEW, generation=2, previous=(OLD,))
    cluster.settle()
    assert (cluster.machines_with(DB), cluster.why(DB).startswith("cannot have both")) == (machines, True)
