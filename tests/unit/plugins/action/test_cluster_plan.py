# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files by which the commands reach the cluster of each inventory."""

from __future__ import annotations

from unittest import mock

from ansible_collections.flotilla.cluster.plugins.action.cluster_plan import ActionModule
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._store import Store
from ansible_collections.flotilla.cluster.plugins.plugin_utils._vault import Password


def test_each_inventory_leaves_the_way_to_its_own_machines_in_plain_text(tmp_path):
    action = ActionModule.__new__(ActionModule)
    action._connection = mock.Mock(transport="ssh", get_option={}.get)
    store = Store(str(tmp_path), vault_passwords=lambda: [Password("default", b"any")])
    own = mock.Mock(values={"pki_directory": str(tmp_path), "fleet_group": "machines"})
    for inventory, name in {"inventory.yml": "a", "live.yml": "b", "keycloak.yml": "c"}.items():
        hosts = mock.Mock(hosts={name: own}, group=mock.Mock(return_value=[name]))
        action._write_way(hosts, Disk(".", True, store), {name: {"inventory_file": f"/srv/{inventory}"}}, name)
    assert {path.name: path.read_text().splitlines()[-1] for path in tmp_path.glob("*.conf")} == {
        "fleetctl.conf": "FLEETCTL_TUNNEL=c",
        "fleetctl.live.yml.conf": "FLEETCTL_TUNNEL=b",
        "fleetctl.keycloak.yml.conf": "FLEETCTL_TUNNEL=c",
    }
    assert not store.secret_files()
    assert "/fleetctl.*.conf" in (tmp_path / ".gitignore").read_text().splitlines()
