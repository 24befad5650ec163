# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla up`` on three machines, of which one has podman: built images, files, shared namespaces, the watch."""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import docker_compose, project_folder
from support.lab import Lab, get
from support.restored import PREFIX
from support.wait import wait

from flotilla.common.unit.records import FILES

BUSYBOX = "flotilla/busybox:1"
PORT = 8080
QUICK = {"image": BUSYBOX, "stop_grace_period": "1s"}
HTTPD = "httpd -f -p 80 -h /www"


class Project(project_folder.Project):
    def serves(self, text: str, path: str = "/") -> None:
        wait(f"the page to say {text!r}", 30, lambda: self.lab.get(PORT, path).strip() == text)


@pytest.fixture
def project(lab: Lab, tmp_path: Path) -> Iterator[Project]:
    lab.revive()
    yield (made := Project(lab, tmp_path))
    lab.revive()
    made.remove()


def megabytes(said: str) -> float:
    return float(re.findall(r"Copied .*, ([0-9.]+) MB in all", said)[0])


def running(lab: Lab, name: str) -> list[str]:
    """The hosts that run a container whose name begins so."""
    return [host for host, said in lab.on_all(f"docker ps --quiet --filter name={name}").items() if said]


def test_machines_fetch_the_layers_that_they_lack_also_after_they_were_away(lab: Lab, project: Project) -> None:
    steps = f"FROM {BUSYBOX}\nCOPY large /large\nCOPY index.html /www/\nHEALTHCHECK --interval=2s CMD true\n"
    project.write({"Dockerfile": steps, "large": os.urandom(20_000_000), "index.html": "one"})
    web = {"build": ".", "command": HTTPD, "ports": [f"{PORT}:80"], "deploy": {"mode": "global"}}
    web["stop_grace_period"] = "1s"
    assert megabytes(project.up(web=web)) > 40
    project.serves("one")

    project.write({"index.html": "two"})
    assert megabytes(project.up()) < 0.1
    assert running(lab, "shop-web") == lab.hosts
    assert all(map(json.loads, lab.on_all("docker inspect -f '{{json .Config.Healthcheck}}' shop-web").values()))

    # also an image that no registry has, and that one machine has loaded
    lab.on(lab.hosts[0], "docker build --tag loaded:1 -", stdin=f"FROM {BUSYBOX}\nENV WORD=loaded\n")
    lab.stop(away := lab.hosts[2])
    project.write({"index.html": "three"})
    loaded = {**QUICK, "image": "loaded:1", "command": "sleep 1000", "deploy": {"mode": "global"}}
    assert "to 1 machine," in project.up(web=web, loaded=loaded)
    lab.start(away)
    page = "docker exec shop-web cat /www/index.html"
    wait("the machine to run the new image", 90, lambda: lab.on(away, page, check=False) == "three")
    wait("all machines to run the loaded one", 90, lambda: running(lab, "shop-loaded") == lab.hosts)


def test_every_machine_serves_a_release_at_the_moment_when_up_returns(lab: Lab, project: Project) -> None:
    for text in ("one", "two"):
        command = ["sh", "-c", f"echo {text} >/www/index.html; exec {HTTPD}"]
        project.up(web={**QUICK, "command": command, "ports": [f"{PORT}:80"]})
        assert [get(address, PORT).strip() for address in lab.addresses] == [text] * 3
    for verbs in (["restart"], ["stop", "start"]):
        for verb in verbs:
            project.flotilla(verb)
        assert [get(address, PORT).strip() for address in lab.addresses] == ["two"] * 3


def test_plays_build_images_and_load_them_into_podman_too(lab: Lab, project: Project) -> None:
    """The archive of image_build is compressed, which Debian 12's podman refuses."""
    web = {"build": ".", "command": "sleep 1000", "deploy": {"mode": "global"}, "stop_grace_period": "1s"}
    project.write(
        {"Dockerfile": f"FROM {BUSYBOX}\nRUN touch /play", "compose.yaml": json.dumps({"services": {"web": web}})}
    )
    tasks = [
        {
            "flotilla.cluster.image_build": {"name": "play:1", "src": str(project.folder)},
            "register": "built",
            "run_once": True,
        },
        {"flotilla.cluster.image_load": {"src": "{{ built.archive }}"}},
        {"flotilla.cluster.deploy": {"name": "shop", "compose": str(project.folder), "monitor": 0}, "run_once": True},
    ]
    project.write({"play.yml": json.dumps([{"hosts": "machines", "gather_facts": False, "tasks": tasks}])})
    lab.play(project.folder / "play.yml", environment={"PATH": docker_compose.path(), "TMPDIR": str(lab.folder)})
    assert all(lab.on_all("docker image inspect play:1").values())
    assert running(lab, "shop-web") == lab.hosts


