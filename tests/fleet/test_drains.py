# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a drain waits for beside its units: a backup that has begun, and the addresses of applications."""

import json

import pytest
from release_cluster import SECONDS
from shop import Shop
from support.wait import wait
from test_backups import SAVE
from test_data_modules import once, play
from test_flotilla import play_states
from test_operations import await_first_backup, holding
from test_release_verdicts import later
from test_started_again import deploy

from flotilla.client.relocation import Relocation
from flotilla.messages.connections import TIMED_OUT

WAIT = Relocation.wait


@pytest.fixture
def site(shop: Shop) -> Shop:
    assert deploy(shop)[0] == 0
    await_first_backup(shop)
    return shop


def test_a_drain_says_that_it_waits_for_a_backup_and_does_not_count_that_time(site: Shop, monkeypatch) -> None:
    monkeypatch.setattr(Relocation, "wait", lambda self, listen, _seconds, tell: WAIT(self, listen, 20, tell))
    with holding(site, "backup", SAVE):
        later(site, 60, site.cluster.held.clear)
        said = site.ok("drain", "core-a")
    assert "web-1 of shop\nThe drain waits for the end of the backup of shop\n" in said, said
    assert "are up: web-1 of shop\nThe drain waits" not in said


def test_a_drain_fails_if_an_address_no_longer_answers(site: Shop) -> None:
    site.cluster.outcomes[8080] = TIMED_OUT
    assert "shop-web does not answer at" in site.refused("drain", "core-a")
    result = play(site, once("fleet_machine", "drain", machine="core-a", drained=True, timeout=5))["drain"]
    assert (result["failed"], "shop-web does not answer at" in result["msg"]) == (True, True), result


def test_a_drain_does_not_miss_the_address_of_a_replica_that_is_down_elsewhere(site: Shop, monkeypatch) -> None:
    site.ok("scale", "worker=3")
    play_states(site, "shop-web@1.service", monkeypatch)("activating", "auto-restart")
    wait("the crash", SECONDS, lambda: len({row["state"] for row in json.loads(site.ok("ps", "--format=json"))}) > 1)
    site.cluster.outcomes[8080] = TIMED_OUT
    said = site.ok("drain", "core-b")
    assert ("worker" in said, "answer" in said) == (True, False), said
