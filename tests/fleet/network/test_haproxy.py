# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which routes a machine's proxy serves, and with which servers."""

from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from network_views import API, replica, view

from flotilla.common.network import UNHEALTHY, ApplicationNetwork, Route, RouteOptions
from flotilla.store.services import Announcement
from flotilla.supervisor.network import haproxy, proxy

SHOP = Route("front", 80, "api", "api", 8080, host="shop.example")
BLOG = replace(SHOP, host="blog.example")


def select(*of_shop: Route, refused: int = 0) -> tuple[list[Route], dict[str, list[str]]]:
    applications = {"shop": ApplicationNetwork(routes=of_shop), "blog": ApplicationNetwork(routes=(BLOG,))}
    seen = view(applications=applications, metadata={"edge": "yes"})
    served, errors = haproxy.select(seen, lambda _application, route: "refused" if route.port == refused else "")
    return [route for _application, route in served], errors


def test_applications_share_a_port_by_host_names() -> None:
    secure = replace(SHOP, port=443, tls=True, address="::1", trusted_proxies=("10.0.0.0/8", "2001:db8::1"))
    routes = [
        SHOP,
        replace(SHOP, host=""),
        secure,
        Route("front", 81, host="a.example", redirect="https://a.example:8443"),
    ]
    assert select(*routes) == ([BLOG, *routes], {})


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"host": BLOG.host}, "the host name blog.example for shop, as blog has it"),
        ({"host": "", "mode": "tcp"}, "port 80 for shop, as blog has it"),
        ({"tls": True}, "port 80 for shop"),
        ({"port": 81}, "refused"),
        *(
            (damage, "has a damaged route")
            for damage in (
                {"host": "a }\nprogram x"},
                {"proxy": "a\nb"},
                {"announced": 'a"'},
                {"challenges": "a b"},
                {"port": 65536},
                {"target": 0},
                {"address": "fe80::1%a\nb"},
                {"mode": "http\nbind :22"},
                {"redirect": "https://a if TRUE"},
                {"trusted_proxies": ("} || {",)},
                {"path": "/a b"},
                {"options": RouteOptions(rate_limit="1/s }")},
                {"options": RouteOptions(accept_proxy=("::1\nbind :22",))},
                {"host": "a.*.example"},
            )
        ),
    ],
    ids=str,
)
def test_a_bad_route_stops_no_other(changes: dict[str, Any], words: str) -> None:
    good = replace(SHOP, port=8000)
    served, errors = select(replace(SHOP, **changes), good, refused=81)
    assert (served, list(errors)) == ([BLOG, good], ["shop"])
    assert words in errors["shop"][0]


def test_a_route_is_served_only_where_the_metadata_fit() -> None:
    here, elsewhere = replace(SHOP, metadata=("edge=no", "edge=yes")), replace(BLOG, metadata=("edge=yes", "zone=a"))
    assert select(here, elsewhere) == ([BLOG, here], {})


def test_servers_are_healthy_replicas_and_announced_units() -> None:
    sick = replica("api", "10.68.2.2", UNHEALTHY, 2)
    announced = (
        Announcement("api", API.unit, "b", "192.0.2.2", 62100),  # is in the network, too
        Announcement("api", sick.unit, "c", sick.address, 8080),
        Announcement("api", "api@3.service", "c", "2001:db8::3", 62100),
        Announcement("other", "other.service", "c", "192.0.2.3", 62101),
    )
    configuration = haproxy.configuration(view(API, sick, announced=announced), [("shop", SHOP)], has_ipv6=False)
    assert configuration.servers == {"shop:front:api:http": {"10.68.1.2:8080", "[2001:db8::3]:62100"}}
    # other servers need no reload
    assert configuration.lines == haproxy.configuration(view(), [("shop", SHOP)], has_ipv6=False).lines


def test_names_come_before_wildcards_and_long_paths_before_short_ones() -> None:
    places = [("", "/a"), ("*.example", ""), ("shop.example", ""), ("shop.example", "/a"), ("shop.example", "/a/b")]
    routes = [replace(SHOP, announced=f"s{n}", host=host, path=path) for n, (host, path) in enumerate(places)]
    lines = haproxy.configuration(view(), [("shop", route) for route in routes], False).lines
    assert [line.split(":")[2] for line in lines if line.startswith("use_backend")] == ["s4", "s3", "s2", "s1", "s0"]


