# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What hosts get to stay fit without a person: a login to defragment etcd, updates, and the time."""

from __future__ import annotations

import dataclasses
import json

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cloud_config, fleet, member, os_updates
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, host, three

MEMBER, BOTH, MACHINE = NAMES = ["core-01", "core-02", "core-03"]
MASKED = {"kind": "other", "text": "", "target": "/dev/null"}
UNSET = {"ntp_synchronized": False, "virtualization": "kvm"}


def planned(seen=None, **variables):
    hosts = dataclasses.replace(three(seen, **variables), groups={"etcd": NAMES[:2], "machines": NAMES[1:]})
    return plans.plan_cluster(hosts, Memory(), ["pki", "etcd", "docker", "fleet"])


def list_files(plan, name):
    return {file["path"]: file for service in plan.hosts[name].services for file in service.get("files", ())}


def test_only_members_know_the_user_that_may_defragment():
    plan = planned()
    (user,) = [user for user in plan.users.option["users"] if user["name"] == "fleet-upkeep"]
    assert user["roles"] == ["root"]
    for name, path, address in ((MEMBER, member.UPKEEP, "192.0.2.11"), (BOTH, fleet.UPKEEP, "192.0.2.12")):
        files = list_files(plan, name)
        access = {"url": f"https://{address}:2379", "username": user["name"], "password": user["password"]}
        assert (json.loads(files[path]["content"]), files[path]["mode"]) == (access, "0600")
        assert any(f"\netcd_upkeep={path}\n" in file["content"] for file in files.values())
    assert user["password"] not in str(list_files(plan, MACHINE))


def test_an_etcd_of_the_user_is_left_alone():
    plan = planned(fleet_etcd_servers=["https://192.0.2.1:2379"])
    assert "fleet-upkeep" not in str(plan.users.option)
    assert fleet.UPKEEP not in list_files(plan, BOTH)


def test_machines_and_members_get_updates_and_the_time():
    plan = planned(UNSET)
    for name in NAMES:
        assert {"unattended-upgrades", "systemd-timesyncd"} <= {*plan.hosts[name].packages}


@pytest.mark.parametrize(
    ("seen", "packages"),
    [
        ({}, ["unattended-upgrades"]),  # a first boot, whose image may have another time service
        ({**UNSET, "virtualization": "systemd-nspawn", "paths": {"upgrade_timer": MASKED}}, []),
        ({**UNSET, "packages": {"chrony": "4.3"}}, ["unattended-upgrades"]),
        ({**UNSET, "ntp_synchronized": True}, ["unattended-upgrades"]),
        ({**UNSET, "package_format": "rpm"}, []),
        ({**UNSET, "usr_read_only": True}, []),
    ],
)
def test_what_a_host_has_or_has_switched_off_stays(seen, packages):
    assert os_updates.packages(host(1, seen)) == packages


@pytest.mark.parametrize(
    ("paths", "is_started"), [({}, True), ({"timesyncd_runs": MASKED}, False), ({"timesyncd_unit": MASKED}, False)]
)
def test_the_time_service_is_started_once(paths, is_started):
    services = os_updates.services(host(1, {**UNSET, "packages": {"systemd-timesyncd": "252"}, "paths": paths}))
    assert services == ([{"name": "systemd-timesyncd.service"}] if is_started else [])


def test_a_first_boot_installs_a_time_service_unless_the_image_has_one():
    assert "'systemd-timesyncd | time-daemon'" in str(cloud_config._installation(False)["files"][1]["content"])


@pytest.mark.parametrize(
    ("seen", "daemon", "options"),
    [
        ({}, {}, ["no-new-privileges=false"]),
        ({}, {"no-new-privileges": True}, []),
        ({"docker": {"settings": {"no-new-privileges": True}}}, {}, []),
    ],
)
def test_replicas_lose_the_restriction_of_the_role_and_keep_that_of_the_user(seen, daemon, options):
    file = list_files(planned(seen, docker_daemon=daemon), MACHINE)["/var/lib/flotilla/docker-replicas.json"]
    assert (json.loads(file["content"]), file["restart"]) == ({"security_opt": options}, False)
