# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Machines that are alive and cannot do their work, and replicas that fail: ``make test-healing``."""

import contextlib
import time
from collections.abc import Iterator

import pytest
from support.lab import Lab, words
from support.peers import Application
from support.sick_machines import app, fault, faults, get, requesting
from support.wait import wait

pytestmark = pytest.mark.usefixtures("no_earlier_faults")


def serving(lab: Lab, host: str, port: int = 8080) -> str:
    """The host of the replica that answers through a host's proxy, or ""."""
    with contextlib.suppress(OSError):
        status, body = get(lab.address(host), port=port, seconds=1)
        return body["machine"] if status == 200 else ""
    return ""


#: A replica, one that must not run twice, and a database.
SERVICES = {
    "web": app("web", ports=["8080:8000"]),
    "one": app("one", ports=["8081:8000"]),
    "db": app("db", ports=["8082:8000"], volumes=["data:/data"]),
}


@contextlib.contextmanager
def leaving(shop: Application, kind: str, state: str, interval: str) -> Iterator[str]:
    """Give the machine of SERVICES a fault, and yield it once the two without data have left it.

    After the block the database has to leave too, with a row that a copy has only if the interval is 10s.
    """
    lab = shop.lab
    ours = {"one": {"constraints": {"single": True}}, "db": {"standby": interval}}
    shop.deploy(SERVICES, ours=ours, volumes={"data": {}})
    sick = shop.host("web")
    assert shop.host("one") == shop.host("db") == sick
    well = lab.others(sick)[0]
    assert get(lab.address(well), "/rows/1", 8082)[0] == 200
    time.sleep(12 if interval == "10s" else 0)
    begun = time.monotonic()
    with fault(lab, sick, kind):
        wait("the replica elsewhere", 90, lambda: serving(lab, well) not in ("", sick), pause=0.2)
        print(f"{kind}: a replica serves elsewhere after {time.monotonic() - begun:.1f} s")
        wait("the single one", 90, lambda: serving(lab, well, 8081) not in ("", sick), pause=0.2)
        assert not list_processes(lab, sick, "one")
        assert faults(lab) == {sick: [state]}
        yield sick
        wait("the database elsewhere", 150, lambda: serving(lab, well, 8082) not in ("", sick), pause=0.5)
        assert get(lab.address(well), "/rows/", 8082) == (200, {"rows": [1]})
        assert not list_processes(lab, sick, "db")


def list_processes(lab: Lab, host: str, service: str) -> str:
    return lab.on(host, f"grep -l NAME={service} /proc/[0-9]*/environ 2>/dev/null || :")


@pytest.mark.core
def test_all_leaves_a_machine_whose_engine_is_broken(shop: Application, lab: Lab) -> None:
    with leaving(shop, "broken", "engine", "1h") as sick:
        assert f"leaves machine {sick}, which " in lab.fleetctl("explain shop-web@1")
        assert "engine-fault" in lab.fleetctl("list-machines --fields=state")
        wait("a notice", 30, lambda: f"machine {sick}/" in lab.fleetctl("notices", check=False))
        metrics = lab.on(sick, "curl -s --unix-socket /run/fleet.sock http://fleet/metrics")
        assert 'fleet_machine_fault{kind="engine"} 1' in metrics
    wait("its return", 120, lambda: not faults(lab), pause=1)
    assert shop.host("web") != sick


def test_replicas_leave_an_engine_that_hangs_and_none_arrives(shop: Application, lab: Lab) -> None:
    with contextlib.ExitStack() as cleanup, leaving(shop, "hung", "engine", "1h") as sick:
        assert f"machine {sick} has a docker that does not answer" in words(lab.play("status.yml", fails=True))
        shop.flotilla("volume", "move", "data")  # the database runs on, and leaves on request
        other = Application(lab, shop.folder / "other", "other")
        cleanup.callback(other.flotilla, "down", "--yes")
        other.deploy({"more": app("more", deploy={"replicas": 3})})
        assert sick not in {other.host("more", number) for number in (1, 2, 3)}


@pytest.mark.parametrize(("kind", "state", "interval"), [("full", "disk", "10s"), ("cut off", "network", "1h")])
def test_all_leaves_a_full_disk_or_broken_tunnels(
    shop: Application, lab: Lab, kind: str, state: str, interval: str
) -> None:
    with leaving(shop, kind, state, interval) as sick:
        assert f"leaves machine {sick}, which " in lab.fleetctl("explain shop-web@1")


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


@pytest.mark.parametrize(
    "ours",
    [{"db": {"standby": "10s"}}, {"backup": {"target": "/var/tmp/backups", "password": "word"}}],
    ids=["standby", "backup"],
)
def test_a_disk_that_was_full_for_a_moment_leaves_no_database_read_only(shop: Application, lab: Lab, ours) -> None:
    db = app("db", ports=["8080:8000"], volumes=["data:/data"])
    shop.deploy({"db": db}, ours=ours, volumes={"data": {}})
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
        for hosts in (lab.hosts, lab.hosts[:2]):
            with contextlib.ExitStack() as stalled:
                for host in hosts:
                    stalled.enter_context(fault(lab, host, "etcd stalls"))
                time.sleep(12)
            time.sleep(8)
    print(f"while etcd stalls: {len(seen.answered)} requests were answered")
    assert seen.failures == []
