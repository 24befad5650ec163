# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Machines that are alive and cannot do their work, and replicas that fail: ``make test-healing``."""

import contextlib
import time

import pytest
from support.lab import Lab, words
from support.peers import Application
from support.sick_machines import app, fault, faults, get, requesting
from support.wait import wait


def serving(lab: Lab, host: str, port: int = 8080) -> str:
    """The host of the replica that answers through a host's proxy, or ""."""
    with contextlib.suppress(OSError):
        status, body = get(lab.address(host), port=port, seconds=1)
        return body["machine"] if status == 200 else ""
    return ""


@pytest.mark.parametrize(
    ("kind", "state"), [("broken", "engine"), ("hung", "engine"), ("full", "disk"), ("cut off", "network")]
)
def test_replicas_leave_a_sick_machine_and_none_arrives(shop: Application, lab: Lab, kind: str, state: str) -> None:
    services = {"web": app("web", ports=["8080:8000"]), "one": app("one", ports=["8081:8000"])}
    shop.deploy(services, ours={"one": {"constraints": {"single": True}}})
    sick = shop.host("web")
    assert shop.host("one") == sick
    well, begun = lab.others(sick)[0], time.monotonic()
    with fault(lab, sick, kind):
        wait("the replica elsewhere", 90, lambda: serving(lab, well) not in ("", sick), pause=0.2)
        print(f"{kind}: a replica serves elsewhere after {time.monotonic() - begun:.1f} s")
        wait("the single one", 90, lambda: serving(lab, well, 8081) not in ("", sick), pause=0.2)
        assert lab.on(sick, "grep -l NAME=one /proc/[0-9]*/environ 2>/dev/null || :") == ""
        assert faults(lab) == {sick: f"{state}-fault"}
        assert f"leaves machine {sick}, which " in lab.fleetctl("explain shop-web@1")
        wait("a notice", 30, lambda: f"machine {sick}/" in lab.fleetctl("notices", check=False), pause=1)
        metrics = lab.on(sick, "curl -s --unix-socket /run/fleet.sock http://fleet/metrics")
        assert f'fleet_machine_fault{{kind="{state}"}} 1' in metrics
        shop.deploy({**services, "more": app("more", deploy={"replicas": 3})})
        assert sick not in {shop.host("more", number) for number in (1, 2, 3)}
        if kind == "hung":
            assert f"{sick} has a docker that does not answer" in words(lab.play("status.yml", fails=True))
    wait("its return", 120, lambda: not faults(lab), pause=1)
    assert shop.host("web") != sick


def test_nothing_moves_when_most_machines_have_the_fault(shop: Application, lab: Lab) -> None:
    shop.deploy({"web": app("web", ports=["8080:8000"])})
    first = shop.host("web")
    second, third = lab.others(first)
    with fault(lab, second, "hung"):
        wait("a fault", 60, lambda: faults(lab), pause=1)
        with fault(lab, first, "hung"):
            wait("two faults", 60, lambda: len(faults(lab)) == 2, pause=1)
            time.sleep(5)
            assert (shop.host("web"), serving(lab, third)) == (first, first)


def test_an_unhealthy_replica_is_restarted_unless_that_is_switched_off(shop: Application, lab: Lab) -> None:
    check = {"test": ["CMD", "test", "!", "-e", "/tmp/sick"], "interval": "1s", "retries": 2}
    services = {name: app(name, healthcheck=check, tmpfs=["/tmp"]) for name in "ab"}
    shop.deploy(services, ours={"b": {"restart_unhealthy": False}})
    for name in "ab":
        shop.run(name, "touch /tmp/sick")
    host = shop.host("a")
    wait("its restart", 60, lambda: lab.on(host, "docker exec shop-a-1 ls -a /tmp", check=False) == ".\n..\n")
    time.sleep(5)
    assert shop.run("b", "ls /tmp") == "sick"


