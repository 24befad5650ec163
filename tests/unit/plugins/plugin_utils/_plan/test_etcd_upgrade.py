# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How members of etcd go to another version."""

from __future__ import annotations

import pytest
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import etcd, etcd_upgrade
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host


def planned(present, target, flushes=True):
    """What becomes of members that run these versions."""
    running = [
        {"name": f"m{number}", "id": str(number), "version": version, "joined": True}
        for number, version in enumerate(present, 1)
    ]
    waiting = {"name": "", "id": "9", "version": "", "joined": False}
    one = host()
    return etcd_upgrade.plan_etcd_upgrade(one, cluster(one), Memory(), [*running, waiting], target, flushes)


@pytest.mark.parametrize(
    ("present", "target", "flush"),
    [
        (("3.4.23",) * 3, "3.5.33", False),
        (("3.5.32", "3.5.33", "3.5.33"), "3.6.14", True),
        (("3.6.14",) * 3, "3.7.1", True),
        # one member of three is done; the play was killed
        (("3.6.14", "3.5.33", "3.5.33"), "3.6.14", True),
        # and back, as long as not all are done
        (("3.6.14", "3.5.33", "3.5.33"), "3.5.33", False),
        (("3.6.14",) * 3, "3.6.16", False),
        (("3.6.16",) * 3, "3.6.14", False),
        (("3.4.23",), "3.4.23", False),
    ],
)
def test_steps_that_etcd_takes(present, target, flush):
    plan = planned(present, target)
    assert (plan.problems, plan.flush) == ([], flush)
    assert len(plan.due) == sum(version != target for version in present)


@pytest.mark.parametrize(
    ("present", "target", "words"),
    [
        (("3.4.23",) * 3, "3.6.14", "run etcd 3.4, and etcd goes up one minor version at a time: go to 3.5.37 first"),
        (("3.5.33", "3.4.23"), "3.6.14", "m2 run etcd 3.4, and etcd goes up one minor version at a time"),
        (("3.5.33",) * 3, "3.7.1", "go to 3.6.18 first"),
        (("3.5.16", "3.5.33", "3.5.33"), "3.6.14", "m1 run etcd 3.5.16: before 3.6 all members need 3.5.32 at least"),
        (("3.6.10",) * 3, "3.7.1", "need 3.6.11 at least"),
        (
            ("3.6.14",) * 3,
            "3.5.33",
            "its data cannot be read by 3.5.33: stay on 3.6 or later, or restore a snapshot",
        ),
        (("3.6.14",) * 3, "2.3.8", "cannot be read"),
        (("3.6.14",) * 3, "4.0.0", "cannot be read"),
        (("3.6.14", ""), "3.6.16", "the version of m2 is not known: bring all members up first"),
        (("3.6.14",), "newest", "the target version is 'newest'"),
    ],
)
def test_steps_that_it_does_not_take(present, target, words):
    plan = planned(present, target)
    assert words in plan.problems[0]
    assert plan.flush is False


def test_a_play_without_raft_snapshots_does_not_take_a_step_that_needs_them():
    (problem,) = planned(("3.5.33", "3.5.32"), "3.6.14", flushes=False).problems
    assert problem.startswith("members of etcd 3.5.32, 3.5.33 may hold log entries that 3.6.14 cannot read")
    assert planned(("3.6.14",), "3.6.16", flushes=False).problems == []


def test_what_is_no_upgrade_is_refused_in_one_message():
    def problems(upgrade, **variables):
        one = host(**variables)
        hosts = cluster(one)
        return etcd.plan_etcd(one, hosts, Memory(), etcd.access(one, hosts, ""), etcd.Options(upgrade=upgrade)).problems

    given = {"etcd_source": "distribution", "etcd_extra_flags": {"snapshot-count": 10}}
    source, flag = problems(True, **given)
    assert "set etcd_source to release" in source
    assert "etcd_extra_flags sets snapshot-count" in flag
    assert problems(False, **given) == problems(True, etcd_source="release") == []
