# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Names of services in containers, and the proxy that is behind them."""

from __future__ import annotations

import re
import typing as t

import pytest
from support.planning import service_plan

WEB: dict[str, t.Any] = {"name": "web", "image": "example/web:1"}
DB: dict[str, t.Any] = {"name": "db", "image": "postgres:17", "announce": 5432}


def planned(*services: dict[str, t.Any], group: str = "shop", stored: t.Sequence[t.Any] = ()) -> dict[str, str]:
    decision = service_plan(services, stored, group)
    assert decision.errors == []
    return {unit["name"]: unit["content"] for unit in decision.units}


def hosts(content: str) -> dict[str, str]:
    return dict(re.findall(r"--add-host=([^:]+):(\S+)", content))


def as_stored(units: dict[str, str]) -> list[dict[str, str]]:
    return [{"name": name, "content": content, "state": "launched"} for name, content in units.items()]


def test_a_name_leads_to_the_announced_port() -> None:
    units = planned({**WEB, "uses": ["db", "database=db"]}, DB)
    known = hosts(units["web@1.service"])
    assert set(known) == {"db", "database"}
    assert known["db"] == known["database"]
    assert hosts(units["db@1.service"]) == {}
    proxy = units["shop-names.service"]
    assert f"Line=use_backend db-5432 if {{ dst {known['db']} }} {{ dst_port 5432 }}" in proxy
    assert "Line=@each db server $name $endpoint" in proxy


def test_nothing_that_is_meant_for_a_service_leaves_the_machine() -> None:
    """While units stop, or the proxy is started again, there would be the default route."""
    units = planned({**WEB, "uses": ["db"]}, DB)
    assert "After=shop-names.service\n" in units["web@1.service"]
    assert "names.service" not in units["db@1.service"]
    block = hosts(units["web@1.service"])["db"].rpartition(".")[0]
    lines = units["shop-names.service"].splitlines()
    stays = lines.index(f"ExecStartPre=/usr/sbin/ip route replace unreachable {block}.0/24")
    assert stays < lines.index(f"ExecStartPre=/usr/sbin/ip route replace local {block}.0/24 dev lo")
    assert not any("route delete unreachable" in line for line in lines)


def test_all_ports_of_a_service_are_there() -> None:
    queue = {"name": "queue", "image": "rabbitmq:4", "announce": [5672, 15672]}
    units = planned({**WEB, "uses": ["queue"]}, queue)
    proxy = units["shop-names.service"]
    assert "Line=@each queue server" in proxy
    assert "Line=@each queue.15672 server" in proxy
    assert "announce --container=queue-%i --port=5672 queue " in units["queue-announce@1.service"]
    assert "announce --container=queue-%i --port=15672 queue.15672 " in units["queue-announce-15672@1.service"]
    assert "--publish=5672 --publish=15672" in units["queue@1.service"]


def test_one_more_service_changes_no_other() -> None:
    before = planned({**WEB, "uses": ["db"]}, DB)
    more = {"name": "cache", "image": "valkey:8", "announce": 6379}
    worker = {"name": "worker", "image": "example/worker:1", "uses": ["cache", "db"]}
    after = planned({**WEB, "uses": ["db"]}, DB, more, worker, stored=as_stored(before))
    changed = {name for name in before if before[name] != after[name]}
    assert changed == {"shop-names.service"}


def test_two_deployments_never_share_addresses() -> None:
    """The first of them would have the one that the second asks for."""
    first = planned({**WEB, "uses": ["db"]}, DB, group="a")
    begun = hosts(first["web@1.service"])["db"].rpartition(".")[0]
    taken = as_stored({"b-names.service": f"[X-Flotilla]\nGroup=b\nClaims=1\nAddressBlock={begun}\n"})
    again = planned({**WEB, "uses": ["db"]}, DB, group="a", stored=taken)
    assert hosts(again["web@1.service"])["db"].rpartition(".")[0] != begun
    kept = planned({**WEB, "uses": ["db"]}, DB, group="a", stored=as_stored(again))
    assert kept == again, "it stays where it is"


def test_a_service_of_another_deployment_is_used_by_its_port() -> None:
    proxy = planned({**WEB, "uses": ["db:5432"]})["shop-names.service"]
    assert "{ dst_port 5432 }" in proxy


@pytest.mark.parametrize(
    ("services", "sentence"),
    [
        ([{**WEB, "uses": ["db"]}], 'uses holds "db", which is not in this deployment: give its port, as db:5432'),
        ([{**WEB, "uses": ["db"]}, {"name": "db", "image": "x"}], "announces no port: give db announce, such as 5432"),
        ([{**WEB, "uses": ["db:99999"]}], "give [NAME=]SERVICE"),
        ([{**WEB, "uses": ["Db!"]}], "give [NAME=]SERVICE"),
    ],
)
def test_what_is_wrong_with_uses(services: list[dict[str, t.Any]], sentence: str) -> None:
    (problem,) = service_plan(services, [], "g").errors
    assert sentence in problem


def test_who_is_the_first_to_find_others_by_name_tries_the_way() -> None:
    services = [{**WEB, "uses": ["db"]}, DB]
    stored = as_stored(planned(*services))
    assert service_plan(services, [], "shop").inspection.probe_image == "flotilla/busybox:1"
    assert service_plan(services, stored, "shop").inspection is None
    assert service_plan([DB], [], "shop").inspection.probe_image == ""


@pytest.mark.parametrize("port", [61980, 62100, 62999])
def test_a_port_that_the_firewall_closes_cannot_be_published(port: int) -> None:
    (problem,) = service_plan([{**WEB, "ports": [f"{port}:80", f"{port}:80/udp"]}], [], "shop").errors
    assert problem.startswith(f"service web: port {port} is reserved for the cluster")
