# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Daily commands beside docker compose's, bad and good releases, and the figures' memory: ``make bench-days``.

``flotilla`` runs outside the cluster, with default settings, over ssh to a machine that does not have the replica.
docker compose and journalctl run on the replica's machine, and are timed there.
"""

import argparse
import base64
import json
import shlex
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from array import array
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import requests
from support import docker_compose, restored
from support.lab import PROGRAMS, Lab
from support.on_one_host import Project, script
from support.wait import wait

from flotilla.messages.overview import SLOT_SECONDS, SLOTS, Usage
from flotilla.supervisor.daemon import LASTING

IDLE = "while :; do sleep 1000 & wait; done"
LINES, REPLICAS, RELEASES = 60_000, 30, 20
HOST = "shop.example"
_TIMER = """
import json, subprocess, sys, time
def run():
    began = time.monotonic()
    output = subprocess.run(sys.argv[2:], stdin=subprocess.DEVNULL, capture_output=True, check=True).stdout
    return time.monotonic() - began, output.count(b"\\n")
print(json.dumps([run() for _ in range(int(sys.argv[1]))]))
"""
_EMPTY_REQUEST = """
import socket, sys
(api := socket.socket(socket.AF_UNIX)).connect(sys.argv[1])
api.sendall(b"GET /fleet/v1/version HTTP/1.0\\r\\n\\r\\n")
api.recv(1)
"""
_PSS = """
for pid in $(systemctl show --value --property=MainPID fleet flotilla-supervisor); do
    awk '/^Pss:/ { print $2 }' "/proc/$pid/smaps_rollup"
