# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deployments of single services, the commands that show how things stand, and Ansible's modules beside them."""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest
from ctl_runner import FLEET
from shop import WEB, Shop
from support.warm_python import warm_python

from flotilla.common import codec
from flotilla.fleetd.leader.notices import list_new_failures, of_units
from flotilla.fleetd.releases import watch
from flotilla.messages import stream_calls as calls
from flotilla.messages.overview import Answers, Figures, ServiceFigures, Usage
from flotilla.runtime.link import Link, MachineCall, answer

ROUTE = "\nx-flotilla: {web: {listen: [{host: shop.example.com}]}}"


def serve_figures(shop: Shop, figures: ServiceFigures) -> None:
    """Have each machine tell of these for the service web."""

    async def take(link: Link, _call: MachineCall) -> None:
        async def work() -> int:
            await link.send(calls.OUTPUT, json.dumps(codec.encode(Figures({"shop-web": figures}))).encode())
            return 0

        await answer(link, work)

    shop.cluster.serve = take


def test_up_with_a_service_leaves_the_others(shop: Shop) -> None:
    more = "db: {image: 'db:%s'}, worker: {image: 'worker:%s', depends_on: [db]}"
    shop.up(1, more % (1, 1))
    shop.write(2, more % (2, 2) + ", new: {image: x}")
    shop.ok("up", "--no-deps", "worker")
    assert set(shop.cluster.running().values()) == {"web:1", "db:1", "worker:2"}
    shop.ok("up", "worker")
    assert set(shop.cluster.running().values()) == {"web:1", "db:2", "worker:2"}
    assert "wrker" in shop.refused("up", "wrker")
    shop.ok("up")
    assert set(shop.cluster.running().values()) == {"web:2", "db:2", "worker:2", "x"}


def test_profiles_and_files_of_variables_are_those_of_compose(shop: Shop) -> None:
    shop.write("${TAG:-1}", "debug: {image: debug, profiles: [tools]}")
    (shop.folder / "staging.env").write_text("TAG=7\n")
    assert shop.ok("config", "--services").split() == ["web"]
    shop.ok("up", "--env-file", "staging.env", "--profile", "tools")
    assert set(shop.cluster.running().values()) == {"web:7", "debug"}
    assert '--profile is "tols", which no service has' in shop("up", "--profile", "tols")[1]
    assert set(shop.cluster.running().values()) == {"web:7", "debug"}


def test_commands_and_notices_speak_of_replicas_and_host_names(shop: Shop) -> None:
    shop.up(1)
    host = json.loads(shop.ok("ps", "--format=json"))[0]["machine"]
    said = [shop.ok("restart"), shop.ok("drain", host), shop.ok("undrain", host), shop.ok("stop")]
    assert (said[0], said[3]) == ("web-1 is restarted\nweb-2 is restarted\n", "web is stopped\n")
    assert f"Machine {host}/" in said[1]
    shop.cluster.fail("web:1")
    said.append(shop.refused("start"))
    assert "Replica web-1 failed\n  it says why" in said[-1]
    said.append("\n".join(one.text for one in of_units(shop.cluster.run(shop.cluster.store.read_records()))))
    assert re.search("replica web-1 of shop has failed on .*: 'flotilla -p shop logs web'", said[-1])
    assert not re.search(r"(?i)\bunit|\.service|fleetctl|([abc])\1{7}", "".join(said)), said


def test_port_stats_and_status(shop: Shop) -> None:
    shop.up(1, web="ports: ['8080:80']")
    assert shop.ok("port", "web", "80").splitlines()[0] == "192.0.2.97:8080"
    assert "81" in shop.refused("port", "web", "81")
    serve_figures(shop, ServiceFigures(Usage(cpu=0.25, memory=2**20, requests=60, errors=6, latency=1.2)))
    shop.cluster.silent = "c"
    said = shop("stats")[1]
    assert "the figures of core-c are missing" in said
    assert [word in said for word in ("50", "20 ms")] == [True, True], said
    assert all(name in shop.ok("status") for name in ("core-a", "core-b", "core-c"))


def test_an_alarm_asks_for_no_deployment_once_a_later_release_is_there(shop: Shop) -> None:
    def asks() -> list[bool]:
        failures = list_new_failures(shop.cluster.run(shop.cluster.store.read_records()), {}, time.time())[0]
        return ["deploy again" in one.text for one in failures]

    shop.up(1)
    shop.cluster.fail("web:2")
    shop.write(2)
    shop.refused("up")
    assert asks() == [True]
    shop.up(3)
    assert asks() == [False]


def test_a_release_that_answers_with_errors_is_rolled_back(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(version: int) -> None:
        shop.write(version, web="expose: [80]", monitor=60 * (version - 1))
        with (shop.folder / "compose.yaml").open("a") as file:
            file.write(ROUTE)

    monkeypatch.setattr(watch, "ANSWERS_SECONDS", 0.2)
    monkeypatch.setattr(watch.error_rates, "SPAN_SECONDS", 0.4)
    write(1)
    shop.ok("up")
    serve_figures(shop, ServiceFigures(answers=(Answers(0, 10, 10), Answers(0.5, 10, 10), Answers(100, 500, 1))))
    write(2)
    said = shop.refused("up", "--wait")
    assert "Service web answered 60 of 60 requests with a status from 500 (3 of 1500 requests before)" in said
    assert shop.runs(1)


PLAY = """
- hosts: all
  gather_facts: false
  module_defaults:
    group/flotilla.cluster.fleet: {endpoint: "{{ lookup('env', 'FLEETCTL_ENDPOINT') }}"}
  tasks:
    - flotilla.cluster.restart: {application: shop, services: [web]}
      register: stopped
    - flotilla.cluster.application_secret: {application: shop, values: {PASSWORD: canary}, generate: [KEY]}
      loop: [1, 2]
      register: secret
    - flotilla.cluster.scale: {application: shop, replicas: {web: 1}}
      check_mode: true
      register: tried
    - flotilla.cluster.rollback: {application: shop, release: 1}
      loop: [1, 2]
      register: rollback
    - flotilla.cluster.restart: {application: shop}
      register: restart
    - flotilla.cluster.scale: {application: shop, replicas: {web: 3}}
      loop: [1, 2]
      register: scale
    - flotilla.cluster.scale: {application: shop, replicas: {wbe: 3}}
      ignore_errors: true
      register: wrong
    - ansible.builtin.assert:
        that:
          - secret.results | map(attribute='names') == [['KEY', 'PASSWORD'], []]
          - (secret.results + rollback.results + scale.results) | map(attribute='changed') == [true, false] * 3
          - tried is changed and tried.release == 2
          - stopped.replicas == restart.replicas == ['web-1', 'web-2']
          - wrong is failed and 'wbe' in wrong.msg
"""


def test_ansible_changes_what_the_commands_do(shop: Shop) -> None:
    shop.up(1)
    shop.up(2)
    shop.ok("stop")
    (shop.folder / "play.yml").write_text(PLAY)
    words = ["-i", "here,", "-c", "local", "-e", f"ansible_python_interpreter={warm_python()}", "-v", "play.yml"]
    done = subprocess.run(
        [Path(sys.executable).with_name("ansible-playbook"), *words],
        env={**os.environ, "ANSIBLE_CONFIG": str(FLEET.parent / "ansible.cfg"), "ANSIBLE_PIPELINING": "1"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "canary" not in done.stdout + done.stderr
    assert shop.cluster.running() == dict.fromkeys((*WEB, "shop-web@3.service"), "web:1")