def test_a_replica_that_keeps_failing_is_tried_on_other_machines_and_then_stays(shop: Application, lab: Lab) -> None:
    lab.on_all("mkdir -p /usr/share/share; touch /usr/share/share/there")
    shop.deploy({"picky": {**app("picky"), "command": ["sh", "-ec", "ls /usr/share/share/there; exec sleep 1d"]}})
    tried = [shop.host("picky")]
    lab.on(tried[0], "rm /usr/share/share/there; docker kill shop-picky-1")
    tried += wait("another machine", 150, lambda: {*lab.active("shop-picky@1.service")} - {*tried}, pause=2)
    assert f"leaves machine {tried[0]}, where it kept failing" in lab.fleetctl("explain shop-picky@1")
    lab.on_all("rm -f /usr/share/share/there; docker kill shop-picky-1 || :")
    (last,) = lab.others(*tried)
    wait("the last machine", 150, lambda: f"is on {last}." in lab.fleetctl("explain shop-picky@1"), pause=2)
    wait("a notice", 200, lambda: f"has failed on {last}/" in lab.fleetctl("notices", check=False), pause=3)
    assert f"is on {last}." in lab.fleetctl("explain shop-picky@1")


def test_an_application_with_a_standby_leaves_a_full_disk(shop: Application, lab: Lab) -> None:
    db = app("db", ports=["8080:8000"], volumes=["data:/data"])
    shop.deploy({"db": db}, ours={"db": {"standby": "10s"}}, volumes={"data": {}})
    sick = shop.host("db")
    well = lab.others(sick)[0]
    get(lab.address(well), "/rows/1", 8080)
    time.sleep(12)
    with fault(lab, sick, "full"):
        wait("the database elsewhere", 150, lambda: serving(lab, well) not in ("", sick), pause=0.5)
        assert get(lab.address(well), "/rows/", 8080) == (200, {"rows": [1]})
        assert lab.on(sick, "grep -l NAME=db /proc/[0-9]*/environ 2>/dev/null || :") == ""
        print(shop.flotilla("volume", "ls"))


@pytest.mark.parametrize("kind", ["broken", "hung"])
def test_a_machine_without_its_engine_gives_a_last_copy(shop: Application, lab: Lab, kind: str) -> None:
    db = app("db", ports=["8080:8000"], volumes=["data:/data"])
    shop.deploy({"db": db}, ours={"db": {"standby": "1h"}}, volumes={"data": {}})
    well = lab.others(sick := shop.host("db"))[0]
    get(lab.address(well), "/rows/1", 8080)
    with fault(lab, sick, kind):
        if kind == "hung":  # its container runs on, and leaves on request
            wait("the fault", 60, lambda: faults(lab), pause=1)
            shop.flotilla("volume", "move", "data")
        wait("the database elsewhere", 150, lambda: serving(lab, well) not in ("", sick), pause=0.5)
        assert get(lab.address(well), "/rows/", 8080) == (200, {"rows": [1]})


def test_a_disk_that_was_full_for_a_moment_leaves_no_database_read_only(shop: Application, lab: Lab) -> None:
    db = app("db", ports=["8080:8000"], volumes=["data:/data"])
    shop.deploy({"db": db}, ours={"db": {"standby": "10s"}}, volumes={"data": {}})
    well = lab.address(lab.others(sick := shop.host("db"))[0])
    get(well, "/rows/1", 8080)
    with fault(lab, sick, "full"):
        abort = "head -c 50M /dev/urandom >filler; for n in $(seq 3000); do : >filler-$n; done; sync -f ."
        lab.on(sick, f"cd /var/lib/flotilla/pool; ({abort}) 2>/dev/null; findmnt --options=ro .")
    lab.on(sick, "systemctl restart flotilla-pool || :")  # as the next standby copy does
    wait("a write", 150, lambda: get(well, "/rows/2", 8080)[0] == 200, pause=1)
    assert get(well, "/rows/", 8080) == (200, {"rows": [1, 2]})


def test_no_request_fails_while_etcd_stalls(shop: Application, lab: Lab) -> None:
    services = {"web": app("web", ports=["8080:8000"], environment={"DB": "db"}), "db": app("db", tmpfs=["/data"])}
    shop.deploy(services, {"web": 1, "db": 2})
    with requesting(lambda: get(lab.addresses[2], "/rows/1", 8080)[0] == 200) as seen:
        for hosts in (lab.hosts, lab.hosts[:2], lab.hosts[1:]):
            with contextlib.ExitStack() as stalled:
                for host in hosts:
                    stalled.enter_context(fault(lab, host, "etcd stalls"))
                time.sleep(12)
            time.sleep(10)
    print(f"while etcd stalls: {seen.failed} of {seen.failed + len(seen.answered)} requests failed")
    assert seen.failed == 0
