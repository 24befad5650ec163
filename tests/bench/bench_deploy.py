# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Containers deployed by role service beside Swarm's, on the same hosts in one run: ``make bench-deploy``.

Three hosts as playbooks/site.yml leaves them. First role service and fleet have them, then, with docker's live-restore
switched off (Swarm refuses to run with it), a Swarm of three managers. Both are asked for copies of an image that the
hosts have, and both lose a machine that leads nothing; what counts is when docker shows the containers as running.
"""

import argparse
import json
import math
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import figures
from bench_again import checked_out
from bench_failover import _IMAGE, fleet_of
from meter import (
    OUTPUT,
    BenchError,
    Done,
    Lab,
    Progress,
    main,
    measured,
    measured_play,
    metered_lab,
    wait,
    write_results,
)
from support.project_folder import Project

CLUSTER = "bdep"
TTL = 5  # seconds: fleet_agent_ttl; Swarm's managers count a worker out after three heartbeats of five seconds
_PLAY_TIMEOUT = 900.0
_WAIT = 600.0
_SPARE_COPIES = 9
_MEMORY_COPIES = 30
#: The last commit at which units ran the docker command.
BEFORE = "8878511f"
PARTS = ("command", "role", "swarm", "memory", "failover", "again")

#: What is measured: text, and the most that ours may take, as a ratio to what is beside it or, with "s", in seconds.
#: What processors spend is told and not judged: Swarm waits more than it works.
GOALS: dict[str, tuple[str, float, str]] = {
    "deploy": ("replicas up by the role, s; Swarm", 0.9, ""),
    "cpu": ("the same in seconds of processors", math.inf, ""),
    "command": ("replicas up by flotilla up, s; Swarm", 0.8, ""),
    "api": ("the same; created and started by the engine's API alone", 1.2, ""),
    "network": ("the same; the API alone in a user-defined network, as replicas and compose have", math.inf, ""),
    "memory": (f"PSS of fleetd and supervisor with {_MEMORY_COPIES} replicas, MiB; {BEFORE}", 1.1, ""),
    "failover": ("all copies running again after a machine was lost, s", 0.5, ""),
    "again": ("second run of the play with as many services, s", 5.0, "s"),
}

# Creates and starts so many containers by the engine's API, two at a time.
_BY_API = r"""
import json, socket, sys
from concurrent.futures import ThreadPoolExecutor
def post(path, body=""):
    with socket.socket(socket.AF_UNIX) as engine:
        engine.connect("/run/docker.sock")
        head = f"Content-Type: application/json\r\nContent-Length: {len(body)}"
        engine.sendall(f"POST /containers/{path} HTTP/1.0\r\n{head}\r\n\r\n{body}".encode())
        assert engine.makefile().read().split()[1] in ("201", "204")
def run(number):
    body = {"Image": "flotilla-bench:1", "Cmd": sys.argv[3:], "HostConfig": {"NetworkMode": sys.argv[2]}}
    post(f"create?name=floor-{number}", json.dumps(body))
    post(f"floor-{number}/start")
list(ThreadPoolExecutor(2).map(run, range(int(sys.argv[1]))))
"""
# In KiB, a line for each. At the earlier commit the supervisor was called flotilla-network.
_PSS = """
for pid in $(systemctl show --value --property=MainPID fleet flotilla-supervisor flotilla-network); do
    [ "$pid" = 0 ] || awk '/^Pss:/ { print $2 }' "/proc/$pid/smaps_rollup"
