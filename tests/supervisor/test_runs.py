# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How the supervisor starts, follows and stops the container of a unit."""

import json
import shutil
import socket
import subprocess
import time
from datetime import UTC, datetime
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest
from support.played_engine import UNIT, Machine

from flotilla.common.unit.file import parse_unit
from flotilla.spec.container import Mount
from flotilla.store.model import Target, Unit
from flotilla.supervisor.engine import split_frames
from flotilla.supervisor.replicas import has_left

SECONDS = 30


def run_to_end(machine: Machine, spec: str) -> int:
    return machine.call("run", spec).wait(SECONDS)


def test_a_container_gets_connections_when_it_is_up_and_loses_them_before_it_stops(machine: Machine) -> None:
    main = machine.call("run", machine.write_spec())
    ready = machine.await_event("READY")
    main.terminate()
    main.wait()
    assert machine.call("stop", "10").wait(SECONDS) == 0
    assert machine.list_events() == ["create c1", "start c1", "up c1", ready, "leave c1", "stop c1"]


def test_the_time_for_a_stop_begins_when_the_container_is_drained(machine: Machine) -> None:
    main = machine.call("run", machine.write_spec())
    machine.await_event("READY")
    (machine.root / "busy").touch()
    main.terminate()
    main.wait()
    stop = machine.call("stop", "10")
    assert machine.await_event("EXTEND", 2) == "EXTEND_TIMEOUT_USEC=40000000"
    assert (machine.list_events("stop"), stop.poll()) == ([], None)
    (machine.root / "busy").unlink()
    assert (stop.wait(SECONDS), machine.list_events("stop")) == (0, ["stop c1"])


def test_a_container_is_kept_through_a_boot_until_its_spec_or_its_variables_change(machine: Machine) -> None:
    (variables := machine.root / "variables").write_text("A=1\n")
    spec = machine.write_spec({"env_file": [str(variables)]}, EXIT="0")
    assert run_to_end(machine, spec) == 0
    machine.supervisor.kill()
    machine.supervisor.wait()
    shutil.rmtree(machine.root / "run")
    machine.restart_supervisor()
    assert run_to_end(machine, spec) == 0
    assert (machine.root / "run/resolv-198.18.1.2.conf").is_file()
    variables.write_text("A=2\n")
    run_to_end(machine, spec)
    for _run in range(2):
        run_to_end(machine, machine.write_spec(EXIT="0", is_job=True))
    assert machine.list_events("start") == ["start c1", "start c1", "start c2", "start c3", "start c4"]
    assert machine.list_names() == {"c4": "web-1"}


def test_what_fails_at_once_is_never_ready_and_waits_longer_each_time(machine: Machine) -> None:
    spec = machine.write_spec(EXIT="3", HEALTH="starting")
    assert [run_to_end(machine, spec) for _run in range(2)] == [3, 3]
    begun = time.monotonic()
    assert run_to_end(machine, spec) == 3
    assert time.monotonic() - begun > 2
    assert not machine.list_events("READY", "up")
    assert run_to_end(machine, machine.write_spec(EXIT="0")) == 0
    assert machine.list_events("READY")


def test_fleetd_is_told_of_a_worker_that_was_up_and_ends_with_0(machine: Machine) -> None:
    note = machine.root / "run/worker-ends" / UNIT
    cases = [("web", 0, True), ("web", 3, False), ("routed", 0, False), ("web", 0, True)]
    for number, (service, code, is_planned) in enumerate(cases, 1):
        main = machine.call("run", machine.write_spec(service=service, NUMBER=str(number)))
        machine.await_event("READY", number)
        assert not note.exists()
        machine.end(f"c{number}", code)
        assert (main.wait(SECONDS), note.exists()) == (code, is_planned)
    assert (run_to_end(machine, machine.write_spec(EXIT="0")), note.exists()) == (0, False), "it was never up"


def test_why_there_is_no_container_is_the_units_status(machine: Machine) -> None:
    (required := machine.root / "required" / UNIT).mkdir(parents=True)
    (required / "data").symlink_to(machine.root / "pruned")
    later = Path(machine.write_spec())
    later.write_text(json.dumps({**json.loads(later.read_text()), "sandbox": True}))
    reasons = {
        machine.write_spec(REFUSE="no such user"): "no such user",
        machine.write_spec(service="unknown"): "no service unknown",
        machine.write_spec(image="nowhere:1"): "nowhere:1: pull failed",
        machine.write_spec(needs_health_check=True): "no health check to wait for",
        machine.write_spec({"env_file": ["/missing"]}): "/missing, which environment_files names",
        machine.write_spec({"volumes": [Mount("/missing", "/a", must_exist=True)]}): "has no /missing",
        machine.write_spec({"volumes": [Mount("data", "/a")]}): "data has had data on this machine, and is gone",
        machine.write_spec(namespaces=["pid"], namespace_unit="db@1.service"): "db@1.service, whose namespace",
        str(later): "sandbox is not known to this version",
    }
    for spec, reason in reasons.items():
        assert run_to_end(machine, spec) == 1
        assert reason in machine.list_events("ERRNO=5")[-1]
    assert not machine.list_events("start")


