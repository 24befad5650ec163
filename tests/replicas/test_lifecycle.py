# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A replica's container through crashes, stops, reboots and updates, and while the supervisor or the engine fails."""

import json
from typing import Any

import pytest
from support.on_one_host import Project, script
from support.wait import wait

WEB, UNIT = "shop-web-1", "shop-web@1.service"
SUPERVISOR = "flotilla-supervisor.service"
KILL_SUPERVISOR = f"systemctl kill --signal=KILL --kill-who=main {SUPERVISOR}"
IDLE = "while :; do sleep 1 & wait; done"
docker_only = pytest.mark.parametrize("project", ["docker"], indirect=True)
podman_only = pytest.mark.parametrize("project", ["podman"], indirect=True)


def polite(name: str, before: str = ":", **more: Any) -> dict[str, Any]:
    """Return a service that needs two seconds after its stop signal, which is not the default one."""
    text = f"trap 'sleep 2; echo ended {name}; exit 0' USR1; echo began {name}; {before}; {IDLE}"
    return script(text, stop_signal="SIGUSR1", stop_grace_period="20s", **more)


def list_events(project: Project, unit: str = UNIT) -> list[str]:
    return [line for line in project.read_journal(unit) if line.startswith(("began", "ended"))]


def test_a_replica_keeps_its_container_and_its_secrets_until_its_service_changes(project: Project) -> None:
    project.write({"password": "first"})
    web = script(f"cat /run/secrets/password >>/starts; {IDLE}", restart="always", secrets=["password"])
    project.describe({"web": web}, secrets={"password": {"file": "./password"}})
    project.up()
    first, lab = project.inspect(WEB)["Id"], project.lab
    project.crash(WEB)
    project.await_state(UNIT, "active")
    project.flotilla("stop")
    assert not project.inspect(WEB)["State"]["Running"]
    project.flotilla("start")
    lab.kill(project.host)
    lab.revive()
    project.await_state(UNIT, "active")
    assert project.inspect(WEB)["Id"] == first
    assert project.on(f"docker exec {WEB} sh -c 'nslookup -type=a web. >/dev/null && cat /starts'") == "first" * 4
    project.write({"password": "second"})
    project.up()
    assert project.on(f"docker exec {WEB} sh -c 'hostname; cat /starts'").split() == [WEB, "second"]


def test_what_was_pruned_comes_back_and_no_container_runs_without_its_unit(project: Project) -> None:
    project.on("docker system prune --force")
    wait("its loss to be seen", 30, lambda: "network was removed" in "".join(project.read_journal(SUPERVISOR)))
    wait("the network, before anything asks for it", 30, lambda: project.on("docker network inspect flotilla"))
    project.describe({"web": script(IDLE)})
    project.up()
    first = project.inspect(WEB)["Id"]
    project.flotilla("stop")
    project.on(f"docker start {WEB}")
    wait("its end", 30, lambda: not project.inspect(WEB)["State"]["Running"])
    project.on("docker network prune --force")
    project.flotilla("start")
    assert project.inspect(WEB)["Id"] == first
    project.on(f"docker exec {WEB} nslookup -type=a web.")


@docker_only
def test_a_running_job_and_a_starting_replica_get_their_stop_signal_and_grace(project: Project) -> None:
    check = {"test": ["CMD", "sh", "-c", "test ! -e /recovering"], "interval": "1s", "retries": 100}
    project.describe(
        {"job": polite("job"), "web": polite("web", healthcheck=check)}, {"job": {"schedule": "2099-01-01"}}
    )
    project.up()
    project.on(f"docker exec {WEB} touch /recovering; systemctl restart --no-block shop-job.service {UNIT}")
    for unit, name, runs in (("shop-job.service", "job", 1), (UNIT, "web", 2)):
        expected = [f"began {name}", f"ended {name}"] * runs
        wait("its start", 60, lambda unit=unit, expected=expected: list_events(project, unit) == expected[:-1])
        assert project.on(f"systemctl show -P ActiveState {unit}; systemctl stop {unit}") == "activating"
        assert list_events(project, unit)[: len(expected)] == expected