done
"""
_SLEEP = ["/bin/busybox", "sleep", "1000000"]
_NO_LIVE_RESTORE = (
    'sed -i \'s/"live-restore": true/"live-restore": false/\' /etc/docker/daemon.json && systemctl restart docker'
)
_RUNNING = "docker ps --quiet --filter ancestor=flotilla-bench:1 | wc -l"


def running(lab: Lab, hosts: Sequence[str] | None = None) -> int:
    """Containers of the benchmark that run on these hosts, or all."""
    if hosts is None:
        return sum(int(text) for text in lab.on_all(_RUNNING).values())
    return sum(int(lab.on(host, _RUNNING)) for host in hosts)


def told(spent: figures.Spent) -> str:
    return f"processors {spent.cpu:.1f} s, others meanwhile {spent.others:.1f} s, load {spent.load:.1f}"


def services(copies: int = 0, many: int = 0) -> list[dict[str, Any]]:
    """One service with so many copies, and so many services with one copy."""
    container = {"image": "flotilla-bench:1", "command": _SLEEP, "stop_timeout": 1}
    found = [{"name": f"many-{number:03d}", **container} for number in range(many)]
    return [*found, *([{"name": "bench", "replicas": copies, **container}] if copies else [])]


def deploy(lab: Lab, log: Path, wanted: list[dict[str, Any]], **earlier: str) -> Done:
    """Run a playbook that deploys these services and nothing else; ``earlier`` is the environment of ``BEFORE``."""
    playbook = lab.folder / "deploy.yml"
    name_key = "service_group" if earlier else "service_application"
    variables = {name_key: "bench", "service_timeout": 600, "service_list": wanted}
    play = {
        "name": "Deploy",
        "hosts": "machines",
        "gather_facts": False,
        "roles": [{"role": "flotilla.cluster.service", "vars": variables}],
    }
    playbook.write_text(json.dumps([play], indent=1))
    return measured_play(lab, log, _PLAY_TIMEOUT, None, str(playbook), **earlier)


def fail_over(lab: Lab, victim: str, copies: int, progress: Progress) -> float:
    """Seconds from the death of a machine until all copies run on the others."""
    others = [name for name in lab.hosts if name != victim]
    if running(lab) != copies or not running(lab, [victim]):
        raise BenchError(f"{victim} runs none of the {copies} copies, or there are not as many")
    progress.say(f"killing {victim}")
    begun = time.monotonic()
    lab.kill(victim)
    wait(f"{copies} copies on {' and '.join(others)}", _WAIT, lambda: running(lab, others) >= copies, 0.1)
    return time.monotonic() - begun


# -- role service and fleet ---------------------------------------------------------------


def list_tries(options: argparse.Namespace, part: str) -> range:
    """Return the tries of a part; none if it was not chosen."""
    return range(options.tries if part in options.parts else 0)


def measure_memory(cluster: str, log: Path, playbook: str = "playbooks/site.yml", **environment: str) -> float:
    """Return the MiB of our daemons on a new cluster of one machine, after its second deployment of the replicas."""
    with metered_lab(cluster, "bd-", 1, packages="installed") as lab:
        measured_play(lab, log, _PLAY_TIMEOUT, None, playbook, **environment)
        lab.on_all(_IMAGE)
        for copies in (_MEMORY_COPIES, 0, _MEMORY_COPIES):
            deploy(lab, log, services(copies=copies), **environment)
        sizes = lab.on(lab.hosts[0], _PSS).split()
        if (count := running(lab)) != _MEMORY_COPIES or len(sizes) != 2:
            raise BenchError(f"{count} replicas and {len(sizes)} daemons run, not {_MEMORY_COPIES} and 2: see {log}")
    return sum(map(int, sizes)) / 1024


def measure_ours(lab: Lab, options: argparse.Namespace, logs: Path, progress: Progress) -> dict[str, list[float]]:
    found: dict[str, list[float]] = defaultdict(list)
    lab.on_all("docker network create floor")
    for _try in list_tries(options, "command"):
        found["command"].append(measure_command(lab, options.copies))
        found["default"].append(measure_api(lab, options.copies, "default"))
        found["floor"].append(measure_api(lab, options.copies, "floor"))
        progress.say(", ".join(f"{key} {times[-1]:.1f} s" for key, times in found.items()))
    for _try in list_tries(options, "role"):
        spent = deploy(lab, logs / "deploy-copies.log", services(copies=options.copies)).spent
        if (count := running(lab)) != options.copies:
            raise BenchError(f"{count} copies run and not {options.copies}, though the play says that all are up")
        found["deploy"].append(spent.wall)
        found["cpu"].append(spent.cpu)
        progress.say(f"{options.copies} copies run after {spent.wall:.1f} s; {told(spent)}")
        deploy(lab, logs / "deploy-none.log", [])
    for _try in list_tries(options, "failover"):
        deploy(lab, logs / "deploy-copies.log", services(copies=_SPARE_COPIES))
        victim = machine_that_leads_nothing(lab)
        found["failover"].append(fail_over(lab, victim, _SPARE_COPIES, progress))
        progress.say(f"all copies run again after {found['failover'][-1]:.1f} s")
        revive(lab, victim)
        deploy(lab, logs / "deploy-none.log", [])
    if "again" not in options.parts:
        return found
    deploy(lab, logs / "deploy-many.log", services(many=options.copies))
    for _ in range(options.tries):
        log = logs / "deploy-again.log"
        done = deploy(lab, log, services(many=options.copies))
        if any(figures.changed(done.output).values()):
            raise BenchError(f"the second run changed something: see {log}")
        found["again"].append(done.spent.wall)
        spent = done.spent
        progress.say(f"again: {spent.wall:.1f} s; {told(spent)}")
    deploy(lab, logs / "deploy-none.log", [])
    return found


def machine_that_leads_nothing(lab: Lab) -> str:
    """A machine that leads neither etcd nor fleet's engine, and is not the one that is asked."""
    with fleet_of(lab, lab.hosts[0]) as fleet:
        for _ in range(20):
            wait("a whole cluster", 120, fleet.whole)
            engine = fleet.engine_leader()
            leaders = {engine, fleet.etcd_leader(), lab.hosts[0]}
            if len(leaders) < len(lab.hosts):
                return figures.choose_victim(lab.hosts, leaders, set(lab.hosts))
            # each of the three is one: the engine goes to another, and no unit notices
            lab.on(engine, "systemctl restart fleet.service")
    raise BenchError("fleet's engine stays on the one machine that is neither etcd's leader nor asked")


