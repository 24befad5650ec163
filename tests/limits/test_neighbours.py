# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One application floods its machines, and hurts no other: ``make test-limits``. Each flood has an end of its own.

Supervisors see their hosts' caps on memory and tasks in place of the figures of /proc.
"""

import contextlib
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support import small_hosts
from support.lab import Lab
from support.peers import Application, peer
from support.sick_machines import APP, app, faults, get, requesting
from support.wait import wait

STARTS = "docker inspect --format='{{.Name}} {{.State.StartedAt}}' $(docker ps --quiet --filter=name=calm)"
RESERVE = "ls /var/lib/flotilla/flotilla-reserve | wc -l"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with small_hosts.cluster(tmp_path_factory.mktemp("limits")) as made:
        yield made


@pytest.fixture(scope="module")
def calm(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Application:
    """A web service on each machine, and on the first a database with more of the disk than a flood can get."""
    made = Application(lab, tmp_path_factory.mktemp("calm"), "calm")
    web = app("web", ports=["8080:8000"], deploy={"mode": "global"})
    web["command"] = ["sh", "-c", f"echo order 4711 paid; printf '%040000d\\n' 7; exec python3 -IS {APP}"]
    made.deploy({"web": web, "db": app("db", volumes=["data:/data"])}, {"db": 1}, volumes={"data": {}})
    made.run("db", "fallocate --length=800M /data/tables")
    return made


@pytest.fixture
def wild(lab: Lab, calm: Application, tmp_path: Path) -> Iterator[Application]:
    wait("the reserves", 60, lambda: set(lab.on_all(RESERVE).values()) == {"256\n"}, pause=1)
    yield (made := Application(lab, tmp_path / "wild", "wild"))
    lab.on_all("rm -f /run/go/now")
    made.remove()


def flood(script: str, *volumes: str, **more: Any) -> dict[str, Any]:
    """Return a service that runs a script at each start, once the test says so."""
    command = f"until [ -e /go/now ]; do sleep 0.5; done; {script}; exec sleep 9999".replace("$", "$$")
    return peer("wild", command=["sh", "-c", command], volumes=["/run/go:/go:ro", *volumes], restart="always", **more)


@contextlib.contextmanager
def flooding(wild: Application, calm: Application, notice: str, hosts: int = 1) -> Iterator[None]:
    """Begin the flood, and yield once so many machines name it. The others must notice nothing, and ``down`` work."""
    lab = wild.lab
    starts = lab.on_all(STARTS)
    with requesting(lambda: all(get(address, port=8080)[0] == 200 for address in lab.addresses)) as seen:
        lab.on_all("touch /run/go/now")
        wait("the notice", 150, lambda: lab.fleetctl("notices", check=False).count(notice) >= hosts, pause=3)
        yield
        lab.etcdctl("endpoint health --cluster")
        assert "the service calm" not in lab.fleetctl("notices", check=False)
        wild.flotilla("down", "--volumes", "--yes")
    assert seen.failures == []
    assert lab.on_all(STARTS) == starts
    lines = calm.flotilla("logs", "--no-log-prefix", "web").splitlines()
    assert (lines.count("order 4711 paid"), lines.count(f"{7:040000}")) == (3, 3)


def test_writers_on_all_machines_are_stopped_and_a_larger_database_is_not(wild: Application, calm: Application) -> None:
    wild.deploy(
        {"web": flood("for n in $(seq 100); do head -c 20M /dev/zero >>/filler; done", deploy={"mode": "global"})}
    )
    with flooding(wild, calm, "the service wild-web has filled the disk", hosts=3):
        assert not any(wild.lab.on_all("docker ps --quiet --filter=name=wild").values())
        assert not faults(wild.lab)


def test_one_that_takes_all_at_once_is_not_handed_to_the_next_machine(wild: Application, calm: Application) -> None:
    lab = wild.lab
    wild.deploy({"greedy": flood("for n in $(seq 20); do fallocate --length=2G /filler-$n; sleep 1; done")})
    first = wild.host("greedy")
    with flooding(wild, calm, "the service wild-greedy has filled the disk"):
        time.sleep(30)  # a notice takes a minute: now it has failed five times
        assert not any(lab.on(host, "docker ps --all --quiet --filter=name=wild") for host in lab.others(first))
        assert int(lab.on(first, RESERVE)) >= 64


def test_files_that_use_up_the_inodes_of_a_volume(wild: Application, calm: Application) -> None:
    script = f"cd /data; seq {small_hosts.INODES} | xargs -n 500 touch"
    wild.deploy({"web": flood(script, "data:/data")}, {"web": 1}, volumes={"data": {}})
    with flooding(wild, calm, "the service wild-web has filled the disk of /var/lib/flotilla with files"):
        assert int(wild.lab.on(wild.lab.hosts[0], "df --output=iavail /small").split()[-1]) > 100


def test_a_log_of_more_than_the_journal_erases_no_other(wild: Application, calm: Application) -> None:
    script = "for n in $(seq 40); do head -c 3M /dev/urandom | base64 -w 4000; sleep 0.3; done; touch /done"
    wild.deploy({"web": flood(script)}, {"web": 1})
    with flooding(wild, calm, "the service wild-web logs so much"):
        wait("the flood's end", 120, lambda: "done" in wild.run("web", "ls /").split(), pause=2)
        assert "lines are left out" in wild.flotilla("logs", "--tail=5")


def test_a_leak_is_killed_in_place_of_a_larger_database(wild: Application, calm: Application) -> None:
    host = wild.lab.hosts[0]
    leak = "import time; kept = [(b'x' * (10 << 20), time.sleep(0.1)) for _ in range(150)]"
    wild.deploy({"web": flood(f'[ -e /once ] || {{ touch /once; exec python3 -ISc "{leak}"; }}')}, {"web": 1})
    cache = "import time; kept = b'x' * (650 << 20); time.sleep(600)"
    with small_hosts.showing_memory(wild.lab, host):
        wild.lab.on(host, f'docker exec --detach calm-db-1 python3 -ISc "{cache}"')
        time.sleep(8)
        with flooding(wild, calm, "the service wild-web has used up the memory"):
            wild.lab.on(host, "kill $(pgrep --full '^python3 -ISc.*650')")  # it fails if the kernel has killed that


def test_a_fork_loop_is_killed(wild: Application, calm: Application) -> None:
    script = "for n in $(seq 75); do for m in $(seq 20); do sleep 120 & done; sleep 0.1; done"
    wild.deploy({"web": flood(script)}, {"web": 1})
    with flooding(wild, calm, "the service wild-web has started too many processes"):
        assert wild.lab.on(wild.lab.hosts[0], "pgrep --count --full '^sleep 120' || :") == "0\n"


def test_a_writer_to_etcd_is_refused(wild: Application, calm: Application) -> None:
    writer = """import base64, json, os, urllib.request
body = json.dumps({"key": "a2V5", "value": base64.b64encode(bytes(500_000)).decode()}).encode()
for _ in range(100):
    try: urllib.request.urlopen(os.environ["ETCD_ENDPOINTS"] + "/v3/kv/put", body)
    except OSError as error: print(error)"""
    service = flood('python3 -ISc "$WRITER"', environment={"WRITER": writer})
    wild.deploy({"web": service}, {"web": 1}, ours={"web": {"etcd": True}})
    with flooding(wild, calm, "the application wild writes more to etcd"):
        assert int(wild.lab.on(wild.lab.hosts[0], "stat --format=%s /var/lib/etcd/member/snap/db")) < 25 << 20
