# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deployments that leave open what looks closed are refused, unless they run so already."""

import pytest
from support.planning import after, service_plan

from flotilla.common.network import MachinePort
from flotilla.plan import openings

WEB = {"name": "web", "image": "x", "announce": [80]}
SITE, WWW = {"host": "shop.example"}, {"host": "www.shop.example"}
GUARD, EVERYBODY = {"allow": ["192.0.2.1"]}, {"allow": ["0.0.0.0/0", "::/0"]}
ADMIN = {"path": "/admin", **GUARD}
LOGIN = {"basic_auth": {"ada": f"$6$salt${'x' * 86}"}}


def plan(*listen, front=None, **cluster):
    entries = [entry if "redirect" in entry else {"service": "web", **entry} for entry in listen]
    proxy = {"name": "front", "listen": entries, "acme": {"email": "a@b.c"}, **(front or {})}
    return service_plan([WEB], proxies=[proxy], **cluster)


def test_a_guarded_path_is_open_under_another_name():
    (error,) = plan(SITE, SITE | ADMIN, WWW).errors
    assert "guards web for shop.example/admin at port 80" in error
    assert "leaves it open for www.shop.example at port 80" in error
    assert len(plan(SITE | ADMIN, WWW | {"allow": ["192.0.2.0/24"]}).errors) == 1
    assert len(plan(SITE | ADMIN | {"strip_path": True}, WWW).errors) == 1


@pytest.mark.parametrize(
    "others",
    [
        [WWW, WWW | ADMIN],
        [WWW | GUARD],
        [WWW | EVERYBODY],
        [WWW | {"path": "/api"}],
        [WWW | {"service": "other"}],
        [WWW | {"redirect": "http://shop.example"}],
        [WWW | {"tls": True}, WWW | ADMIN | {"tls": True}],
    ],
    ids=str,
)
def test_another_name_that_does_not_open_the_path_is_accepted(others):
    assert plan(SITE, SITE | ADMIN, *others).errors == []


def test_another_application_gives_a_guarded_path_no_open_name():
    side = [{"name": "side", "listen": [{"service": "web", **WWW}]}]
    (error,) = service_plan([], name="blog", proxies=side, **after(plan(SITE | ADMIN))).errors
    assert "proxy side leaves it open" in error


def test_a_password_does_not_travel_in_clear_text():
    (error,) = plan(SITE | LOGIN).errors
    assert "shop.example at port 80 in clear text: write tls: true" in error
    for cure in ({"tls": True}, {"address": "127.0.0.1"}, GUARD, {"accept_proxy": ["192.0.2.1"]}):
        assert plan(SITE | LOGIN | cure).errors == []
    assert plan(SITE | LOGIN, front={"trusted_proxies": ["192.0.2.1"]}).errors == []


@pytest.mark.parametrize(
    ("listen", "further"), [([SITE | ADMIN, WWW], {"host": "new.example"}), ([SITE | LOGIN], WWW | LOGIN)], ids=str
)
def test_routes_that_run_so_already_get_a_warning_and_no_further_opening(listen, further, monkeypatch):
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr(openings, "judge_routes", lambda *_: openings.Openings([], []))
        running = after(plan(*listen))
    again = plan(*listen, **running)
    assert (again.errors, again.plan.changes) == ([], ())
    assert sum("deployed so already" in warning for warning in again.warnings) == 1
    (error,) = plan(*listen, further, **running).errors
    assert further["host"] in error


def test_an_opening_stays_the_same_one_when_its_proxy_is_renamed(monkeypatch):
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr(openings, "judge_routes", lambda *_: openings.Openings([], []))
        running = after(plan(SITE | ADMIN | LOGIN, WWW, {"host": "a.example", "service": "other", **LOGIN}))
    again = plan(
        SITE | ADMIN | LOGIN, WWW, {"host": "a.example", "service": "other", **LOGIN}, front={"name": "door"}, **running
    )
    assert again.errors == []
    assert sum("deployed so already" in warning for warning in again.warnings) == 2


def publish(files, ports, earlier=None):
    """Return the result for a global service with these ports, and those for which the firewall decides."""
    cluster = {"current": earlier.planned.plan.release, **after(earlier.planned)} if earlier else {}
    result = files.read(f"services: {{web: {{image: x, deploy: {{mode: global}}, ports: {ports}}}}}", **cluster)
    return result, set(result.planned.network.services[0].firewalled)


def test_the_firewall_decides_for_the_ports_of_the_engine(files):
    ports = ["8080:80", "5432", "9000-9002:53/udp", "127.0.0.1:8081:81"]
    first, firewalled = publish(files, ports)
    assert firewalled == {MachinePort("tcp", 80, 8080), MachinePort("tcp", 5432), MachinePort("udp", 53)}
    again, still = publish(files, ports, first)
    assert (still, again.planned.plan.changes) == (firewalled, ())
    assert not any("stays open" in warning for warning in (*first.warnings, *again.warnings))


def test_a_port_that_runs_past_the_firewall_stays_open_with_a_warning(files, monkeypatch):
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr(openings, "list_firewalled_ports", lambda *_: ())
        first, _firewalled = publish(files, ["8080:80"])
    second, firewalled = publish(files, ["8080:80", "8081:81"], first)
    assert firewalled == {MachinePort("tcp", 81, 8081)}
    assert sum("stays open to everybody at 8080:80, whatever" in warning for warning in second.warnings) == 1
    assert publish(files, ["8080:80", "8081:81"], second)[1] == firewalled
    assert publish(files, ["8082:80"], second)[1] == {MachinePort("tcp", 80, 8082)}


@pytest.fixture
def home(tmp_path, monkeypatch):
    (keys := tmp_path / "keys").mkdir()
    keys.chmod(0o755)
    for name, mode in (("id", 0o600), ("id.pub", 0o644)):
        (keys / name).write_text(name)
        (keys / name).chmod(mode)
    monkeypatch.setenv("HOME", str(tmp_path))


def mount(files, entry, **cluster):
    return files.read(f"services: {{web: {{image: x, volumes: ['{entry}']}}}}", **cluster)


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("entry", ["~/keys:/keys:ro", "~/keys:/keys", "~/keys/id:/id:ro"])
def test_a_private_file_of_the_home_folder_is_not_sent(files, entry, monkeypatch):
    monkeypatch.setattr("support.planning.StillCluster.plan", lambda *_: pytest.fail("the files were sent"))
    (error,) = mount(files, entry).errors
    assert f"{entry.partition(':')[0]} has files that only their owner may read" in error


@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("entry", ["~/keys/id.pub:/id.pub:ro", "../keys:/keys:ro"])
def test_a_public_file_and_a_relative_path_are_sent(files, entry):
    assert mount(files, entry).errors == []


@pytest.mark.usefixtures("home")
def test_a_home_path_that_runs_already_gets_a_warning(files, monkeypatch):
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr(openings, "judge_home_paths", lambda *_: openings.Openings([], []))
        first = mount(files, "~/keys:/keys:ro").planned
    again = mount(files, "~/keys:/keys:ro", current=first.plan.release, **after(first))
    assert (again.errors, again.planned.plan.changes) == ([], ())
    assert sum("deployed so already" in warning for warning in again.warnings) == 1
