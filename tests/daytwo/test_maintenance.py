# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbooks that maintain etcd, with its authentication on: a user for each part of fleet, and root for the plays.

Part of make test-etcd, as root: three machines, as site.yml makes them with no variable set. test_killed.py runs the
same playbooks on an etcd without users.
"""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from daytwo.etcd import ask_anonymously, assert_whole, keep_figures, under_load
from support import etcd_permissions
from support.cluster_access import Files, log_in, try_to_ask
from support.lab import Lab, unchanged, words
from support.restored import HOSTS, restore
from support.shared import shared
from support.wait import wait


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with restore(folder) as made:
        made.etcdctl("put /marker there")
        yield made


@pytest.mark.parametrize("part", ["machine", "engine", "api"])
def test_each_part_of_a_machine_writes_its_own_keys_only(lab: Lab, part: str) -> None:
    """In transactions within transactions, too, which this version judges."""
    own, other = (lab.machine_id(host) for host in (HOSTS[2], HOSTS[1]))
    credentials = lab.on(HOSTS[2], "cat /etc/fleet/etcd-credentials").split()
    name, _, password = dict(line.split("=", 1) for line in credentials)[part].partition(":")
    files = Files(*(Path(path) for path in lab.files()))
    token = log_in(lab.addresses[2], 2379, files, name, password)

    def as_user(path: str, body: object) -> tuple[int, str]:
        return try_to_ask(lab.addresses[2], 2379, path, files, body, token)

    assert etcd_permissions.differences(as_user, part, own, other, nested=True) == []
    assert etcd_permissions.reads_of_all(as_user) == etcd_permissions.DENIED


def test_every_play_of_a_day_works(lab: Lab) -> None:
    lab.play("status.yml")
    lab.play("drain.yml", drain_hosts=HOSTS[2])
    lab.play("undrain.yml", drain_hosts=HOSTS[2])
    # no machine asks for one, which the play finds out in etcd, too
    assert unchanged(lab.play("reboot.yml"))
    assert_whole(lab)


def test_users_come_and_go_without_a_restart_of_a_unit(lab: Lab) -> None:
    """A cluster that has none gets them, one that is to have none loses them, and neither needs any care."""
    text = "[Service]\\nExecStart=/bin/sleep infinity\\n"
    lab.on(HOSTS[0], f"printf '{text}' > /root/stays.service; fleetctl start /root/stays.service")
    show = "systemctl show --property InvocationID stays.service etcd.service"
    before = {host: lab.on(host, show) for host in HOSTS}
    assert not unchanged(lab.play("site.yml", fleet_etcd_auth=False))
    assert ask_anonymously(lab).strip() == "there"
    assert unchanged(lab.play("site.yml", fleet_etcd_auth=False))
    lab.on(HOSTS[0], "! test -e /etc/fleet/etcd-credentials")
    assert not unchanged(lab.play("site.yml"))
    assert_whole(lab)
    assert {host: lab.on(host, show) for host in HOSTS} == before


def test_what_was_changed_by_hand_is_mended(lab: Lab) -> None:
    (machine,) = [line for line in lab.etcdctl("user list").split() if line.endswith(lab.machine_id(HOSTS[1]))]
    lab.etcdctl(f"user delete {machine}")
    lab.etcdctl("role grant-permission fleet-api readwrite --prefix /other")
    said = lab.play("site.yml", more=("--diff",))
    assert machine in lab.etcdctl("user list").split()
    assert "/other" not in lab.etcdctl("role get fleet-api")
    for path in lab.folder.glob("pki/etcd-users/*"):
        assert path.read_text().strip() not in said, path.name
    assert_whole(lab)


def test_who_does_not_know_the_password_is_told_so(lab: Lab) -> None:
    said = words(lab.play("site.yml", fails=True, fleet_etcd_auth_directory=f"{lab.folder}/elsewhere"))
    assert "The controller does not have the secrets that this cluster uses" in said
    assert "elsewhere/root" in said
    assert not (lab.folder / "elsewhere").exists()
    assert_whole(lab)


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


def test_a_member_that_lost_its_disk_is_replaced_under_load(lab: Lab) -> None:
    lab.on(HOSTS[1], "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member")
    assert 'etcd_replace_host is "": give' in words(lab.play("etcd_replace.yml", fails=True)).replace("\\", "")
    lab.play("etcd_replace.yml", more=["--check"], etcd_replace_host=HOSTS[1])
    with under_load(lab, "replace"):
        lab.play("etcd_replace.yml", etcd_replace_host=HOSTS[1])
    assert "is a healthy member" in words(lab.play("etcd_replace.yml", fails=True, etcd_replace_host=HOSTS[1]))
    assert_whole(lab)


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


def test_a_cluster_is_restored(lab: Lab) -> None:
    copies = lab.folder / "copies"
    copies.mkdir()
    lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(copies))
    (snapshot,) = copies.glob("*.snapshot")
    assert snapshot.stat().st_mode & 0o777 == 0o600
    lab.etcdctl("put /marker later")
    chosen = {"etcd_restore_snapshot": str(snapshot)}
    assert "etcd_restore_snapshot is not set" in words(lab.play("etcd_restore.yml", fails=True))
    assert "set etcd_confirm to flotilla" in words(lab.play("etcd_restore.yml", fails=True, **chosen))
    assert "is intact" in words(lab.play("etcd_restore.yml", more=["--check"], etcd_confirm="flotilla", **chosen))
    assert lab.etcdctl("get --print-value-only /marker").strip() == "later"
    assert ".new" not in lab.on(HOSTS[0], "ls -A /var/lib/etcd")
    said = lab.play("etcd_restore.yml", etcd_confirm="flotilla", fleet_accept_registry=False, **chosen)
    assert "run fleetd --accept-registry" in said
    wait("the refusal", 30, lambda: "this machine to" in lab.fleetctl("list-machines 2>&1", check=False))
    begun = time.monotonic()
    lab.play("etcd_restore.yml", etcd_confirm="flotilla", **chosen)
    keep_figures("restore", {"seconds": round(time.monotonic() - begun, 1)})
    assert_whole(lab)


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
    assert_whole(lab)


def test_three_to_one_to_three_members(lab: Lab) -> None:
    one = lab.of_members(HOSTS[0])
    said = words(lab.play("etcd_scale.yml", fails=True, inventory=one))
    assert f"{HOSTS[1]} is a member and not in the group etcd" in said
    lab.play("etcd_scale.yml", inventory=one, etcd_scale_remove=HOSTS[1:])
    assert lab.etcdctl("member list").count("started") == 1
    assert "issuer" not in lab.on(HOSTS[1], "ls /etc/flotilla/pki /etc/systemd/system")
    lab.play("etcd_scale.yml")
    assert unchanged(lab.play("etcd_scale.yml"))
    assert_whole(lab)
