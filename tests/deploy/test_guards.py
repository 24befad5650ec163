# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plans in which an entry or a port leads around a guard."""

from dataclasses import replace
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import Planned, after, service_plan

Entry = dict[str, Any]
WEB = {"name": "web", "image": "x", "announce": [80]}
GUARD = {"allow": ["192.0.2.1"]}
SITE = {"host": "shop.example"}
ADMIN = {**SITE, "path": "/admin", **GUARD}
STRIP = {"strip_path": True}


def plan(*listen: Entry, web: Entry = WEB, **more: Any) -> Planned:
    entries = [{"service": "web", **entry} for entry in listen]
    front = {"name": "front", "listen": entries, "acme": {"email": "a@b.c"}}
    behind_tls = {"trusted_proxies": ["198.51.100.1"]} if any("basic_auth" in entry for entry in listen) else {}
    return service_plan([web], proxies=[front | behind_tls], **more)


@pytest.mark.parametrize(
    ("guarded", "entry"),
    [
        (ADMIN, {}),
        (ADMIN, {"host": "*.example"}),
        (ADMIN, {"host": "*.shop.example"}),
        (ADMIN, {**SITE, "tls": True}),
        (ADMIN, {**SITE, "path": "/admin", "port": 81}),
        (ADMIN, {**SITE, "path": "/Admin"}),
        (ADMIN, {**SITE, "path": "/api", **STRIP}),
        (ADMIN, {**SITE, "path": "/admin/public", **STRIP}),
        (ADMIN, {"host": "other.example", "path": "/shop", **STRIP}),
        (ADMIN, {"port": 81, "mode": "tcp"}),
        ({**ADMIN, **STRIP}, SITE),
        ({**ADMIN, "path": "/api/admin"}, {**SITE, "path": "/api", **STRIP}),
        ({**ADMIN, "path": "/api/admin", **STRIP}, {**SITE, "path": "/api", **STRIP}),
        ({**ADMIN, "host": "*.example"}, SITE),
        ({"path": "/admin", **GUARD}, SITE),
        ({**SITE, **GUARD}, {}),
        ({**SITE, **GUARD}, {"host": "*.example"}),
        ({**SITE, **GUARD}, {**SITE, "path": "/open", **STRIP}),
        ({**SITE, **GUARD, "tls": True}, SITE),
        ({"port": 81, "mode": "tcp", **GUARD}, {"port": 82, "mode": "tcp"}),
    ],
    ids=str,
)
def test_a_way_around_a_guard_is_refused_and_its_hints_work(guarded: Entry, entry: Entry) -> None:
    (error,) = plan(guarded, entry).errors
    assert "leaves it open" in error
    for cure in (GUARD, {"allow": ["0.0.0.0/0", "::/0"]}, {"service": "other"}):
        assert plan(guarded, {**entry, **cure}).errors == []


@pytest.mark.parametrize(
    "listen",
    [
        [SITE, ADMIN],
        [SITE, ADMIN, {**SITE, "path": "/admin/public"}],
        [SITE, ADMIN, {}, {"path": "/admin", **GUARD}],
        [{**SITE, "tls": True}, {**ADMIN, "tls": True}],
        [{**SITE, **GUARD}, {**SITE, "path": "/hook"}],
        [{**SITE, **GUARD}, {"host": "public.example"}],
        [{"port": 81, **GUARD}, SITE],
        [ADMIN, {"port": 81, "address": "127.0.0.1"}],
        [{"host": "*.example", "allow": ["0.0.0.0/0", "::/0"]}, {}],
    ],
    ids=str,
)
def test_what_leads_around_no_guard_is_accepted(listen: list[Entry]) -> None:
    assert plan(*listen).errors == []


OFFICE = {"allow": ["192.0.2.0/24"]}
LOGIN = {"basic_auth": {"ada": f"$6$salt${'x' * 86}"}}


@pytest.mark.parametrize(
    ("guard", "other", "is_refused"),
    [
        (GUARD, OFFICE, True),
        (GUARD, LOGIN, True),
        (LOGIN, GUARD, True),
        ({**GUARD, **LOGIN}, GUARD, True),
        (LOGIN, {"basic_auth": {"bob": LOGIN["basic_auth"]["ada"]}}, True),
        (OFFICE, {"allow": ["192.0.2.1", "2001:db8::/32"]}, True),
        (OFFICE, GUARD, False),
        (LOGIN, {**OFFICE, **LOGIN}, False),
    ],
    ids=str,
)
def test_a_weaker_guard_leads_around_that_of_a_path(guard: Entry, other: Entry, is_refused: bool) -> None:
    admin, api = {**SITE, "path": "/admin", **guard}, {**SITE, "path": "/api", **STRIP, **other}
    assert len(plan(admin, api).errors) == is_refused
    assert len(plan({**admin, "host": "*.example"}, {**SITE, **other}).errors) == is_refused
    assert plan(admin, {**SITE, **other}).errors == []
    assert plan({**SITE, **guard}, {**SITE, "port": 81, **other}).errors == []
    assert plan(admin, {**SITE, "port": 81, **other}, {**admin, "port": 81, **other}).errors == []


