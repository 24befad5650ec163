# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Standby copies on three hosts, of which the third has podman: failovers, partitions, drains and wiped volumes."""

import json
import time
from collections.abc import Iterator
from typing import Any

import pytest
from support.lab import Lab
from support.shop_with_data import DESCRIBED, IDLE, LEDGER, ODD_FILES, Shop, gap, say, writing
from support.wait import wait

pytestmark = pytest.mark.usefixtures("no_snapshot_is_left")
FILES = {**IDLE, "volumes": ["more:/more", "./site:/site", "./site/a:/a"]}


@pytest.fixture
def no_snapshot_is_left(lab: Lab) -> Iterator[None]:
    yield
    listing = "find /var/lib/flotilla/pool -mindepth 2 -maxdepth 2 -type d 2>/dev/null || :"

    def are_empty() -> bool:
        assert lab.on_all(listing) == dict.fromkeys(lab.hosts, "")
        return True

    wait("empty pools", 90, are_empty)


def deploy(shop: Shop, interval: str, hosts: list[str], **more: Any) -> str:
    """Deploy the ledger and more services on these hosts, with a standby; return the output."""
    services = {name: {**one, **shop.keep_to(*hosts)} for name, one in {"db": LEDGER, **more}.items()}
    hooks = {name: {"before_move": 'echo "100% $$HOME" >>/site/moves'} for name in more}
    shop.describe(services, db={"standby": interval}, **hooks)
    return shop.up()


def await_copy(shop: Shop) -> str:
    """Return the standby's host once it has all that was written until now."""
    now = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() + 1))
    wait("a newer standby copy", 90, lambda: shop.records()["shop_data"]["last_standby_copy"] >= now, pause=0.5)
    return shop.await_standby()


def rows(lab: Lab) -> list[str]:
    try:
        return say(lab, "all").split()
    except OSError:
        return []


def foretell(shop: Shop, host: str) -> dict[str, str]:
    """Return what status says would become of each service if a host died now."""
    said = shop.flotilla("status", "--format=json", fails=None)
    status = json.JSONDecoder().raw_decode(said, said.index("{"))[0]
    (loss,) = (one for one in status["what_if"]["machines"] if one["machine"] == host)
    assert not loss["no_quorum"]
    return {cost["service"]: cost["effect"] for cost in loss["costs"] if cost["application"] == "shop"}


def await_as_foretold(lab: Lab, foretold: dict[str, str], standby: str) -> None:
    """Wait until just the services that were to fail over run on the standby. They are all that shop has."""
    assert foretold.keys() == {"db", "files"}
    assert {*foretold.values()} <= {"fails over", "loses data"}  # the second while a new copy is not yet checked
    wait("what was foretold", 60, lambda: all(lab.active(f"shop-{name}@1.service") == [standby] for name in foretold))


@pytest.mark.core
def test_an_application_survives_its_machine(shop: Shop, lab: Lab) -> None:
    deploy(shop, "10s", lab.hosts[:2], files=FILES)
    first = shop.host()
    shop.in_volume(first, ODD_FILES)
    before = shop.in_volume(first, DESCRIBED)
    shop.sh("files", "echo kept >/a/file")
    assert say(lab, "10") == "10"
    standby = await_copy(shop)
    foretold = foretell(shop, first)
    assert say(lab, "11") == "11"
    lab.kill(first)
    killed = time.monotonic()
    state, *kept = wait("the ledger on the standby", 120, lambda: rows(lab), pause=0.2)
    print(f"a failover to {standby}: no answer for {time.monotonic() - killed:.1f} s")
    assert (state, "10" in kept) == ("ok", True)
    assert shop.in_volume(standby, DESCRIBED) == before
    lab.revive()
    aside = shop.await_aside(3)
    await_as_foretold(lab, foretold, standby)
    assert "with its standby copy of" in shop.flotilla("volume", "ls")
    assert (lab.active("shop-db@1.service"), shop.sh("files", "cat /site/a/file")) == ([standby], "kept")
    assert shop.in_volume(first, DESCRIBED, aside[0]) == before
    shop.flotilla("volume", "rm", "--yes", *aside)


