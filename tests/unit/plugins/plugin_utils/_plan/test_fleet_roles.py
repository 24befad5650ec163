# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The roles of etcd against the keys that fleetd has. The clusters in memory have no permissions."""

import inspect

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import fleet
from ansible_collections.flotilla.cluster.src.flotilla.store.keys import Keys


def test_some_role_may_write_each_kind_of_key():
    keys, kinds = Keys(), set()
    for name in vars(Keys).keys() - {"all", "split"}:
        if not name.startswith("_"):
            value = getattr(keys, name)
            key = value(*["1"] * len(inspect.signature(value).parameters)) if callable(value) else value
            kinds.add(keys.split(key)[0] if key.startswith(keys.prefix) else "")
    writable = {key.partition("/")[0] for key in (*fleet.ENGINE, *fleet.API, *fleet.MACHINE)}
    assert kinds - {""} == writable
