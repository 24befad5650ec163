# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Users of etcd, against a server that answers by a script."""

from __future__ import annotations

from ansible_collections.flotilla.cluster.tests.unit.plugins.scripted_http import Exchange


def test_a_user_that_has_changed_its_own_password_is_let_in_again(run_module, serve):
    login = Exchange("POST", "/v3/auth/authenticate", {"name": "root", "password": "new"}, answer={"token": "t"})
    server = serve(
        login,
        login,
        Exchange("POST", "/v3/auth/role/list", {}, answer={"roles": ["root"]}),
        Exchange("POST", "/v3/auth/user/list", {}, answer={"users": ["root"]}),
        Exchange("POST", "/v3/auth/user/get", {"name": "root"}, answer={"roles": ["root"]}),
        login,
    )
    users = [{"name": "root", "password": "new", "update_password": "always"}]
    result = run_module("etcd_auth", endpoints=[server.url], username="root", password="old", users=users)
    assert result["changed"] is False
