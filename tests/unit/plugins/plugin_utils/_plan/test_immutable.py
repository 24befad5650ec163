# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What hosts get whose /usr is read-only: Flatcar and Fedora CoreOS with the bundle."""

from __future__ import annotations

import dataclasses
import typing as t

import pytest
from ansible_collections.flotilla.cluster.plugins.action import bundle
from ansible_collections.flotilla.cluster.plugins.module_utils._host.facts import parse_os_release
from ansible_collections.flotilla.cluster.plugins.plugin_utils._bundle import Manifest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cluster as plans
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host

ROLES = ["bootstrap", "pki", "etcd", "docker", "fleet", "network", "firewall"]
FLATCAR, FCOS = "ID=flatcar\nVERSION_ID=4230.2.0", "ID=fedora\nVARIANT_ID=coreos\nVERSION_ID=43"


def planned(release: str, more: t.Mapping[str, t.Any] | None = None, **variables: t.Any) -> plans.ClusterPlan:
    """Its bundle has just what a host with packages is told to install."""
    variables = {"etcd_source": "distribution", **variables}
    usual = plans.plan_cluster(cluster(host(etcd_source="distribution")), Memory(), ROLES).hosts["core-01"].packages
    seen = {
        "os": parse_os_release(release),
        "package_format": "rpm",
        "layout": {"below_opt": True, "has_bundle": True},
        "usr_read_only": True,
        "bundled": dict.fromkeys({*usual} - {"docker.io"}, "9.9") | {"etcd-server": "3.5.33"},
        "engines": ["dockerd", "podman"],
    }
    return plans.plan_cluster(cluster(host(1, {**seen, **(more or {})}, **variables)), Memory(), ROLES)


@pytest.mark.parametrize(
    ("release", "engine", "own"),
    [
        (FLATCAR, "docker", "locksmithd.service"),
        (FCOS, "docker", "zincati.service"),
        (FCOS, "podman", "zincati.service"),
    ],
)
def test_nothing_is_installed_or_written_below_usr(release: str, engine: str, own: str) -> None:
    plan = planned(release, docker_engine=engine)
    services = plan.hosts["core-01"].services
    assert (plan.problems, plan.hosts["core-01"].packages) == ([], [])
    entries = [
        one
        for service in services
        for kind in ("files", "links", "directories", "trees")
        for one in service.get(kind, ())
    ]
    assert [one for one in entries if one.get("path", one.get("root")).startswith("/usr")] == []
    texts = "".join(one.get("content", "") for one in entries)
    assert [
        word
        for word in ("/usr/lib/flotilla", "/usr/local/bin/fleet", "/usr/bin/python", "/usr/bin/etcd")
        if word in texts
    ] == []
    assert ("self_updating=true\n" in texts, "reboot_window" in texts) == (True, False)
    assert {"locksmithd.service", "zincati.service"} & {one["name"] for one in services} == {own}


@pytest.mark.parametrize(
    ("release", "more", "variables", "words"),
    [
        ("ID=flatcar\nVERSION_ID=3510.3.0", {}, {}, "update it to 4081 or newer"),
        (FLATCAR, {"layout": {"below_opt": True}}, {}, "set bootstrap_bundle"),
        (FLATCAR, {"engines": ["dockerd"]}, {"docker_engine": "podman"}, "the system has no podman"),
        (FLATCAR, {}, {"bootstrap_packages": ["jq"]}, "jq cannot be installed, as /usr is read-only"),
        (FLATCAR, {}, {"fleet_python": "venv"}, "the bundle has fleet's libraries"),
    ],
)
def test_what_cannot_work_is_refused(release: str, more: t.Any, variables: t.Any, words: str) -> None:
    (problem,) = planned(release, more, **variables).problems
    assert words in problem


def test_an_etcd_of_a_package_is_not_replaced_by_the_bundles() -> None:
    member = planned(FLATCAR, {"packages": {"etcd-server": "3.6.1"}}).hosts["core-01"].etcd
    assert member
    assert member.programs == "/usr/bin"


def test_a_new_cluster_with_the_bundle_downloads_no_etcd() -> None:
    one = planned(FLATCAR, etcd_source="auto").hosts["core-01"]
    assert one.etcd
    assert (one.etcd.release, one.etcd.needs_archive, one.etcd.installer) == (None, False, [])


@pytest.mark.parametrize(("runs", "is_refused"), [("-", False), ("3.6.11", False), ("3.4.23", True), ("3.7.1", True)])
def test_a_bundle_takes_no_member_to_another_minor_version_of_etcd(runs: str, is_refused: bool) -> None:
    manifest = Manifest("x86_64", "a" * 64, 100, 200, {"etcd-server": "3.6.14"})
    present = bundle.read_probe(f"flotilla-bundle x86_64 0 5 {'b' * 12} {runs} {'a' * 12}")
    assert bool(bundle.refusal(present, "x.tar.gz", manifest, 100)) is is_refused


def test_a_version_that_the_host_has_needs_neither_archive_nor_room() -> None:
    manifest = Manifest("x86_64", "a" * 64, 100, 200, {})
    present = bundle.read_probe(f"Welcome\r\nflotilla-bundle x86_64 0 5 {'b' * 12} - {'a' * 12} current\r\n")
    assert bundle.refusal(present, "x.tar.gz", manifest, 0) == ""
    other = dataclasses.replace(manifest, sha256="c" * 64)
    assert "cut short" in bundle.refusal(present, "x.tar.gz", other, 99)
    assert "make room" in bundle.refusal(present, "x.tar.gz", other, 100)
    assert "ansible_become" in bundle.refusal(present._replace(user_id=500), "x.tar.gz", other, 100)
