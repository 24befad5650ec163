# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The file with which fleetctl reaches the cluster as Ansible does."""

from __future__ import annotations

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.fleetctl import context, destination, is_found_from


def test_a_host_that_ssh_knows_by_itself():
    text = context("/i/.pki/prod/fleetctl.conf", ["core-01", "core-02", "core-03", "core-04"], {}.get)
    assert text.splitlines()[1:] == [
        "#   fleetctl --cluster=/i/.pki/prod/fleetctl.conf cluster add NAME",
        "FLEETCTL_TUNNEL=core-01,core-02,core-03",
    ]


def test_what_ansible_is_told_of_ssh():
    options = {
        "port": 2222,
        "remote_user": "core",
        "private_key_file": "/my keys/id",
        "ssh_common_args": "-o ProxyJump=gate",
        "ssh_extra_args": "",
    }
    assert context("x", ["192.0.2.1"], options.get).splitlines()[2:] == [
        "FLEETCTL_TUNNEL=192.0.2.1:2222",
        "FLEETCTL_SSH_USERNAME=core",
        """FLEETCTL_SSH_OPTIONS='-i '"'"'/my keys/id'"'"' -o ProxyJump=gate'""",
    ]


def test_ipv6_addresses():
    assert destination("fd00::1", 22) == "fd00::1"
    assert destination("fd00::1", 2222) == "[fd00::1]:2222"


def test_it_is_found_from_the_inventorys_folder_and_below():
    path = "/srv/shop/.pki/flotilla/fleetctl.conf"
    assert [is_found_from(one, path) for one in ("/srv/shop", "/srv/shop/web", "/srv")] == [True, True, False]
    assert is_found_from("/srv", ".pki/flotilla/fleetctl.conf")
    assert not is_found_from("/srv", "/srv/keys/flotilla/fleetctl.conf")
