# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What is left of fleetd when it is dead: stopping what must not run twice."""

import re
import subprocess
import sys
import time
from pathlib import Path

import pytest
from support.commands import ROOT

from flotilla.common import codec
from flotilla.fleetd.cluster.promise_rule import Held
from flotilla.fleetd.fence_command import fence, fence_later, must_fence, run
from flotilla.fleetd.main import main
from flotilla.runtime.clock import now
from flotilla.runtime.state_files import StateFiles

pytestmark = pytest.mark.usefixtures("virtual_time")


@pytest.mark.parametrize(
    ("result", "deadline", "expected"),
    [
        ("success", 50.0, False),  # stopped or restarted by systemctl
        ("success", 150.0, False),
        ("", 50.0, False),  # not called by systemd
        ("watchdog", 150.0, True),  # hung: it may hang again
        ("watchdog", 50.0, True),
        ("signal", 150.0, False),  # crashed: the next one looks after its units
        ("signal", 50.0, True),  # crashed so often that its lease is over
        ("exit-code", 150.0, False),  # cannot start
        ("exit-code", 100.0, True),
        ("later", 150.0, False),  # the next one has renewed the lease
        ("later", 50.0, True),
    ],
)
def test_who_stops_fenced_units(result: str, deadline: float, expected: bool) -> None:
    assert must_fence(result, deadline, 100.0) is expected


SYSTEMCTL = """#!/bin/sh
echo "$*" >>{log}
case "$*" in
*slow*) [ "$1" = kill ] && touch {log}.killed; while [ "$1" = stop ] && [ ! -e {log}.killed ]; do sleep 0.05; done;;
esac
"""


def test_fence_stops_what_is_fenced_and_runs_all_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log = tmp_path / "log"
    program = tmp_path / "systemctl"
    program.write_text(SYSTEMCTL.format(log=log))
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    state_files = StateFiles(tmp_path / "state")
    for name, fenced, job in [
        ("slow.service", True, "launched"),
        ("quick.service", True, "launched"),
        ("run.service", False, "launched"),
        ("loaded.service", True, "loaded"),
    ]:
        state_files.write(f"unit-{name}", {"name": name, "fenced": fenced, "job": job})
    begun = time.monotonic()
    fence(state_files, grace=2.0)
    assert time.monotonic() - begun < 2.0
    assert sorted(log.read_text().splitlines()) == [
        "--job-mode=ignore-dependencies stop --no-block -- quick.service slow.service",
        "kill -s KILL -- slow.service",
        "stop -- quick.service",
        "stop -- slow.service",
    ]
    jobs = {name: state_files.read(name)["job"] for name in state_files.names("unit-")}
    assert jobs == {
        "unit-loaded.service": "loaded",
        "unit-quick.service": "loaded",
        "unit-run.service": "launched",
        "unit-slow.service": "loaded",
    }


@pytest.mark.parametrize(("result", "looks_again"), [("signal", True), ("later", False), ("success", False)])
def test_a_crash_is_looked_at_again_when_the_lease_is_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, result: str, looks_again: bool
) -> None:
    """The next fleetd may hang while it starts, when no watchdog looks after it yet."""
    program = tmp_path / "systemd-run"
    program.write_text(f'#!/bin/sh\necho "$*" >>{tmp_path}/log\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("SERVICE_RESULT", result)
    conf = tmp_path / "fleet.conf"
    conf.write_text(f"state_directory={tmp_path}/state\n")
    StateFiles(tmp_path / "state").write("deadline", {"boottime": now() + 20})
    assert main(["-config", str(conf), "--fence"]) == 0
    called = (tmp_path / "log").read_text() if (tmp_path / "log").exists() else ""
    assert bool(re.search(r"SERVICE_RESULT=later .* sleep (19|20)\.\d .*--fence$", called, re.M)) == looks_again
    assert bool(called) == looks_again


def test_reloads_of_systemd_do_not_put_off_the_later_look(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each starts a timer anew, so on a busy machine one never elapses."""
    program = tmp_path / "systemd-run"
    program.write_text('#!/bin/sh\nfor word; do shift; case $word in --on-*) exit ;; --) exec "$@" ;; esac; done\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    begun = time.monotonic()
    fence_later(0.2, ["touch", str(tmp_path / "looked again")])
    assert (tmp_path / "looked again").exists()
    assert time.monotonic() - begun >= 0.2


def test_a_unit_is_fenced_although_fleetds_libraries_are_missing(tmp_path: Path) -> None:
    (tmp_path / "systemctl").symlink_to("/bin/echo")
    (conf := tmp_path / "fleet.conf").write_text(f"state_directory={tmp_path}/state\n")
    StateFiles(tmp_path / "state").write("unit-db.service", {"name": "db.service", "fenced": True, "job": "launched"})
    output = subprocess.check_output(
        [sys.executable, "-S", "-m", "flotilla.fleetd.main", "-config", conf, "--fence"],
        env={"PATH": str(tmp_path), "PYTHONPATH": str(ROOT / "src"), "SERVICE_RESULT": "exit-code"},
    )
    hurry = b"--job-mode=ignore-dependencies stop --no-block -- db.service"
    assert sorted(output.splitlines()) == [hurry, b"stop -- db.service"]


@pytest.mark.parametrize(
    ("result", "promised", "stopped", "looks_again"),
    [
        ("signal", 7.0, ["single.service"], True),  # the next fleetd may go on asking, or fail to start
        ("later", 7.0, ["single.service"], True),
        ("later", -1.0, ["db.service", "single.service"], False),
        ("watchdog", 7.0, ["db.service", "single.service"], False),
    ],
)
def test_a_promise_spares_its_unit_until_it_is_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, result: str, promised: float, stopped: list[str], looks_again: bool
) -> None:
    for name in ("systemctl", "systemd-run"):
        (tmp_path / name).write_text(f'#!/bin/sh\necho "$*" >>{tmp_path}/log\n')
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    state_files = StateFiles(tmp_path / "state")
    for name in ("db.service", "single.service"):
        state_files.write(f"unit-{name}", {"name": name, "fenced": True, "job": "launched"})
    state_files.write("held", codec.encode(Held(until={"db.service": now() + promised})))
    run(state_files, result, 2.0, ["fleetd", "--fence"])
    log = (tmp_path / "log").read_text()
    assert f"--no-block -- {' '.join(stopped)}\n" in log
    assert (sorted(re.findall(r"stop -- (\S+)", log)), "sleep 7.0" in log) == (stopped, looks_again)
