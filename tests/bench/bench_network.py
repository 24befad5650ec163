# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the cluster's network costs, beside a commit that has none: ``make bench-network``.

Each of the two has three hosts of its own, and they take turns.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

import bench_deploy
import figures
from bench_again import checked_out, in_turns
from bench_failover import _IMAGE
from meter import OUTPUT, PROGRAMS, BenchError, Done, Lab, Progress, main, measured_play, metered_lab, write_results

# isort: split
from localhosts.packages import ROLES
from support import docker_compose, peers

BEFORE = os.environ.get("BEFORE", "051072ef")
LOG = OUTPUT / "logs/network.log"
SECONDS = 900.0
COPIES = 100
#: What is measured and what it is compared with, and the goal for the ratio.
GOALS = {
    "fresh": (f"site.yml on fresh hosts, s; {BEFORE}", "at most 1.25"),
    "packages": (f"  floor: {BEFORE}'s, and apt alone for the packages added since, s; {BEFORE}", ""),
    "unchanged": (f"site.yml unchanged, s; {BEFORE}", "at most 1.1"),
    "memory": (f"PSS that 5 applications of 3 services add to a machine, MiB; {BEFORE}", "at most 0.2"),
    "rows": (f"their rows of list-units; {BEFORE}", "15 rows"),
    "copies": (f"{COPIES} containers until running, first try, s; docker run", "at most 1.2"),
    "network": ("  as many by docker run in a user-defined network, s; docker run", ""),
    "floor": ("  floor: the same as systemd units, and a play that changes nothing, s; docker run", ""),
    "throughput": ("MB/s by name; by the container's address", "at least 0.95"),
    "name": ("from a service's being up elsewhere until its name answers, s", "at most 0.3 s"),
}
# All processes but docker's own and those of containers, in KiB.
_PSS = r"""
for process in /proc/[0-9]*; do
    grep -qsE 'docker[-.]|containerd|user.slice|ssh' $process/cgroup || grep -s ^Pss: $process/smaps_rollup
done | awk '{ sum += $2 } END { print sum }'
"""
Values = dict[str, list[float]]
Play = Callable[..., Done]


def application(folder: Path, number: int) -> Path:
    """Write the compose file of a published site that uses two private services."""
    server = {"image": "flotilla/busybox:1", "command": "httpd -f -p 8000 -h /www", "stop_signal": "SIGKILL"}
    uses = {"API": "http://api:8000", "DB": "db:8000"}
    services = {
        "web": {**server, "ports": [f"{8100 + number}:8000"], "environment": uses, "depends_on": ["api", "db"]},
        "api": {**server, "expose": ["8000"]},
        "db": {**server, "expose": ["8000"]},
    }
    path = folder / f"app{number}/compose.yaml"
    path.parent.mkdir()
    path.write_text(json.dumps({"name": f"app{number}", "services": services}))
    return path


def footprint(lab: Lab, play: Play, found: Values) -> None:
    """Deploy five applications, and note the memory and the rows that they add."""
    before = lab.on_all(_PSS)
    for number in range(5):
        play("compose.yml", compose=str(application(lab.folder, number)))
    time.sleep(5)
    after = lab.on_all(_PSS)
    found["memory"].append(statistics.mean(int(after[host]) - int(before[host]) for host in lab.hosts) / 1024)
    found["rows"].append(len(lab.fleetctl("list-units --no-legend").splitlines()))


def copies(lab: Lab, ours: Values, beside: Values) -> None:
    lab.on_all(_IMAGE)
    ours["copies"].append(bench_deploy.deploy(lab, LOG, bench_deploy.services(copies=COPIES)).spent.wall)
    if bench_deploy.running(lab) != COPIES:
        raise BenchError(f"fewer than {COPIES} containers run, though the play says that all are up: see {LOG}")
    play = bench_deploy.deploy(lab, LOG, bench_deploy.services(copies=COPIES)).spent.wall
    bench_deploy.deploy(lab, LOG, [])
    beside["copies"] = beside["network"] = beside["floor"] = [bench_deploy.measure_floor(lab, COPIES)]
    lab.on_all("docker network create floor")
    ours["network"].append(bench_deploy.measure_floor(lab, COPIES, "--network=floor"))
    as_unit = "systemd-run --quiet --collect --service-type=oneshot"
    ours["floor"].append(play + bench_deploy.measure_floor(lab, COPIES, "--network=floor", as_unit))


