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
SERVICES: dict[str, Any] = {"db": LEDGER, "files": {**IDLE, "volumes": ["more:/more", "./site:/site", "./site/a:/a"]}}


@pytest.fixture
def no_snapshot_is_left(lab: Lab) -> Iterator[None]:
    yield
    listing = "find /var/lib/flotilla/pool -mindepth 2 -maxdepth 2 -type d 2>/dev/null || :"

    def are_empty() -> bool:
        assert lab.on_all(listing) == dict.fromkeys(lab.hosts, "")
        return True

    wait("empty pools", 90, are_empty, pause=2)


def deploy(shop: Shop, interval: str = "10s") -> str:
    ours = {"db": {"standby": interval}, "files": {"before_move": 'echo "100% $$HOME" >>/site/moves'}}
    file = {"services": SERVICES, "volumes": {"data": {}, "more": {}}, "x-flotilla": ours}
    shop.write({"compose.yaml": json.dumps(file)})
    return shop.up()


def await_copy(shop: Shop) -> str:
    """Return the standby's host once it has all that was written until now."""
    now = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime(time.time() + 1))
    wait("a newer standby copy", 90, lambda: shop.volumes()["shop_data"]["last_standby_copy"] >= now, pause=2)
    return shop.await_standby()


def rows(lab: Lab) -> list[str]:
    try:
        return say(lab, "all").split()
    except OSError:
        return []


def test_an_application_survives_its_machines(shop: Shop, lab: Lab) -> None:
    shop.deploy({"db": LEDGER})
    first = shop.host()
    shop.in_volume(first, ODD_FILES)
    before = shop.in_volume(first, DESCRIBED)
    with writing(lab):
        assert "will restart once" in deploy(shop)
    assert "up to date" in deploy(shop)
    shop.sh("files", "echo kept >/a/file")
    assert {one["machine"] for one in shop.volumes().values()} == {first}
    assert "(standby on " in shop.flotilla("volume", "ls")

    for target in (*lab.others(first), first):
        with writing(lab) as times:
            shop.flotilla("volume", "move", "data", target)
        print(f"a move by snapshots to {target}: no answer for {gap(times):.1f} s")
        assert shop.in_volume(target, DESCRIBED) == before

    assert shop.sh("files", "cat /site/moves").count("100% /") == 3

    for number in "12":
        dying = shop.host()
        assert say(lab, f"{number}0") == f"{number}0"
        standby = await_copy(shop)
        assert say(lab, f"{number}1") == f"{number}1"
        lab.kill(dying)
        killed = time.monotonic()
        wait("the ledger on the standby", 90, lambda: rows(lab), pause=0.2)
        print(f"a failover to {standby}: no answer for {time.monotonic() - killed:.1f} s")
        assert (rows(lab)[0], f"{number}0" in rows(lab)) == ("ok", True)
        assert shop.in_volume(standby, DESCRIBED) == before
        lab.revive()
        assert "with its standby copy of" in shop.flotilla("volume", "ls")
        wait("the old data", 120, lambda: sum(".aside-" in name for name in shop.volumes()) == 3, pause=2)
        assert (lab.active("shop-db@1.service"), shop.sh("files", "cat /site/a/file")) == ([standby], "kept")
        aside = sorted(name for name in shop.volumes() if ".aside-" in name)
        assert shop.in_volume(dying, DESCRIBED, aside[0]) == before
        shop.flotilla("volume", "rm", "--yes", *aside)


def test_the_machine_that_a_volume_has_left_is_its_standby_at_once(shop: Shop, lab: Lab) -> None:
    deploy(shop, "1h")
    first = shop.host()
    assert say(lab, "7") == "7"
    shop.flotilla("volume", "move", "data")
    lab.kill(shop.host())
    wait("the ledger on the standby", 90, lambda: "7" in rows(lab), pause=0.2)
    lab.revive()
    wait("the old data", 120, lambda: sum(".aside-" in name for name in shop.volumes()) == 3, pause=2)
    assert shop.host() == first


def test_a_shutdown_by_hand_loses_no_row(shop: Shop, lab: Lab) -> None:
    deploy(shop, "1h")
    for target in lab.hosts[1:]:  # docker and podman
        shop.flotilla("volume", "move", "data", target)
        wait("no leftover", 60, lambda: " ".join(lab.on_all("docker volume ls -q").values()).count("shop_data") == 1)
        with writing(lab) as times:
            lab.stop(target)
        print(f"a shutdown of {target}: no answer for {gap(times):.1f} s")
        lab.revive()
        wait("no old copy", 90, lambda target=target: not lab.on(target, "docker volume ls --quiet"))
    assert "with its standby copy of" not in shop.flotilla("volume", "ls")


def test_a_reboot_switches_over_and_a_wiped_volume_does_not_replace_its_copy(shop: Shop, lab: Lab) -> None:
    deploy(shop)
    first, standby = shop.host(), await_copy(shop)
    with writing(lab):
        lab.fleetctl(f"drain --keep-volumes {first}")
        lab.fleetctl(f"undrain {first}")
    assert (shop.host(), say(lab, "7"), await_copy(shop)) == (standby, "7", first)

    shop.flotilla("stop")
    shop.in_volume(standby, 'rm -r "$(pwd -P)"')
    wait("the failure", 60, lambda: "its standby copy fails" in shop.flotilla("volume", "ls"), pause=2)
    shop.follow(shop.follow(shop.flotilla("volume", "ls"), "restore", "--yes"), "start")
    assert (shop.host(), "7" in rows(lab)) == (first, True)


def test_a_machine_that_is_cut_off_stops_before_the_standby_starts(shop: Shop, lab: Lab) -> None:
    deploy(shop)
    first, standby = shop.host(), await_copy(shop)
    others = ", ".join(map(lab.address, lab.others(first)))
    rules = f"chain i {{ type filter hook input priority -300; ip saddr {{ {others} }} drop; }}"
    runs = "docker ps --quiet --filter=name=shop-db-1"
    lab.on(first, "nft -f -", stdin=f"table ip cut {{\n{rules}\n}}\n")
    try:
        wait("the standby", 90, lambda: lab.on(standby, runs), pause=0.2)
        assert not lab.on(first, runs)
    finally:
        lab.on(first, "nft delete table ip cut")
    wait("the old data", 120, lambda: any(".aside-" in name for name in shop.volumes()), pause=2)
    assert not lab.on(first, runs)