def test_a_service_in_the_network_of_another_follows_its_updates_and_crashes(lab: Lab, project: Project) -> None:
    def services(version: int) -> dict[str, Any]:
        page = f"wget -q -O /www/index.html http://db:80/ && sleep 3 && exec {HTTPD}"
        check = {"test": "wget -q -O /dev/null http://127.0.0.1/", "interval": "1s", "start_period": "60s"}
        web = {**QUICK, "command": ["sh", "-c", page], "healthcheck": check}
        return {
            "db": {**QUICK, "command": ["sh", "-c", f"echo rows >/www/index.html; exec {HTTPD}"]},
            "vpn": {**QUICK, "command": f"sleep 100{version}", "ports": [f"{PORT}:80"]},
            "web": {**web, "network_mode": "service:vpn", "depends_on": ["db"]},
        }

    project.up(**services(1))
    project.serves("rows")
    project.up("--wait", "--monitor=5", **services(2))
    project.serves("rows")
    project.up("--monitor=0", **services(3))
    assert lab.get(PORT).strip() == "rows"
    for verbs in (["restart"], ["stop", "start"]):
        for verb in verbs:
            project.flotilla(verb, "vpn")
        assert lab.get(PORT).strip() == "rows"
    (host,) = running(lab, "shop-vpn")
    started = "docker inspect --format={{.State.StartedAt}} shop-web-1"
    before = lab.on(host, f"{started}; docker kill shop-vpn-1 >/dev/null")
    wait("its next start", 60, lambda: lab.on(host, started) != before)
    project.serves("rows")


def test_a_rollback_ends_only_when_a_replica_that_was_stopped_for_its_update_answers(project: Project) -> None:
    """Another service fails the release while the new version of web, which listens late, is still starting."""

    def web(version: int) -> dict[str, Any]:
        script = f"mkdir -p /www; echo {version} >/www/index.html; sleep 25; exec {HTTPD}"
        order = {"update_config": {"order": "stop-first"}}
        return {**QUICK, "command": ["sh", "-c", script], "ports": [f"{PORT}:80"], "deploy": order}

    project.up(web=web(1))
    bad = {**QUICK, "command": "false", "restart": "always", "ports": [f"{PORT + 1}:80"]}
    assert "was rolled back: Replica bad-1" in project.up(fails=True, web=web(2), bad=bad)
    wait("the old version to answer", 5, lambda: project.lab.get(PORT).strip() == "1")


def test_the_result_of_a_slow_health_check_counts_before_the_next_one_with_podman(lab: Lab, project: Project) -> None:
    """podman 4.3 announces a check when it begins. The second one fails within the watch, and the third is after it."""
    check = {"test": "test ! -e /ill || { sleep 2; false; }", "interval": "20s", "retries": 1}
    ours = {"web": {"constraints": {"machine_id": lab.machine_id(lab.hosts[2])}}}

    def write(script: str) -> None:
        web = {**QUICK, "command": ["sh", "-c", f"{script}; exec sleep 1000"], "healthcheck": check}
        project.write({"compose.yaml": json.dumps({"services": {"web": web}, "x-flotilla": ours})})

    write(":")
    project.up()
    write("sleep 10; touch /ill")
    said = project.up("--wait", "--monitor=29", fails=True)
    assert f"was rolled back: Replica web-1 turned unhealthy on machine {lab.hosts[2]}" in said


OWN_NAME = """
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


def test_a_service_finds_its_external_volume_and_itself(lab: Lab, project: Project) -> None:
    host = lab.hosts[1]
    # without a port for the proxy, for which machines are asked anyway
    project.write({"compose.yaml": OWN_NAME.replace('"8081:81", ', "")})
    assert "no machine has the volume old" in project.up(fails=True)
    project.write({"compose.yaml": OWN_NAME})
    lab.on(host, f"docker run --rm --volume=old:/data {BUSYBOX} sh -c 'echo kept >/data/index.html'")
    project.up()
    assert lab.get(8081, "/").strip() == "kept"
    assert lab.on(host, "docker port shop-store-1 82").startswith("127.0.0.1:")
    assert "up to date" in project.up()


PRIVATE = """
services:
  db:
    image: flotilla/busybox:1
    command: [sh, -c, "echo rows >/www/index.html; touch ${WELL}; exec httpd -f -p 5432 -h /www"]
    expose: [5432]
    healthcheck: {test: [CMD, test, -e, "${WELL}"], interval: 2s}
    stop_grace_period: 1s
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


@pytest.mark.destructive
def test_a_database_stays_private_and_a_machine_that_joins_gets_secrets_and_names(lab: Lab, project: Project) -> None:
    """By site.yml alone, and without the firewall: nothing is deployed after the machine has joined."""
    project.write({"compose.yaml": PRIVATE, ".env": "WELL=/tmp/canary\nWORD=open-sesame-7\n"})
    project.up()
    (host,) = running(lab, "shop-db")
    assert lab.on(host, "docker port shop-db-1") == ""
    assert "/tmp/canary" in lab.on(host, "docker inspect --format '{{.Config.Healthcheck}}' shop-db-1")
    stored = lab.on(host, f"fleetctl cat shop-db@1.service | cat - /run/fleet/units/* {FILES}/shop/shop-db-spec@*")
    assert ("health_test" in stored, "canary" in stored) == (True, False)

    members = [*lab.hosts]
    lab.hosts.append(new := f"{PREFIX}04")
    lab.up()
    lab.play("site.yml", inventory=lab.of_members(*members), firewall_enabled=False)
    ask = "docker exec shop-agent sh -c 'cat /run/secrets/word; wget -q -O - db:5432' 2>/dev/null || :"
    wait("its replica", 120, lambda: set(lab.on_all(ask).values()) == {"open-sesame-7rows\n"})
    assert not lab.on(new, "grep --recursive --files-with-matches open-sesame-[7] /etc /var/lib /var/log || :")
