# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs of different versions refuse each other before anything changes, and drop nothing that a user wants."""

import json
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from typing import Any

import pytest
from aiohttp import web
from ansible_collections.flotilla.cluster.plugins.module_utils._fleet.client import FleetClient
from release_cluster import SECONDS
from shop import Shop, send
from support.wait import wait

from flotilla.common import codec, protocol
from flotilla.common.network import ApplicationNetwork
from flotilla.common.protocol import OURS, PROTOCOL, Version
from flotilla.deploy.git import check_settings
from flotilla.etcd import KV
from flotilla.fleetd.api import app
from flotilla.messages.errors import VersionError
from flotilla.messages.machine_requests import MachineReport
from flotilla.messages.releases import ClusterState, Release
from flotilla.spec.deployment import Deployment
from flotilla.store.model import decode_all, decode_machine

LATER = Version("99.0.0", PROTOCOL + 1)
ROUTES = {"routes": [{"proxy": "front", "port": 80, "options": {"only_from_mars": True}}]}
VOLUME = {"name": "data", "machine": "a" * 32}


def test_a_cluster_refuses_clients_of_another_protocol_but_not_for_units(shop: Shop) -> None:
    for client, fix in ((LATER, "site.yml"), (None, "install the cluster's version")):
        for method, path in (("PUT", "/volumes"), ("POST", "/applications/shop/releases"), ("POST", "/volume-moves")):
            status, answer = send(shop, method, path, VOLUME, client)
            assert status == 426
            assert all(part in answer["error"]["message"] for part in (str(client or Version()), str(OURS), fix))
        unit = {"desiredState": "inactive", "options": [{"section": "Service", "name": "ExecStart", "value": "/a"}]}
        assert send(shop, "PUT", "/units/own.service", unit, client)[0] < 300
    assert send(shop, "GET", "/applications/shop", None, LATER)[0] == 426
    assert send(shop, "GET", "/volumes") == (200, {})
    assert send(shop, "GET", "/version", None, LATER) == (200, {"release": OURS.release, "protocol": PROTOCOL})


def test_a_cluster_refuses_a_key_of_a_later_client(shop: Shop) -> None:
    later = Version("4.99.0", PROTOCOL)
    deployment = {"name": "shop", "proxies": [{"name": "front", "listen": [{"only_from_mars": True}]}]}
    submission = {"base": [0, 0], "token": "t", "deploy": {"deployment": deployment}}
    for method, path, body in (
        ("POST", "/applications/shop/releases", submission),
        ("PUT", "/volumes", {**VOLUME, "only_from_mars": True}),
    ):
        status, answer = send(shop, method, path, body, later)
        assert status == 426
        assert all(part in answer["error"]["message"] for part in ("only_from_mars", str(later), str(OURS)))
    assert (shop.cluster.states(), send(shop, "GET", "/volumes")[1]) == ([], {})
    assert send(shop, "PUT", "/volumes", VOLUME, later)[0] == 204


def test_clients_write_nothing_to_a_cluster_that_would_not_refuse(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    """The API answers without a protocol number, as upstream's does."""
    methods: list[str] = []
    dropped = [protocol.HEADER]
    write_headers: Callable[[web.StreamResponse], Any] = web.StreamResponse._write_headers

    def write_without_version(response: web.StreamResponse) -> Any:
        for name in dropped:
            response.headers.pop(name, None)
        return write_headers(response)

    monkeypatch.setattr(web.StreamResponse, "_write_headers", write_without_version)
    monkeypatch.setattr(app, "_check_protocol", lambda request: methods.append(request.method))
    shop.write(1)
    said = shop.refused("up")
    assert all(part in said for part in (str(OURS), str(Version(OURS.release)), "reset.yml"))
    with closing(FleetClient(str(shop.cluster.socket))) as of_modules:
        status, answer = of_modules.exchange("PUT", "/volumes", VOLUME)
        assert (status, answer["error"]["message"] in said) == (426, True)
        assert len(of_modules.machines()) == 3
    dropped.append("Server")
    assert "upstream's fleet" in shop.refused("ls")
    assert set(methods) == {"GET"}


def test_nothing_is_deployed_until_all_machines_are_upgraded(shop: Shop) -> None:
    presence = shop.cluster.machines[1].presence
    own = presence.machine

    def become(version: Version) -> None:
        shop.cluster.call(lambda: presence._tell(replace(own, version=version.release, protocol=version.protocol)))
        wait("the version", SECONDS, lambda: shop.cluster.run(shop.cluster.api.machines())[1].version == version[0])

    shop.write(1)
    for other in (Version(OURS.release + "1", 0), Version("99.0.0", PROTOCOL)):
        become(other)
        said = shop.refused("up")
        assert all(part in said for part in ("core-b", str(other), str(OURS), "site.yml"))
        assert shop.cluster.states() == []
    become(Version(f"{OURS.release.rpartition('.')[0]}.99", PROTOCOL))
    shop.ok("up")


def test_a_machine_that_tells_no_protocol_has_none() -> None:
    assert decode_machine("key", "a", '{"version": "4.0.0"}').protocol == 0


@pytest.mark.parametrize(
    ("kind", "data"),
    [
        (ApplicationNetwork, ROUTES),
        (Release, {"network": ROUTES}),
        (ClusterState, {"application": {"name": "shop"}, "release": {"only_from_mars": True}}),
    ],
)
def test_no_key_is_dropped_from_what_a_user_wants(kind: type, data: object) -> None:
    with pytest.raises(codec.UnknownKeyError, match="only_from_mars"):
        codec.decode(kind, data)


def test_a_machine_serves_no_route_without_an_option_that_it_does_not_know() -> None:
    stored = {"later": ROUTES, "known": {"routes": [{"proxy": "front", "port": 81}]}}
    kvs = [KV(f"network/{name}", json.dumps(record).encode(), 1, 1, 0) for name, record in stored.items()]
    assert list(decode_all(ApplicationNetwork, "network/", kvs)) == ["known"]


def test_reports_and_states_of_a_later_version_are_read() -> None:
    assert codec.decode(MachineReport, {"name": "a", "more": 1}) == MachineReport(name="a")
    state = {"application": {"name": "shop", "more": 1}, "release": {}, "more": 1}
    assert codec.decode(ClusterState, state).application.name == "shop"


def test_a_description_of_a_later_version_is_not_scaled_or_rolled_back_without_its_keys() -> None:
    with pytest.raises(VersionError, match="only_from_mars"):
        Deployment.from_json(json.dumps({"name": "a", "services": [{"name": "b", "image": "c", "only_from_mars": 1}]}))


@pytest.mark.parametrize("settings", [{}, {"version": LATER.text}])
def test_a_git_job_refuses_settings_of_another_protocol(settings: dict[str, str]) -> None:
    check_settings({"version": Version("4.99.0", PROTOCOL).text})
    with pytest.raises(VersionError, match=r"site\.yml" if settings else r"from_git\.yml"):
        check_settings(settings)


@pytest.mark.parametrize("text", ["", "/", "a b/x", "\x1b[0m/-1", "9" * 5000 + "/" + "9" * 5000])
def test_what_is_no_version_is_an_unknown_one(text: str) -> None:
    assert Version.parse(text) == Version()
