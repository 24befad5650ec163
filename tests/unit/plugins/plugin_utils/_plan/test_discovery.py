# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A host that runs a discovery service."""

from __future__ import annotations

import dataclasses
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import discovery
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host


def planned(packages: t.Sequence[str] = (), member: bool = False, **variables: t.Any) -> discovery.DiscoveryPlan:
    """What a host gets on which there are these packages."""
    seen = {"packages": dict.fromkeys(packages, "3.5.16-4")}
    one = host(1, seen, "discovery", **{f"discovery_{name}": value for name, value in variables.items()})
    hosts = cluster(one) if member else dataclasses.replace(cluster(one), groups={})
    return discovery.plan_discovery(one, hosts, Memory())


def test_each_protocol_has_its_services():
    plan = planned()
    assert plan.problems == []
    assert [one["name"] for one in plan.services[:2]] == [discovery.STORE, discovery.FACE]
    assert "--enable-v2=true" in plan.services[0]["files"][0]["content"]
    assert (plan.access, plan.told) == (
        {"url": "http://192.0.2.11:8087"}, "etcd_discovery_url: http://192.0.2.11:8087"
    )  # fmt: skip
    plan = planned(protocol="v3", address="2001:db8::1")
    assert discovery.FACE not in [one["name"] for one in plan.services]
    assert plan.access["endpoints"] == ["https://[2001:db8::1]:8087"]
    assert "--client-cert-auth=true" in plan.services[0]["files"][0]["content"]


@pytest.mark.parametrize(
    ("packages", "member", "stopped"),
    [((), False, True), ((), True, False), (("etcd-server",), False, False)],
    ids=["fresh", "member", "member of another inventory"],
)
def test_a_discovery_service_stops_no_etcd_that_was_there_before(packages, member, stopped):
    assert ("etcd.service" in [one["name"] for one in planned(packages, member).services]) is stopped


def test_what_cannot_work_comes_at_once():
    one = host(1, {"packages": {"etcd-server": "3.6.4-1"}}, "discovery", ansible_host="a.example", discovery_port=8088)
    problems = discovery.plan_discovery(one, cluster(one), Memory()).problems
    assert [text.partition(":")[0] for text in problems] == [
        "the address of core-01 is not known",
        "discovery_port is 8088, which the service's own etcd needs",
        "discovery_protocol is v2, but etcd 3.6.4-1 of this host has no v2 API, which only etcd up to 3.5 has",
    ]
