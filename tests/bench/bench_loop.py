# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The loop of editing and deploying, beside docker compose on one of the same hosts: ``make bench-loop``.

Three services of which one is published, with their image on all three machines. flotilla is called here, outside the
cluster, over ssh; docker compose is timed on its machine. The two take turns.
"""

import argparse
import json
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import figures
from meter import (
    OUTPUT,
    PROGRAMS,
    ROOT,
    BenchError,
    Lab,
    Progress,
    main,
    measured,
    measured_play,
    metered_lab,
    wait,
    write_results,
)

# isort: split
from support import docker_compose
from support.http_client import Client
from support.signed_commits import SIGNERS, sign_commits

PORT, THEIR_PORT = 8070, 8071
SECONDS = 900.0
LOG = OUTPUT / "logs/loop.log"
#: What is measured, what it is compared with, and the highest ratio that meets the goal.
GOALS = {
    "unchanged": ("nothing changed; docker compose", 1.2),
    "first": ("first deployment; docker compose", 2.0),
    "unproxied": ("the same with mode: host, which needs no proxy; docker compose", 2.0),
    "changed": ("one service changed; docker compose", 2.5),
    "role": ("role service, nothing changed; two pings", 1.3),
    "git": ("from the push to the new page; flotilla up", 1.5),
}
Times = dict[str, list[float]]


def compose_file(text: str, port: int, mode: str = "ingress") -> str:
    """Return the application, whose page says ``text``; ``mode`` is that of its port."""

    def server(words: str, **more: object) -> dict[str, object]:
        script = f"trap 'exit 0' TERM; echo {words} >/www/index.html; httpd -f -p 8000 -h /www & wait"
        return {"image": "flotilla/busybox:1", "command": ["sh", "-c", script], **more}

    services = {
        "web": server(text, ports=[{"published": str(port), "target": 8000, "mode": mode}]),
        "api": server("api"),
        "worker": server("worker"),
    }
    return json.dumps({"name": "shop", "services": services})


class Loop:
    """The application on the cluster, and under docker compose on the first host."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.file = lab, lab.folder / "clone/compose.yaml"
        self.ours: Times = defaultdict(list)
        self.beside: Times = defaultdict(list)
        self.lines = 0
        self.environment = {"PATH": docker_compose.path(), "FLEETCTL_CLUSTER": str(lab.folder / "pki/fleetctl.conf")}

    def flotilla(self, *words: str) -> float:
        command = [str(PROGRAMS / "flotilla"), "-f", str(self.file), *words]
        done = measured(self.lab, command, LOG, SECONDS, self.environment)
        self.lines = len(done.output.splitlines())
        return done.spent.wall

    def compose(self, words: str) -> float:
        script = f"date +%s.%N; docker-compose -p theirs {words} >&2 && date +%s.%N"
        begun, ended = map(float, self.lab.on(self.lab.hosts[0], script).split())
        return ended - begun

    def both(self, what: str, text: str, mode: str = "ingress") -> None:
        """Deploy a version with each of the two."""
        self.file.write_text(compose_file(text, PORT, mode))
        self.lab.on(self.lab.hosts[0], "cat >compose.yaml", stdin=compose_file(text, THEIR_PORT))
        self.beside[what].append(self.compose("up -d --wait"))
        self.ours[what].append(self.flotilla("up", "-d"))
        if (page := self.lab.get(PORT).strip()) != text:
            raise BenchError(f"flotilla up has ended, and the page says {page!r} in place of {text!r}")

    def settle(self) -> None:
        """Wait until the replaced container has gone, so that its end is not counted with the next measurement."""
        old = "docker ps --all --quiet --filter name=.old-"
        wait("the old containers to go", SECONDS, lambda: not any(self.lab.on_all(old).values()), pause=1)

    def command(self) -> int:
        """Measure the command once; returns the number of lines that it prints when nothing has changed."""
        self.both("unproxied", "one", "host")
        self.flotilla("down")
        self.compose("down")
        self.both("first", "one")
        self.both("unchanged", "one")
        lines = self.lines
        with Client(self.lab.addresses[1], PORT) as client:
            self.both("changed", "two")
            self.settle()
        if client.failures or client.answers[-1][1] != "two":
            raise BenchError(f"the update has failed requests, or is not served: {client.failures[:3]}")
        self.compose("down")
        return lines

    def role(self) -> None:
        pings = self.lab.folder / "pings.yml"
        tasks = [{"ansible.builtin.ping": {}}] * 2
        pings.write_text(json.dumps([{"hosts": "machines", "gather_facts": False, "tasks": tasks}]))
        self.beside["role"].append(measured_play(self.lab, LOG, SECONDS, playbook=str(pings)).spent.wall)
        given, path = {"compose": str(self.file)}, f"{PROGRAMS}:{docker_compose.path()}"
        done = measured_play(self.lab, LOG, SECONDS, given, "playbooks/compose.yml", PATH=path)
        if any(figures.changed(done.output).values()):
            raise BenchError(f"the role has changed what the command has deployed: see {LOG}")
        self.ours["role"].append(done.spent.wall)

    def git(self, *words: str) -> None:
        who = ("-c", "user.name=a", "-c", "user.email=a@example.org")
        subprocess.run(["git", *who, *words], cwd=self.file.parent, check=True, capture_output=True)

    def commit(self, text: str) -> None:
        self.file.write_text(compose_file(text, PORT))
        self.git("add", ".")
        self.git("commit", f"--message={text}")

    def pushes(self, tries: int) -> None:
        """The job polls five times a second, which adds a tenth of a second on average."""
        self.commit("pushed")
        self.lab.on(self.lab.hosts[0], f"flotilla access grant shop port={PORT}")
        given = {"repository": f"git://{self.lab.gateway}/clone", "compose": "compose.yaml", "git_interval": 0.2}
        given["git_signers"] = str(self.file.parent / SIGNERS)
        self.lab.play("from_git.yml", service_application="shop", git_variables={"service_monitor": 0}, **given)
        for number in range(tries):
            self.settle()
            self.commit(text := f"push{number}")
            begun = time.monotonic()
            wait("the new page", SECONDS, lambda text=text: self.lab.get(PORT).strip() == text, pause=0.05)
            self.ours["git"].append(time.monotonic() - begun)
        self.beside["git"] = self.ours["changed"]


