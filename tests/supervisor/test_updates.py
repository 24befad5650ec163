# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How the supervisor replaces the container of a running unit, and takes that back."""

import os
import socket
import subprocess
import time
from typing import Any

import pytest
from support.played_engine import Machine
from support.wait import wait

SECONDS = 30
HTTP, ADMIN, DOCKERS_RESOLVER = "00000000:0050", "00000000:0051", "0B00007F:9001"
STARTS_FIRST = ["create c2", "start c2", "up c2", "stop c1"]
STOPS_FIRST = ["create c2", "stop c1", "start c2", "up c2"]


def start(machine: Machine, listen: str = HTTP) -> subprocess.Popen[bytes]:
    main = machine.call("run", machine.write_spec(LISTEN=listen))
    machine.await_event("READY")
    return main


def update(machine: Machine, order: str, seconds: int = SECONDS, **keys: Any) -> int:
    return machine.call("update", machine.write_spec(VERSION="2", **keys), order, str(seconds)).wait(SECONDS)


def require_only(machine: Machine, main: subprocess.Popen[bytes], container: str) -> None:
    """The unit has this one container, under its name, and ends with it."""
    wait("one container", SECONDS, lambda: machine.list_names() == {container: "web-1"}, pause=0.01)
    machine.end(container, 42)
    assert main.wait(SECONDS) == 42


@pytest.mark.parametrize(
    ("order", "listen", "steps"),
    [
        ("start-first", "", STARTS_FIRST),
        ("stop-first", HTTP, STOPS_FIRST),
        ("by-ports", f"{HTTP} {ADMIN}", STARTS_FIRST),
        ("by-ports", DOCKERS_RESOLVER, STOPS_FIRST),
    ],
)
def test_the_order_of_an_update(machine: Machine, order: str, listen: str, steps: list[str]) -> None:
    main = start(machine, listen)
    assert update(machine, order, LISTEN=HTTP) == 0
    require_only(machine, main, "c2")
    assert machine.list_events(*steps) == steps


def test_draining_takes_none_of_an_updates_time(machine: Machine) -> None:
    start(machine)
    (machine.root / "busy").touch()
    call = machine.call("update", machine.write_spec(VERSION="2"), "stop-first", "2")
    machine.await_event("EXTEND", 20)
    (machine.root / "busy").unlink()
    machine.await_event("start c2")
    time.sleep(0.3)
    machine.listen("c2", HTTP)
    assert call.wait(SECONDS) == 0


def test_a_container_that_was_stopped_in_vain_gets_connections_only_when_it_listens_again(machine: Machine) -> None:
    start(machine)
    machine.containers["c1"]["Config"]["Env"].append("LISTEN=")
    call = machine.call("update", machine.write_spec(EXIT="3"), "stop-first", "30")
    machine.await_event("start c1", 2)
    time.sleep(0.3)
    assert machine.list_events("up") == ["up c1"]
    machine.listen("c1", HTTP)
    assert (call.wait(SECONDS), machine.list_events("up")) == (os.EX_UNAVAILABLE, ["up c1"] * 2)


def test_the_same_spec_replaces_nothing(machine: Machine) -> None:
    main = start(machine)
    assert machine.call("update", machine.write_spec(LISTEN=HTTP), "stop-first", "30").wait(SECONDS) == 0
    require_only(machine, main, "c1")


def test_a_version_that_does_not_come_up_goes_and_the_old_one_was_never_stopped(machine: Machine) -> None:
    main = start(machine)
    failures: dict[str, dict[str, Any]] = {
        "ended with 3": {"EXIT": "3"},
        "exits with 1: no database": {"HEALTH": "unhealthy"},
        "no such user": {"REFUSE": "no such user"},
        "0.0.0.0:80 as the old one did": {"seconds": 2},
        "0.0.0.0:81 (if it needs longer": {"seconds": 2, "LISTEN": HTTP, "ready_ports": [81]},
    }
    for reason, keys in failures.items():
        assert update(machine, "start-first", **keys) == 1
        assert reason in machine.list_events("ERRNO")[-1]
    assert {*machine.list_events("up", "stop c1")} == {"up c1"}
    require_only(machine, main, "c1")


