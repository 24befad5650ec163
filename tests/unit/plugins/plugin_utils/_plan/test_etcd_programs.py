# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

import typing as t

from ansible_collections.flotilla.cluster.plugins.module_utils._common import etcd_versions as versions
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.etcd_programs import (
    Release,
    find_version_gaps,
    has,
    installed_release,
    origin,
    release,
)
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Host
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.settings import Etcd
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import host


def wanted(architecture: str = "x86_64", installed: str = "", **variables: t.Any) -> Release:
    """The release of a host with these variables of role etcd."""
    asked = {f"etcd_release_{name}": value for name, value in variables.items()}
    return release(Etcd.of(host(**asked).values), architecture, installed)


def test_what_is_not_given_comes_from_the_table():
    found = wanted("aarch64", mirror="https://mirror.example/etcd/")
    assert (found.version, found.name, found.kept) == ("3.6.17", "3.6.17-cb49ad3c", False)
    assert found.url == "https://mirror.example/etcd/v3.6.17/etcd-v3.6.17-linux-arm64.tar.gz"
    assert found.sha256 == versions.ARCHIVES["3.6.17", "arm64"]
    assert found.directory == "/opt/flotilla/etcd/3.6.17-cb49ad3c"
    assert wanted().sha256 == versions.ARCHIVES["3.6.17", "amd64"]
    given = wanted(version="3.4.5", url="/tmp/x.tar.gz", sha256="ab")
    assert (given.version, given.url, given.sha256) == ("3.4.5", "/tmp/x.tar.gz", "ab")
    assert wanted(version="3.6.99").sha256 == ""


def test_what_is_installed_is_kept_until_another_release_is_asked_for():
    def found(**more: t.Any) -> tuple[str, str, bool]:
        one = wanted(**more)
        return one.name, one.sha256, one.kept

    known = versions.ARCHIVES["3.7.1", "amd64"]
    assert found(installed="3.7.1-e8cd3fa8") == ("3.7.1-e8cd3fa8", known, True)
    # another build than upstream's, whose sum nobody has to give again
    assert found(installed="3.7.1-0a1b2c3d") == ("3.7.1-0a1b2c3d", "", True)
    # what the other members have
    assert found(installed="3.7.1") == ("3.7.1-e8cd3fa8", known, False)
    assert found(version="3.6.14", installed="3.7.1-e8cd3fa8")[0] == "3.6.14-ffe840ff"
    assert found(sha256="a" * 64, installed="3.7.1-e8cd3fa8")[0] == f"{versions.DEFAULT}-aaaaaaaa"
    assert found()[0] == "3.6.17-5c6365e0"


def seen(number: int, target: str = "", **packages: str) -> Host:
    """A host with a release, or with packages."""
    return host(number, {"paths": {"etcd_release": {"kind": "directory", "target": target}}, "packages": packages})


def test_the_release_that_a_host_keeps():
    one, two, new = seen(1, "3.7.1-e8cd3fa8"), seen(2, "3.10.2-0a1b2c3d"), seen(3)
    assert installed_release(one, [one, two, new]) == "3.7.1-e8cd3fa8"
    assert installed_release(two, [one, two, new]) == "3.10.2-0a1b2c3d"
    # a host that comes has the oldest of the others', whose archive may be one for another architecture
    assert installed_release(new, [one, two, new]) == "3.7.1"
    assert installed_release(new, [new]) == ""


def test_a_release_whose_folder_is_gone_is_missing():
    one, name = wanted(), wanted().name
    assert has(seen(1, name), one)
    assert not has(seen(1, "3.7.1-e8cd3fa8"), one)
    assert not has(host(1, {"paths": {"etcd_release": {"kind": "absent", "target": name}}}), one)


def test_packages_that_cannot_form_one_cluster_are_refused():
    old, newer = seen(1, **{"etcd-server": "3.4.23-4+b4"}), seen(2, **{"etcd-server": "3.5.16-4"})
    bundled, bare = host(3, {"packages": {}, "bundled": {"etcd-server": "3.6.14"}}), seen(4)

    def refused(*members: Host) -> list[str]:
        return [one.name for one in members if list(find_version_gaps(one, members))]

    assert refused(old, newer, bare) == refused(newer, bundled) == []
    assert refused(old, newer, bundled, bare) == [old.name, bare.name]
    assert f"(3.4.23-4+b4) cannot be in one cluster with 3.6.14 on {bundled.name}" in next(
        find_version_gaps(old, [old, bundled])
    )


def test_where_the_programs_come_from():
    package = {"etcd-server": "3.4.23-4+b4"}
    asked = Etcd.of(host().values)
    assert origin(asked, [seen(1), seen(2)]) == ""
    # a package that the image has, or that a discovery service needs, is nobody's choice
    assert origin(asked, [seen(1), seen(2, **package)]) == ""
    for path in ("etcd_role", "etcd_data"):
        member = host(2, {"packages": package, "paths": {path: {"kind": "file"}}})
        assert origin(asked, [seen(1), member]) == "distribution"
    # nor is it when the download of a first boot has not succeeded yet
    waiting = host(
        2, {"packages": package, "paths": {name: {"kind": "file"} for name in ("etcd_role", "etcd_installer")}}
    )
    assert origin(asked, [seen(1), waiting]) == "release"
    assert origin(asked, [seen(1, **package), seen(2, "3.6.14-ffe840ff")]) == "release"
    assert origin(Etcd.of(host(etcd_enable_v2=True).values), [seen(1)]) == "distribution"
    assert origin(Etcd.of(host(etcd_release_version="3.6.14").values), [seen(1, **package)]) == "release"
    assert origin(Etcd.of(host(etcd_source="distribution").values), [seen(1, "3.6.14-ffe840ff")]) == "distribution"
