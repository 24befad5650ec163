# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What applications may share at the proxy: a host name by its owner's consent, a port by the trust of all."""

from typing import Any

import pytest
from support.planning import Planned, after, service_plan

Entry = dict[str, Any]
SITE = {"host": "shop.example"}
PATH = {**SITE, "path": "/blog"}
SHARED = {**SITE, "shared_with": ["blog"]}
BALANCED = {**SITE, "accept_proxy": ["192.0.2.10"]}


def plan(name: str, entry: Entry, *stored: Planned, **keys: Any) -> Planned:
    proxy = {"name": name, "listen": [{"service": f"{name}-web", **entry}], "acme": {"email": "a@b.c"}, **keys}
    return service_plan([], name=name, proxies=[proxy], **after(*stored))


@pytest.mark.parametrize(
    "entry", [PATH, {**SITE, "port": 8080}, {**PATH, "shared_with": ["shop", "blog"]}], ids=["path", "port", "own word"]
)
@pytest.mark.parametrize("owner", [SITE, {**SITE, "tls": True}, {**SITE, "shared_with": ["wiki"]}], ids=str)
def test_a_host_name_belongs_to_one_application(owner: Entry, entry: Entry) -> None:
    (error,) = plan("blog", entry, plan("shop", owner)).errors
    assert "shop.example belongs to the application shop" in error
    assert "shared_with: [blog]" in error


def test_other_machines_and_names_below_a_wildcard_are_free() -> None:
    assert plan("blog", PATH, plan("shop", SITE, metadata=["zone=a"]), metadata=["zone=b"]).errors == []
    assert plan("blog", PATH, plan("shop", {"host": "*.example"})).errors == []


def test_all_that_share_a_host_can_be_deployed_again() -> None:
    entries = {"shop": {**SITE, "shared_with": ["blog", "wiki"]}, "blog": PATH, "wiki": {**SITE, "path": "/wiki"}}
    stored: list[Planned] = []
    for name, entry in entries.items():
        stored.append(plan(name, entry, *stored))
    assert [plan(name, entry, *stored).errors for name, entry in entries.items()] == [[]] * 3
    assert plan("blog", PATH, *stored[1:]).errors == []  # the owner has gone


def test_consent_is_not_withdrawn_without_effect() -> None:
    shop = plan("shop", SHARED)
    (error,) = plan("shop", SITE, shop, blog := plan("blog", PATH, shop)).errors
    assert "blog still has routes for shop.example" in error
    assert plan("shop", SITE, shop).errors == plan("shop", {"host": "new.example"}, shop, blog).errors == []


def test_the_owner_has_the_certificate_of_a_shared_host() -> None:
    shop = plan("shop", {**SHARED, "tls": True})
    blog = plan("blog", {**PATH, "tls": "shared"}, shop)
    assert (blog.errors, blog.units, [(one.port, one.tls) for one in blog.network.routes]) == ([], [], [(443, True)])
    (error,) = plan("blog", {**PATH, "tls": True}, shop).errors
    assert "tls: shared" in error
    (error,) = plan("blog", {**PATH, "tls": "shared"}, plan("shop", SHARED)).errors
    assert "no other application serves with HTTPS at port 443" in error


def test_only_whom_all_at_a_port_trust_may_send_a_proxy_header() -> None:
    other = {"host": "blog.example"}
    (error,) = plan("shop", BALANCED, plan("blog", other)).errors
    assert "which the application blog has too: first add 192.0.2.10/32 to its trusted_proxies" in error
    shop = plan("shop", BALANCED, plan("blog", other, trusted_proxies=["192.0.2.0/24"]))
    (error,) = plan("blog", other, shop, trusted_proxies=["2001:db8::/32"]).errors
    assert "shop accepts the PROXY protocol at port 80" in error
    assert plan("blog", {**BALANCED, **other}, shop).errors == plan("blog", {**other, "port": 81}, shop).errors == []
