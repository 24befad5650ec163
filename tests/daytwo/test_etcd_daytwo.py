# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbooks of etcd's day two on three local hosts, most of them under 50 writes a second.

make test-etcd, as root: about ten minutes. Releases are built from etcd's Go modules.
What is measured is printed at the end (tests/output/etcd-daytwo.json).
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

import pytest
from daytwo.etcd import ETCD_ONLY, kept_figures, under_load, use_release
from support.lab import Lab, unchanged, words

HOSTS = ["ed-01", "ed-02", "ed-03"]
# an inventory that never heard of the version that -e named
UNNAMED = {"etcd_release_version": "", "etcd_release_url": "", "etcd_release_sha256": ""}


@pytest.fixture(scope="module")
def measured() -> Iterator[dict[str, Any]]:
    with kept_figures("etcd-daytwo") as figures:
        yield figures


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("lab"), "etcdday", "ed-") as made:
        use_release(made, "3.5")
        made.play(ETCD_ONLY)
        made.etcdctl("put /marker before")
        yield made


def two_minor_versions_at_once_are_refused(lab: Lab) -> None:
    use_release(lab, "3.7")
    for name in (ETCD_ONLY, "etcd_upgrade.yml"):
        assert "one minor version at a time" in words(lab.play(name, fails=True))
    use_release(lab, "3.6")
    # the ordinary play would not have members write what the next version needs
    assert "use the playbook etcd_upgrade.yml" in words(lab.play(ETCD_ONLY, fails=True))
    assert lab.versions() == ["3.5.35"] * 3


def an_upgrade_that_was_killed_is_left_to_itself(lab: Lab) -> None:
    """The version is on all hosts by then, and one member runs it."""
    lab.killed("roll_member | Wait for the whole cluster", "etcd_upgrade.yml")
    mixed = ["3.5.35", "3.5.35", "3.6.16"]
    assert "use the playbook etcd_upgrade.yml" in words(lab.play(ETCD_ONLY, fails=True))
    assert lab.versions() == mixed
    assert unchanged(lab.play(ETCD_ONLY, **UNNAMED))
    assert lab.versions() == mixed


def an_upgrade_under_load(lab: Lab, minor: str, measured: dict[str, Any]) -> None:
    use_release(lab, minor)
    with under_load(lab) as measured[f"upgrade to {minor}"]:
        lab.play("etcd_upgrade.yml")
    assert lab.versions() == [lab.extra_vars["etcd_release_version"]] * 3
    assert [lab.on(host, "systemctl cat etcd | grep SNAPSHOT_COUNT= || :") for host in HOSTS] == [""] * 3
    assert unchanged(lab.play(ETCD_ONLY))


def no_way_back(lab: Lab) -> None:
    use_release(lab, "3.6")
    for name in ("etcd_upgrade.yml", ETCD_ONLY):
        assert "its data cannot be read" in words(lab.play(name, fails=True))
    use_release(lab, "3.7")
    assert unchanged(lab.play(ETCD_ONLY, **UNNAMED))


def test_upgrades_from_35_to_37(lab: Lab, measured: dict[str, Any]) -> None:
    two_minor_versions_at_once_are_refused(lab)
    an_upgrade_that_was_killed_is_left_to_itself(lab)
    for minor in ("3.6", "3.7"):
        an_upgrade_under_load(lab, minor, measured)
    no_way_back(lab)


def test_the_check_tells_what_runs_out_and_who_is_down(lab: Lab) -> None:
    assert "nothing runs out" in lab.play("etcd_check.yml")
    # No limit makes a new certificate a finding. A member reads this one only when it starts.
    authority = "/etc/flotilla/pki/etcd-peer-ca.crt"
    lab.on(HOSTS[2], f"mv {authority} /root/away")
    said = words(lab.play("etcd_check.yml", fails=True, etcd_check_disk=0.0001))
    lab.on(HOSTS[2], f"mv /root/away {authority}")
    assert f"{HOSTS[2]}: the certificate {authority} cannot be read" in said
    for host in HOSTS:
        assert f"{host}: the disk of /var/lib/etcd is " in said
    lab.on(HOSTS[2], "systemctl stop etcd")
    said = " ".join(lab.play("etcd_check.yml", fails=True).split())
    assert f"{HOSTS[2]} does not answer" in said
    assert "findings: 1," in said
    lab.on(HOSTS[2], "systemctl start etcd")


