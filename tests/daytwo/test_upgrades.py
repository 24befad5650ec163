# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""etcd is upgraded from 3.5 to 3.7 under 50 writes a second, on three machines as site.yml makes them.

Part of make test-etcd, as root. Releases are built from etcd's Go modules.
"""

from pathlib import Path

from daytwo.etcd import assert_whole, under_load, use_release
from support.etcd_builds import VERSIONS
from support.lab import Lab, unchanged, words

# an inventory that never heard of the version that -e named
UNNAMED = {"etcd_release_version": "", "etcd_release_url": "", "etcd_release_sha256": ""}


def an_upgrade_that_was_killed_is_left_to_itself(lab: Lab) -> None:
    """The version is on all hosts by then, and one member runs it."""
    use_release(lab, "3.6")
    lab.killed("roll_member | Wait for the whole cluster", "etcd_upgrade.yml")
    mixed = [VERSIONS["3.5"], VERSIONS["3.5"], VERSIONS["3.6"]]
    assert "use the playbook etcd_upgrade.yml" in words(lab.play("site.yml", fails=True))
    assert lab.versions() == mixed
    assert unchanged(lab.play("site.yml", **UNNAMED))
    assert lab.versions() == mixed


def an_upgrade_under_load(lab: Lab, minor: str) -> None:
    use_release(lab, minor)
    with under_load(lab, f"upgrade to {minor}"):
        lab.play("etcd_upgrade.yml")
    assert lab.versions() == [lab.extra_vars["etcd_release_version"]] * 3
    assert [lab.on(host, "systemctl cat etcd | grep SNAPSHOT_COUNT= || :") for host in lab.hosts] == [""] * 3
    assert_whole(lab)


def no_way_back(lab: Lab) -> None:
    use_release(lab, "3.6")
    assert "its data cannot be read" in words(lab.play("site.yml", fails=True))
    use_release(lab, "3.7")
    assert unchanged(lab.play("site.yml", **UNNAMED))


def test_upgrades_from_35_to_37(tmp_path: Path) -> None:
    with Lab(tmp_path, "upgrades", "eu-", packages="installed", variables={"etcd_source": "release"}) as lab:
        use_release(lab, "3.5")
        lab.play("site.yml")
        lab.etcdctl("put /marker there")
        an_upgrade_that_was_killed_is_left_to_itself(lab)
        for minor in ("3.6", "3.7"):
            an_upgrade_under_load(lab, minor)
        no_way_back(lab)
