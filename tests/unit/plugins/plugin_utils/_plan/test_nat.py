# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Hosts that the others reach at an address which a router translates 1:1."""

from __future__ import annotations

import json
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.action.cluster_plan import read_host
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import address, is_translated
from ansible_collections.flotilla.cluster.plugins.plugin_utils._variables import ROLES
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

INNER, OUTER = "10.0.0.12", "203.0.113.12"


def inside(address: str) -> dict[str, t.Any]:
    return {"addresses": [address], "default_address": address}


def planned(inner: str, outer: str) -> plans.ClusterPlan:
    given = {"bootstrap_address": outer}
    return plans.plan_cluster(
        cluster(host(1), host(2, inside(inner), ansible_host=inner, **given), host(3)), Memory(), ROLES
    )


def files(plan: plans.HostPlan) -> dict[str, str]:
    found = (file for service in plan.services for file in service.get("files", ()))
    return {file["path"].rpartition("/")[2]: file.get("content", "") for file in found}


@pytest.mark.parametrize(
    ("inner", "reached_at", "outer", "expected"),
    [
        (INNER, INNER, OUTER, True),
        ("100.64.0.5", OUTER, OUTER, True),
        (INNER, "192.168.1.5", "192.168.1.5", True),
        (INNER, INNER, "10.0.0.13", False),  # a typing error
        (INNER, INNER, INNER, False),
        ("192.0.2.12", "192.0.2.12", OUTER, False),
        (INNER, INNER, "2001:db8::1", False),
        (INNER, INNER, "core.example", False),
        ("", INNER, OUTER, False),
    ],
)
def test_which_address_may_be_translated(inner, reached_at, outer, expected):
    assert is_translated(host(2, inside(inner), ansible_host=reached_at), outer) is expected


def test_a_host_listens_at_its_own_address_and_is_known_by_the_outer_one():
    plan = planned(INNER, OUTER)
    assert plan.problems == []
    own = files(plan.hosts["core-02"])
    for option in (
        f"--listen-client-urls=https://{INNER}:2379,",
        f"--listen-peer-urls=https://{INNER}:2380",
        f"--advertise-client-urls=https://{OUTER}:2379",
        f"--initial-advertise-peer-urls=https://{OUTER}:2380",
    ):
        assert option in own["etcd.service"]
    assert f"ListenStream={INNER}:2382" in own["flotilla-issuer.socket"]
    assert any(line.startswith("public_ip") and OUTER in line for line in own["fleet.conf"].splitlines())
    assert json.loads(own["network.json"])["address"] == OUTER
    assert OUTER in json.dumps(plan.hosts["core-02"].pki.options["certificates"])
    assert f"https://{OUTER}:2379" in files(plan.hosts["core-01"])["fleet.conf"]


def test_a_foreign_address_that_no_router_explains_is_still_refused():
    said = "\n".join(planned(INNER, "10.0.0.13").problems)
    assert "is not an address of the host" in said


def test_a_host_outside_the_play_has_the_address_that_the_inventory_gives_it():
    other = read_host("core-02", {"core-02": {"ansible_host": "127.0.0.1", "bootstrap_address": "198.51.100.12"}})
    assert {address(other, name) for name in ("etcd_address", "fleet_public_ip")} == {"198.51.100.12"}
