# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A playbook that names a second restores it once, also when no log reaches it any more."""

import pytest
from ansible_collections.flotilla.cluster.plugins.action.restore import _is_as_of
from ansible_collections.flotilla.cluster.src.flotilla.messages.protection import LOG, RestorePlan
from ansible_collections.flotilla.cluster.src.flotilla.messages.volumes import StandbyStatus, Volume, VolumeStatus


@pytest.mark.parametrize("plan", [RestorePlan(LOG, time=60), RestorePlan("backup", time=1, until=60)])
def test_data_are_as_of_a_second_if_all_that_are_meant_have_got_it(plan):
    data = VolumeStatus(Volume("shop_data", "a", restored=plan.title), standby=StandbyStatus())
    more, folder = VolumeStatus(Volume("shop_more", "a"), standby=StandbyStatus()), VolumeStatus(Volume("/srv", "b"))
    assert [_is_as_of(second, [data, folder], "shop", []) for second in (60, 61)] == [True, False]
    named = [_is_as_of(60, [data, more], "shop", names) for names in (["data"], [], ["data", "more"], ["other"])]
    assert named == [True, False, False, False]