def test_a_container_that_somebody_else_has_made_is_never_touched(machine: Machine) -> None:
    """The second has the labels of an image that was committed from a replica."""
    machine.create("web-1", {"Labels": {}})
    machine.create("mine", {"Labels": {"flotilla.unit": UNIT, "flotilla.name": "web-1", "flotilla.lease": "none/1"}})
    assert run_to_end(machine, machine.write_spec()) == 1
    assert "no unit has made" in machine.await_event("ERRNO=5")
    assert machine.list_names() == {"c1": "web-1", "c2": "mine"}


def test_a_container_name_that_is_taken_keeps_no_replica_down(machine: Machine) -> None:
    machine.create("front", {"Labels": {}})
    machine.call("run", machine.write_spec({"container_name": "front"}))
    assert "it is called web-1, as another container is called front" in machine.await_event("READY")


def test_a_missing_image_comes_from_its_registry_or_else_from_another_machine(machine: Machine) -> None:
    for pull in ("missing", "never"):
        assert run_to_end(machine, machine.write_spec(image="elsewhere:1", pull=pull, EXIT="0")) == 0
    assert machine.list_events("pull", "fetch") == ["pull elsewhere:1", *["fetch-image elsewhere:1"] * 2]


def test_a_container_gets_its_number_secrets_and_proxies_and_keeps_its_own_resolver_file(machine: Machine) -> None:
    (machine.root / "client").write_text(json.dumps({"proxies": {"default": {"noProxy": "a"}}}))
    (secrets := machine.root / "secrets").write_text('FLOTILLA_ARGUMENT_1="%i\\n"\n# no\nA="%i"\nB=file\n')
    config = {"command": ["%i %%i %m", "@FLOTILLA_ARGUMENT_1@"], "env_file": [str(secrets)]}
    run_to_end(machine, machine.write_spec({**config, "volumes": [Mount("/r", "/etc/resolv.conf")]}, B="own", EXIT="0"))
    body = machine.containers["c1"]["Config"]
    assert body["Cmd"] == ["1 %i here", "%i\n"]
    assert sorted(body["Env"]) == ['A="%i"', "B=own", "EXIT=0", "NO_PROXY=a", "no_proxy=a"]
    assert body["HostConfig"]["Binds"] == ["/r:/etc/resolv.conf:rw"]
    assert "RestartPolicy" not in body["HostConfig"]


def test_the_mac_address_of_a_container_follows_from_its_ip_address(machine: Machine) -> None:
    """With podman's random one, neighbours would send to the container before it for up to a minute."""
    run_to_end(machine, machine.write_spec(EXIT="0"))
    body = machine.containers["c1"]["Config"]
    (link,) = body["NetworkingConfig"]["EndpointsConfig"].values()
    expected = f"02:42:{IPv4Address(link['IPAMConfig']['IPv4Address']).packed.hex(':')}"
    assert (body.get("MacAddress"), link.get("MacAddress")) == (expected, expected)


def test_output_goes_to_a_rotated_file_unless_it_is_wanted_elsewhere(machine: Machine) -> None:
    def find_driver(config: dict[str, Any]) -> str | None:
        run_to_end(machine, machine.write_spec(config, EXIT="0"))
        (known,) = machine.containers.values()
        return known["HostConfig"].get("LogConfig", {}).get("Type")

    assert [find_driver({}), find_driver({"log_driver": "local"})] == ["json-file", "local"]
    (machine.root / "daemon").write_text('{"log-driver": "journald"}')
    assert find_driver({"init": True}) == "journald"
    (machine.root / "daemon").write_text('{"log-driver": "syslog"}')
    assert find_driver({}) is None


def test_a_health_check_is_run_before_the_engine_does_so(machine: Machine) -> None:
    machine.call("run", machine.write_spec(HEALTH="starting", CHECK="0"))
    assert "healthy" in machine.await_event("READY")


@pytest.mark.parametrize(("said", "told"), [("no database", "1: no database"), ("exec failed: /bin/sh", "(CMD)")])
def test_who_waits_for_an_unhealthy_container_hears_why_if_it_lasts(machine: Machine, said: str, told: str) -> None:
    machine.call("run", machine.write_spec(HEALTH="unhealthy", SAYS=said))
    assert told in machine.await_event("ERRNO=5")
    assert machine.list_events("ERRNO", "up")[0].startswith("ERRNO=0")
    machine.containers["c1"]["State"]["Health"]["Status"] = "healthy"
    machine.tell("health", "c1")
    machine.await_event("READY=1 ERRNO=0")