@docker_only
def test_a_replica_that_has_ended_is_started_again_in_its_container(project: Project) -> None:
    project.describe({"web": script(f"trap 'exit 0' USR1; {IDLE}", restart="no")})
    project.up("--monitor=0")
    container = project.inspect(WEB)["Id"]
    for signal, state, verb in (("KILL", "failed", "up"), ("KILL", "failed", "start"), ("USR1", "exited", "start")):
        project.on(f"docker kill --signal={signal} {WEB}")
        wait("its end", 60, lambda state=state: state in project.lab.fleetctl("list-units"))
        assert state == "failed" or "shop-web has exited" in project.up()
        project.flotilla(verb)
        assert project.inspect(container)["State"]["Running"]


@podman_only
def test_updates_overlap_only_where_that_is_safe_or_asked_for(project: Project) -> None:
    def describe(version: str) -> None:
        def ordered(order: str, **more: Any) -> dict[str, Any]:
            return polite(version, "httpd -p 80", deploy={"update_config": {"order": order}}, **more)

        services = {"bot": polite(version), "web": polite(version, "httpd -p 80"), "alone": ordered("stop-first")}
        services["db"] = polite(version, "httpd -p 80", volumes=["data:/data"])
        services["files"] = ordered("start-first", volumes=["uploads:/uploads"])
        project.describe(services, {"files": {"concurrent_volumes": ["uploads"]}}, volumes={"data": {}, "uploads": {}})

    describe("1")
    project.up()
    describe("2")
    assert "stops first, as it writes to shop_data" in project.up()
    wait("the end of the old containers", 60, lambda: ".old-" not in project.on("docker ps -a --format={{.Names}}"))
    seen = {name: list_events(project, f"shop-{name}@1.service")[1:] for name in ("bot", "alone", "db", "web", "files")}
    stops_first = ["ended 1", "began 2"]
    assert seen == {name: stops_first[::-1] if name in ("web", "files") else stops_first for name in seen}


@docker_only
def test_a_failed_update_leaves_the_old_container(project: Project) -> None:
    project.describe({"web": script(IDLE)})
    project.up()
    first = project.inspect(WEB)["Id"]
    project.describe({"web": script("echo no such table; exit 3")})
    said = project.up(fails=True)
    assert "ended with 3" in said
    assert "no such table" in said
    assert project.on("docker ps --all --no-trunc --format='{{.ID}}' --filter=label=flotilla") == first
    assert project.inspect(WEB)["State"]["Running"]


@docker_only
def test_a_supervisor_that_is_killed_again_and_again_stops_no_container(project: Project) -> None:
    def deploy(version: str) -> None:
        web = polite(version, "sleep 3; httpd -p 80", ports=["8080:80"])
        project.describe({"steady": polite("steady"), "web": web, "bot": polite(version)})
        project.on(
            f"systemd-run -q -u killer sh -c 'for pause in 3 2 3 2 3; do sleep $$pause; {KILL_SUPERVISOR}; done; :'"
        )
        project.up()
        project.await_state("killer", "inactive")

    deploy("1")
    deploy("2")
    names = "docker ps --all --filter=label=flotilla --format={{.Names}} | sort"
    wait("one container each", 60, lambda: project.on(names).split() == ["shop-bot-1", "shop-steady-1", WEB])
    assert list_events(project, "shop-steady@1.service") == ["began steady"]
    assert list_events(project) == ["began 1", "began 2", "ended 1"]
    assert list_events(project, "shop-bot@1.service") == ["began 1", "ended 1", "began 2"]


@docker_only
def test_without_the_supervisor_no_exit_is_lost_and_a_stop_has_its_grace(project: Project) -> None:
    project.describe({"web": polite("web"), "once": script(f"trap 'exit 7' HUP; {IDLE}", restart="no")})
    project.up()
    try:
        project.on(f"systemctl kill --signal=STOP {SUPERVISOR}; docker kill --signal=HUP shop-once-1")
        project.on(f"systemctl stop {UNIT}")
        state = project.inspect(WEB)["State"]
    finally:
        project.on(KILL_SUPERVISOR)
    assert (state["Running"], state["ExitCode"]) == (False, 0)
    project.await_state("shop-once@1.service", "failed")
    assert project.on("systemctl show -P ExecMainStatus shop-once@1.service") == "7"