def added_packages(lab: Lab) -> float:
    """Return the seconds that apt takes for the packages which hosts of the earlier commit lack."""
    begun = time.monotonic()
    lab.on_all(
        f"DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends {' '.join(ROLES)}"
    )
    seconds = time.monotonic() - begun
    lab.on_all("systemctl disable --now haproxy")
    return seconds


def names(lab: Lab, ours: Values, beside: Values) -> None:
    """Measure throughput, and how soon a name follows a service that is stopped and then started elsewhere."""
    peers.prepare(lab)
    shop, first = peers.Application(lab, lab.folder / "shop"), lab.hosts[0]

    def deploy(name: str, host: int) -> None:
        services = {"db": peers.peer(name), "web": peers.peer("web")}
        shop.deploy(services, {"db": host, "web": 1}, ours={"db": {"wait_for_ports": [7000]}})

    deploy("db", 2)
    places = (("db", ours), (shop.resolve("db", "db"), beside))
    for place, found in places * 5:
        found["throughput"].append(float(shop.run("web", f"python3 -IS {peers.PEER} speed {place}:7000 2", first)))
    for number, host in enumerate((3, 2, 3)):
        shop.flotilla("stop", "db")
        ask = f"docker exec shop-web-1 python3 -IS {peers.PEER} first db:7000 db{number}"
        with subprocess.Popen([*lab.ssh(first), ask], stdout=subprocess.PIPE, text=True) as asking:
            deploy(f"db{number}", host)
            answered = float(asking.communicate()[0].split()[-1])
        shown = "systemctl show --value --timestamp=us+utc --property=ActiveEnterTimestamp shop-db@1"
        ours["name"].append(answered - float(lab.on(lab.hosts[host - 1], f'date --date="$({shown})" +%s.%N')))


def report(ours: Mapping[str, Sequence[float]], beside: Mapping[str, Sequence[float]]) -> str:
    """Return the table of medians, with their ratios and goals."""
    rows = [["what; beside what", "ours", "beside", "ratio", "goal"]]
    for key, (text, goal) in GOALS.items():
        compared = ["", ""]
        if beside.get(key):
            compared = [f"{statistics.median(beside[key]):.2f}", f"{figures.ratio(ours[key], beside[key]):.2f}"]
        rows.append([text, f"{statistics.median(ours[key]):.2f}", *compared, goal])
    return figures.table(rows)


def player(lab: Lab, folder: str, **settings: str) -> Play:
    """Return what runs a playbook of this folder on the hosts."""
    path = f"{PROGRAMS}:{docker_compose.path()}"
    return lambda name, **given: measured_play(lab, LOG, SECONDS, given, f"{folder}/{name}", PATH=path, **settings)


def bench() -> None:
    """Measure, print, keep."""
    progress = Progress()
    ours: Values = defaultdict(list)
    beside: Values = defaultdict(list)
    LOG.parent.mkdir(parents=True, exist_ok=True)
    with metered_lab("bnet", "bn-") as new:
        now = player(new, "playbooks")
        with tempfile.TemporaryDirectory() as tree, metered_lab("bold", "bo-") as old:
            then = player(old, f"{tree}/playbooks", **checked_out(Path(tree), BEFORE))
            for play, found in ((then, beside), (now, ours)):
                found["fresh"].append(play("site.yml").spent.wall)
            runs = in_turns({BEFORE: partial(then, "site.yml"), "now": partial(now, "site.yml")}, LOG)
            beside["unchanged"], ours["unchanged"] = ([spent.wall for spent in side] for side in runs.values())
            beside["packages"], ours["packages"] = beside["fresh"], [beside["fresh"][0] + added_packages(old)]
            footprint(old, then, beside)
        progress.say(f"{BEFORE}: {dict(beside)}")
        copies(new, ours, beside)
        # a service that has had 100 containers keeps memory that would hide what the next ones take
        new.on_all("systemctl restart fleet flotilla-supervisor; sleep 5")
        footprint(new, now, ours)
        progress.say(f"now: {dict(ours)}; docker run: {beside['copies']}")
        names(new, ours, beside)
    print(f"\n{report(ours, beside)}\n\nresults: {write_results('network', {'ours': ours, 'beside': beside})}")


if __name__ == "__main__":
    sys.exit(main("bench_network.py", bench))
