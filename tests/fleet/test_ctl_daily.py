# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""explain, events and top: what a unit is doing and why, what changes, and what it takes."""

import json
import signal
import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest
from ctl_runner import F1, F2, GLOBAL, PLAIN, Ctl, running
from support.wait import wait
from world import A, B, unit, world

from flotilla.cli.fleetctl import top, watch
from flotilla.cli.fleetctl.explain import explain
from flotilla.common.unit import records
from flotilla.common.unit.option import UnitOption
from flotilla.common.unit.records import Machine, UnitState
from flotilla.fleetd.cluster.remote_exec import Answer
from flotilla.fleetd.host import usage
from flotilla.store.model import decode_target, encode_target

CORE_1 = Machine(F1, "10.78.0.11", {"disk": "ssd"}, name="core-01")
CORE_2 = Machine(F2, "10.78.0.12", {}, name="core-02")
SSD = (*PLAIN, UnitOption("X-Fleet", "MachineMetadata", "disk=ssd"), UnitOption("X-Fleet", "Conflicts", "db*"))


def wanted(options: tuple[UnitOption, ...] = PLAIN, **fields: str) -> records.Unit:
    return records.Unit("u.service", options, "launched")._replace(**fields)


def told(unit_: records.Unit, *states: UnitState, **figures: object) -> list[str]:
    return explain(unit_, states, [CORE_1, CORE_2], {F1: figures})


# -- explain -------------------------------------------------------------------


def test_why_a_unit_is_where_it_is(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "UTC")
    state = UnitState("u.service", F1, "", "loaded", "active", "running")
    moved = f"leaves machine {F2}, which is being drained"
    assert told(wanted(SSD, machine_id=F1, current_state="launched", moved=moved), state, since=86400, restarts=2) == [
        "u.service is on core-01.",
        "It needs a machine with disk=ssd and it may not be beside db*. By themselves 1 of 2 machines will do.",
        "Why it is not where it was before: leaves machine core-02, which is being drained.",
        "On core-01: systemd says active/running since 1970-01-02 00:00:00 UTC; systemd has restarted it 2 times,"
        " as it had"
        " ended.",
    ]


def test_why_a_unit_is_nowhere_or_does_not_run() -> None:
    assert told(wanted(reason="no machine has disk=hdd"))[::2] == [
        "u.service is on no machine.",
        "What holds it up: no machine has disk=hdd.",
    ]
    assert told(wanted(desired_state="inactive"))[0].startswith("u.service is stored, and nobody wants it to run")
    failed = UnitState("u.service", F1, "", "loaded", "failed", "failed")
    on_it = wanted(machine_id=F1, current_state="launched")
    assert told(on_it, failed, result="exit-code", status=3)[-1] == (
        "On core-01: systemd says failed/failed; unit u.service failed (failed/failed); its last run ended with"
        " exit-code, exit status 3."
    )
    refused = failed._replace(active="inactive", sub="dead", error="no space left")
    assert "the machine cannot do what is wanted: no space left" in told(on_it, refused)[-1]
    assert told(wanted(GLOBAL), failed)[0] == ("u.service is global, for every machine that fits. It is on 1 of 2.")


def test_explain_asks_the_machines(ctl: Ctl) -> None:
    ctl.store.answers = [Answer(json.dumps({"at": 1, "units": {"u.service": {"restarts": 1}}}), 0)]
    assert "systemd has restarted it 1 time, as it had ended" in ctl.ok("explain", "u")
    ctl.store.answers = [Answer("a machine cannot be asked for 'usage'\n", 2)]
    assert "systemd says active/running.\n" in ctl.ok("explain", "u")
    assert ctl.ok("explain", "lost").endswith("What holds it up: no machine has disk=ssd.\n")


def test_explain_takes_a_service_for_its_replicas(ctl: Ctl) -> None:
    for number in (1, 2):
        ctl.store.units[f"web@{number}.service"] = replace(ctl.store.units["u.service"], name=f"web@{number}.service")
    told = ctl.ok("explain", "web")
    assert "web@1.service is " in told
    assert "web@2.service is " in told


def test_the_engine_remembers_why_a_unit_moved() -> None:
    here = world(unit("u.service"), machines="ab")
    assert (here.where("u.service"), here.targets["u.service"].moved) == (A, "")
    here.machines[A] = replace(here.machines[A], draining=True)
    here.settle()
    assert here.where("u.service") == B
    assert here.targets["u.service"].moved == f"leaves machine {A}, which is being drained"
    here.machines[A] = replace(here.machines[A], draining=False)
    here.lose(B)
    here.settle()
    target = here.targets["u.service"]
    assert (target.machine, target.moved) == (A, f"machine {B} was lost")
    assert decode_target("k", encode_target(target)).moved == target.moved


# -- events --------------------------------------------------------------------