def test_what_cannot_be_created_stops_nothing(machine: Machine) -> None:
    main = start(machine)
    assert update(machine, "stop-first", image="nowhere:1") == 1
    assert update(machine, "stop-first", needs_health_check=True) == 1
    machine.nonsense = True
    assert update(machine, "stop-first") == 1
    assert "the container engine's answer" in machine.list_events("ERRNO")[-1]
    machine.nonsense = False
    assert not machine.list_events("stop")
    require_only(machine, main, "c1")


@pytest.mark.parametrize("event", ["", "remove c2", "start c1"])
def test_a_container_that_was_stopped_in_vain_is_started_again(machine: Machine, event: str) -> None:
    main = start(machine)
    machine.kill_after = event
    assert update(machine, "stop-first", EXIT="3") == os.EX_UNAVAILABLE
    assert "was started again" in machine.list_events("ERRNO")[-1]
    assert machine.list_events("stop c1", "start c1") == ["start c1", "stop c1", "start c1"]
    require_only(machine, main, "c1")


def test_an_old_container_that_does_not_start_again_is_not_said_to_run(machine: Machine) -> None:
    main = start(machine)
    machine.containers["c1"]["Config"]["Env"].append("REFUSE=no device")
    assert update(machine, "stop-first", EXIT="3") == os.EX_UNAVAILABLE
    assert "did not start again" in machine.list_events("ERRNO")[-1]
    assert main.wait(SECONDS) == 143


@pytest.mark.parametrize(
    ("order", "event"),
    [
        *(("stop-first", event) for event in ("create c2", "stop c1", "start c2", "remove c1")),
        *(("start-first", event) for event in ("start c2", "rename c1", "rename c2", "stop c1")),
    ],
)
def test_an_update_ends_well_wherever_the_supervisor_dies(machine: Machine, order: str, event: str) -> None:
    main = start(machine)
    machine.kill_after = event
    assert update(machine, order, LISTEN=HTTP) == 0
    _first, second = machine.list_events("start")
    require_only(machine, main, second.split()[1])
    assert (machine.kill_after, machine.list_events("stop")) == ("", ["stop c1"])


@pytest.mark.parametrize("is_stopped", [False, True])
def test_an_update_that_systemd_ends_is_taken_back(machine: Machine, is_stopped: bool) -> None:
    main = start(machine)
    call = machine.call("update", machine.write_spec(HEALTH="starting"), "stop-first", "300")
    machine.await_event("start c2")
    for process in [main] * is_stopped + [call]:
        process.terminate()
        process.wait()
    if is_stopped:
        assert machine.call("stop", "10").wait(SECONDS) == 0
        assert {key: one["State"]["Running"] for key, one in machine.containers.items()} == {"c1": False}
    else:
        machine.await_event("up c1", 2)
        require_only(machine, main, "c1")


def test_the_old_container_starts_again_though_the_new_one_cannot_be_removed(machine: Machine) -> None:
    start(machine)
    assert update(machine, "stop-first", EXIT="3", BROKEN="DELETE") == os.EX_UNAVAILABLE
    assert machine.containers["c1"]["State"]["Running"]


def test_stopping_first_also_waits_for_the_container_of_the_update_before(machine: Machine) -> None:
    start(machine)
    assert update(machine, "start-first", LISTEN=HTTP) == update(machine, "stop-first", LISTEN=HTTP, MORE="1") == 0
    assert machine.list_events("stop c1", "start c3") == ["stop c1", "start c3"]


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_the_last_output_of_the_old_container_is_copied_by_the_next_supervisor(machine: Machine, order: str) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
        journal.bind(str(machine.root / "journal"))
        journal.setblocking(False)
        machine.call("run", machine.write_spec({"log_driver": "local"}, LISTEN=HTTP))
        machine.await_event("READY")
        machine.kill_after = "stop c1"
        assert update(machine, order, LISTEN=HTTP) == 0
        machine.await_event("remove c1")
        assert journal.recv(999).endswith(b"MESSAGE=c1 has ended\n")
