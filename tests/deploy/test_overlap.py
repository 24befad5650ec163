# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether an update runs the new container beside the old one: that follows from what both would hold."""

import re
import typing as t

import pytest
from support.planning import service_plan

from flotilla.common.unit.claim import Claims
from flotilla.plan import claims

WEB = {"name": "web", "image": "example/web:1"}


@pytest.mark.parametrize(
    ("keys", "way"),
    [
        ({"health": {"command": "curl -v http://localhost/"}}, "start-first"),
        ({"command": ["serve", "-v", "data:/data", "-p", "81:81", "--network=host"]}, "start-first"),
        ({"environment": {"OPTIONS": "--volume=data:/data"}}, "start-first"),
        ({"arguments": ["--entrypoint", "-v", "--label", "a:/b"]}, "start-first"),
        ({"arguments": ["-v", "data:/data:ro,z", "--volumes-from=store:ro", "-v", "/cache"]}, "start-first"),
        ({"arguments": ["-p", "8080-8089:80", "-p", "127.0.0.1::80"]}, "start-first"),
        ({"arguments": ["-v", "data:/data"]}, "stop-first"),
        ({"arguments": ["--init", "-tp81:81"]}, "stop-first"),
        ({"arguments": ["-itp", "[::1]:81:81/udp"]}, "stop-first"),
        ({"arguments": ["--volumes-from", "store"]}, "stop-first"),
        ({"arguments": ["-p", "81-82:81-82"]}, "stop-first"),
        ({"arguments": ["--mount", 'type=bind,"src=/a,b",dst=/a,ro=false']}, "stop-first"),
        ({"arguments": ["--net", "host"]}, "stop-first"),
    ],
)
def test_only_ports_and_volumes_make_an_update_stop_the_old_container(keys: dict[str, t.Any], way: str) -> None:
    unit = service_plan([{**WEB, "replicas": 2, **keys}], [], "shop").units[0]
    assert re.findall(r"^ExecReload=\S+ update %n \S+ (\S+)", unit["content"], re.MULTILINE)[0] == way


def test_a_renamed_service_waits_for_a_port_within_a_range() -> None:
    old = service_plan([{**WEB, "arguments": ["-p", "81-89:81-89"]}], [], "shop").units
    for port, first in ((85, "absent"), (90, "inactive")):
        assert service_plan([{**WEB, "name": "new", "ports": [f"{port}:80"]}], old, "shop").units[0]["state"] == first


def test_claims_are_a_record_beside_the_unit() -> None:
    service = {**WEB, "ports": ["127.0.0.1:81:80"], "volumes": ["da-%i:/data", "page:/page:ro"]}
    assert service_plan([service], [], "shop").units[0]["claims"] == Claims(
        container="web-%i",
        image="example/web:1",
        ports=(claims.host_port("127.0.0.1", 81),),
        volumes=("da-%i",),
        read_volumes=("page",),
    )
