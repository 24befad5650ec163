# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The daily commands from a computer outside of the cluster, by the file that site.yml has written, on real machines.

A test continues with what the one before has left.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from daytwo.lab import Lab
from support.deployed import wait

ROOT = Path(__file__).resolve().parents[2]
TALK = "trap 'exit 0' TERM; while :; do echo replica %i on %H; sleep 0.5 & wait $!; done"
SERVICE = {"image": "flotilla/busybox:1", "command": ["/bin/sh", "-c", TALK]}
SERVICES = [
    {"name": "web", "replicas": 3, "environment": {"NUMBER": "%i"}, **SERVICE},
    {"name": "db", "volumes": ["rows:/data"], **SERVICE},
]


class Laptop(Lab):
    def words(self, *words: str) -> list[str]:
        return [sys.executable, "-m", "flotilla_fleet.ctl.main", f"--cluster={self.folder}/pki/fleetctl.conf", *words]

    def ctl(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.words(*words), cwd=ROOT / "fleet", input="", capture_output=True, text=True, timeout=120, check=False
        )

    def rows(self, command: str) -> list[dict[str, Any]]:
        done = self.ctl(command, "--format=json")
        if done.returncode:
            raise OSError(done.stderr)
        return json.loads(done.stdout)

    def where(self, unit: str) -> str:
        rows = self.rows("list-units")
        return next((row["host"] for row in rows if (row["unit"], row["active"]) == (unit, "active")), "")

    @contextmanager
    def following(self, *words: str) -> Iterator[Path]:
        """The file to which a command writes that has no end."""
        path = self.folder / words[0]
        with path.open("w") as file, subprocess.Popen(self.words(*words), cwd=ROOT / "fleet", stdout=file) as process:
            try:
                yield path
            finally:
                process.terminate()


@pytest.fixture(scope="module")
def laptop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Laptop]:
    cluster = Laptop(tmp_path_factory.mktemp("laptop"), os.environ.get("LAPTOP_CLUSTER", "laptop"), "l-")
    role = {"role": "flotilla.cluster.service", "vars": {"service_group": "shop", "service_list": SERVICES}}
    playbook = cluster.folder / "shop.yml"
    playbook.write_text(json.dumps([{"hosts": "machines", "gather_facts": False, "roles": [role]}]))
    try:
        cluster.up()
        cluster.play("site.yml")
        cluster.play(str(playbook))
        yield cluster
    finally:
        cluster.down()


@pytest.mark.parametrize("number", ["1", "2", "3"])
def test_exec_reaches_the_container_on_any_machine(laptop: Laptop, number: str) -> None:
    done = laptop.ctl("exec", f"web@{number}", "--", "sh", "-c", "echo $NUMBER; exit 7")
    assert (done.stdout, done.returncode) == (f"{number}\n", 7), done.stderr


def test_top_counts_what_a_container_takes(laptop: Laptop) -> None:
    """Local hosts count no memory."""
    spin = "timeout 15 sh -c 'while :; do :; done' >/dev/null 2>&1 &"
    assert not laptop.ctl("exec", "web@2", "--", "sh", "-c", spin).returncode
    replicas = [row for row in laptop.rows("top") if (row["unit"] or "").startswith("web@")]
    *others, busiest = sorted(replicas, key=lambda row: row["cpu"])
    assert busiest["unit"] == "web@2.service"
    assert busiest["cpu"] > 5 * others[-1]["cpu"]


def test_a_drain_names_the_volume_that_stays_behind(laptop: Laptop) -> None:
    host = laptop.where("db@1.service")
    assert (
        "has the only copy of these volumes, which do not move: rows (db@1.service)" in laptop.ctl("drain", host).stderr
    )
    assert not laptop.ctl("undrain", host).returncode
    assert not laptop.ctl("rebalance", "--apply").returncode


def test_journal_and_events_go_on_when_the_machine_of_the_tunnel_dies(laptop: Laptop) -> None:
    lost = laptop.hosts[0]
    number = next(number for number in (1, 2, 3) if laptop.where(f"web@{number}.service") == lost)
    with laptop.following("journal", "-f", "web") as journal, laptop.following("events") as events:
        wait("all replicas", 30, lambda: all(f"replica {one} on" in journal.read_text() for one in (1, 2, 3)))
        known = len(journal.read_text())
        laptop.tool("kill", "--cluster", laptop.cluster, lost)
        host = wait("another machine", 120, lambda: laptop.where(f"web@{number}.service").replace(lost, ""))
        wait("its lines from there", 60, lambda: f"replica {number} on {host}" in journal.read_text()[known:])
        assert not laptop.ctl("stop", "db@1").returncode
        wait("the next event", 60, lambda: "db@1.service" in events.read_text())
    said = laptop.ctl("explain", f"web@{number}").stdout
    assert f"is on {host}." in said
    assert "Why it is not where it was before" in said