def test_data_enter_the_pool_move_by_snapshots_and_leave_a_standby_behind(shop: Shop, lab: Lab) -> None:
    _other, docker, podman = lab.hosts
    shop.deploy({"db": {**LEDGER, **shop.keep_to(docker)}})
    shop.in_volume(docker, ODD_FILES)
    before = shop.in_volume(docker, DESCRIBED)
    with writing(lab):
        assert "will restart once" in deploy(shop, "1h", [docker, podman], files=FILES)
    assert "up to date" in shop.up()
    assert {one["machine"] for one in shop.records().values()} == {docker}
    assert "(standby on " in shop.flotilla("volume", "ls")

    with writing(lab) as times:
        shop.flotilla("volume", "move", "data", podman)
    print(f"a move by snapshots: no answer for {gap(times):.1f} s")
    assert shop.in_volume(podman, DESCRIBED) == before

    assert say(lab, "7") == "7"
    shop.flotilla("volume", "move", "data", docker)
    foretold = foretell(shop, docker)
    lab.kill(docker)  # at once, so that the standby has only what the move has left there
    wait("the ledger on the standby", 120, lambda: "7" in rows(lab), pause=0.2)
    assert (shop.host(), shop.in_volume(podman, DESCRIBED)) == (podman, before)
    assert shop.in_volume(podman, "cat moves", "shop_site").count("100% /") == 2
    lab.revive()
    assert shop.in_volume(docker, DESCRIBED, shop.await_aside(3)[0]) == before
    await_as_foretold(lab, foretold, podman)


def test_data_come_back_from_before_a_migration_and_from_before_they_were_deleted(shop: Shop) -> None:
    def release(script: str, fails: bool = False) -> str:
        db = {**IDLE, "volumes": ["data:/data", "more:/more"]}
        web = {**IDLE, "depends_on": {"migrate": {"condition": "service_completed_successfully"}}}
        migrate = {**db, "command": ["sh", "-c", script]}
        shop.describe({"db": db, "migrate": migrate, "web": web}, db={"standby": "10s"})
        return shop.up(fails=fails)

    release("true")
    shop.sh("db", "echo old >/data/rows")
    shop.follow(release("echo migrated >/data/rows; exit 1", fails=True), "restore", "--yes")
    assert (shop.sh("db", "cat /data/rows"), bool(shop.records()["shop_data"]["standby"])) == ("old", True)

    shop.sh("db", "rm /data/rows; echo later >/more/rows")
    notice = wait("a notice", 60, lambda: "lost all" in (said := shop.flotilla("status", fails=None)) and said, pause=2)
    shop.follow(notice, "restore", "--yes")
    assert shop.sh("db", "cat /data/rows /more/rows").split() == ["old", "later"]


def test_a_shutdown_by_hand_or_a_drain_for_a_reboot_loses_no_row(shop: Shop, lab: Lab) -> None:
    deploy(shop, "1h", lab.hosts[1:])
    for _engine in ("docker", "podman"):  # in either order
        host, standby = shop.host(), shop.await_standby()
        with writing(lab) as times:
            lab.stop(host)
        print(f"a shutdown of {host}: no answer for {gap(times):.1f} s")
        assert shop.host() == standby
        lab.revive()
        wait("no old copy", 90, lambda host=host: not lab.on(host, "docker volume ls --quiet"))
    host, standby = shop.host(), shop.await_standby()
    with writing(lab):
        lab.fleetctl(f"drain --keep-volumes {host}")
        lab.fleetctl(f"undrain {host}")
    assert (shop.host(), shop.await_standby(), shop.records()["shop_data"]["loss"]) == (standby, host, "")


def test_a_machine_that_is_cut_off_stops_first_and_wiped_data_do_not_replace_their_copy(shop: Shop, lab: Lab) -> None:
    deploy(shop, "10s", lab.hosts[1:])
    first, standby = shop.host(), shop.await_standby()
    others = ", ".join(map(lab.address, lab.others(first)))
    rules = f"chain i {{ type filter hook input priority -300; ip saddr {{ {others} }} drop; }}"
    runs = "docker ps --quiet --filter=name=shop-db-1"
    lab.on(first, "nft -f -", stdin=f"table ip cut {{\n{rules}\n}}\n")
    try:
        # the volume is the standby's a moment before its service starts there
        wait("the failover", 120, lambda: shop.host() == standby, pause=0.1)
        assert not lab.on(first, runs)
        wait("the ledger on the standby", 60, lambda: rows(lab))
    finally:
        lab.on(first, "nft delete table ip cut")
    shop.await_aside()
    assert (lab.on(first, runs), say(lab, "7"), await_copy(shop)) == ("", "7", first)

    shop.flotilla("stop")
    shop.in_volume(standby, 'rm -r "$(pwd -P)"')
    wait("the failure", 60, lambda: "its standby copy fails" in shop.records()["shop_data"]["error"])
    shop.follow(shop.follow(shop.flotilla("volume", "ls"), "restore", "--yes"), "start")
    assert (shop.host(), "7" in rows(lab)) == (first, True)
