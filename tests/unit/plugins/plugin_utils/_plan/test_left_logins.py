# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The roles that the plan gives machines are known as this fleet's when a machine has left."""

import types

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.auth import Names
from ansible_collections.flotilla.cluster.plugins.module_utils._fleet import left
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import fleet

NAMED, GONE = "a" * 32, "c" * 32


@pytest.mark.parametrize("units", [False, True])
@pytest.mark.parametrize(("prefix", "is_removed"), [("/f/", True), ("/other/", False)])
def test_the_login_of_a_machine_that_left_this_fleet_is_removed(prefix, is_removed, units):
    role = fleet.roles([GONE], prefix, units)[-1]
    permissions = [
        types.SimpleNamespace(octets=lambda _name, key=item["key"]: key.encode()) for item in role["permissions"]
    ]
    names = frozenset([role["name"]])
    client = types.SimpleNamespace(
        txn=lambda _compares, ranges: types.SimpleNamespace(ranges=[types.SimpleNamespace(kvs=[]) for _ in ranges]),
        call=lambda _path, _body: types.SimpleNamespace(objects=lambda _name: permissions),
    )
    found = left.read_left(client, [NAMED], "/f/", Names(names, names)).names
    assert (found.users, found.roles) == ((names, names) if is_removed else (set(), set()))