def test_a_fence_needs_neither_the_engine_nor_the_supervisor(project: Project) -> None:
    web = script(f"trap 'test ! -e /may-end || exit' TERM; {IDLE}", stop_grace_period="5m")
    project.describe({"web": web}, {"web": {"constraints": {"single": True}}})
    project.up()
    pid = project.inspect(WEB)["State"]["Pid"]
    daemons = project.on(f"systemctl show -P MainPID {SUPERVISOR} docker containerd podman").split()
    frozen = " ".join(one for one in daemons if one != "0")
    try:
        project.on(f"kill -STOP {frozen}; systemctl stop etcd; ip route add blackhole {project.lab.addresses[1]}")
        project.on(f"ip route add blackhole {project.lab.address(project.lab.others(project.host, 'node-02')[0])}")
        wait("the container's end", 60, lambda: project.on(f"test -e /proc/{pid}/cwd || echo gone"))
    finally:
        project.on(f"kill -CONT {frozen}; ip route flush type blackhole; systemctl start etcd")
    project.await_state(UNIT, "active")
    project.on(f"docker exec {WEB} touch /may-end")  # so that its removal need not wait for the grace


def test_each_line_of_output_is_in_the_journal_once(project: Project) -> None:
    text = f"seq 20000; trap 'echo 20001 >&2' HUP; {IDLE}"
    project.describe({"web": script(text), "own": script(text, logging={"driver": "json-file"}, tty=True)})
    project.up()
    units = (UNIT, "shop-own@1.service")

    def have_reached(line: str) -> bool:
        return all(
            line in project.on(f"journalctl --sync; journalctl -q -o cat -n 20 -u {one}").split() for one in units
        )

    wait("the burst", 60, lambda: have_reached("20000"))
    signal = f"docker kill --signal=HUP {WEB} shop-own-1"
    project.on(f"systemctl kill -s STOP {SUPERVISOR}; {signal}; sleep 1; {KILL_SUPERVISOR}")
    wait("the line that the supervisor has missed", 60, lambda: have_reached("20001"))
    for unit in units:
        assert [int(line) for line in project.read_journal(unit) if line.isdigit()] == list(range(1, 20002))


def test_a_shutdown_stops_dependants_first_cuts_a_job_gently_and_keeps_folders(project: Project) -> None:
    project.write({"site/page": "text"})
    (project.folder / "site/page").chmod(0o666)
    db = polite("db", "echo more >>/site/page", user="nobody", volumes=["./site:/site"])
    web = polite("web", "echo row >>/part/rows", depends_on=["db"], volumes=["./site/part:/part", "/tmp/new:/new"])
    here = {"constraints": {"machine_id": project.lab.machine_id(project.host)}}  # web follows its data
    name = f"job-{project.host}"  # its notice outlasts this test
    services, ours = {"db": db, "web": web, name: polite("job")}, {"db": here, name: {**here, "schedule": "2099-01-01"}}
    project.write({"compose.yaml": json.dumps({"services": services, "x-flotilla": ours})})
    project.up()
    project.on(f"systemctl start --no-block {(job := f'shop-{name}.service')}")
    wait("its start", 60, lambda: list_events(project, job))
    project.lab.stop(project.host)
    project.lab.revive()
    for unit in ("shop-db@1.service", UNIT):
        project.await_state(unit, "active")
    lines = project.read_journal(f"{UNIT} -u shop-db@1.service")
    steps = [line.split("@")[0] for line in lines if line.startswith(("ended", "Stopping shop-db"))]
    assert steps == ["ended web", "Stopping shop-db", "ended db"]
    assert project.on("docker exec shop-db-1 cat /site/page /site/part/rows").split() == [
        "textmore",
        "more",
        "row",
        "row",
    ]
    assert list_events(project, job) == ["began job", "ended job"]
    wait("the notice", 90, lambda: f"job {name} of shop was stopped" in project.lab.fleetctl("notices", check=False))
