# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A host from which machines install themselves."""

from __future__ import annotations

import hashlib
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import netboot
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, host

IMAGES = {name: hashlib.sha256(name.encode()).hexdigest() for name in ("kernel", "initrd", "image")}
FILES = {f"netboot_{name}_{what}": value for name in IMAGES
         for what, value in (("url", f"/images/{name}"), ("sha256", IMAGES[name]))}  # fmt: skip
MACHINE = {"ansible_host": "192.0.2.15", "netboot_mac": "52:54:00:00:00:05", "netboot_disk": "/dev/sda"}


def planned(
    seen: t.Mapping[str, t.Any] | None = None, other: str = "192.0.2.16", **variables: t.Any
) -> netboot.NetbootPlan:
    """What core-01 gets for the machine core-05, beside a member of the cluster that runs."""
    given = {"subnet": "192.0.2.0/24", "documents": "/docs", "machines": ["core-05"], **variables}
    facts = {"interfaces": {"lo": ["127.0.0.1"], "eth0": ["192.0.2.11"]}, **(seen or {})}
    one = host(1, facts, "netboot", **FILES | {f"netboot_{name}": value for name, value in given.items()})
    hosts = {"core-01": one, "core-05": Host("core-05", MACHINE), "core-06": Host("core-06", {"ansible_host": other})}
    cluster = Cluster(hosts, {"machines": ["core-05", "core-06"]}, ["core-01"])
    images = {f"/images/{name}": name for name in IMAGES}
    return netboot.plan_netboot(one, cluster, Memory(**{"/docs/core-05/user-data": "#cloud-config\n"}, **images))


def texts(plan: netboot.NetbootPlan) -> dict[str, str]:
    """Files by the ends of their paths."""
    files = [file for service in plan.services for file in service.get("files", ())]
    return {file["path"].rpartition("/")[2]: file.get("content", "") for file in files}


@pytest.mark.parametrize(
    ("dhcp", "range_", "ignored"),
    [("server", [], True), ("server", ["192.0.2.100", "192.0.2.199"], False), ("proxy", [], False)],
)
def test_machines_of_others_are_not_told_to_give_up_their_addresses(dhcp, range_, ignored):
    """As the authority dnsmasq refuses the address of everybody whom it does not know."""
    lines = texts(planned(dhcp=dhcp, range=range_))["dnsmasq.conf"].splitlines()
    assert "interface=eth0" in lines
    assert ("dhcp-ignore=tag:!known" in lines) is ignored
    assert ("dhcp-host=52:54:00:00:00:05,192.0.2.15,core-05" in lines) is (dhcp == "server")


def test_what_the_server_has():
    plan = planned()
    assert (plan.problems, plan.told) == ([], "0 of 1 machines are installed; waiting: core-05")
    assert [one["url"] for one in plan.assets] == ["/images/kernel", "/images/initrd", "/images/image"]
    files = texts(plan)
    assert "listen 192.0.2.11:8090;" in files["nginx.conf"]
    assert files["boot.ipxe"].startswith("#!ipxe\n")
    assert files["user-data"] == "#cloud-config\n"
    # the package brings one that would start at the next boot
    assert [one["name"] for one in plan.services] == [netboot.HTTP, netboot.DHCP, "nginx.service"]
    assert len(planned({"packages": {"nginx": "1"}}).services) == 2


def test_what_cannot_work_comes_at_once():
    plan = planned({"interfaces": {}}, other="192.0.2.15")
    assert plan.problems == [
        "the address of core-05 is 192.0.2.15, which core-06 already uses: choose another",
        "netboot_address is 192.0.2.11, which no interface of core-01 has: correct it",
    ]
    assert plan.services == []


def test_files_of_the_controller_are_verified_before_any_is_copied():
    missing, other = planned(kernel_url="/nowhere", initrd_sha256="a" * 64, image_url="https://example.org/i").problems
    assert missing == "/nowhere is not there: correct the variable that names it"
    assert other.startswith(f"/images/initrd has another SHA-256 ({IMAGES['initrd']}) than the one given")
