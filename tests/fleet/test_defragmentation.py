# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which member of etcd is defragmented when. tests/integration has the same on real members."""

import pytest

from flotilla.etcd import Status
from flotilla.fleetd.maintenance.defragmentation import Step, choose_step

SMALL, HOLLOW, FULL = (100, 5), (2000, 5), (2000, 1990)


@pytest.mark.parametrize(
    ("members", "is_alarmed", "step", "target"),
    [
        ([SMALL, SMALL, SMALL], False, Step.REST, 0),
        ([(1000, 600), (1000, 600), (1000, 600)], False, Step.REST, 0),
        ([HOLLOW, SMALL, HOLLOW], False, Step.DEFRAGMENT, 2),
        ([FULL, (1700, 1400), FULL], True, Step.DEFRAGMENT, 1),
        # one that has yet to count what a compaction has freed
        ([SMALL, SMALL, FULL], True, Step.DEFRAGMENT, 2),
        # the leader renews all leases, so it is never stopped while another can lead
        ([HOLLOW, SMALL, SMALL], True, Step.HAND_ON, 1),
        ([HOLLOW], True, Step.DEFRAGMENT, 0),
        ([(2000, 100)], True, Step.REST, 0),
        ([(1700, 1690), (1700, 1690), (1880, 1690)], True, Step.REST, 0),
        ([SMALL, SMALL, SMALL], True, Step.DISARM, 0),
    ],
)
def test_the_next_step(members, is_alarmed, step, target):
    leader, *followers = statuses = [
        Status("3.6.18", size << 20, in_use << 20, 2048 << 20, number) for number, (size, in_use) in enumerate(members)
    ]
    assert choose_step(leader, followers, is_alarmed) == (step, statuses[target])


def test_nothing_is_done_without_a_known_quota():
    member = Status("3.4.23", 2**31, 1, 0)
    assert choose_step(member, [member, member], True)[0] is Step.REST