done
"""


def time_command(words: Sequence[str], project: Project | None = None, tries: int = 11) -> tuple[float, int]:
    """Return the median of a command's seconds and its lines of output: here, or on a project's machine."""
    command = ["python3", "-c", _TIMER, str(tries), *words]
    runs = json.loads(project.on(shlex.join(command)) if project else subprocess.check_output(command))
    return statistics.median(seconds for seconds, _lines in runs), min(lines for _seconds, lines in runs)


def report(what: str, ours: float, theirs: float, goal: float, unit: str = "s") -> bool:
    print(
        f"{what}: {ours:.3f} {unit} beside {theirs:.3f} {unit}: {ours / theirs:.2f} times (goal {goal:g})", flush=True
    )
    return ours <= goal * theirs


@contextmanager
def open_tunnel(lab: Lab, path: Path) -> Iterator[None]:
    """Lead a socket to the API of the last machine."""
    with subprocess.Popen(lab.ssh(lab.hosts[2], "-oControlPath=none", "-N", "-L", f"{path}:/run/fleet.sock")) as ssh:
        try:
            wait("the tunnel", 30, path.exists)
            yield
        finally:
            ssh.terminate()


def build_command(lab: Lab) -> list[str]:
    """Return the words of flotilla, by way of the last machine."""
    way = [f"--cluster={lab.folder}/pki/fleetctl.conf", f"--tunnel={lab.address(lab.hosts[2])}"]
    return [str(PROGRAMS / "flotilla"), *way, "-p", "shop"]


def measure_commands(project: Project) -> bool:
    """Time ps, logs and exec."""
    project.describe({"web": (web := script(f"seq 100; {IDLE}"))})
    project.up()
    program = (docker_compose.folder() / "docker-compose").read_bytes()
    subprocess.run([*project.lab.ssh(project.host), "install /dev/stdin /root/compose"], input=program, check=True)
    project.lab.on(project.host, "cat >/root/compose.yaml", stdin=json.dumps({"services": {"web": web}}))
    compose = ["/root/compose", "-p", "plain", "-f", "/root/compose.yaml"]
    project.on(shlex.join([*compose, "up", "--detach"]))
    with open_tunnel(project.lab, path := project.folder / "api"):
        floor = time_command([sys.executable, "-c", _EMPTY_REQUEST, str(path)])[0]
    print(f"floor, Python and one request: {floor:.3f} s")
    flotilla = build_command(project.lab)
    print(f"the first ps, which logs in: {time_command([*flotilla, 'ps'], tries=1)[0]:.3f} s")
    met = [
        report(
            words,
            *(time_command([*one, *words.split()], at)[0] for one, at in ((flotilla, None), (compose, project))),
            goal,
        )
        for words, goal in (("ps", 3), ("logs web", 4), ("exec -T web true", 3))
    ]
    project.on(shlex.join([*compose, "down"]))
    return all(met)


def measure_long_log(project: Project) -> bool:
    """Time a long log beside journalctl."""
    # journald drops what is beyond 10,000 lines in 30 seconds
    busy = script(f"for i in $(seq 12); do seq $i 12 {LINES} | sed 's/^/GET a page 200 /'; sleep 16; done; {IDLE}")
    project.describe({"busy": busy})
    project.up()
    journal = ["journalctl", "--quiet", "--unit=shop-busy@1.service"]
    wait("all lines", 400, lambda: time_command(journal, project, 1)[1] >= LINES, pause=10)
    seconds, lines = time_command([*build_command(project.lab), "logs", "--tail=all", "busy"], tries=3)
    assert lines >= LINES, lines
    return report(f"{lines} lines", seconds, time_command(journal, project, 3)[0], 3)


def deploy_server(project: Project, version: int, failing: int) -> tuple[bool, float]:
    """Deploy a server that fails so many of 100 requests. Returns whether it was rolled back, and the seconds."""
    page = f'[ $((RANDOM % 100)) -lt {failing} ] && s=500; printf "Status: ${{s:-200}} v{version}\\r\\n\\r\\n"'
    text = 'mkdir -p /www/cgi-bin; printf "#!/bin/sh\\n%s" "$PAGE" >/www/cgi-bin/page; chmod +x /www/cgi-bin/page'
    web = script(f"{text}; exec httpd -f -p 80 -h /www", expose=[80], environment={"PAGE": page.replace("$", "$$")})
    project.describe({"web": web}, {"web": {"listen": [{"host": HOST}]}})
    began, said = time.monotonic(), project.flotilla("up", "--wait", fails=None)
    assert f"Release {version} of shop" in said, said
    return "was rolled back" in said, time.monotonic() - began


def measure_releases(project: Project) -> bool:
    """Deploy good releases with 1 % of errors and a bad one, under 20 requests a second."""
    stop, statuses = threading.Event(), list[int]()

    def visit() -> None:
        while not stop.wait(0.05 - time.monotonic() % 0.05):
            with suppress(requests.RequestException):
                url = f"http://{project.lab.address(project.lab.hosts[1])}/cgi-bin/page"
                statuses.append(requests.get(url, headers={"Host": HOST}, timeout=5).status_code)

    deploy_server(project, 1, 1)
    (visitor := threading.Thread(target=visit)).start()
    try:
        false = sum(deploy_server(project, version, 1)[0] for version in range(2, RELEASES + 2))
        print(f"false rollbacks: {false} of {RELEASES}, with {statuses.count(500)} errors in {len(statuses)} requests")
        is_back, seconds = deploy_server(project, RELEASES + 2, 100)
        print(f"a release that answers 500: {'rolled back' if is_back else 'stays'}, {seconds:.0f} s after 'up'")
    finally:
        stop.set()
        visitor.join()
    return is_back and not false


def measure_memory(project: Project) -> bool:
    """Compare fresh daemons without figures and with those of a whole day, which a page has read."""

    def restart_with(figures: object) -> float:
        text = f"systemctl stop flotilla-supervisor; cat >{LASTING}/figures.json; systemctl start flotilla-supervisor"
        project.lab.on(project.host, f"{text}; systemctl restart fleet", stdin=json.dumps(figures))
        time.sleep(20)
        request = "GET /fleet/v1/applications/shop/figures?day=1 HTTP/1.0\r\n\r\n"
        code = "import socket; s = socket.socket(1); s.connect('/run/fleet.sock')"
        size = project.lab.on(
            project.host, "python3", stdin=f"{code}; s.send({request.encode()!r}); print(len(s.makefile().read()))"
        )
        assert (int(size) > REPLICAS * SLOTS * 10) == bool(figures), size
        return sum(map(int, project.on(_PSS).split())) / 1024

    project.describe({f"s{number}": script(IDLE) for number in range(REPLICAS)})
    project.up()
    day = base64.b64encode(array("f", [*Usage(0.1, 1e8, 0, 600, 3, 12.5)] * SLOTS)).decode()
    without = restart_with({})
    full = {f"shop-s{number}": [int(time.time() // SLOT_SECONDS), day] for number in range(REPLICAS)}
    return report("memory of fleetd and supervisor", restart_with(full), without, 1.15, "MiB")


PARTS = {"commands": measure_commands, "log": measure_long_log, "releases": measure_releases, "memory": measure_memory}


def main() -> int:
    """Return 0 if all goals are met."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=[*PARTS])
    parts, met = parser.parse_args().parts, []
    with tempfile.TemporaryDirectory() as folder, restored.restore(Path(folder)) as lab:
        for part in parts:
            met.append(PARTS[part](project := Project(lab, Path(folder, part), lab.hosts[0])))
            project.flotilla("down")
    return int(not all(met))


if __name__ == "__main__":
    sys.exit(main())
