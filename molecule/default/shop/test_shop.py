# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What users do most, on the scenario's cluster: a compose file with a database, a secret, HTTPS and backups.

All tests share one deployment. Each leaves it working, and none relies on the version or the orders that it finds.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shlex
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from support import debian, docker_compose, pebble, shop_image
from support.lab import Lab, unchanged, words
from support.wait import wait

HERE = Path(__file__).resolve().parent
SITE, PAGE = "shop.example", "/cgi-bin/shop"
DB_PASSWORD, BACKUP_PASSWORD = "password-of-the-database", "password-of-the-backups"
DATABASE = "shop-db@1.service"
BACKUP_PORT = 8000
# Only a test that fails waits this long. How fast things are is measured by tests/bench.
SECONDS = 300


@dataclass
class Shop:
    """The deployment of compose.yaml. ``version`` is that of the last deployment that succeeded."""

    lab: Lab
    authority: pebble.Authority
    version: int = 1

    def deploy(self, version: int | str, *more: str, fails: bool = False, state: str = "present") -> str:
        """Run deploy.yml with the image shop-web:VERSION, and return its output."""
        variables = {
            "VERSION": version,
            "DB_PASSWORD": DB_PASSWORD,
            "BACKUP_TARGET": f"rest:http://{self.lab.gateway}:{BACKUP_PORT}/shop",
            "BACKUP_PASSWORD": BACKUP_PASSWORD,
        }
        return self.lab.play(
            HERE / "deploy.yml",
            more=more,
            fails=fails,
            shop_variables=variables,
            shop_acme_url=self.authority.url,
            service_state=state,
        )

    def publish(self, version: int | str) -> None:
        """Put the image shop-web:VERSION on all machines, as a registry would."""
        first, *others = self.lab.hosts
        made = f"docker commit --change 'ENV VERSION={version}' $made shop-web:{version}"
        self.lab.on(first, f"made=$(docker create shop-db:1 true) && {made} && docker rm $made")
        save = shlex.join([*self.lab.ssh(first), f"docker save shop-web:{version}"])
        for host in others:
            load = shlex.join([*self.lab.ssh(host), "docker load --quiet"])
            subprocess.run(f"{save} | {load}", shell=True, check=True, timeout=SECONDS)

    def flotilla(self, arguments: str) -> str:
        """The output of the command on the last machine."""
        return self.lab.on(self.lab.hosts[-1], f"flotilla -p shop {arguments}")

    def request(self, host: str, method: str) -> tuple[str, set[int]]:
        """Ask a machine by HTTPS, with the certificate verified; returns the shop's version and numbers of orders."""
        context = ssl.create_default_context(cafile=self.authority.roots)
        with contextlib.closing(http.client.HTTPConnection(SITE)) as connection:
            with socket.create_connection((self.lab.address(host), 443), timeout=60) as plain:
                connection.sock = context.wrap_socket(plain, server_hostname=SITE)
            connection.request(method, PAGE)
            answer = connection.getresponse()
            text = answer.read().decode()
        assert answer.status == 200, f"{host} answers {answer.status}: {text}"
        version, *numbers = text.split()
        return version, set(map(int, numbers))

    def order(self, host: str) -> int:
        """Store an order through a machine, and return its number."""
        (number,) = self.request(host, "POST")[1]
        return number

    def orders(self, host: str) -> set[int]:
        return self.request(host, "GET")[1]

    def wait_until_it_serves(self, hosts: list[str]) -> None:
        """Until the database and both web servers are up on these hosts, and each of the hosts answers."""
        for unit in (DATABASE, "shop-web@1.service", "shop-web@2.service"):
            wait(f"{unit} on one of {hosts}", SECONDS, lambda unit=unit: {*self.lab.active(unit)} & {*hosts}, pause=1)
        # A web server that has been without its database is out of the proxies until its next health check.
        sick = "docker ps --quiet --filter health=unhealthy --filter health=starting"
        wait("healthy containers", SECONDS, lambda: not any(self.lab.on(host, sick) for host in hosts), pause=1)
        wait("ten answers from each host", SECONDS, lambda: [self.orders(host) for host in hosts * 10], pause=1)


