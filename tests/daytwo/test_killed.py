# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Playbooks of day two whose controller is killed half way: run again, each finishes what it began.

Part of make test-etcd, as root: three hosts with etcd alone, which has no users. DAYTWO_KILLS adds so many kills of
each playbook at random tasks, which TEST_SEED chooses.
"""

import os
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from daytwo.etcd import ETCD_ONLY
from support.lab import Lab, unchanged, words
from support.seed import SEED
from support.shared import shared

HOSTS = ["dx-01", "dx-02", "dx-03"]
KILLS = int(os.environ.get("DAYTWO_KILLS", "0"))
WIPE = "systemctl kill --signal KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member"


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "etcdkill", "dx-", packages="installed") as made:
        made.play(ETCD_ONLY)
        made.etcdctl("put /marker there")
        yield made


def kill_and_finish(lab: Lab, name: str, task: str, prepare: Callable[[], Any], **variables: Any) -> None:
    """Kill a playbook at a task, finish it with another run, and see that nothing is left to do."""
    moments: list[int | str] = [task]
    if KILLS:
        prepare()
        tasks = lab.play(name, **variables).count("\nTASK [")
        moments += sorted(random.Random(SEED).sample(range(3, tasks), KILLS))
    for at in moments:
        print(f"{name} killed at task {at}, seed {SEED}")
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
    """One member has restarted with both authorities, and the others know only the old one."""
    task = "roll_member | Wait for the whole cluster"
    kill_and_finish(lab, "rotate_certs.yml", task, lambda: None, rotate_certs_authorities=True)
    assert sorted(path.name for path in (lab.folder / "pki").glob("*-ca*")) == [
        f"etcd-{who}-ca.{suffix}" for who in ("client", "peer") for suffix in ("crt", "key")
    ]


def test_a_member_that_is_replaced(lab: Lab) -> None:
    """The old member is removed, and the new one is in the list but does not run."""
    task = "join | Start the learner"
    kill_and_finish(lab, "etcd_replace.yml", task, lambda: lab.on(HOSTS[1], WIPE), etcd_replace_host=HOSTS[1])


def test_three_to_one_to_three_members(lab: Lab) -> None:
    """The second member has its vote, and the third is still to come."""

    def shrink() -> None:
        lab.play("etcd_scale.yml", inventory=lab.of_members(HOSTS[0]), etcd_scale_remove=HOSTS[1:])
        assert lab.etcdctl("member list").count("started") == 1
        assert "issuer" not in lab.on(HOSTS[1], "ls /etc/flotilla/pki /etc/systemd/system")

    kill_and_finish(lab, "etcd_scale.yml", "join | Record the promotion", shrink)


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