def test_a_result_that_the_engine_stores_after_its_last_event_is_seen(machine: Machine) -> None:
    machine.call("run", machine.write_spec(HEALTH="unhealthy", SAYS="no database"))
    machine.await_event("ERRNO=5")
    machine.tell("exec_died", "c1")
    time.sleep(0.5)  # so that the first looks find the old result
    result = {"ExitCode": 0, "End": datetime.now(UTC).isoformat()}
    machine.containers["c1"]["State"]["Health"] = {"Status": "healthy", "Log": [result]}
    machine.await_event("READY=1 ERRNO=0")


def test_without_a_check_it_is_up_when_it_listens_for_others(machine: Machine) -> None:
    machine.call("run", machine.write_spec(ready_ports=[80], LISTEN="0100007F:0050 00000000:0051"))
    assert "does not listen at 0.0.0.0:80" in machine.await_event("ERRNO=0")
    assert not machine.list_events("up")
    machine.listen("c1", "00000000:0050")
    machine.await_event("READY")


@pytest.mark.parametrize("event", ["create c1", "start c1", "exit c1"])
def test_a_job_runs_once_and_keeps_its_exit_code_wherever_the_supervisor_dies(machine: Machine, event: str) -> None:
    machine.kill_after = event
    assert run_to_end(machine, machine.write_spec(EXIT="7", is_job=True)) == 7
    assert (machine.kill_after, len(machine.list_events("start")), len(machine.containers)) == ("", 1, 1)


@pytest.mark.parametrize(("is_removed", "status"), [(False, 9), (True, 1)])
def test_an_end_is_seen_that_no_event_has_told_of(machine: Machine, is_removed: bool, status: int) -> None:
    main = machine.call("run", machine.write_spec())
    machine.await_event("READY")
    with machine.lock:
        machine.watchers.pop().shutdown(socket.SHUT_RDWR)
        machine.end("c1", 9)
        if is_removed:
            machine.containers.clear()
    assert main.wait(SECONDS) == status


def test_a_kept_container_goes_when_its_unit_is_placed_elsewhere(machine: Machine) -> None:
    run_to_end(machine, machine.write_spec(EXIT="0"))
    time.sleep(0.3)
    assert machine.containers
    (machine.root / "machine").write_text("there")
    machine.await_event("remove c1")


def test_a_unit_without_a_machine_may_come_back() -> None:
    unit, everywhere = Unit(UNIT, (), "loaded"), Unit(UNIT, tuple(parse_unit("[X-Fleet]\nGlobal=true\n")), "launched")
    assert not has_left(unit, Target(), "here", 1e6)
    assert [has_left(one, Target(), "here", 0) for one in (None, Unit(UNIT, ()), everywhere)] == [True, True, False]
    assert has_left(everywhere, Target(), "here", 1e6)


def test_the_script_kills_a_containers_processes_without_the_supervisor(machine: Machine) -> None:
    machine.call("run", machine.write_spec())
    machine.await_event("READY")
    machine.supervisor.kill()
    (group := machine.root / "cgroup/docker-c1.scope/below").mkdir(parents=True)
    with subprocess.Popen(["sleep", str(SECONDS)]) as process:
        (group / "cgroup.procs").write_text(f"{process.pid}\n")
        kill = machine.call("kill")
        assert process.wait() == -9
    assert kill.poll() is None, "it waits until the group is empty"
    (group / "cgroup.procs").write_text("")
    assert kill.wait(SECONDS) == 0


def test_frames_of_output_may_be_cut_anywhere() -> None:
    data = b"\1\0\0\0\0\0\0\2a\n\2\0\0\0\0\0\0\1b"
    for cut in range(len(data)):
        first, rest = split_frames(data[:cut])
        assert first + split_frames(rest + data[cut:])[0] == [(1, b"a\n"), (2, b"b")]


def test_a_damaged_container_keeps_no_other_down_and_only_a_person_discards_one(machine: Machine) -> None:
    machine.create("other-1", {"Labels": {}, "Env": ["BROKEN=json"]})
    assert run_to_end(machine, spec := machine.write_spec(EXIT="0")) == 0
    machine.containers["c2"]["Config"]["Env"].append("BROKEN=start")
    assert run_to_end(machine, spec) == 1
    assert "docker rm web-1" in machine.await_event("ERRNO=5")
    assert not machine.list_events("remove")
