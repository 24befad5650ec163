# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Secrets, jobs, figures and alarms, with real systemd, engines and proxies."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import pytest
import requests
from support.lab import Lab
from support.on_one_host import Project, script
from support.wait import wait

IDLE = "while :; do sleep 1 & wait; done"
HOST = "shop.example"
docker_only = pytest.mark.parametrize("project", ["docker"], indirect=True)


@docker_only
def test_a_new_secret_reaches_variables_and_files(project: Project) -> None:
    web = script(IDLE, environment={"URL": "db://${KEY}@db"}, secrets=["KEY"])
    project.describe({"web": web}, secrets={"KEY": {"external": True}})
    project.flotilla("secret", "set", "KEY=canary-1")
    project.up()
    show = ("exec", "web", "sh", "-c", "echo $URL; cat /run/secrets/KEY")
    assert project.flotilla(*show) == "db://canary-1@db\ncanary-1"
    project.flotilla("secret", "set", "-d", "KEY=canary $2 'x'")
    assert project.flotilla(*show) == "db://canary $2 'x'@db\ncanary $2 'x'"
    assert not any("canary" in text for text in project.lab.on_all("journalctl --since=-10m").values())
    project.flotilla("down")
    project.flotilla("secret", "rm", "--yes", "KEY")


@docker_only
def test_a_worker_that_ends_with_0_is_started_again_and_has_not_failed(project: Project) -> None:
    """Were its ends counted, each would prolong the watch, and the fifth would roll the release back."""
    project.describe({"worker": script("echo one round; sleep 3", restart="always")})
    assert "Release 1 of shop is up" in project.up("--wait", "--monitor=15")
    assert project.flotilla("logs", "worker").count("one round") > 1


def find_job(project: Project, name: str) -> dict[str, Any]:
    return dict(json.loads(project.flotilla("ps", "--format=json", name))[0])


@docker_only
def test_jobs_that_hang_or_fail_are_noticed_and_run_again(project: Project) -> None:
    ours = {"hangs": {"schedule": "*:*:0/10", "time_limit": "3s"}, "fails": {"schedule": "03:30 CET"}}
    ours["works"] = {"schedule": "yearly"}
    mail = f"if [ -e /bad ]; then echo retry; exit 1; fi; trap 'touch /bad; exit 1' HUP; {IDLE}"
    services = {"hangs": script(IDLE), "fails": script("exit 3"), "works": script("echo worked")}
    services["migrate"] = script("echo migrated", deploy={"mode": "replicated-job"})
    project.describe({**services, "mail": script(mail, restart="on-failure:2")}, ours)
    assert "-01-01 00:00:00 UTC, by the clock of UTC" in project.up()
    project.on("docker kill --signal=HUP shop-mail-1")
    wait("its last retry", 90, lambda: "failed-earlier" in project.lab.fleetctl("list-units"), pause=1)
    project.flotilla("start", "works")
    assert "fails" in project.flotilla("start", "fails", fails=True)
    wait("its line", 30, lambda: "worked" in project.flotilla("logs", "works"))
    wait("the result", 30, lambda: find_job(project, "works")["last_run"]["result"] == "succeeded")
    assert find_job(project, "fails")["next_run"]

    def are_noticed() -> bool:
        said = project.flotilla("status", fails=None)
        return "job hangs of shop was stopped at its time_limit" in said and "has failed with status 3" in said

    wait("the limit", 60, lambda: "timed out" in project.flotilla("ps", "hangs"), pause=1)
    wait("the notices", 120, are_noticed, pause=2)
    began = wait("a run", 60, lambda: find_job(project, "hangs")["last_run"], pause=2)["began"]
    wait("the next run", 60, lambda: find_job(project, "hangs")["last_run"]["began"] > began, pause=2)
    assert "the run was stopped at its time_limit" in project.flotilla("logs", "hangs")
    assert project.read_journal("shop-mail@1.service").count("retry") == 2
    assert project.read_journal("shop-migrate.service").count("migrated") == 1
    project.flotilla("down")
    wait("the notices' end", 60, lambda: "job hangs" not in project.lab.fleetctl("notices", check=False), pause=2)


@contextmanager
def visiting(lab: Lab) -> Iterator[None]:
    """Send about 20 requests a second."""
    stop = threading.Event()

    def visit() -> None:
        while not stop.wait(0.04):
            with suppress(requests.RequestException):
                requests.get(f"http://{lab.address(lab.hosts[1])}/cgi-bin/page", headers={"Host": HOST}, timeout=5)

    (thread := threading.Thread(target=visit)).start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def describe_server(project: Project, status: int) -> None:
    page = rf"""printf '#!/bin/sh\nprintf "Status: {status} x\\r\\n\\r\\n"\n' >/www/cgi-bin/page"""
    text = f"mkdir -p /www/cgi-bin; {page}; chmod +x /www/cgi-bin/page; exec httpd -f -p 8000 -h /www"
    project.describe({"web": script(text, expose=[8000])}, {"web": {"listen": [{"host": HOST}]}})


@docker_only
def test_a_release_that_answers_500_is_rolled_back(project: Project) -> None:
    def has_figures() -> bool:
        found = json.loads(project.flotilla("stats", "--format=json"))
        return bool(found and found[0]["requests"] > 100 and found[0]["cpu"] > 0)

    describe_server(project, 200)
    project.up()
    with visiting(project.lab):
        wait("figures", 90, has_figures, pause=2)
        describe_server(project, 500)
        assert "with a status from 500" in project.up("--wait", fails=True)
        describe_server(project, 202)
        assert "Release 3 of shop" in project.up("--wait")
    request = "import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/fleet.sock');"
    request += r"s.send(b'GET /metrics HTTP/1.0\r\n\r\n'); print(s.makefile().read())"
    metrics = project.lab.on(project.lab.hosts[1], "python3", stdin=request)
    assert 'flotilla_service_errors_total{service="shop-web"}' in metrics


def test_the_last_machine_says_that_the_quorum_is_lost(lab: Lab) -> None:
    def read_alarms() -> str:
        return lab.on(lab.hosts[0], "journalctl -q -o cat -t fleet-notify")

    lab.play("site.yml", fleet_notify_command="cat")
    for host in lab.hosts[1:]:
        lab.on(host, "systemctl stop etcd")
    try:
        wait("the alarm", 60, lambda: f"new: {lab.hosts[0]} reaches no quorum" in read_alarms(), pause=1)
    finally:
        lab.on_all("systemctl start --no-block etcd")
    wait("its end", 120, lambda: f"over: {lab.hosts[0]} reaches no quorum" in read_alarms(), pause=1)
    assert read_alarms().count("reaches no quorum") == 2