def revive(lab: Lab, victim: str) -> None:
    lab.start(victim)
    with fleet_of(lab, lab.hosts[0]) as fleet:
        wait(f"{victim} to be back", 180, fleet.whole)
    lab.on(victim, "until docker info >/dev/null 2>&1; do sleep 0.2; done", timeout=60)


def measure_floor(lab: Lab, copies: int, options: str = "", before: str = "") -> float:
    """Seconds that docker itself takes for so many containers with these options, two at a time on each host.

    :arg before: a command that runs each "docker run"
    """
    each = -(-copies // len(lab.hosts))
    run = f"{before} docker run --detach {options} flotilla-bench:1 /bin/busybox sleep 1000000"
    begun = time.monotonic()
    lab.on_all(f"seq {each} | xargs --max-procs=2 --replace {run}", timeout=_WAIT)
    seconds = time.monotonic() - begun
    lab.on_all("docker ps --quiet | xargs docker rm --force", timeout=_WAIT)
    return seconds * copies / (each * len(lab.hosts))


def measure_api(lab: Lab, copies: int, network: str) -> float:
    """Return the seconds in which the engines create and start so many containers, asked by one process each."""
    each, begun = -(-copies // len(lab.hosts)), time.monotonic()
    lab.on_all(f"python3 - {each} {network} {' '.join(_SLEEP)}", stdin=_BY_API, timeout=_WAIT)
    seconds = time.monotonic() - begun
    lab.on_all("docker ps --quiet | xargs docker rm --force", timeout=_WAIT)
    return seconds * copies / (each * len(lab.hosts))


def measure_command(lab: Lab, copies: int) -> float:
    """Return the seconds that ``flotilla up`` takes for so many replicas."""
    project, begun = Project(lab, lab.folder / "bench", "bench"), time.monotonic()
    project.up(many={"image": "flotilla-bench:1", "command": _SLEEP, "scale": copies, "stop_grace_period": "1s"})
    seconds = time.monotonic() - begun
    if (count := running(lab)) != copies:
        raise BenchError(f"{count} replicas run and not {copies}, though the command says that all are up")
    project.flotilla("down")
    return seconds


# -- Swarm -----------------------------------------------------------------------------------


def make_swarm(lab: Lab) -> None:
    lab.on_all(_NO_LIVE_RESTORE)
    first, *others = lab.hosts
    lab.on(first, f"docker swarm init --advertise-addr {lab.address(first)}")
    token = lab.on(first, "docker swarm join-token --quiet manager").strip()
    for name in others:
        lab.on(name, f"docker swarm join --token {token} {lab.address(first)}:2377")


def create(lab: Lab, copies: int, log: Path) -> figures.Spent:
    """Ask Swarm for copies, and wait until all of them run."""
    words = f"--detach --name bench --replicas {copies} --no-resolve-image flotilla-bench:1 /bin/busybox sleep 1000000"
    there = f"docker service ls --filter name=bench --format '{{{{.Replicas}}}}' | grep -q '^{copies}/{copies}'"
    command = f"docker service create {words} && until {there}; do sleep 0.5; done"
    spent = measured(lab, [*lab.ssh(lab.hosts[0]), command], log, _WAIT).spent
    if (count := running(lab)) != copies:
        raise BenchError(f"{count} copies run and not {copies}, though Swarm says that all do")
    return spent


def remove(lab: Lab) -> None:
    lab.on(lab.hosts[0], "docker service rm bench")
    wait("Swarm's copies to be gone", _WAIT, lambda: running(lab) == 0)


def measure_swarm(lab: Lab, options: argparse.Namespace, logs: Path, progress: Progress) -> dict[str, list[float]]:
    found: dict[str, list[float]] = {"deploy": [], "cpu": [], "failover": []}
    log = logs / "deploy-swarm.log"
    for _ in range(options.tries):
        spent = create(lab, options.copies, log)
        found["deploy"].append(spent.wall)
        found["cpu"].append(spent.cpu)
        progress.say(f"Swarm: {options.copies} copies run after {spent.wall:.1f} s; {told(spent)}")
        remove(lab)
    for _try in list_tries(options, "failover"):
        create(lab, _SPARE_COPIES, log)
        leader = lab.on(
            lab.hosts[0], "docker node ls --filter role=manager --format '{{.Hostname}} {{.ManagerStatus}}'"
        )
        leaders = {line.split()[0] for line in leader.splitlines() if "Leader" in line}
        victim = figures.choose_victim(lab.hosts, leaders | {lab.hosts[0]}, set(lab.hosts))
        found["failover"].append(fail_over(lab, victim, _SPARE_COPIES, progress))
        progress.say(f"Swarm: all copies run again after {found['failover'][-1]:.1f} s")
        lab.start(victim)
        wait(f"{victim} back in Swarm", 180, ready(lab, victim))
        remove(lab)
    return found


def ready(lab: Lab, name: str) -> Callable[[], bool]:
    return lambda: "Ready" in lab.on(lab.hosts[0], f"docker node ls --filter name={name} --format '{{{{.Status}}}}'")


# -- all of it ---------------------------------------------------------------------------------


def report(ours: Mapping[str, Sequence[float]], beside: Mapping[str, Sequence[float]]) -> str:
    """The table: medians of each, the ratio, and whether that is the goal."""
    rows = [["what", "ours", "beside", "ratio", "goal", ""]]
    for key, (text, goal, unit) in GOALS.items():
        if not ours.get(key):
            continue
        mine = statistics.median(ours[key])
        if unit:
            rows.append([text, f"{mine:.2f}", "", "", f"{goal:g} {unit}", "" if mine <= goal else "MISSED"])
        elif beside.get(key):
            ratio = figures.ratio(ours[key], beside[key])
            theirs = f"{statistics.median(beside[key]):.2f}"
            judged = [f"{goal:g}", "" if ratio <= goal else "MISSED"] if math.isfinite(goal) else ["", ""]
            rows.append([text, f"{mine:.2f}", theirs, f"{ratio:.2f}", *judged])
    return figures.table(rows)


def measure_times(options: argparse.Namespace, logs: Path) -> tuple[dict[str, list[float]], dict[str, list[float]]]:
    """Return our seconds and those that they are compared with, by the keys of ``GOALS``."""
    progress = Progress()
    with metered_lab(options.cluster, "bd-", packages="installed", variables={"fleet_agent_ttl": f"{TTL}s"}) as lab:
        progress.say("running playbooks/site.yml")
        measured_play(lab, logs / "deploy-site.log", _PLAY_TIMEOUT)
        lab.on_all(_IMAGE)
        ours = measure_ours(lab, options, logs, progress)
        ours["api"] = ours["network"] = ours["command"]
        beside = {"api": ours.pop("default", []), "network": ours.pop("floor", [])}
        if "swarm" in options.parts:
            progress.say("making a Swarm of the hosts")
            make_swarm(lab)
            beside.update(measure_swarm(lab, options, logs, progress))
            beside["command"] = beside["deploy"]
    return ours, beside


def bench(options: argparse.Namespace) -> None:
    """Measure, print, keep."""
    logs = OUTPUT / "logs"
    logs.mkdir(parents=True, exist_ok=True)
    ours, beside = measure_times(options, logs) if {*options.parts} - {"memory"} else ({}, {})
    if "memory" in options.parts:
        ours["memory"] = [measure_memory(options.cluster, log := logs / "deploy-memory.log")]
        with tempfile.TemporaryDirectory() as tree:
            environment = checked_out(Path(tree), BEFORE)
            beside["memory"] = [measure_memory(options.cluster, log, f"{tree}/playbooks/site.yml", **environment)]
    path = write_results("deploy", {"copies": options.copies, "ours": ours, "beside": beside})
    print(f"\n{report(ours, beside)}\n\nresults: {path}", flush=True)


def parse(arguments: list[str] | None = None) -> argparse.Namespace:
    """Options; bad ones end the program with one sentence."""
    parser = argparse.ArgumentParser(prog="bench_deploy.py", description="Containers deployed, beside Swarm's.")
    parser.add_argument("--tries", type=int, default=2, metavar="N", help="tries of each (%(default)s)")
    parser.add_argument("--copies", type=int, default=100, metavar="N", help="how many containers (%(default)s)")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="what to measure (all)")
    parser.add_argument("--cluster", default=CLUSTER, metavar="NAME", help="name of the cluster (%(default)s)")
    options = parser.parse_args(arguments)
    for name, low, high in (("tries", 1, 20), ("copies", 1, 500)):
        value = getattr(options, name)
        if not low <= value <= high:
            parser.error(f"--{name} {value} is not possible: give {low} to {high}")
    return options


if __name__ == "__main__":
    chosen = parse()
    sys.exit(main("bench_deploy.py", lambda: bench(chosen), ValueError))
