# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Playbooks of day two whose controller is killed, most at random tasks: run again, each finishes what it began.

Part of make test-etcd, as root: three hosts with etcd alone. TEST_SEED and DAYTWO_KILLS (kills of each playbook)
give other moments, or more.
"""

import os
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from daytwo.etcd import ETCD_ONLY
from support.lab import Lab, unchanged, words
from support.seed import SEED
from support.shared import shared

HOSTS = ["dx-01", "dx-02", "dx-03"]
KILLS = int(os.environ.get("DAYTWO_KILLS", "2"))
WIPE = "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member"


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "etcdkill", "dx-", packages="installed") as made:
        made.play(ETCD_ONLY)
        made.etcdctl("put /marker there")
        yield made


def again_and_again(lab: Lab, name: str, prepare: Callable[[], Any], **variables: Any) -> None:
    """Kill a playbook at random tasks, finish it with another run, and see that nothing is left to do."""
    chance = random.Random(SEED)
    prepare()
    tasks = lab.play(name, **variables).count("\nTASK [")
    for at in sorted(chance.sample(range(3, tasks), KILLS)):
        print(f"{name} killed at task {at} of {tasks}, seed {SEED}")
        prepare()
        lab.killed(at, name, **variables)
        lab.play(name, **variables)
        whole(lab)


def whole(lab: Lab) -> None:
    """All are members, nothing is lost, and nothing is left to do."""
    assert lab.etcdctl("member list").count("started") == len(HOSTS)
    assert lab.etcdctl("get --print-value-only /marker").strip() == "there"
    assert unchanged(lab.play(ETCD_ONLY))


def test_new_certificates(lab: Lab) -> None:
    again_and_again(lab, "rotate_certs.yml", lambda: None, rotate_certs_authorities=True)
    assert sorted(path.name for path in (lab.folder / "pki").glob("*-ca*")) == [
        f"etcd-{who}-ca.{suffix}" for who in ("client", "peer") for suffix in ("crt", "key")
    ]


def test_a_member_that_is_replaced(lab: Lab) -> None:
    again_and_again(lab, "etcd_replace.yml", lambda: lab.on(HOSTS[1], WIPE), etcd_replace_host=HOSTS[1])


def test_members_that_come(lab: Lab) -> None:
    one = lab.of_members(HOSTS[0])
    again_and_again(
        lab, "etcd_scale.yml", lambda: lab.play("etcd_scale.yml", inventory=one, etcd_scale_remove=HOSTS[1:])
    )


def test_data_that_are_half_restored(lab: Lab) -> None:
    """No host has data of a member then, and the ordinary play must not take that for a new cluster."""
    lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(lab.folder))
    (snapshot,) = lab.folder.glob("*.snapshot")
    restore = {"etcd_restore_snapshot": str(snapshot), "etcd_confirm": "flotilla"}
    lab.killed("restore | Move the restored data into place", "etcd_restore.yml", **restore)
    said = words(lab.play(ETCD_ONLY, fails=True))
    assert f"etcd_restore.yml was killed while it changed the data of etcd on {', '.join(HOSTS)}" in said
    lab.play("etcd_restore.yml", **restore)
    whole(lab)


def test_a_survivor_that_is_half_recovered(lab: Lab) -> None:
    recover = {"etcd_recover_survivor": HOSTS[0], "etcd_confirm": "flotilla"}
    for host in HOSTS[1:]:
        lab.on(host, WIPE)
    # its data are all that there are; then it leads, and one of the others has been added
    for task in ("recover | Start the survivor as a cluster of one", "join | Start the learner"):
        lab.killed(task, "etcd_recover.yml", **recover)
        said = words(lab.play(ETCD_ONLY, fails=True))
        assert f"etcd_recover.yml -e etcd_recover_survivor={HOSTS[0]} was killed while it changed the data" in said
    lab.play("etcd_recover.yml", **recover)
    whole(lab)


@pytest.mark.destructive
def test_hosts_that_are_half_reset(lab: Lab) -> None:
    lab.killed("Remove services and their files", "reset.yml", reset_confirm="flotilla")
    lab.play("reset.yml", reset_confirm="flotilla")
    for host in HOSTS:
        assert (
            lab.on(host, "ls -d /var/lib/etcd /etc/flotilla /etc/systemd/system/etcd.service 2>/dev/null || true") == ""
        )
    lab.play(ETCD_ONLY)
    assert lab.etcdctl("member list").count("started") == len(HOSTS)
    assert lab.etcdctl("get /marker") == ""
