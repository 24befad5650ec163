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


def test_users_come_and_go_without_a_restart_of_a_unit(lab: Lab) -> None:
    """A cluster that has none gets them, one that is to have none loses them, and neither needs any care."""
    text = "[Service]\\nExecStart=/bin/sleep infinity\\n"
    lab.on(HOSTS[0], f"printf '{text}' > /root/stays.service; fleetctl start /root/stays.service")
    show = "systemctl show --property InvocationID stays.service etcd.service"
    before = {host: lab.on(host, show) for host in HOSTS}
    assert not unchanged(lab.play("site.yml", fleet_etcd_auth=False))
    assert ask_anonymously(lab).strip() == "there"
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


def test_the_check_tells_what_runs_out_and_who_is_down(lab: Lab) -> None:
    # No limit makes a new certificate a finding. A member reads this one only when it starts.
    authority = "/etc/flotilla/pki/etcd-peer-ca.crt"
    lab.on(HOSTS[1], f"mv {authority} /root/away")
    lab.on(HOSTS[2], "systemctl stop etcd")
    said = words(lab.play("etcd_check.yml", fails=True, etcd_check_disk=0.0001))
    lab.on(HOSTS[1], f"mv /root/away {authority}")
    lab.on(HOSTS[2], "systemctl start etcd")
    assert f"{HOSTS[1]}: the certificate {authority} cannot be read" in said
    assert f"{HOSTS[2]} does not answer" in said
    for host in HOSTS[:2]:
        assert f"{host}: the disk of /var/lib/etcd is " in said
    assert_whole(lab)


@pytest.mark.core
def test_a_member_that_lost_its_disk_is_replaced_under_load(lab: Lab) -> None:
    lab.on(HOSTS[1], "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member")
    lab.play("etcd_replace.yml", more=["--check"], etcd_replace_host=HOSTS[1])
    with under_load(lab, "replace"):
        lab.play("etcd_replace.yml", etcd_replace_host=HOSTS[1])
    assert_whole(lab)


def test_the_snapshot_that_is_kept_restores_a_cluster(lab: Lab) -> None:
    copies = lab.folder / "copies"
    copies.mkdir()
    for name in ("another-1", "flotilla-1"):
        (copies / f"{name}.snapshot").touch()
    backup: dict[str, Any] = {"etcd_backup_fetch_to": str(copies), "etcd_backup_keep": 1}
    lab.play("etcd_backup.yml", more=["--check"], etcd_backup_fetch_keep=1, **backup)
    lab.play("etcd_backup.yml", etcd_backup_fetch_keep=0, **backup)
    assert len(list(copies.glob("[!.]*"))) == 3
    lab.play("etcd_backup.yml", etcd_backup_fetch_keep=1, **backup)
    (newest,) = lab.on(HOSTS[0], "ls --ignore=daily /var/backups/flotilla/etcd").split()
    assert sorted(path.name for path in copies.glob("[!.]*")) == ["another-1.snapshot", newest]
    assert (copies / newest).stat().st_mode & 0o777 == 0o600

    lab.etcdctl("put /marker later")
    chosen = {"etcd_restore_snapshot": str(copies / newest), "etcd_confirm": "flotilla"}
    assert "is intact" in words(lab.play("etcd_restore.yml", more=["--check"], **chosen))
    assert lab.etcdctl("get --print-value-only /marker").strip() == "later"
    assert ".new" not in lab.on(HOSTS[0], "ls -A /var/lib/etcd")
    begun = time.monotonic()
    said = lab.play("etcd_restore.yml", fleet_accept_registry=False, **chosen)
    keep_figures("restore", {"seconds": round(time.monotonic() - begun, 1)})
    assert "run fleetd --accept-registry" in said
    wait("the refusal", 30, lambda: "this machine to" in lab.fleetctl("list-machines 2>&1", check=False))
    lab.on_all("fleetd --accept-registry")
    wait("the registry", 60, lambda: lab.fleetctl("list-machines"))
    assert_whole(lab)


def test_one_survivor_is_made_a_cluster_again(lab: Lab) -> None:
    for host in HOSTS[1:]:
        lab.on(host, "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member*")
    lab.play("etcd_recover.yml", etcd_recover_survivor=HOSTS[0], etcd_confirm="flotilla")
    assert_whole(lab)
    assert unchanged(lab.play("site.yml"))
