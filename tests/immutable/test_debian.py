# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Debian whose /usr has become read-only by a system extension, and Debian that has no package source."""

import json
from pathlib import Path

from support.immutable_hosts import WEB
from support.lab import BUNDLES, DISTRIBUTION_ETCD, Lab, unchanged, words
from support.peers import Application

from flotilla.common.layout import BUNDLE_PYTHON

MERGE = """set -e; folder=/var/lib/extensions/any/usr/lib/extension-release.d; mkdir -p $folder
echo ID=_any >$folder/extension-release.any; systemd-sysext merge"""
NO_SOURCE = (
    "apt-get -qq -y purge etcd-server haproxy nftables python3-aiohttp; : >/etc/apt/sources.list; touch /run/mark"
)


def test_all_three_kinds_make_one_cluster(tmp_path: Path) -> None:
    with Lab(tmp_path, "readonly", "ro-", 3, packages="installed") as lab:
        _usual, merged, offline = lab.hosts
        lab.on(merged, MERGE)
        lab.on(offline, NO_SOURCE)
        (tmp_path / "host_vars").mkdir()
        bundled = {"bootstrap_bundle": str(BUNDLES), "ansible_python_interpreter": BUNDLE_PYTHON}
        (tmp_path / f"host_vars/{offline}.yml").write_text(json.dumps(bundled))
        refusal = words(lab.play("site.yml", fails=True, bootstrap_packages=["tree"]))
        assert f"{merged}: tree cannot be installed, as /usr is read-only" in refusal
        assert "cannot be in one cluster with" in words(lab.play("site.yml", fails=True, **DISTRIBUTION_ETCD))
        lab.play("site.yml")
        assert unchanged(lab.play("site.yml"))
        web = {**WEB, "deploy": {"replicas": 3}, "ports": ["80:8000"]}
        (shop := Application(lab, tmp_path / "shop")).deploy({"web": web})
        assert {shop.host("web", number) for number in (1, 2, 3)} == {*lab.hosts}
        assert lab.get(80) == "shop\n"
        lab.play("status.yml")
        assert lab.on(offline, "find /usr -cnewer /run/mark ! -type d ! -name '*.pyc'") == ""
