# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A database without ports on two machines: who hears that it is unhealthy; a third machine."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from support import docker_compose
from support.lab import Lab, unchanged, words
from support.shared import shared
from support.wait import wait

from flotilla.common.unit.records import FILES

FILE = """
name: own
x-flotilla: {db: {restart_unhealthy: false}}
services:
  db:
    image: flotilla/busybox:1
    command: [sh, -c, "echo rows >/www/index.html; touch ${WELL}; exec httpd -f -p 5432 -h /www"]
    expose: [5432]
    healthcheck: {test: [CMD, test, -e, "${WELL}"], interval: 2s}
    stop_grace_period: 1s
  web:
    image: flotilla/busybox:1
    command: [httpd, -f, -p, "80", -h, /etc]
    ports: ["8080:80"]
    depends_on: [db]
    scale: 2
    stop_grace_period: 1s
"""
AGENT = """
  agent:
    image: flotilla/busybox:1
    command: [sleep, "100000"]
    depends_on: [db]
    secrets: [word]
    deploy: {mode: global}
    stop_grace_period: 1s
secrets:
  word: {environment: WORD}
"""
EVEN = {"etcd_allow_even": True}


@shared
def lab(folder: Path) -> Iterator[Lab]:
    (folder / "compose.yaml").write_text(FILE)
    (folder / ".env").write_text("WELL=/tmp/canary\n")
    with Lab(folder, "private", "pr-", 2, packages="installed") as made:
        made.environment["PATH"] = docker_compose.path()
        made.play("site.yml", **EVEN)
        yield made


@pytest.fixture
def deployed(lab: Lab) -> None:
    if "own-db" not in lab.fleetctl("list-unit-files"):
        lab.play("compose.yml", compose=str(lab.folder))


def database(lab: Lab) -> str:
    (host,) = lab.active("own-db@1.service")
    return host


def test_it_has_no_port_on_its_machine_and_its_name_answers_without_the_firewall(lab: Lab) -> None:
    lab.play("compose.yml", compose=str(lab.folder))
    assert lab.on(database(lab), "docker port own-db-1") == ""
    assert "nobody" in lab.get(8080, "/passwd")
    lab.play("site.yml", firewall_enabled=False, **EVEN)
    for replica in (1, 2):
        (host,) = lab.active(f"own-web@{replica}.service")
        assert lab.on(host, f"docker exec own-web-{replica} wget -q -O - db:5432") == "rows\n"
    lab.play("site.yml", **EVEN)


@pytest.mark.usefixtures("deployed")
def test_a_password_in_a_health_check_is_in_no_unit(lab: Lab) -> None:
    for host in lab.hosts:
        assert not lab.on(host, "fleetctl cat own-db@1.service | cat - /run/fleet/units/* | grep canary || :")
    spec = lab.on(database(lab), f"cat {FILES}/own/own-db-spec@*")
    assert "health_test" in spec
    assert "canary" not in spec
    assert "/tmp/canary" in lab.on(database(lab), "docker inspect --format '{{.Config.Healthcheck}}' own-db-1")


OWN_NAME = """
name: self
services:
  store:
    image: flotilla/busybox:1
    # it listens at its own name, which httpd does not look up
    command: [sh, -c, "exec httpd -f -p $$(nslookup -type=a store | awk '/^Address: /{print $$2}'):81 -h /data"]
    healthcheck: {test: [CMD, wget, -q, -O, /dev/null, "http://store:81/"], interval: 2s}
    ports: ["8081:81", "127.0.0.1::82"]
    volumes: ["old:/data"]
    stop_grace_period: 1s
volumes: {old: {external: true}}
"""


def test_a_service_finds_its_external_volume_and_itself(lab: Lab) -> None:
    file, host = lab.folder / "self.yaml", lab.hosts[1]
    # without a port for the proxy, for which machines are asked anyway
    file.write_text(OWN_NAME.replace('"8081:81", ', ""))
    assert "no machine has the volume old" in words(lab.play("compose.yml", compose=str(file), fails=True))
    file.write_text(OWN_NAME)
    lab.on(host, "docker run --rm --volume=old:/data flotilla/busybox:1 sh -c 'echo kept >/data/index.html'")
    lab.play("compose.yml", compose=str(file))
    assert lab.get(8081, "/").strip() == "kept"
    assert lab.on(host, "docker port self-store-1 82").startswith("127.0.0.1:")
    assert unchanged(lab.play("compose.yml", compose=str(file)))


@pytest.mark.usefixtures("deployed")
def test_people_hear_of_a_container_that_stays_unhealthy(lab: Lab) -> None:
    host = database(lab)

    def is_told() -> bool:
        return "own-db@1.service is unhealthy" in lab.on(lab.hosts[0], "fleetctl notices || :")

    lab.on(host, "docker exec own-db-1 rm /tmp/canary")
    wait("a notice", 200, is_told)
    assert "is unhealthy" in lab.run("status.yml", **EVEN).stdout
    lab.on(host, "fleetctl restart own-db@1.service")
    wait("no notice", 240, lambda: not is_told())


@pytest.mark.destructive
def test_a_machine_that_joins_later_gets_secrets_and_names(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """By site.yml alone: nothing is deployed after it has joined."""
    monkeypatch.setenv("WORD", "open-sesame-7")
    (lab.folder / "compose.yaml").write_text(FILE + AGENT)
    lab.play("compose.yml", compose=str(lab.folder))
    lab.hosts.append("pr-03")
    lab.up()
    lab.play("site.yml")
    ask = "docker exec own-agent sh -c 'cat /run/secrets/word; wget -q -O - db:5432' 2>/dev/null || :"
    wait("its replica", 120, lambda: lab.on("pr-03", ask) == "open-sesame-7rows\n")
    assert not lab.on("pr-03", "grep --recursive --files-with-matches open-sesame-[7] /etc /var/lib /var/log || :")
