# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is removed of machines that left."""

from __future__ import annotations

import base64
import types

from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.auth import Names
from ansible_collections.flotilla.cluster.plugins.module_utils._fleet import left

NAMED, PRESENT, GONE = (letter * 32 for letter in "abc")
KEYS = [f"/f/presence/{PRESENT}"]
KEYS += [f"/f/{kind}/{machine}" for kind in ("peer", "endpoints") for machine in (NAMED, PRESENT, GONE)]


class Client:
    def txn(self, _compares, operations):
        prefixes = [base64.b64decode(one["request_range"]["key"]).decode() for one in operations]
        found = [[types.SimpleNamespace(key=key.encode()) for key in KEYS if key.startswith(one)] for one in prefixes]
        return types.SimpleNamespace(ranges=[types.SimpleNamespace(kvs=kvs) for kvs in found])


def test_a_machine_that_left_is_no_longer_a_peer():
    steps, machines = left.leave_plan(left.read_left(Client(), [NAMED], "/f/", Names(frozenset(), frozenset())))
    deleted = [base64.b64decode(step.body["success"][0]["request_delete_range"]["key"]).decode() for step in steps]
    assert (deleted, machines) == ([f"/f/endpoints/{GONE}", f"/f/peer/{GONE}"], [GONE])
