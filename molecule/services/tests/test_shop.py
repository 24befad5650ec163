# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A shop with one replica and a database: updated without a gap, its password kept and changed, its database moved."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.cluster_access import Machine
from support.deployed import EXAMPLES, Client, Cluster, get, wait

STOCK = "cgi-bin/stock"


@pytest.fixture(scope="module")
def shop(cluster: Cluster) -> Iterator[Cluster]:
    cluster.play("shop", "-e", "password=first-word")
    yield cluster
    cluster.play("shop", "-e", "gone=true")


def entrance(cluster: Cluster) -> Machine:
    """A machine on which the shop itself does not run."""
    (place,) = cluster.active("shop@1.service")
    return next(machine for machine in cluster.machines if machine is not place)


def starts(cluster: Cluster, unit: str) -> str:
    (machine,) = cluster.active(unit)
    return str(machine.host.check_output(f"systemctl show --property=InvocationID {unit}"))


def test_an_update_of_one_replica_fails_no_request(shop: Cluster) -> None:
    before = starts(shop, "shop@1.service")
    with Client(entrance(shop).address, 8093) as client:
        shop.play("shop", "-e", "password=first-word", "-e", "version=2")
        time.sleep(1)
    assert client.failures == []
    assert {text for _begun, text in client.answers} == {"Shop 1", "Shop 2"}
    assert starts(shop, "shop@1.service") == before, "the unit was stopped"


def test_a_version_that_does_not_come_up_touches_nothing(shop: Cluster, tmp_path: Path) -> None:
    shop.play("shop", "-e", "password=first-word", "-e", "version=2")
    deaf = tmp_path / "deaf.yml"
    deaf.write_text((EXAMPLES / "shop.yml").read_text().replace("-p 8080", "-p 9090"))
    with Client(entrance(shop).address, 8093) as client:
        broken = shop.play(str(deaf.with_suffix("")), "-e", "password=first-word", "-e", "version=3", "fails")
        time.sleep(1)
    assert "its new version did not come up, and the old one still runs" in broken.output
    assert "The units were rolled back." in broken.output
    assert client.failures == []
    assert {text for _begun, text in client.answers} == {"Shop 2"}
    assert shop.play("shop", "-e", "password=first-word", "-e", "version=2").changed == 0


def test_a_database_is_stopped_once_for_a_version_that_fails(shop: Cluster, tmp_path: Path) -> None:
    bad = tmp_path / "bad.yml"
    bad.write_text((EXAMPLES / "shop.yml").read_text().replace("echo apples", "[ -e /www/stock/ok ] || exit 3; :"))
    words = ["-e", "password=first-word", "-e", "version=2", "-e", '{"service_rollback": false}']
    said = " ".join(shop.play(str(bad.with_suffix("")), *words, "fails").output.split())
    assert "the new version ended with 3; the old one was stopped for it, and was started again" in said
    (machine,) = shop.active("goods@1.service")
    started = "docker inspect --format '{{.State.Running}} {{.State.StartedAt}}' goods-1"
    before = machine.host.check_output(started)
    time.sleep(35)  # what has stopped nothing is tried again after 30 s
    assert machine.host.check_output(started) == before
    machine.host.check_output("docker exec goods-1 touch /www/stock/ok")
    shop.play(str(bad.with_suffix("")), *words)
    shop.play("shop", *words)


def test_a_password_is_seen_by_its_containers_alone(shop: Cluster) -> None:
    told = shop.play("shop", "--check", "--diff", "-vvv", "-e", "password=second-word").output
    assert "second-word" not in told.replace('"password=second-word"', "").replace("password=second-word", "")
    (machine,) = shop.active("shop@1.service")
    assert machine.host.check_output("docker exec shop-1 cat /run/secrets/goods") == "first-word"
    everywhere = "/etc /var/lib/docker/containers /var/lib/etcd /run/fleet/units /run/fleet/agent /var/log"
    for one in shop.machines:
        assert one.host.run(f"grep -rl first-word {everywhere}").stdout == ""
        assert one.host.run("docker inspect shop-1 goods-1; journalctl").stdout.count("first-word") == 0
        assert one.host.run("su nobody -s /bin/sh -c 'ls /run/fleet/files'").rc != 0
    assert "first-word" not in shop.ctl("list-files") + shop.ctl("cat shop@1")


def test_a_changed_password_is_rolled_out(shop: Cluster) -> None:
    before = shop.ctl("list-files")
    shop.play("shop", "-e", "password=second-word", "-e", "version=2")
    assert wait("the shop", 10, lambda: get(entrance(shop).address, 8093, path=STOCK)) == "The shop has apples"
    (machine,) = shop.active("shop@1.service")
    assert machine.host.check_output("docker exec shop-1 cat /run/secrets/goods") == "second-word"
    after = shop.ctl("list-files")
    assert after != before
    assert len(after.splitlines()) == len(before.splitlines()), "old versions are still there"


def test_a_name_leads_to_where_the_service_is_now(shop: Cluster) -> None:
    (place,) = shop.active("goods@1.service")
    shop.ctl(f"drain {shop.id_of(place)}")
    try:
        wait("another machine", 30, lambda: shop.active("goods@1.service") not in ([], [place]))
        up = time.monotonic()
        # a machine that is drained has no proxy
        other = next(machine for machine in shop.machines if machine is not place)
        wait("the shop", 10, lambda: get(other.address, 8093, 2, STOCK) == "The shop has apples")
        print(f"answers {time.monotonic() - up:.2f} s after the database was up")
    finally:
        shop.ctl(f"undrain {shop.id_of(place)}")