def test_a_guard_holds_for_its_own_route_alone() -> None:
    guarded = replace(SHOP, path="/admin", options=RouteOptions(allow=("192.0.2.1",)))
    backends = haproxy.configuration(view(), [("shop", SHOP), ("shop", guarded)], False).backends
    assert ["http-request deny unless allowed" in lines for lines in backends.values()] == [False, True]


@pytest.mark.parametrize("options", [RouteOptions(allow=("a\nb",)), RouteOptions(basic_auth={"ada": "plain"})])
def test_a_route_with_a_damaged_guard_is_closed(options: RouteOptions) -> None:
    served, errors = select(SHOP, replace(SHOP, path="/admin", options=options))
    assert (served[-1].path, served[-1].options) == ("/admin", RouteOptions(allow=("0.0.0.0/32",)))
    assert "damaged" in errors["shop"][0]


@pytest.mark.parametrize(
    "changes",
    [
        {"redirect": "https://shop.example"},
        {"options": RouteOptions(maintenance="later", backend_tls=True)},
        {
            "redirect": "https://shop.example",
            "path": "/a",
            "options": RouteOptions(strip_path=True, maintenance="later"),
        },
    ],
    ids=["redirect", "maintenance", "both"],
)
def test_no_rule_follows_the_proxys_own_answer(changes: dict[str, Any]) -> None:
    """HAProxy 3 warns of each at every start."""
    (lines,) = haproxy.configuration(view(), [("shop", replace(SHOP, **changes))], False).backends.values()
    actions = [line.split()[1] for line in lines if line.startswith("http-request ")]
    assert [action for action in actions if action in ("redirect", "return")] == actions[-1:]


def test_a_route_is_left_out_for_the_first_served_one_that_it_conflicts_with() -> None:
    changes = [{}, {"host": ""}, {"host": BLOG.host}, {"path": "/a"}, {"tls": True}, {"address": "::1"}, {"port": 81}]
    kinds = [replace(SHOP, **one) for one in changes]
    forwarded = replace(SHOP, host="", mode="tcp", is_forwarded=True)
    kinds += [replace(forwarded, **one) for one in ({}, {"mode": "udp"}, {"port": 79, "count": 3})]
    for routes in product(kinds, repeat=3):
        served, errors = [], {}
        for name, route in zip("abc", routes, strict=True):
            if rivals := [(wanted, owner) for owner, other in served if (wanted := route.conflict(other))]:
                wanted, owner = rivals[0]
                errors[name] = [f"cannot serve {wanted} for {name}, as {owner} has it: remove it from one of them"]
            else:
                served.append((name, route))
        applications = {name: ApplicationNetwork(routes=(route,)) for name, route in zip("abc", routes, strict=True)}
        assert haproxy.select(view(applications=applications), lambda _application, _route: "") == (served, errors)


def test_twice_the_applications_take_twice_the_looks_at_routes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(proxy, "_certificate", lambda _application, _route: Path(__file__))
    monkeypatch.setattr(proxy, "_certificate_error", lambda _path, _digest: "")

    def count_looks(count: int) -> int:
        applications = {}
        for number in range(count):
            plain = replace(SHOP, host=f"{number}.example")
            secure = replace(plain, port=443, tls=True, trusted_proxies=("10.0.0.0/8",))
            published = replace(SHOP, host="", port=2000 + number, mode="tcp")
            applications[f"shop{number}"] = ApplicationNetwork(routes=(plain, secure, published))
        announced = tuple(Announcement(name, f"{name}.service", "a", "192.0.2.1", 80) for name in applications)
        seen, looks = view(applications=applications, announced=announced), []
        with monkeypatch.context() as patch:
            patch.setattr(Route, "__getattribute__", lambda *given: looks.append(1) or object.__getattribute__(*given))
            served, errors = haproxy.select(seen, lambda _application, _route: "")
            haproxy.configuration(seen, served, False)
            proxy.Proxy()._certificates(served)
        assert (len(served), errors) == (3 * count, {})
        return len(looks)

    assert 0 < count_looks(40) < 2.02 * count_looks(20)