@dataclass
class Traffic:
    """What customers saw: the versions that answered, the orders that were confirmed, and the requests that failed."""

    versions: set[str] = field(default_factory=set)
    orders: set[int] = field(default_factory=set)
    failures: list[str] = field(default_factory=list)


@contextlib.contextmanager
def customers(shop: Shop) -> Iterator[Traffic]:
    """Store orders through every machine, from before the block begins until after it has ended."""
    traffic, done = Traffic(), threading.Event()

    def order(host: str) -> None:
        try:
            version, numbers = shop.request(host, "POST")
        except (OSError, http.client.HTTPException, AssertionError) as error:
            traffic.failures.append(f"{host}: {error!r}")
        else:
            traffic.versions.add(version)
            traffic.orders.update(numbers)

    def keep_ordering(host: str) -> None:
        while not done.wait(0.2):
            order(host)
        order(host)

    for host in shop.lab.hosts:
        order(host)
    with ThreadPoolExecutor(len(shop.lab.hosts)) as pool:
        running = [pool.submit(keep_ordering, host) for host in shop.lab.hosts]
        try:
            yield traffic
        finally:
            done.set()
    for customer in running:
        customer.result()


@contextlib.contextmanager
def backup_server(address: str, folder: Path) -> Iterator[None]:
    """restic's REST protocol on this machine, which outlives every host."""
    rclone = debian.program("rclone", "rclone")
    command = [rclone, "serve", "restic", "--config=", "--quiet", f"--addr={address}:{BACKUP_PORT}", folder]
    with subprocess.Popen(command) as server:
        try:
            wait("the backup server", SECONDS, lambda: not socket.create_connection((address, BACKUP_PORT)).close())
            yield
        finally:
            server.terminate()


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    lab = Lab.of_scenario()
    lab.environment["PATH"] = f"{docker_compose.folder()}{os.pathsep}{os.environ['PATH']}"
    image = shop_image.build(tmp_path_factory.mktemp("image"))
    for host in lab.hosts:
        with image.open("rb") as archive:
            subprocess.run([*lab.ssh(host), "docker import - shop-db:1"], stdin=archive, check=True, timeout=SECONDS)
    with (
        pebble.authority(lab.gateway, tmp_path_factory.mktemp("pebble")) as authority,
        backup_server(lab.gateway, tmp_path_factory.mktemp("backups")),
    ):
        # in place of DNS, for the authority and for the machines
        authority.lead_to(lab.addresses[0])
        lab.on_all("cat >>/etc/hosts", stdin="".join(f"{address} {SITE}\n" for address in lab.addresses))
        lab.on_all("cat >/root/pebble.pem", stdin=authority.trusted.read_text())
        shop = Shop(lab, authority)
        shop.publish(shop.version)
        shop.deploy(shop.version)
        yield shop
        shop.deploy(shop.version, state="absent")
        assert set(lab.on_all("docker ps --all --quiet --filter name=shop").values()) == {""}


@pytest.fixture
def shop(deployed: Shop) -> Shop:
    deployed.wait_until_it_serves(deployed.lab.hosts)
    return deployed


def test_every_machine_serves_https_from_one_database(shop: Shop) -> None:
    stored = {shop.order(host) for host in shop.lab.hosts}
    assert len(stored) == len(shop.lab.hosts)
    for host in shop.lab.hosts:
        assert stored <= shop.orders(host)
        with contextlib.closing(http.client.HTTPConnection(shop.lab.address(host), timeout=60)) as connection:
            connection.request("GET", PAGE, headers={"Host": SITE})
            answer = connection.getresponse()
            assert (answer.status, answer.getheader("Location")) == (308, f"https://{SITE}{PAGE}")


