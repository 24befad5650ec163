# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three machines deploy a repository by themselves: what works, what is broken, and while the one that does is lost.

A test goes on with what the one before has left.
"""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.lab import Lab, unchanged, words
from support import docker_compose
from support.deployed import wait

HERE = Path(__file__).resolve().parent
CLUSTER = os.environ.get("GIT_CLUSTER", "git")
PORT = 8070
COMPOSE = """
services:
  web:
    image: flotilla/busybox:1
    command: [sh, -c, "trap 'exit 0' TERM; echo $$TEXT >/www/index.html; httpd -f -p 8080 -h /www & wait"]
    environment: {{TEXT: "{text} ${{WORD}}"}}
    ports: ["{port}:8080"]
    healthcheck: {{test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:{checked}/"], interval: 1s, retries: 3}}
"""


NOTES = """
  notes:
    image: flotilla/busybox:1
    command: [sh, -c, "echo begun >>/data/notes; exec sleep infinity"]
    volumes: [notes:/data]
volumes: {notes: }
"""


class Machines(Lab):
    """Three machines, and a server of repositories on this one."""

    packages = "installed"

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, CLUSTER, "g-")
        self.clone = folder / "clone"

    @property
    def gateway(self) -> str:
        return self.addresses[0].rpartition(".")[0] + ".1"

    def git(self, *more: str) -> str:
        who = ("-c", "user.name=a", "-c", "user.email=a@example.org")
        done = subprocess.run(["git", *who, *more], cwd=self.clone, check=True, capture_output=True, text=True)
        return done.stdout.strip()

    def push(self, text: str, checked: int = 8080, more: str = "") -> str:
        """A new version of the shop; the beginning of its commit."""
        (self.clone / "compose.yaml").write_text(COMPOSE.format(text=text, port=PORT, checked=checked) + more)
        self.git("add", ".")
        self.git("commit", "--quiet", f"--message=Say {text}")
        self.git("push", "--quiet", "origin", "main")
        return self.git("rev-parse", "HEAD")[:8]

    def set_up(self, **variables: object) -> str:
        url = f"git://{self.gateway}/shop.git"
        given = {"service_compose_variables": {"WORD": "s3cret"}}
        return self.play(
            "from_git.yml", repository=url, compose="compose.yaml", git_interval=2, git_variables=given, **variables
        )

    def job(self) -> dict[str, str]:
        """What the cluster says of the job, {} while it says nothing."""
        for host in self.hosts:
            try:
                rows = json.loads(self.on(host, "fleetctl list-units --format=json"))
            except subprocess.CalledProcessError:  # it was killed
                continue
            return next((row for row in rows if row["unit"] == "deploy-shop.service"), {})
        return {}

    def says(self, text: str) -> bool:
        try:
            return self.get(PORT, "/").strip() == f"{text} s3cret"
        except OSError:
            return False


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    folder = tmp_path_factory.mktemp("git")
    subprocess.run(
        ["git", "init", "--quiet", "--bare", "--initial-branch=main", folder / "served/shop.git"], check=True
    )
    subprocess.run(["git", "clone", "--quiet", folder / "served/shop.git", folder / "clone"], check=True)
    cluster = Machines(folder)
    cluster.up()
    serve = [
        "git",
        "daemon",
        "--export-all",
        "--reuseaddr",
        f"--listen={cluster.gateway}",
        f"--base-path={folder}/served",
    ]
    with subprocess.Popen(serve, stderr=subprocess.DEVNULL) as server:
        cluster.play("site.yml")
        cluster.play(str(HERE / "docker_compose.yml"), program=str(docker_compose.folder() / "docker-compose"))
        yield cluster
        server.terminate()
    cluster.down()


def test_what_is_pushed_is_deployed(machines: Machines) -> None:
    commit = machines.push("one")
    machines.set_up()
    assert machines.says("one")
    assert f"main runs commit {commit}" in machines.on(machines.hosts[0], "fleetctl status deploy-shop")
    assert unchanged(machines.set_up())
    begun = time.monotonic()
    machines.push("two")
    wait("the second version", 300, lambda: machines.says("two"))
    print(f"{time.monotonic() - begun:.1f} s from the push to its page")


def test_a_version_that_fails_is_taken_back_and_the_reason_is_told(machines: Machines) -> None:
    commit = machines.push("three", checked=9)
    # the first words of it come while the version before is deployed again
    reason = wait("why", 300, lambda: (told := machines.job().get("reason") or "").endswith("runs again") and told)
    assert reason.startswith(f"commit {commit} (Say three) failed: Unit shop-web@1.service")
    assert machines.says("two")
    assert reason in machines.on(machines.hosts[1], "fleetctl list-units")


def test_another_machine_goes_on_in_the_middle_of_a_deployment(machines: Machines) -> None:
    machines.push("four")
    wait("a deployment", 60, lambda: machines.job()["active"] == "reloading")
    lost = machines.job()["host"]
    machines.tool("kill", "--cluster", CLUSTER, lost)
    wait("the version that it had begun", 400, lambda: machines.says("four"))
    machines.push("five")
    wait("the next version", 400, lambda: machines.says("five"))
    job = wait("an end without a reason", 120, lambda: (job := machines.job())["active"] == "active" and job)
    assert job["host"] != lost
    assert not job["reason"]
    machines.tool("start", "--cluster", CLUSTER, lost)


def test_what_machines_cannot_do_alone_is_refused(machines: Machines) -> None:
    file = machines.clone / "compose.yaml"
    file.write_text("services: {web: {build: .}}")
    (machines.clone / "Dockerfile").write_text("FROM flotilla/busybox:1")
    machines.git("add", ".")
    machines.git("commit", "--quiet", "--message=Build")
    machines.git("push", "--quiet")
    reason = wait("the reason", 300, lambda: machines.job().get("reason"))
    assert "shop-web would be built, and reach one machine only" in reason
    assert machines.says("five")


def test_a_service_that_comes_back_has_its_data(machines: Machines) -> None:
    """Though another machine has less to do by then, and the deployment asks none for volumes."""
    data = "/var/lib/docker/volumes/shop_notes/_data/notes"

    def begun() -> dict[str, int]:
        counts = {host: int(machines.on(host, f"cat {data} 2>/dev/null | wc -l")) for host in machines.hosts}
        return {host: count for host, count in counts.items() if count}

    machines.push("five", more=NOTES)
    (home,) = wait("its first start", 300, begun)
    machines.push("five")
    wait("its end", 300, lambda: "shop-notes" not in machines.on(home, "fleetctl list-unit-files"))
    unit = "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nMachineID=$(cat /etc/machine-id)"
    machines.on(
        home, f'for i in 1 2 3 4 5 6; do echo "{unit}" >/tmp/busy$i.service; done; fleetctl start /tmp/busy*.service'
    )
    machines.push("five", more=NOTES)
    wait("its second start", 300, lambda: begun() == {home: 2})


def test_secrets_are_in_no_unit_or_log(machines: Machines) -> None:
    for host in machines.hosts:
        assert "s3cret" not in machines.on(host, "journalctl; fleetctl cat deploy-shop.service; ps axww")


def test_it_ends(machines: Machines) -> None:
    assert "changed=0" not in words(machines.set_up(git_state="absent")).rpartition("g-01 :")[2].partition("g-02")[0]
    assert not machines.job()
    assert "deploy-shop" not in machines.on(machines.hosts[0], "fleetctl list-files")
    assert machines.says("five")
