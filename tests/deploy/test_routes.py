# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The keys of routes, DNS challenges and floating addresses: what is refused, and where their secrets go."""

from dataclasses import replace
from typing import Any
from unittest import mock

import pytest

from flotilla.common.network import ApplicationNetwork, Endpoint, NetworkService, NetworkSettings, RouteOptions
from flotilla.common.unit.file import serialize
from flotilla.fleetd.releases import transition
from flotilla.plan.render import files, units
from flotilla.plan.render import proxy as render
from flotilla.spec.deployment import Deployment, read_descriptions
from flotilla.spec.proxy import Proxy
from flotilla.supervisor.network.checks import is_route
from flotilla.supervisor.network.view import View

SITE = {"service": "web", "host": "shop.example"}
ADMIN = {"path": "/admin", "allow": ["192.0.2.1"]}
ACME = {"email": "ops@shop.example"}


def proxy(*listen: dict[str, Any], **more: Any) -> Proxy:
    (found,) = read_descriptions(Proxy, [{"name": "front", "listen": list(listen or [SITE]), **more}], [])
    return found


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (proxy({**SITE, "path": "/a"}, {**SITE, "path": "/a/"}), "shop.example/a more than once"),
        (proxy({**SITE, "path": "a"}), 'path "a"'),
        (proxy({**SITE, "path": "/a/../b"}), 'path "/a/../b"'),
        (proxy({**SITE, "strip_path": True}), "strip_path without path"),
        (proxy({**SITE, "redirect": "https://a.example"}), "both service and redirect"),
        (proxy({"host": "a.example"}), "neither service nor redirect"),
        (proxy({"redirect": "a.example"}), 'redirect "a.example"'),
        (proxy({**SITE, "timeout": -1}), "timeout -1"),
        (proxy({**SITE, "allow": ["office"]}), 'allow "office"'),
        (proxy({**SITE, "basic_auth": {"ada": "hidden"}}), "no hash of a password for ada"),
        (proxy({**SITE, "maintenance": "<" * 20000}), "20000 bytes"),
        (proxy({**SITE, "maintenance": False}), "maintenance without HTML"),
        (proxy({**SITE, "basic_auth": {"ada:hidden": None}}), "a user in basic_auth"),
        (proxy({"service": "db", "mode": "tcp", "access_log": True}), "access_log with mode tcp"),
        (proxy({**SITE, "host": "*.shop.example", "tls": True}, acme=ACME), "needs a DNS challenge"),
        (proxy(acme={**ACME, "lego_url": "https://a.example/lego.tar.gz"}), "both lego_url and lego_sha256"),
        (proxy(acme={**ACME, "lego_url": "https://a/lego_v5.1.0_linux.tar.gz", "lego_sha256": "0" * 64}), "v4.35.2"),
        (proxy({**SITE, "allow": ["fe80::1%eth0"]}), 'allow "fe80::1%eth0"'),
        (proxy({**SITE, "rate_limit": 10}), 'rate_limit "10"'),
        (proxy({**SITE, "rate_limit": "0/s"}), 'rate_limit "0/s"'),
        (proxy({**SITE, "accept_proxy": ["balancer"]}), 'accept_proxy "balancer"'),
        (proxy({**SITE, "accept_proxy": ["::/0"]}), "everybody could claim any address"),
        (proxy({**SITE, "shared_with": ["a b"]}), 'shared_with "a b"'),
        (proxy({"service": "web", "shared_with": ["blog"]}), "shared_with without host"),
        (proxy({"service": "db", "mode": "tcp", "sticky_sessions": True}), "sticky_sessions with mode tcp"),
        (proxy({"service": "db", "mode": "tcp", "backend_tls": True}), "backend_tls with mode tcp"),
        (proxy({"redirect": "https://a.example", "send_proxy": True}), "send_proxy with redirect"),
        (proxy(floating={}), "floating is empty"),
        (proxy(floating={"address": "192.0.2.1/24"}), "without a prefix"),
        (proxy(floating={"command": "true", "environment": {"A=hidden": None}}), "environment holds a"),
    ],
)
def test_bad_input_is_refused(given: Proxy, words: str) -> None:
    (error,) = render.errors_of(given, 0)
    assert words in error
    assert "hidden" not in error


