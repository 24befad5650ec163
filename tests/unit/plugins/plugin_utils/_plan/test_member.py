# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What a member of etcd gets that is no machine."""

from __future__ import annotations

import dataclasses
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import member
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

FIRST, SECOND = BOTH = ["core-01", "core-02"]


def planned(
    machines: list[str], *has: str, playing: t.Sequence[str] = (FIRST, SECOND), **variables: t.Any
) -> plans.ClusterPlan:
    """The first host is the member, and has these paths."""
    seen = {"paths": {name: {"kind": "file", "text": "", "target": ""} for name in has}}
    hosts = cluster(host(1, seen, **variables), host(2, **variables))
    hosts = dataclasses.replace(hosts, groups={"etcd": [FIRST], "machines": machines}, playing=playing)
    return plans.plan_cluster(hosts, Memory(), ["pki", "etcd", "docker", "fleet"])


def service(plan: plans.ClusterPlan, name: str = FIRST) -> dict[str, t.Any]:
    return next((one for one in plan.hosts[name].services if one["name"] == member.NAME), {})


def test_it_takes_turns_as_the_user_of_the_api_and_in_no_path_of_a_machine():
    plan = planned([SECOND], fleet_reboot_window="Sun 02:00-04:00")
    files = {one["path"]: one for one in service(plan)["files"]}
    lines = set(files[member.MEMBER_SETTINGS]["content"].splitlines())
    assert {"etcd_password=password of fleet-api", "public_ip=192.0.2.11", "reboot_window=Sun 02:00-04:00"} <= lines
    assert (files[member.MEMBER_SETTINGS]["mode"], files[member.MEMBER_SETTINGS]["sensitive"]) == ("0600", True)
    assert "python3-aiohttp" in plan.hosts[FIRST].packages
    assert not files.keys() & {one["path"] for other in plan.hosts[SECOND].services for one in other["files"]}
    assert not service(plan, SECOND)


def test_no_password_where_etcd_has_no_users():
    for plan in (planned([SECOND], fleet_etcd_auth=False), planned([SECOND], playing=[FIRST])):
        assert "password of" not in str(service(plan)["files"])


@pytest.mark.parametrize(
    ("machines", "has", "variables"),
    [(BOTH, (), {}), ([], (), {}), ([SECOND], ("fleet_at_boot",), {}), ([SECOND], (), {"fleet_python": "venv"})],
)
def test_who_does_not_get_it_and_loses_it(machines, has, variables):
    assert not service(planned(machines, *has, **variables))
    assert service(planned(machines, "member_unit", *has, **variables)) == member.removed(host())


def test_a_window_that_is_none_is_refused():
    (problem,) = [
        text for text in planned([SECOND], playing=[FIRST], fleet_reboot_window="soon").problems if "soon" in text
    ]
    assert "fleet_reboot_window is 'soon'" in problem
