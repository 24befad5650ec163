# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A new cluster gets the pinned release of etcd, verified, or nothing: from a play, and at a first boot."""

import hashlib
import os
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.flotilla.cluster.plugins.action.cluster_plan import check_releases
from ansible_collections.flotilla.cluster.plugins.module_utils._common.etcd_versions import ARCHIVES, DEFAULT
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import cloud_config, etcd
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.cluster import ClusterPlan, plan_cluster
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.etcd_programs import INSTALLER
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host
from support.etcd_mirror import Mirror


@pytest.fixture
def mirror(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Mirror]:
    made = Mirror(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(made.trust))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    yield made
    made.stop()


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    (tmp_path / "etcd").write_text("#!/bin/sh\necho the program\n")
    (tmp_path / "etcd").chmod(0o700)
    with tarfile.open(tmp_path / "etcd.tar.gz", "w:gz") as tar:
        tar.add(tmp_path / "etcd", "release/etcd")
    return tmp_path / "etcd.tar.gz"


def plan(first_boot: bool = False, seen: dict[str, Any] | None = None, **variables: Any) -> ClusterPlan:
    one = host(1, {"arch": os.uname().machine, **(seen or {})}, etcd_release_cache="/nonexistent", **variables)
    made = plan_cluster(cluster(one), Memory(), ["etcd"], options=etcd.Options(first_boot=first_boot))
    assert made.problems == []
    return made


def boot(folder: Path, **variables: Any) -> subprocess.CompletedProcess[str]:
    """Run the installer of a member's documents in a folder."""
    document = cloud_config.of_services(plan(True, **variables).hosts["core-01"].services)
    folder.mkdir(exist_ok=True)
    (folder / "installer").write_text(
        next(one["content"] for one in document["write_files"] if one["path"] == INSTALLER)
    )
    return subprocess.run(["sh", folder / "installer"], capture_output=True, text=True, timeout=120, check=False)


@pytest.mark.parametrize("first_boot", [False, True])
def test_without_variables_a_new_cluster_gets_the_pinned_release(first_boot: bool) -> None:
    own = plan(first_boot, {"packages": {"etcd-server": "3.4.23"}}).hosts["core-01"]
    assert own.etcd
    assert own.etcd.release
    assert own.etcd.release.version == DEFAULT
    for architecture in ("amd64", "arm64"):
        assert (ARCHIVES[DEFAULT, architecture] in str(own.services)) is first_boot


@pytest.mark.parametrize("first_boot", [False, True])
def test_a_release_that_cannot_be_had_is_refused_with_the_ways_out(
    mirror: Mirror, archive: Path, first_boot: bool
) -> None:
    wanted = plan(first_boot, etcd_release_mirror=mirror.url)
    (refusal,) = check_releases(wanted, first_boot)
    for part in (mirror.url, "404", "etcd_release_mirror", "etcd_release_url", "etcd_source: distribution"):
        assert part in refusal
    for way in ({"etcd_source": "distribution"}, {"etcd_release_url": str(archive)}):
        assert check_releases(plan(first_boot, None, etcd_release_mirror=mirror.url, **way), first_boot) == []
    mirror.offer(archive)
    assert check_releases(wanted, first_boot) == []


def test_a_file_that_is_missing_is_refused_unless_it_is_one_of_the_machine() -> None:
    assert check_releases(plan(etcd_release_url="/nonexistent/etcd.tar.gz"), False)
    assert not check_releases(plan(True, etcd_release_url="/nonexistent/etcd.tar.gz"), True)


def test_a_v2_discovery_service_serves_the_pinned_release() -> None:
    own = plan(etcd_bootstrap="discovery", etcd_discovery_url="https://discovery.example").hosts["core-01"].etcd
    assert own
    assert own.discovery["protocol"] == "v2"


def test_a_first_boot_installs_nothing_but_the_verified_archive(mirror: Mirror, archive: Path, tmp_path: Path) -> None:
    folder, sha256 = tmp_path / "releases", hashlib.sha256(archive.read_bytes()).hexdigest()
    missing = boot(folder, etcd_release_mirror=mirror.url)
    mirror.offer(archive)
    other = boot(folder, etcd_release_mirror=mirror.url)
    assert (missing.returncode, other.returncode, os.listdir(folder)) == (1, 1, ["installer"])
    assert "404" in missing.stderr
    assert sha256 in other.stderr

    assert boot(folder, etcd_release_mirror=mirror.url, etcd_release_sha256=sha256).returncode == 0
    # under the name by which a later play knows it, and for a user who is not root
    assert sorted(os.listdir(folder)) == [f"{DEFAULT}-{sha256[:8]}", "current"]
    assert subprocess.check_output([folder / "current/etcd"], text=True) == "the program\n"
    assert (folder / "current/etcd").stat().st_mode & 0o777 == 0o755

    # documents that are read again do not change a member's version
    assert boot(folder, etcd_release_url=str(archive), etcd_release_version="3.7.1").returncode == 0
    assert (folder / "current").readlink().name == f"{DEFAULT}-{sha256[:8]}"
