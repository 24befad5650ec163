# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a project folder of 39 MB costs fleetd and etcd, and the release of another application.

etcd is real. The fleetd that is asked, the leader, and the one that runs the service are a process each, with the real
API, leader and agent, and with systemd and docker played. Memory is the peak above that after a small release, as a
multiple of the folder's size; the goal is at most 2 for fleetd.
etcd runs with the tests' GOGC=400, which raises its peak.

    make bench-files
"""

import argparse
import asyncio
import os
import random
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / folder) for folder in ("src", "tests", "tests/bench", "tests/fleet")]

import figures  # noqa: E402
from aiohttp import web  # noqa: E402
from fakes import FakeMachine  # noqa: E402
from release_cluster import ReleaseCluster  # noqa: E402
from support import debian, docker_compose  # noqa: E402
from support.etcd import EtcdProcess  # noqa: E402
from support.wait import wait  # noqa: E402

from flotilla.etcd import Etcd  # noqa: E402
from flotilla.fleetd.api.app import make_app, make_runner  # noqa: E402
from flotilla.fleetd.releases import images  # noqa: E402

FILES, FILE_BYTES = 390, 100_000
SIZE = FILES * FILE_BYTES
#: The first one to start leads.
ROLES = {"leader": "a", "asked": "b", "runner": "c"}
#: As in fleet.service.
MALLOC = {"MALLOC_ARENA_MAX": "1", "MALLOC_MMAP_THRESHOLD_": "131072"}


async def serve(url: str, folder: Path, role: str) -> None:
    """Be one fleetd."""
    played = ReleaseCluster([url], folder)
    images.execute = lambda _etcd, _keys, machine, request: played.execute(machine, request)
    machine = FakeMachine(ROLES[role], [url], folder, 60, "/bench/")
    machine.metadata["role"] = role
    machine.registry.execute = played.execute
    await played._boot(machine)
    while not (machine.presence.lease and await machine.etcd.get(machine.keys.leader)):  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    runner = make_runner(make_app(machine.registry, machine.id, files=machine.agent.files.store))
    await runner.setup()
    await web.UnixSite(runner, str(played.socket)).start()
    await asyncio.Event().wait()


def read_memory(pid: int, field: str) -> int:
    return figures.memory_kib(Path(f"/proc/{pid}/status").read_text(), field) * 1024


def read_processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


async def read_database_size(url: str) -> int:
    client = Etcd([url], timeout=30)
    try:
        return (await client.status()).in_use
    finally:
        await client.close()


class Bench:
    """``pids`` are those of the three fleetds and of etcd, by role."""

    def __init__(self, folder: Path, url: str, pids: dict[str, int]) -> None:
        self.folder, self.url, self.pids = folder, url, pids
        self.idle = dict.fromkeys(pids, 0)
        self.rows = [["", *(f"{role} peak" for role in pids), "fleetd stays", "stored", "processor s"]]

    def write(self, name: str, sizes: list[int]) -> None:
        """Give the first files of a project new contents of these sizes."""
        (project := self.folder / name / "html").mkdir(parents=True, exist_ok=True)
        for number, size in enumerate(sizes):
            (project / f"{number}.jpg").write_bytes(random.randbytes(size))
        placement = "deploy: {placement: {constraints: [node.labels.role==runner]}}"
        web_service = f"{{image: 'web:1', volumes: ['./html:/www:ro'], {placement}}}"
        (project.parent / "compose.yaml").write_text(f"services: {{web: {web_service}}}")

    def deploy(self, name: str) -> None:
        endpoint = f"unix://{self.folder}/asked/fleet.sock"
        variables = {"PATH": docker_compose.path(), "PYTHONPATH": str(ROOT / "src"), "FLEETCTL_ENDPOINT": endpoint}
        words = [sys.executable, "-m", "flotilla.cli.flotilla.main", "up", "--monitor=0"]
        subprocess.run(words, cwd=self.folder / name, env=os.environ | variables, stdout=subprocess.DEVNULL, check=True)

    def measure(self, title: str, name: str) -> None:
        for pid in self.pids.values():
            Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak
        stored = asyncio.run(read_database_size(self.url))
        seconds = sum(map(read_processor_seconds, self.pids.values()))
        self.deploy(name)
        time.sleep(0.5)  # etcd commits
        seconds = sum(map(read_processor_seconds, self.pids.values())) - seconds
        peaks = [read_memory(pid, "VmHWM") - self.idle[role] for role, pid in self.pids.items()]
        stays = max(read_memory(self.pids[role], "VmRSS") - self.idle[role] for role in ROLES)
        sizes = (*peaks, stays, asyncio.run(read_database_size(self.url)) - stored)
        self.rows.append([title, *(f"{size / SIZE:.2f}" for size in sizes), f"{seconds:.2f}"])
        print(*self.rows[-1], file=sys.stderr, flush=True)

    def run(self, releases: int) -> None:
        self.write("small", [100])
        self.deploy("small")
        self.idle = {role: read_memory(pid, "VmRSS") for role, pid in self.pids.items()}
        self.write("small", [100])
        self.measure("another application, before", "small")
        for number in range(1, releases + 1):
            self.write("large", [FILE_BYTES] * FILES)
            self.measure(f"all files new, {number}", "large")
        self.write("large", [FILE_BYTES])
        self.measure("one file new", "large")
        self.measure("nothing new", "large")
        self.write("small", [100])
        self.measure("another application, after", "small")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--releases", type=int, default=3)
    parser.add_argument("--serve", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.serve:
        url, folder, role = options.serve
        return asyncio.run(serve(url, Path(folder), role))
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder, pids = Path(name), {}
        etcd = EtcdProcess(debian.program("etcd", "etcd-server"), folder / "etcd", "--unsafe-no-fsync")
        etcd.start()
        stack.callback(etcd.kill)
        for role in ROLES:
            (folder / role).mkdir()
            words = [sys.executable, __file__, "--serve", etcd.url, str(folder / role), role]
            process = stack.enter_context(subprocess.Popen(words, env=os.environ | MALLOC))
            stack.callback(process.kill)
            pids[role] = process.pid
            wait(f"the {role}", 120, (folder / role / "fleet.sock").exists)
        bench = Bench(folder, etcd.url, pids | {"etcd": etcd.process.pid})
        bench.run(options.releases)
        print(figures.table(bench.rows))
    return None


if __name__ == "__main__":
    main()
