# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The daily commands from a computer outside the cluster, by the file that site.yml has written, on real machines."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from support.commands import ROOT
from support.lab import Lab
from support.restored import restore
from support.wait import wait

TALK = "trap 'exit 0' TERM; while :; do echo replica %i on %H; sleep 0.5 & wait $!; done"
SERVICE = {"image": "flotilla/busybox:1", "command": ["/bin/sh", "-c", TALK]}
SERVICES = [
    {"name": "web", "replicas": 3, "environment": {"NUMBER": "%i"}, **SERVICE},
    {"name": "db", "volumes": ["rows:/data"], **SERVICE},
]


def command_line(lab: Lab, *words: str) -> list[str]:
    return [sys.executable, "-m", "flotilla.cli.fleetctl.main", f"--cluster={lab.folder}/pki/fleetctl.conf", *words]


def ctl(lab: Lab, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command_line(lab, *words),
        cwd=ROOT / "src",
        input="",
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


def rows_of(lab: Lab, command: str) -> list[dict[str, Any]]:
    done = ctl(lab, command, "--format=json")
    if done.returncode:
        raise OSError(done.stderr)
    return json.loads(done.stdout)


def where(lab: Lab, unit: str) -> str:
    rows = rows_of(lab, "list-units")
    return next((row["host"] for row in rows if (row["unit"], row["active"]) == (unit, "active")), "")


@contextmanager
def following(lab: Lab, *words: str) -> Iterator[Path]:
    """The file to which a command writes that has no end."""
    path = lab.folder / words[0]
    with (
        path.open("w") as file,
        subprocess.Popen(command_line(lab, *words), cwd=ROOT / "src", stdout=file) as process,
    ):
        try:
            yield path
        finally:
            process.terminate()


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with restore(tmp_path_factory.mktemp("laptop")) as made:
        role = {"role": "flotilla.cluster.service", "vars": {"service_application": "shop", "service_list": SERVICES}}
        playbook = made.folder / "shop.yml"
        playbook.write_text(json.dumps([{"hosts": "machines", "gather_facts": False, "roles": [role]}]))
        made.play(playbook)
        yield made


@pytest.fixture(autouse=True)
def all_running(lab: Lab) -> None:
    if not lab.is_on(lab.hosts[0]):
        lab.revive()
        lab.fleetctl("start db@1")


@pytest.mark.parametrize("number", ["1", "2", "3"])
def test_exec_reaches_the_container_on_any_machine(lab: Lab, number: str) -> None:
    done = ctl(lab, "exec", f"web@{number}", "--", "sh", "-c", "echo $NUMBER; exit 7")
    assert (done.stdout, done.returncode) == (f"{number}\n", 7), done.stderr


def test_top_counts_what_a_container_takes(lab: Lab) -> None:
    """Local hosts count no memory."""
    spin = "timeout 15 sh -c 'while :; do :; done' >/dev/null 2>&1 &"
    assert not ctl(lab, "exec", "web@2", "--", "sh", "-c", spin).returncode
    replicas = [row for row in rows_of(lab, "top") if (row["unit"] or "").startswith("web@")]
    *others, busiest = sorted(replicas, key=lambda row: row["cpu"])
    assert busiest["unit"] == "web@2.service"
    assert busiest["cpu"] > 5 * others[-1]["cpu"]


def test_a_drain_names_the_volume_that_stays_behind(lab: Lab) -> None:
    host = where(lab, "db@1.service")
    assert "has these volumes without a backup: rows (db@1.service)" in ctl(lab, "drain", host).stderr
    assert not ctl(lab, "undrain", host).returncode
    assert not ctl(lab, "rebalance", "--apply").returncode


def test_journal_and_events_go_on_when_the_machine_of_the_tunnel_dies(lab: Lab) -> None:
    lost = lab.hosts[0]
    number = next(number for number in (1, 2, 3) if where(lab, f"web@{number}.service") == lost)
    with following(lab, "journal", "-f", "web") as journal, following(lab, "events") as events:
        wait("all replicas", 30, lambda: all(f"replica {one} on" in journal.read_text() for one in (1, 2, 3)))
        known = len(journal.read_text())
        lab.kill(lost)
        host = wait("another machine", 120, lambda: where(lab, f"web@{number}.service").replace(lost, ""))
        wait("its lines from there", 60, lambda: f"replica {number} on {host}" in journal.read_text()[known:])
        # not the database, which may have been lost with the machine
        other, known = f"web@{number % 3 + 1}.service", len(events.read_text())
        assert not ctl(lab, "stop", other).returncode
        wait("the next event", 60, lambda: other in events.read_text()[known:])
    said = ctl(lab, "explain", f"web@{number}").stdout
    assert f"is on {host}." in said
    assert "Why it is not where it was before" in said