@pytest.mark.parametrize(
    ("key", "count"), [("x-flotila", 1), ("x-Flotilla", 1), ("x-floatilla", 1), ("x-flotilla-db", 0), ("x-shell", 0)]
)
def test_a_misspelt_section_drops_no_guard(files: Files, key: str, count: int) -> None:
    ours = f"{key}: {{web: {{listen: [{{port: 81, allow: [192.0.2.1]}}]}}}}"
    assert len(files.read(f"services: {{web: {{image: x, ports: ['81:80']}}}}\n{ours}").errors) == count
    assert len(files.read(f"services: {{web: {{image: x, ports: ['81:80'], {ours}}}}}").errors) == count


def test_a_guard_on_some_machines_does_not_hold_on_others() -> None:
    edge = {"name": "edge", "listen": [{"service": "web", **ADMIN}], "metadata": ["edge=yes"]}
    (error,) = service_plan([WEB], proxies=[edge, {"name": "all", "listen": [{"service": "web", **SITE}]}]).errors
    assert "proxy all leaves it open" in error


def test_another_application_opens_no_guarded_service() -> None:
    other = [{"name": "side", "listen": [{"service": "web", "port": 81}]}]
    (error,) = service_plan([], name="blog", proxies=other, **after(plan(ADMIN))).errors
    assert "proxy side leaves it open" in error


@pytest.mark.parametrize("entry", [{"port": 81}, {"host": "www.shop.example"}], ids=str)
def test_no_guard_is_passed_while_a_release_of_either_side_is_under_way(entry: Entry) -> None:
    side = [{"name": "side", "listen": [{"service": "web", **entry}]}]
    before, guarded = service_plan([WEB]), plan(ADMIN)
    blog = service_plan([], name="blog", proxies=side, **after(before))
    assert blog.errors == []
    unguarding = replace(before.plan.release, undo=before.plan.release.units, undo_network=guarded.network)
    for release in (guarded.plan.release, unguarding):
        (error,) = service_plan([], name="blog", proxies=side, pending={"shop": [release]}, **after(before)).errors
        assert ("proxy side leaves it open" in error, "shop has a release under way" in error) == (True, True)
    (error,) = plan(ADMIN, pending={"blog": [blog.plan.release]}, **after(before)).errors
    assert "proxy side leaves it open" in error


@pytest.mark.parametrize(("port", "count"), [("81:80", 1), ("80/tcp", 1), ("127.0.0.1:81:80", 0), ("81:90", 0)])
def test_a_published_port_is_a_way_around(files: Files, port: str, count: int) -> None:
    assert len(plan(ADMIN, web={**WEB, "ports": [port]}).errors) == count
    ours = "x-flotilla: {web: {listen: [{host: a.example, target: 80, allow: [192.0.2.1]}]}}"
    assert len(files.read(f"services: {{web: {{image: x, ports: ['{port}']}}}}\n{ours}").errors) == count


@pytest.mark.parametrize(
    ("port", "count"),
    [("8000-8010:80", 1), ("192.0.2.5::80", 1), ("127.0.0.1::80", 0), ("8000-8010:80/udp", 0), ("8000-8010:90", 0)],
)
def test_a_port_that_the_engine_chooses_is_a_way_around(files: Files, port: str, count: int) -> None:
    assert len(plan(ADMIN, web={**WEB, "arguments": ["-p", port]}).errors) == count
    ours = "x-flotilla: {web: {listen: [{host: a.example, target: 80, allow: [192.0.2.1]}]}}"
    assert len(files.read(f"services: {{web: {{image: x, ports: ['{port}']}}}}\n{ours}").errors) == count


def test_no_stranger_reaches_a_service_that_believes_proxy_headers() -> None:
    sending, direct = {"port": 25, "mode": "tcp", "send_proxy": True}, {"port": 26, "mode": "tcp"}
    (error,) = plan(sending, direct).errors
    assert "everybody can send it one by port 26 of proxy front" in error
    (error,) = plan(sending, web={**WEB, "ports": ["8080:80"]}).errors
    assert 'by "8080:80" in ports' in error
    for more in ({"send_proxy": True}, {"address": "127.0.0.1"}):
        assert plan(sending, {**direct, **more}).errors == []
    assert plan({**sending, **GUARD}, {**direct, **GUARD}).errors == []
