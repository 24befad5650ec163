# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A clone shares nothing with its source, whatever its compose file names."""

import json
from typing import Any

import pytest
from support.compose_files import Files
from support.planning import StillCluster

from flotilla.deploy.application import Application
from flotilla.deploy.sources import Sources
from flotilla.messages.releases import Clone
from flotilla.plan import clones
from flotilla.plan.data import with_data
from flotilla.plan.errors import PlanError
from flotilla.spec.deployment import Deployment
from flotilla.spec.request import Deploy

VOLUMES = {
    "plain": {},
    "named": {"name": "pgdata"},
    "theirs": {"external": True, "name": "shop_files"},
    "bound": {"driver_opts": {"type": "none", "o": "bind", "device": "/srv/bound"}},
    "share": {"driver_opts": {"type": "nfs", "o": "addr=192.0.2.9", "device": ":/share"}},
}


def isolate(files: Files, web: dict[str, Any], ours: dict[str, Any] | None = None, **clone: Any) -> Deployment:
    file = {
        "services": {"web": {"image": "x", **web}, "job": {"image": "x"}},
        "volumes": VOLUMES,
        "networks": {"edge": {"external": True}, "inner": {"name": "inner"}},
        "x-flotilla": {"web": ours or {}, "job": {"schedule": "daily"}, "backup": {"target": "/b", "password": "word"}},
    }
    (files.folder / "compose.yaml").write_text(json.dumps(file))
    state = StillCluster().state("preview")
    deployment, _warnings = Application(Sources("preview", ["."], str(files.folder))).deployment(state, {})
    return clones.prepare(Deploy(deployment, clone=Clone("shop", **clone)), state, 0).deployment


def test_it_has_its_own_of_all_that_the_file_names(files: Files) -> None:
    web = {
        "volumes": [
            "plain:/a",
            "named:/b",
            "theirs:/c",
            "bound:/d",
            "/srv/shop:/e",
            "/srv/shop/in:/f:ro",
            "/srv/read:/g:ro",
        ],
        "networks": ["edge", "inner"],
        "ports": ["80:80", "53:53/udp", "9000-9010:9000-9010"],
        "container_name": "front",
        "labels": {"traefik.enable": "true"},
    }
    clone = isolate(files, web, ours := {"uses": ["billing-db"], "cloud_metadata": True, "dump": "postgres"})
    ((service, config),) = ((one, one.config) for one in clone.services)
    assert [(one.source, one.subfolder, one.options) for one in sorted(config.volumes, key=lambda one: one.target)] == [
        *((f"preview_{name}", "", ()) for name in ("plain", "pgdata", "files", "bound", "srv-shop")),
        ("preview_srv-shop", "in", ()),
        ("/srv/read", "", ()),
    ]
    assert (sorted(service.networks), service.internal) == (["preview_edge", "preview_inner"], True)
    assert not any(
        [config.ports, config.container_name, service.uses, service.cloud_metadata, clone.proxies, clone.backup]
    )
    assert ("traefik.enable" in config.labels, clone.external) == (False, set())

    (service,) = isolate(files, web, ours, allow=("internet", "edge", "billing-db", "shop_files")).services
    assert (service.internal, service.networks["edge"], service.uses) == (False, [], ["billing-db=billing-db"])
    assert service.external_volumes == ("shop_files",)


@pytest.mark.parametrize(
    ("web", "word"),
    [
        ({"devices": ["/dev/ttyUSB0"]}, "devices"),
        ({"runtime": "nvidia"}, "devices"),
        ({"privileged": True}, "devices"),
        ({"volumes": ["/var/run/docker.sock:/s:ro"]}, "socket"),
        ({"network_mode": "host"}, "host-network"),
        ({"volumes": ["/etc/letsencrypt:/l"]}, "/etc/letsencrypt"),
        ({"volumes": ["/run/postgresql:/p:ro"]}, "/run/postgresql"),
        ({"volumes": ["share:/s"]}, "preview_share"),
    ],
)
def test_what_cannot_be_closed_is_refused_until_it_is_asked_for(files: Files, web: dict[str, Any], word: str) -> None:
    with pytest.raises(PlanError, match=f"give --allow {word}$"):
        isolate(files, web)
    assert isolate(files, web, allow=(word,)).services


def test_a_misspelt_permission_is_refused(files: Files) -> None:
    with pytest.raises(PlanError, match="no service has intenet"):
        isolate(files, {}, allow=("intenet",))


def test_its_host_keeps_the_guards_and_takes_nothing_of_the_source(files: Files) -> None:
    listen = [
        {"host": "shop.example", "tls": True, "sticky_sessions": True, "rate_limit": "5/s", "shared_with": ["blog"]},
        {"host": "shop.example", "tls": True, "path": "/admin", "allow": ["192.0.2.0/24"]},
        {"host": "www.shop.example", "redirect": "https://shop.example"},
    ]
    ours = {"listen": listen, "acme": {"email": "a@shop.example"}, "floating": {"address": "192.0.2.50"}}
    (proxy,) = isolate(files, {"expose": [80]}, ours, host="pr.example").proxies
    assert [(one.host, one.service, one.path, one.allow) for one in proxy.listen] == [
        ("pr.example", "preview-web", "", ()),
        ("pr.example", "preview-web", "/admin", ("192.0.2.0/24",)),
    ]
    assert (proxy.listen[0].sticky_sessions, proxy.listen[0].rate_limit, proxy.listen[0].shared_with) == (
        True,
        "5/s",
        (),
    )
    assert proxy.floating is None
    with pytest.raises(PlanError, match="which service"):
        isolate(files, {"ports": ["127.0.0.1:80:80"]}, host="pr.example")


def test_a_verification_never_gets_the_data_themselves(files: Files) -> None:
    with pytest.raises(PlanError, match="these data would be used and not their copy"):
        isolate(files, {"volumes": ["named:/a"]}, allow=("pgdata",), verification="token")


def test_replicas_that_share_data_for_a_standby_share_them_in_the_clone(files: Files) -> None:
    clone = isolate(files, {"volumes": ["plain:/a"], "deploy": {"replicas": 2}}, {"standby": "1m"})
    assert [(one.data, one.separate_data) for one in with_data(clone.services)] == [(("preview_plain",), False)]
