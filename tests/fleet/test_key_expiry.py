# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What people are told before an access key expires."""

import time

import pytest
from access_keys import Keys
from shop import Shop

from flotilla.fleetd.access.expiry import FirstUses, KeyUses, find_notices
from flotilla.messages.access import AccessList, Key

DAY = 86400


@pytest.mark.parametrize(
    ("first_use", "today", "said"),
    [(0, 68, ""), (0, 70, "expires on 1970-04-01"), (0, 91, "has expired"), (None, 89, ""), (80, 89, "")],
)
def test_a_key_that_was_in_use_before_its_last_three_weeks_is_a_notice_in_them(first_use, today, said):
    access = AccessList((Key("ci", "view", ("*",), 90 * DAY, "digest"),))
    uses = FirstUses({} if first_use is None else {"digest": first_use * DAY})
    assert [said in notice.text for notice in find_notices(access, uses, today * DAY)] == ([True] if said else [])


def test_commands_warn_once_and_the_notice_lasts_until_the_key_is_removed(shop: Shop, keys: Keys, monkeypatch):
    def list_notices():
        return [notice.key for notice in shop.cluster.run(uses.list_notices())]

    uses = KeyUses(shop.cluster.api.etcd, shop.cluster.api.keys)
    key, other = keys.add("ci", "view"), keys.add("other", "view", more=("--for=52w",))
    keys.add("unused", "view")
    for used in (key, other):
        with keys.using(used):
            assert "expires" not in shop.ok("ls")
    assert list_notices() == []

    read_clock = time.time
    monkeypatch.setattr(time, "time", lambda: read_clock() + 70 * DAY)
    with keys.using(key):
        assert shop.ok("ls").count("warning: the access key ci expires on ") == 1
    assert list_notices() == ["access ci"]
    shop.ok("access", "rm", "ci")
    assert list_notices() == []
