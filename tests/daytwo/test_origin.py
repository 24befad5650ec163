# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where etcd comes from when nobody says: the pinned release, or the play stops.

Part of make test-etcd, as root: one host, and a mirror on the controller's loopback.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.etcd_versions import DEFAULT
from daytwo.etcd import ETCD_ONLY
from support.etcd import free_port
from support.etcd_builds import build
from support.etcd_mirror import Mirror
from support.lab import Lab, unchanged, words


@pytest.fixture
def mirror(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mirror]:
    made = Mirror(tmp_path_factory.mktemp("mirror"))
    try:
        yield made
    finally:
        made.stop()


@pytest.fixture
def lab(tmp_path: Path, mirror: Mirror, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    variables = {"etcd_source": "auto", "etcd_release_cache": str(tmp_path / "cache")}
    with Lab(tmp_path, "etcdfrom", "df-", count=1, variables=variables) as made:
        monkeypatch.setenv("SSL_CERT_FILE", str(mirror.trust))
        yield made


def test_a_new_cluster_gets_the_pinned_release_or_nothing(lab: Lab, mirror: Mirror) -> None:
    made = build()
    for playbook in ("site.yml", ETCD_ONLY):
        said = lab.play(playbook, fails=True, etcd_release_mirror=mirror.url)
        assert all(way in words(said) for way in ("etcd_release_mirror", "etcd_release_url", "etcd_source:"))
        # role pki runs before role etcd in the second playbook, and knows nothing of it
        assert unchanged(said) or playbook == ETCD_ONLY
        assert lab.on(lab.hosts[0], "ls -d /opt/flotilla/etcd /var/lib/etcd 2>/dev/null", check=False) == ""
    mirror.offer(made.archive)
    lab.extra_vars["etcd_release_sha256"] = made.sha256
    said = lab.play(ETCD_ONLY, more=["--check"], etcd_release_mirror=mirror.url)
    assert f"Would install etcd {DEFAULT}" in words(said)
    lab.play(ETCD_ONLY, etcd_release_mirror=mirror.url)
    assert lab.versions() == [made.version]
    assert lab.on(lab.hosts[0], "dpkg-query --show etcd-server 2>/dev/null || true") == ""
    # it stays, with no mirror and no archive on the controller
    shutil.rmtree(lab.folder / "cache")
    assert unchanged(lab.play(ETCD_ONLY, etcd_release_mirror=f"https://127.0.0.1:{free_port()}"))
