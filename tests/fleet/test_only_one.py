# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is fenced, and that a service which nobody has changed does not run again to get its fence."""

import json
import time
from unittest import mock

import pytest
from release_cluster import SECONDS
from support.wait import wait
from test_schedules import set_zones

from flotilla.compose import container
from flotilla.fleetd.host.systemd import ActiveState
from flotilla.plan import runs

NFS = {"driver_opts": {"type": "nfs", "o": "addr=192.0.2.9", "device": ":/db"}}
ON_NFS = {"image": "db", "volumes": ["remote:/data"]}
DAILY = {"schedule": "daily"}


def write(shop, **services):
    ours = {name: service.get("ours", {}) for name, service in services.items()}
    plain = {name: {key: one for key, one in service.items() if key != "ours"} for name, service in services.items()}
    file = {"name": "shop", "services": plain, "volumes": {"remote": NFS, "local": {}}, "x-flotilla": ours}
    (shop.folder / "compose.yaml").write_text(json.dumps(file))


def list_fenced(shop):
    units = shop.cluster.run(shop.cluster.store.read_records()).units.values()
    return {unit.mark("Service").removeprefix("shop-") for unit in units if unit.needs.on_partition == "stop"}


def test_only_what_could_run_twice_and_must_not_is_fenced(shop):
    write(
        shop,
        db=ON_NFS,
        report={"image": "job", "ours": DAILY},
        migrate={"image": "job", "deploy": {"mode": "replicated-job"}},
        uploads={**ON_NFS, "ours": {"concurrent_volumes": ["remote"]}},
        pair={**ON_NFS, "deploy": {"replicas": 2}},
        reader={"image": "db", "volumes": ["remote:/data:ro"]},
        worker={"image": "worker"},
        dump={"image": "job", "volumes": ["local:/data"], "ours": DAILY},
        sweep={"image": "job", "deploy": {"mode": "global"}, "ours": DAILY},
    )
    shop.ok("up")
    assert list_fenced(shop) == {"db", "report", "migrate"}
    assert "OnPartition=stop" in shop.content("shop-report.timer")


@pytest.fixture
def services(shop):
    """Those of an application that was deployed as 5.0.0 did it, without these fences and limits."""
    found = {
        "db": ON_NFS,
        "mail": {"image": "mail", "restart": "on-failure:3"},
        "migrate": {"image": "job", "deploy": {"mode": "replicated-job"}},
        "idle": {"image": "job", "ours": DAILY},
        "busy": {"image": "job", "ours": DAILY},
    }
    write(shop, **found)
    with (
        mock.patch.object(runs, "_needs_fence", return_value=False),
        mock.patch.object(container, "read_retries", return_value=None),
    ):
        shop.ok("up")
    for machine in shop.cluster.machines:
        systemd = machine.systemd
        if "shop-mail@1.service" in systemd.active:
            shop.cluster.call(lambda systemd=systemd: systemd.end("shop-mail@1.service"))
        if "shop-busy.service" in machine.agent.local:
            systemd.starting.add("shop-busy.service")
            running = ActiveState("", "activating", "start")
            shop.cluster.call(lambda systemd=systemd, state=running: systemd.on_state("shop-busy.service", state))

    def list_subs():
        return {one.sub for one in shop.cluster.run(shop.cluster.store.read_records()).states.values()}

    wait("their states", SECONDS, lambda: {"exited", "start"} <= list_subs(), pause=0.05)
    return found


def count_runs(shop):
    names = ("db@1", "mail@1", "migrate", "idle", "busy")
    reloads = sum(machine.systemd.calls["reload_unit"] for machine in shop.cluster.machines)
    return [shop.starts(f"shop-{name}.service") for name in names], reloads


def test_unchanged_it_gets_the_fences_that_run_nothing_again(shop, services):
    before, begun = count_runs(shop), time.monotonic()
    assert "update  db    fence" in shop.ok("up")
    assert time.monotonic() < begun + 60  # it has not waited for the run
    assert (list_fenced(shop), count_runs(shop)) == ({"db", "idle"}, before)
    assert any(
        one.agent.local["shop-db@1.service"].fenced
        for one in shop.cluster.machines
        if "shop-db@1.service" in one.agent.local
    )
    assert "update" not in shop.ok("up")

    write(shop, **{**services, **{name: {**services[name], "image": "other"} for name in ("migrate", "mail")}})
    shop.ok("up")
    assert (list_fenced(shop), "Retries=3" in shop.content("shop-mail@1.service")) == ({"db", "idle", "migrate"}, True)


def test_a_rollback_to_a_release_without_limits_runs_nothing_again_and_cuts_no_run(shop, services):
    set_zones(shop, "UTC", "UTC", "UTC")
    shop.ok("up")
    (systemd,) = (one.systemd for one in shop.cluster.machines if "shop-idle.service" in one.agent.local)
    systemd.starting.add("shop-idle.service")
    shop.cluster.call(lambda: systemd.on_state("shop-idle.service", ActiveState("", "activating", "start")))
    time.sleep(2)
    before, content = count_runs(shop), shop.content("shop-idle.service")
    for words in (("rollback", "--yes"), ("up",), ("scale", "db=1"), ("up", "db"), ("up",)):
        shop.ok(*words)
        assert (count_runs(shop), shop.content("shop-idle.service")) == (before, content), words