@pytest.mark.parametrize(
    ("cheap", "costly"),
    [
        ("$2y$05$", "$2y$31$"),
        ("$2b$10$", "$2b$11$"),
        ("$6$", "$6$rounds=999999999$"),
        ("$5$rounds=10000$", "$5$rounds=10001$"),
        ("$6$rounds=5000$", "$6$rounds=0500000$"),
        ("$y$j9T$", "$y$jFT$"),
        ("$y$j75$", "$y$j9T/.$"),
    ],
)
def test_the_cost_of_a_password_is_bounded(cheap: str, costly: str) -> None:
    good, bad = (proxy({**SITE, "basic_auth": {"ada": f"{one}{'x' * 53}"}}) for one in (cheap, costly))
    assert render.errors_of(good, 0) == []
    (error,) = render.errors_of(bad, 0)
    assert "cost would delay" in error
    assert [is_route(*render.routes(one, ())) for one in (good, bad)] == [True, False]


def test_a_rate_limit_covers_the_whole_release() -> None:
    free, limited = (
        ApplicationNetwork(routes=tuple(render.routes(proxy(one), ()))) for one in (SITE, {**SITE, "rate_limit": "1/s"})
    )
    assert transition.while_coming(free, limited) == transition.while_coming(limited, free) == limited


def test_secrets_are_in_files_alone() -> None:
    acme = {**ACME, "dns_provider": "exec", "dns_environment": {"TOKEN": "hidden"}}
    floating = {"command": "echo hidden", "environment": {"TOKEN": "hidden"}}
    front = proxy({**SITE, "host": "*.shop.example", "tls": True}, acme=acme, floating=floating)
    assert render.errors_of(front, 0) == []
    resolved = units.resolve(Deployment("shop", proxies=[front]), {})
    texts = [serialize(unit.options) for unit in units.units_of(resolved)]
    assert "hidden" not in "".join([*texts, resolved.to_json()])
    assert [
        (file.name in text, "hidden" in file.content)
        for file, text in zip(files.files_of(resolved), texts, strict=True)
    ] == [(True, True)] * 2
    assert not any(route.challenges for route in render.routes(front, ()))


def test_a_maintenance_page_covers_the_whole_release() -> None:
    (route,) = render.routes(proxy(), ())
    served = ApplicationNetwork(routes=(route,))
    closed = ApplicationNetwork(routes=(replace(route, options=RouteOptions(maintenance="soon")),))
    assert transition.while_coming(served, closed) == transition.while_coming(closed, served) == closed


def test_a_guarded_path_that_goes_stays_until_the_replicas_have_changed() -> None:
    both = ApplicationNetwork(routes=tuple(render.routes(proxy(SITE, {**SITE, **ADMIN}), ())))
    assert transition.while_coming(both, replace(both, routes=both.routes[:1])) == both


def test_a_route_knows_the_ports_of_both_versions_until_the_replicas_have_changed() -> None:
    (route,) = render.routes(proxy(), ())
    old, new = (ApplicationNetwork(routes=(replace(route, service="web", target=port),)) for port in (80, 81))
    for meanwhile in (transition.while_coming(old, new), transition.while_coming(new, old, is_rollback=True)):
        replicas = (Endpoint("", "web", ports=ports) for ports in ((), (80,), (80, 81), (81,)))
        assert [*map(meanwhile.routes[0].choose_target, replicas)] == [80, 80, 80, 81]
    assert transition.while_going(old, new) == new


def test_a_route_of_another_application_reaches_each_replica_at_the_port_of_its_version() -> None:
    (route,) = render.routes(proxy(), ())
    old, new = (ApplicationNetwork((NetworkService("web", 256, announce=(port,)),)) for port in (80, 81))
    seen = View(mock.Mock(NetworkSettings), "a", applications={"shop": transition.while_coming(old, new)})
    replicas = (Endpoint("", "web", ports=ports) for ports in ((80,), (81,)))
    assert [*map(seen.resolve(route).choose_target, replicas)] == [80, 81]
    assert transition.while_coming(new, new) == transition.while_going(old, new) == new
