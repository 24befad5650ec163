# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which replicas get connections, whom a service may reach, and what its names stand for."""

import random
from dataclasses import replace

import pytest
from network_views import API, APPLICATIONS, BLOG, DB, PEERS, WEB, replica, view
from support.seed import SEED

from flotilla.common.network import (
    JOINING,
    STARTING,
    STOPPING,
    UNHEALTHY,
    ApplicationNetwork,
    Endpoint,
    NetworkService,
    Route,
    names_for,
)
from flotilla.supervisor.network import names
from flotilla.supervisor.network.silence import list_watched

SECOND = replica("api", "10.68.2.2", number=2)


@pytest.mark.parametrize("state", [JOINING, STARTING, UNHEALTHY, STOPPING])
def test_connections_go_to_healthy_replicas(state: str) -> None:
    other = replace(SECOND, state=state)
    assert (view(API, other).targets("api"), view(API, other).containers("api")) == ([API], [API, other])
    assert view(other).targets("api") == ([other] if state == STARTING else [])


def test_a_container_that_was_run_once_gets_no_connections() -> None:
    assert view(replace(API, unit="")).targets("api") == []


def test_a_replica_of_an_absent_machine_is_the_last_choice_until_it_runs_elsewhere() -> None:
    present = frozenset("ac")
    assert view(API, present=present).targets("api") == [API]
    assert view(API, SECOND, present=present).targets("api") == [SECOND]
    assert view(API, SECOND, present=present).containers("api") == [API, SECOND]
    moved = replica("api", "10.68.2.9", JOINING)
    assert view(API, moved, present=present).containers("api") == [moved]


def test_a_machine_that_is_no_peer_has_no_containers() -> None:
    assert view(API, peers={"a": PEERS["a"]}).containers("api") == []


def test_networks_separate_and_uses_connects_one_way() -> None:
    assert {name: view().reachable(name) for name in ("web", "api", "db", "blog", "other")} == {
        "web": {"web", "api"},
        "api": {"web", "api", "db"},
        "db": {"api", "db"},
        "blog": {"blog", "api"},
        "other": set(),
    }


@pytest.mark.parametrize(
    ("client", "name", "expected"),
    [
        (API, "web", ["10.67.1.0"]),
        (API, "www", ["10.67.1.0"]),
        (API, "sql.back", ["10.67.1.2"]),
        (API, "db-1", [DB.address]),
        (WEB, "tasks.api", [API.address, SECOND.address]),
        (SECOND, "api", [SECOND.address, API.address]),
        (replace(SECOND, unit=""), "api", ["10.67.1.1"]),
        (BLOG, "shop", ["10.67.1.1"]),
        *((client, name, None) for client in (WEB, BLOG) for name in ("db", "db-1", "tasks.db", "example.org")),
    ],
)
def test_addresses_of_names(client: Endpoint, name: str, expected: list[str] | None) -> None:
    assert names.addresses(view(WEB, DB, BLOG, API, SECOND), client, name) == expected


def test_in_a_shared_network_the_own_application_has_the_name() -> None:
    other = ApplicationNetwork((NetworkService("zine", 300, {"front": ("www",)}),))
    shared = view(applications={**APPLICATIONS, "zine": other})
    assert (names.addresses(shared, API, "www"), names.addresses(shared, API, "zine")) == (
        ["10.67.1.0"],
        ["10.67.1.44"],
    )


def test_during_an_update_a_container_name_is_that_of_the_one_that_runs() -> None:
    assert names.addresses(view(replica("db", "10.68.0.9", JOINING), DB), API, "db-1") == [DB.address]


def test_only_what_can_be_reached_has_a_name() -> None:
    assert [names.name_of(view(), API, one) for one in ("10.67.1.2", DB.address)] == ["db", "db-1"]
    assert [names.name_of(view(), WEB, one) for one in ("10.67.1.2", DB.address)] == ["", ""]


def test_a_machine_that_is_absent_and_silent_has_no_containers_and_one_that_is_only_silent_comes_last() -> None:
    silent = frozenset("b")
    assert view(API, silent=silent).targets("api") == [API]
    assert view(API, SECOND, silent=silent).targets("api") == [SECOND]
    assert view(API, silent=silent, present=frozenset("ac")).containers("api") == []


def test_only_machines_whose_silence_would_matter_are_watched() -> None:
    route = Route("ports", 80, "api", "api", 80, mode="tcp", is_forwarded=True)
    published = {"shop": replace(APPLICATIONS["shop"], routes=(route,))}
    assert list_watched(view(API, SECOND)) == list_watched(view(API, applications=published)) == set()
    assert list_watched(view(API, SECOND, applications=published)) == {"b", "c"}
    assert list_watched(view(WEB, API, present=frozenset())) == {"b"}


def test_the_names_of_a_service_resolve_to_the_addresses_that_it_calls_from() -> None:
    def resolve(name: str, *replicas: Endpoint, **changes: bool) -> list[str] | None:
        web, api, db = APPLICATIONS["shop"].services
        shop = ApplicationNetwork((web, replace(api, **changes), db))
        return names.addresses(view(WEB, *replicas, applications={"shop": shop}), WEB, name)

    assert resolve("api", API, is_single=True) == resolve("api-1", API, is_single=True) == ["10.67.1.1"]
    assert resolve("api", API, SECOND, dnsrr=True) == [API.address, SECOND.address]
    assert resolve("api-1", API, SECOND) == [API.address]


def test_the_names_among_neighbours_are_those_among_all_applications() -> None:
    chance, names = random.Random(SEED), [f"s{number}" for number in range(12)]
    for _round in range(50):
        services = [
            NetworkService(
                name,
                256 + number,
                {network: (chance.choice(("db", *names)),) for network in chance.sample("uvwxyz", chance.randrange(3))},
                uses={"far": chance.choice(names)} if chance.random() < 0.5 else {},
            )
            for number, name in enumerate(names)
        ]
        applications = {f"a{one}": ApplicationNetwork(tuple(services[one::6])) for one in chance.sample(range(6), 5)}
        known = view(applications=applications)
        assert [known.names(name) for name in names] == [names_for(name, applications) for name in names]