@contextmanager
def served(loop: Loop) -> Iterator[None]:
    """Serve the folder of the compose file as a git repository, so that a commit is a push."""
    folder: Path = loop.file.parent
    folder.mkdir()
    loop.git("init", "--initial-branch=main")
    sign_commits(folder)
    options = ["--export-all", "--reuseaddr", f"--listen={loop.lab.gateway}", f"--base-path={folder.parent}"]
    with subprocess.Popen(["git", "daemon", *options], stderr=subprocess.DEVNULL) as server:
        try:
            yield
        finally:
            server.terminate()


def report(ours: Mapping[str, Sequence[float]], beside: Mapping[str, Sequence[float]]) -> str:
    """Return the table of medians in seconds, with their ratios and goals."""
    rows = [["what; beside what", "ours", "beside", "ratio", "goal", ""]]
    for key, (text, goal) in GOALS.items():
        if key not in ours:
            continue
        ratio = figures.ratio(ours[key], beside[key])
        medians = (f"{statistics.median(times[key]):.2f}" for times in (ours, beside))
        rows.append([text, *medians, f"{ratio:.2f}", f"{goal:g}", "" if ratio <= goal else "MISSED"])
    return figures.table(rows)


def bench(tries: int, is_short: bool) -> None:
    """Measure, print, keep."""
    progress = Progress()
    LOG.parent.mkdir(parents=True, exist_ok=True)
    with metered_lab("bloop", "bl-", packages="installed") as lab, served(loop := Loop(lab)):
        progress.say("running playbooks/site.yml")
        measured_play(lab, LOG, SECONDS)
        lab.play(ROOT / "tests/git/docker_compose.yml", program=str(docker_compose.folder() / "docker-compose"))
        for number in range(tries):
            if number:
                loop.flotilla("down")
            lines = loop.command()
            if not is_short:
                loop.role()
            progress.say(", ".join(f"{key} {times[-1]:.2f} s" for key, times in loop.ours.items()))
        if not is_short:
            loop.pushes(tries)
    path = write_results("loop", {"ours": loop.ours, "beside": loop.beside, "lines": lines})
    print(f"\n{report(loop.ours, loop.beside)}\n\nlines when nothing has changed: {lines} (goal 5)\nresults: {path}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="bench_loop.py", description="flotilla up beside docker compose up.")
    parser.add_argument("--tries", type=int, default=3, choices=range(1, 21), metavar="N", help="of each (%(default)s)")
    parser.add_argument("--short", action="store_true", help="the command alone, without the role and the git job")
    chosen = parser.parse_args()
    sys.exit(main("bench_loop.py", lambda: bench(chosen.tries, chosen.short)))