def test_changes_are_told_once_as_they_come(ctl: Ctl) -> None:
    def change() -> None:
        unit_ = ctl.store.units["u.service"]
        ctl.store.tell("machine", "", F1)  # nothing that is shown has changed
        ctl.store.publish(replace(running("u.service", F2, unit_), active="failed", sub="failed"))
        ctl.store.publish(replace(running("u.service", F2, unit_), active="failed", sub="failed"))
        ctl.store.place("u.service", "", f"waits until machine {F2} has stopped it")
        ctl.store.forget("u.service", F2)
        ctl.store.present.pop(F2)
        ctl.store.tell("machine", "", F2, deleted=True)

    with ctl.process("events") as process:
        assert process.stdout is not None
        wait("fleetctl listens", 30, lambda: ctl.store.listened, 0.05)
        ctl.server.run(change)
        lines = [process.stdout.readline().decode().rstrip("\n").partition("  ")[2] for _line in range(3)]
        process.send_signal(signal.SIGINT)
        assert process.wait(10) == 130
    assert lines == [
        "u.service  f2000000.../10.78.0.12  has left the machine",
        f"u.service  launched: waits until machine {F2} has stopped it",
        "f2000000.../10.78.0.12  is gone",
    ]


# -- top -----------------------------------------------------------------------

SHOWN = """\
Id=-.slice
CPUUsageNSec=5000000000
MemoryCurrent=1073741824

Id=web@1.service
CPUUsageNSec=1000000000
MemoryCurrent=1048576
NRestarts=2
ExecMainStatus=1
Result=exit-code
ActiveEnterTimestampMonotonic=400000000

Id=idle.service
CPUUsageNSec=[not set]
MemoryCurrent=18446744073709551615
Result=success

Id=docker-4f1c.scope
CPUUsageNSec=2000000000
MemoryCurrent=3145728
"""


def test_a_container_counts_for_its_unit() -> None:
    units = ["idle.service", "web@1.service"]
    for container in ({"Id": "4f1c", "Labels": {"flotilla.unit": units[1]}}, {"Id": "4f1c", "Names": ["/web-1"]}):
        groups = usage.containers_of([container, {"Id": "other", "Names": ["/else"]}], units)
        assert usage.add_containers(usage.parse(SHOWN, booted=86000), groups) == {
            "-.slice": {"cpu": 5 * 10**9, "memory": 2**30},
            "web@1.service": {
                "cpu": 3 * 10**9,
                "memory": 4 * 2**20,
                "restarts": 2,
                "status": 1,
                "since": 86400,
                "result": "exit-code",
            },
            "idle.service": {},
        }


async def test_figures_of_an_older_systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """systemctl knows --timestamp=unix since 251 only, and Ubuntu 22.04 has 249."""
    program = tmp_path / "systemctl"
    program.write_text(
        "#!/bin/sh\n"
        'for word in "$@"; do case $word in --timestamp=*) echo "Invalid value" >&2; exit 1;; esac; done\n'
        "echo Id=u.service; echo ActiveEnterTimestampMonotonic=1000000\n"
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    figures = json.loads(await usage.read({"u.service": "u.service"}))["units"]
    assert figures["u.service"]["since"] == pytest.approx(time.time() - time.monotonic() + 1, abs=2)


def test_shares_of_a_processor() -> None:
    before = {F1: {"at": 0, "units": {"-.slice": {"cpu": 0}, "a": {"cpu": 9}, "b": {}}}}
    now = {F1: {"at": 100, "units": {"-.slice": {"cpu": 50}, "a": {"cpu": 1}, "b": {"cpu": 25}, "new": {"cpu": 9}}}}
    assert [(use.unit, use.cpu) for use in top.uses(before, now)] == [
        ("", 50.0),
        ("b", 25.0),
        ("a", None),
        ("new", None),
    ]
    assert top.pause(now) == top.PAUSE
    assert top.pause({str(number): now[F1] for number in range(1000)}) > 2 * top.PAUSE


def test_top_in_a_pipe_tells_once(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(top, "FIRST", 0.01)
    ctl.store.answers = [Answer(json.dumps({"at": 1, "units": {"u.service": {"memory": 2**20}}}), 0)]
    assert ctl.ok("top").splitlines()[:2] == [
        "UNIT\t\tMACHINE\t\t\tCPU\tMEMORY",
        "u.service\tf1000000.../10.78.0.11\t-\t1 MiB",
    ]
    assert json.loads(ctl.ok("top", "--format=json", "--fields=unit,memory"))[0] == {
        "unit": "u.service",
        "memory": 2**20,
    }
    ctl.store.answers = [Answer("no systemd\n", 2)]
    status, _out, err = ctl("top")
    assert status == 1
    assert err.count("cannot tell what its units take: no systemd") == 3


def test_top_survives_a_restart_of_the_daemon(ctl: Ctl, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "AWAY", 0.2)
    monkeypatch.setattr(watch, "RETRY", 0.1)
    ctl.store.answers = [Answer(json.dumps({"at": 1, "units": {"u.service": {"memory": 2**20}}}), 0)]
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    timer = threading.Timer(0.3, ctl.server.stop)
    timer.start()
    status, out, err = ctl("top")
    timer.join()
    assert status == 1
    assert "1 MiB" in out
    assert "(trying again)\n" in err
