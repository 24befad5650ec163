# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plays on a cluster that works, whose units notice nothing: F27, F31."""

from concurrent.futures import ThreadPoolExecutor

from faults import oracle
from faults.cluster import PREFIX, FaultCluster, names, witness
from faults.oracle import Wanted, require
from faults.test_etcd import Writer
from support.lab import unchanged


class Running:
    """Units that run since before a play, and writes of the API all the while."""

    def __init__(self, cluster: FaultCluster) -> None:
        self.cluster = cluster
        self.units = {name: witness("OnPartition=stop\n" if "stop" in name else "") for name in names(6)}
        self.units |= {name: witness("OnPartition=stop\n") for name in names(3, "t-stop-")}
        cluster.submit(self.units)
        cluster.until_active(self.units)
        self.before = cluster.invocations()
        self.writer = Writer(cluster, 2)

    def check(self) -> None:
        cluster = self.cluster
        cluster.whole()
        wanted = {name: Wanted("launched") for name in self.units}
        wanted |= {call.unit: Wanted("inactive") for call in self.writer.calls}
        good = sum(200 <= call.status < 300 for call in self.writer.calls)
        outage = self.writer.longest_outage()
        cluster.note(f"{good} of {len(self.writer.calls)} writes acknowledged, none for at most {outage:.2f} s")
        require(
            oracle.check_same(self.before, cluster.invocations()),
            oracle.check_lives(cluster.runs(), dict.fromkeys(self.units, 1)),
            oracle.check_acknowledged(self.writer.calls, cluster.history(), PREFIX),
            cluster.check_converged(wanted, 60),
            cluster.check_history(),
        )


def test_f27_a_member_without_its_data_is_replaced(cluster: FaultCluster) -> None:
    running = Running(cluster)
    victim = cluster.others(cluster.etcd_leader())[0]
    with running.writer:
        victim.run("systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member")
        cluster.note(f"{victim} has lost the data of etcd")
        cluster.lab.play("etcd_replace.yml", etcd_replace_host=victim.name)
    running.check()


def _etcd_down(cluster: FaultCluster) -> list[tuple[int, int]]:
    """From when to when each member was down last, in order."""
    show = "for moment in Exit Enter; do systemctl show -P Active${moment}TimestampMonotonic etcd; done"
    return sorted((int(one), int(other)) for one, other in cluster.each(lambda host: host.run(show).split()).values())


def test_f31_two_plays_at_once_restart_one_member_at_a_time(cluster: FaultCluster) -> None:
    running, before = Running(cluster), _etcd_down(cluster)
    with running.writer, ThreadPoolExecutor() as pool:
        list(pool.map(lambda _number: cluster.lab.play("site.yml", etcd_auto_compaction_retention="2h"), range(2)))
    moments = [moment for span in _etcd_down(cluster) for moment in span]
    assert min(moments) > max(end for _begin, end in before), "a member was not restarted"
    assert moments == sorted(moments), "two members were down at one time"
    assert unchanged(cluster.lab.play("site.yml", etcd_auto_compaction_retention="2h"))
    running.check()


def test_f31_a_play_changes_no_member_while_another_is_off(cluster: FaultCluster) -> None:
    show = "systemctl show -P InvocationID etcd; systemctl cat etcd"
    others = cluster.others(cluster[2])
    before = cluster.each(lambda host: host.run(show), others)
    cluster.kill(cluster[2])
    assert cluster[2].name in cluster.lab.play("site.yml", fails=True, etcd_auto_compaction_retention="3h")
    assert cluster.each(lambda host: host.run(show), others) == before
