# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A shop with one replica and a database: updated without a gap, its password kept and changed, its database moved."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.commands import EXAMPLES
from support.http_client import Client, page
from support.lab import Lab, words
from support.wait import wait

STOCK = "/cgi-bin/stock"


class Shop:
    """The example, and which version and password it runs with."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._deployed: tuple[str, str] | None = None

    def deploy(self, version: str, password: str = "first-word") -> None:
        """Run the play, unless that is what runs."""
        if self._deployed != (version, password):
            self._deployed = None
            self._lab.play(EXAMPLES / "shop.yml", version=version, password=password)
            self._deployed = (version, password)


@pytest.fixture(scope="module")
def example(lab: Lab) -> Iterator[Shop]:
    made = Shop(lab)
    made.deploy("1")
    yield made
    lab.play(EXAMPLES / "shop.yml", gone=True)


def entrance(lab: Lab) -> str:
    """A machine on which the shop itself does not run."""
    (place,) = lab.active("shop@1.service")
    return lab.others(place)[0]


def starts(lab: Lab, unit: str) -> str:
    (machine,) = lab.active(unit)
    return lab.on(machine, f"systemctl show --property=InvocationID {unit}")


def test_an_update_of_one_replica_fails_no_request(lab: Lab, example: Shop) -> None:
    example.deploy("1")
    before = starts(lab, "shop@1.service")
    with Client(lab.address(entrance(lab)), 8093) as client:
        example.deploy("2")
        time.sleep(1)
    assert client.failures == []
    assert {text for _begun, text in client.answers} == {"Shop 1", "Shop 2"}
    assert starts(lab, "shop@1.service") == before, "the unit was stopped"


def test_a_database_is_stopped_once_for_a_version_that_fails(lab: Lab, example: Shop, tmp_path: Path) -> None:
    example.deploy("2")
    bad = tmp_path / "bad.yml"
    bad.write_text((EXAMPLES / "shop.yml").read_text().replace("echo apples", "[ -e /www/stock/ok ] || exit 3; :"))
    given = ["-e", "password=first-word", "-e", "version=2", "-e", '{"service_rollback": false}']
    said = words(lab.play(bad, more=given, fails=True))
    assert "the new version ended with 3; the old one was stopped for it, and was started again" in said
    (machine,) = lab.active("goods@1.service")
    started = "docker inspect --format '{{.State.Running}} {{.State.StartedAt}}' goods-1"
    before = lab.on(machine, started)
    time.sleep(35)  # what has stopped nothing is tried again after 30 s
    assert lab.on(machine, started) == before
    lab.on(machine, "docker exec goods-1 touch /www/stock/ok")
    lab.play(bad, more=given)
    lab.play(EXAMPLES / "shop.yml", more=given)


def test_a_password_is_seen_by_its_containers_alone(lab: Lab, example: Shop) -> None:
    example.deploy("2")
    told = lab.play(EXAMPLES / "shop.yml", more=["--check", "--diff", "-vvv", "-e", "password=second-word"])
    assert "second-word" not in told.replace('"password=second-word"', "").replace("password=second-word", "")
    (machine,) = lab.active("shop@1.service")
    assert lab.on(machine, "docker exec shop-1 cat /run/secrets/goods").strip() == "first-word"
    everywhere = "/etc /var/lib/docker/containers /var/lib/etcd /run/fleet/units /run/fleet/agent /var/log"
    for one in lab.hosts:
        assert lab.on(one, f"grep -rl first-word {everywhere}", check=False) == ""
        assert lab.on(one, "docker inspect shop-1 goods-1; journalctl", check=False).count("first-word") == 0
        lab.on(one, "! su nobody -s /bin/sh -c 'ls /run/fleet/files'")
    assert "first-word" not in lab.fleetctl("list-files") + lab.fleetctl("cat shop@1")


def test_a_changed_password_is_rolled_out(lab: Lab, example: Shop) -> None:
    example.deploy("2")
    before = lab.fleetctl("list-files")
    example.deploy("2", "second-word")
    assert wait("the shop", 10, lambda: page(lab.address(entrance(lab)), 8093, path=STOCK)) == "The shop has apples"
    (machine,) = lab.active("shop@1.service")
    assert lab.on(machine, "docker exec shop-1 cat /run/secrets/goods").strip() == "second-word"
    assert {*lab.fleetctl("list-files").split()} > {*before.split()}, "the old versions stay, for a rollback"


def test_a_name_leads_to_where_the_service_is_now(lab: Lab, example: Shop) -> None:
    (place,) = lab.active("goods@1.service")
    lab.fleetctl(f"drain {lab.machine_id(place)}")
    try:
        wait("another machine", 30, lambda: lab.active("goods@1.service") not in ([], [place]))
        up = time.monotonic()
        other = lab.others(place)[0]
        wait("the shop", 10, lambda: page(lab.address(other), 8093, path=STOCK, seconds=2) == "The shop has apples")
        print(f"answers {time.monotonic() - up:.2f} s after the database was up")
    finally:
        lab.fleetctl(f"undrain {lab.machine_id(place)}")
