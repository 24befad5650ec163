# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plays on a cluster that works, whose units notice nothing: F27, F31."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from daytwo.lab import Lab as Plays
from daytwo.lab import unchanged
from faults import oracle
from faults.lab import CLUSTER, PREFIX, Lab, inventory, names, witness
from faults.oracle import Wanted, require
from faults.test_etcd import Writer


@pytest.fixture
def plays(tmp_path: Path) -> Plays:
    made = Plays(tmp_path, CLUSTER, "f-")
    made.inventory = inventory()
    return made


class Running:
    """Units that run since before a play, and writes of the API all the while."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.units = {name: witness("OnPartition=stop\n" if "stop" in name else "") for name in names(6)}
        self.units |= {name: witness("OnPartition=stop\n") for name in names(3, "t-stop-")}
        lab.submit(self.units)
        lab.until_active(self.units)
        self.before = lab.invocations()
        self.writer = Writer(lab, 2)

    def check(self) -> None:
        lab = self.lab
        lab.whole()
        wanted = {name: Wanted("launched") for name in self.units}
        wanted |= {call.unit: Wanted("inactive") for call in self.writer.calls}
        good = sum(200 <= call.status < 300 for call in self.writer.calls)
        outage = self.writer.longest_outage()
        lab.note(f"{good} of {len(self.writer.calls)} writes acknowledged, none for at most {outage:.2f} s")
        require(
            oracle.check_same(self.before, lab.invocations()),
            oracle.check_lives(lab.runs(), dict.fromkeys(self.units, 1)),
            oracle.check_acknowledged(self.writer.calls, lab.history(), PREFIX),
            lab.check_converged(wanted, 60),
            lab.check_history(),
        )


def test_f27_a_member_without_its_data_is_replaced(lab: Lab, plays: Plays) -> None:
    running = Running(lab)
    victim = lab.others(lab.etcd_leader())[0]
    with running.writer:
        victim.run("systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member")
        lab.note(f"{victim} has lost the data of etcd")
        plays.play("etcd_replace.yml", etcd_replace_host=victim.name)
    running.check()


def _etcd_down(lab: Lab) -> list[tuple[int, int]]:
    """From when to when each member was down last, in order."""
    show = "for moment in Exit Enter; do systemctl show -P Active${moment}TimestampMonotonic etcd; done"
    return sorted((int(one), int(other)) for one, other in lab.each(lambda host: host.run(show).split()).values())


def test_f31_two_plays_at_once_restart_one_member_at_a_time(lab: Lab, plays: Plays) -> None:
    running, before = Running(lab), _etcd_down(lab)
    with running.writer, ThreadPoolExecutor() as pool:
        list(pool.map(lambda _number: plays.play("site.yml", etcd_auto_compaction_retention="2h"), range(2)))
    moments = [moment for span in _etcd_down(lab) for moment in span]
    assert min(moments) > max(end for _begin, end in before), "a member was not restarted"
    assert moments == sorted(moments), "two members were down at one time"
    assert unchanged(plays.play("site.yml", etcd_auto_compaction_retention="2h"))
    running.check()


def test_f31_a_play_changes_no_member_while_another_is_off(lab: Lab, plays: Plays) -> None:
    show = "systemctl show -P InvocationID etcd; systemctl cat etcd"
    others = lab.others(lab[2])
    before = lab.each(lambda host: host.run(show), others)
    lab.kill(lab[2])
    assert lab[2].name in plays.play("site.yml", fails=True, etcd_auto_compaction_retention="3h")
    assert lab.each(lambda host: host.run(show), others) == before