def test_a_second_run_changes_nothing_and_no_password_can_be_read(shop: Shop) -> None:
    said = shop.deploy(shop.version, "--diff", "-vvv")
    assert unchanged(said)
    places = "/etc /run/fleet/units /run/fleet/agent /run/systemd /var/lib/docker/containers /var/lib/etcd /var/log"
    shown = shop.lab.on_all("journalctl; ps axww; fleetctl list-files")
    for password in (DB_PASSWORD, BACKUP_PASSWORD):
        assert password not in said
        assert [host for host, text in shown.items() if password in text] == []
        found = shop.lab.on_all(f"grep -rlFf - {places} || :", stdin=password)
        assert set(found.values()) == {""}
    (place,) = shop.lab.active(DATABASE)
    assert shop.lab.on(place, "docker exec shop-db-1 cat /run/secrets/password") == DB_PASSWORD


def test_an_update_fails_no_request(shop: Shop) -> None:
    old, new = shop.version, shop.version + 1
    shop.publish(new)
    with customers(shop) as traffic:
        shop.deploy(new)
        shop.version = new
    assert traffic.failures == []
    assert traffic.versions == {str(old), str(new)}
    assert traffic.orders <= shop.orders(shop.lab.hosts[0])
    images, wanted = (
        "docker ps --format '{{.Label \"flotilla.image\"}}' --filter name=shop-web",
        [f"shop-web:{new}"] * 2,
    )
    wait("only new containers", SECONDS, lambda: "".join(shop.lab.on_all(images).values()).split() == wanted)


def test_a_rollback_returns_to_the_image_whatever_its_tag_says_by_then(shop: Shop) -> None:
    old, new = shop.version, shop.version + 10
    shop.publish(new)
    shop.deploy(new)
    shop.lab.on_all(f"docker tag shop-web:{old} kept && docker tag shop-web:{new} shop-web:{old}")
    with customers(shop) as traffic:
        shop.flotilla("rollback")
    shop.lab.on_all(f"docker tag kept shop-web:{old}")
    assert (traffic.failures, traffic.versions) == ([], {str(old), str(new)})
    wait(
        "the old version alone",
        SECONDS,
        lambda: {shop.request(host, "GET")[0] for host in shop.lab.hosts * 3} == {str(old)},
    )
    assert "rollback to" in shop.flotilla("history").splitlines()[-1]
    replicas = {(one["service"], one["image"]) for one in json.loads(shop.flotilla("ps --format=json"))}
    assert replicas == {("db", "shop-db:1"), ("web", f"shop-web:{old}")}


def test_a_broken_version_is_rolled_back_and_fails_no_request(shop: Shop) -> None:
    """It starts and listens, but answers every request with an error."""
    units = "list-unit-files --full --fields=unit,hash,dstate"
    before = shop.lab.fleetctl(units)
    shop.publish("broken")
    with customers(shop) as traffic:
        said = words(shop.deploy("broken", fails=True))
    assert "its new version did not come up, and the old one still runs" in said
    assert " was rolled back: " in said
    assert traffic.failures == []
    assert traffic.versions == {str(shop.version)}
    assert shop.lab.fleetctl(units) == before


def test_the_database_of_a_dead_machine_answers_elsewhere_with_its_backup(shop: Shop) -> None:
    lab = shop.lab
    (dead,) = lab.active(DATABASE)
    left = lab.others(dead)
    saved = shop.orders(dead) | {shop.order(dead)}
    # "start" would join a backup that the timer began before the order
    lab.on(dead, "systemctl restart shop-db-backup@1.service")
    lab.kill(dead)
    try:
        shop.wait_until_it_serves(left)
        assert saved <= shop.orders(left[0])
        saved.add(shop.order(left[1]))
    finally:
        lab.start(dead)

    # The machine comes back with its old data, which must not be used.
    shop.wait_until_it_serves(lab.hosts)
    assert saved <= shop.orders(dead)
    assert lab.on(dead, "docker ps --quiet --filter name=shop-db") == ""
    wait("the machine in fleet", SECONDS, lambda: lab.address(dead) in lab.fleetctl("list-machines", left[0]).split())
    wait("a healthy etcd", SECONDS, lambda: not lab.on(dead, lab.etcdctl_command() + "endpoint health --cluster >&2"))
    assert lab.on(dead, "nft list table inet flotilla")
    assert lab.on(dead, "systemctl list-units --failed --plain --no-legend") == ""