def test_a_member_that_lost_its_disk_is_replaced_under_load(lab: Lab, measured: dict[str, Any]) -> None:
    lab.on(HOSTS[1], "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member")
    assert 'etcd_replace_host is "": give' in words(lab.play("etcd_replace.yml", fails=True)).replace("\\", "")
    lab.play("etcd_replace.yml", more=["--check"], etcd_replace_host=HOSTS[1])
    with under_load(lab) as measured["replace"]:
        lab.play("etcd_replace.yml", etcd_replace_host=HOSTS[1])
    assert "is a healthy member" in words(lab.play("etcd_replace.yml", fails=True, etcd_replace_host=HOSTS[1]))
    assert unchanged(lab.play(ETCD_ONLY))


def test_old_snapshots_are_removed(lab: Lab) -> None:
    copies = lab.folder / "kept"
    copies.mkdir()
    for name in ("another-1", "flotilla-1"):
        (copies / f"{name}.snapshot").touch()
    backup: dict[str, Any] = {"etcd_backup_fetch_to": str(copies), "etcd_backup_keep": 1}
    lab.play("etcd_backup.yml", more=["--check"], etcd_backup_fetch_keep=1, **backup)
    lab.play("etcd_backup.yml", etcd_backup_fetch_keep=0, **backup)
    assert len(list(copies.glob("[!.]*"))) == 3
    lab.play("etcd_backup.yml", etcd_backup_fetch_keep=1, **backup)
    (newest,) = lab.on(HOSTS[0], "ls /var/backups/flotilla/etcd").split()
    assert sorted(path.name for path in copies.glob("[!.]*")) == ["another-1.snapshot", newest]


def test_a_cluster_is_restored(lab: Lab, measured: dict[str, Any]) -> None:
    copies = lab.folder / "copies"
    copies.mkdir()
    lab.etcdctl("put /marker before")
    lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(copies))
    (snapshot,) = copies.glob("*.snapshot")
    assert snapshot.stat().st_mode & 0o777 == 0o600
    lab.etcdctl("put /marker after")
    restore = {"etcd_restore_snapshot": str(snapshot)}
    assert "etcd_restore_snapshot is not set" in words(lab.play("etcd_restore.yml", fails=True))
    assert "set etcd_confirm to flotilla" in words(lab.play("etcd_restore.yml", fails=True, **restore))
    assert "is intact" in words(lab.play("etcd_restore.yml", more=["--check"], etcd_confirm="flotilla", **restore))
    assert lab.etcdctl("get --print-value-only /marker").strip() == "after"
    assert ".new" not in lab.on(HOSTS[0], "ls -A /var/lib/etcd")
    begun = time.monotonic()
    lab.play("etcd_restore.yml", etcd_confirm="flotilla", **restore)
    measured["restore"] = {"seconds": round(time.monotonic() - begun, 1)}
    assert lab.etcdctl("get --print-value-only /marker").strip() == "before"
    assert unchanged(lab.play(ETCD_ONLY))


def test_one_survivor_is_made_a_cluster_again(lab: Lab) -> None:
    recover = {"etcd_recover_survivor": HOSTS[0], "etcd_confirm": "flotilla"}
    assert "nothing to recover" in words(lab.play("etcd_recover.yml", fails=True, **recover))
    for host in HOSTS[1:]:
        lab.on(host, "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member*")
    for wrong, told in (
        ({"etcd_recover_survivor": "nobody"}, "give the host whose data is to be kept"),
        ({"etcd_recover_survivor": HOSTS[1]}, f"{HOSTS[1]} has no data of a member"),
        ({"etcd_confirm": ""}, "set etcd_confirm to flotilla"),
    ):
        assert told in words(lab.play("etcd_recover.yml", fails=True, **{**recover, **wrong}))
    lab.play("etcd_recover.yml", **recover)
    assert lab.etcdctl("get --print-value-only /marker").strip() == "before"
    assert lab.etcdctl("member list").count("started") == 3
    assert unchanged(lab.play(ETCD_ONLY))


def test_three_to_one_to_three_members(lab: Lab) -> None:
    one = lab.of_members(HOSTS[0])
    said = words(lab.play("etcd_scale.yml", fails=True, inventory=one))
    assert f"{HOSTS[1]} is a member and not in the group etcd" in said
    lab.play("etcd_scale.yml", inventory=one, etcd_scale_remove=HOSTS[1:])
    assert lab.etcdctl("member list").count("started") == 1
    assert "issuer" not in lab.on(HOSTS[1], "ls /etc/flotilla/pki /etc/systemd/system")
    lab.play("etcd_scale.yml")
    assert lab.etcdctl("member list").count("started") == 3
    assert lab.etcdctl("get --print-value-only /marker").strip() == "before"
    assert unchanged(lab.play("etcd_scale.yml"))
