# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A release records the time zone of each schedule."""

import re
from unittest import mock

import pytest
from release_cluster import SECONDS
from support.wait import wait
from test_job_runs import TIMER, Job
from test_stale_states import JOB, deploy_job

from flotilla.fleetd.agent.job_runs import RefusedError
from flotilla.fleetd.host import calendar

BERLIN, TOKYO = "Europe/Berlin", "Asia/Tokyo"


def set_zones(shop, *zones):
    for machine, zone in zip(shop.cluster.machines, zones, strict=True):
        shop.cluster.call(lambda machine=machine, zone=zone: machine.presence.tell_time_zone(zone))

    def read():
        presence = shop.cluster.run(shop.cluster.store.read_records()).presence
        return tuple(presence[machine].time_zone for machine in sorted(presence))

    wait("the zones", SECONDS, lambda: read() == zones, pause=0.05)


def write(shop, schedule, version=1):
    text = f"name: shop\nservices: {{job: {{image: 'job:{version}'}}}}\nx-flotilla: {{job: {{schedule: '{schedule}'}}}}"
    (shop.folder / "compose.yaml").write_text(text)


def read_event(shop):
    return re.search("OnCalendar=(.*)", shop.content(TIMER))[1]


def test_the_zone_of_all_machines_is_recorded_and_stays(shop):
    set_zones(shop, TOKYO, TOKYO, TOKYO)
    write(shop, "daily")
    assert re.search(rf"create +job +next run \S+ 15:00:00 UTC, by the clock of {TOKYO}", shop.ok("up"))
    set_zones(shop, BERLIN, BERLIN, TOKYO)
    write(shop, "daily", version=2)
    shop.ok("up")
    assert read_event(shop) == f"daily {TOKYO}"


def test_with_several_zones_a_new_schedule_has_to_name_one(shop):
    set_zones(shop, BERLIN, BERLIN, TOKYO)
    write(shop, "03:30")
    assert f"the machines have {TOKYO} and {BERLIN}: write one, as in '03:30 {TOKYO}'" in shop.refused("up")
    write(shop, "03:30 CET")
    shop.ok("up")
    assert read_event(shop) == "03:30 Europe/Brussels"


def test_a_schedule_from_before_gets_the_zone_of_its_machine(shop):
    deploy_job(shop, 1)
    assert read_event(shop) == "daily"
    set_zones(shop, *(TOKYO if JOB in machine.agent.local else BERLIN for machine in shop.cluster.machines))
    deploy_job(shop, 1)
    assert (read_event(shop), shop.starts(JOB)) == (f"daily {TOKYO}", 0)


def test_a_run_does_not_begin_again_when_the_clock_repeats_its_time(shop, monkeypatch):
    deploy_job(shop, 1)
    job = Job(shop)
    job.begin("a1")
    job.end("a1", "success 0")
    monkeypatch.setattr(calendar, "is_repeat", mock.AsyncMock(return_value=True))
    with pytest.raises(RefusedError, match="clock was put back"):
        job.begin("a2")
