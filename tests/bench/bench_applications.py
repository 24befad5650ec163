# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployment and each command cost in a cluster with many applications, beside the same with few.

etcd, the API, the leader, three agents and the client are real; systemd and docker are played. Each application has
three services, four replicas, a route and a volume. Figures are the least of some runs, in milliseconds, without the
start of Python, except for "the program", which is run as users do and counts as the client with all that it starts.
"client", "fleetd" and "etcd" are processor time, which other load changes little; "wall" needs a quiet machine.
"read" and "written" count etcd's records, those of watches too.
"supervisor" is what one machine computes for its rules and its proxy after one change of a replica.

The other applications are copies of the first one's records, which the scheduler assigns and the agents start.

    make bench-applications
"""

import argparse
import contextlib
import io
import itertools
import json
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / folder) for folder in ("src", "tests", "tests/bench", "tests/fleet")]

import figures  # noqa: E402
import network_views  # noqa: E402
import pytest  # noqa: E402
from api_server import UnixConnection  # noqa: E402
from release_cluster import ReleaseCluster, release_cluster  # noqa: E402
from support import debian, docker_compose  # noqa: E402
from support.etcd import EtcdProcess  # noqa: E402
from support.wait import wait  # noqa: E402

from flotilla.cli.flotilla.main import main as flotilla  # noqa: E402
from flotilla.common import protocol  # noqa: E402
from flotilla.etcd import Etcd, messages, op_put, write  # noqa: E402
from flotilla.messages.releases import KEPT  # noqa: E402
from flotilla.supervisor.network import checks, haproxy, rules  # noqa: E402

COMPOSE = """
name: NAME
services:
  web: {image: "web:VERSION", deploy: {replicas: REPLICAS}, expose: [80]}
  worker: {image: "worker:1"}
  db: {image: "db:1", volumes: ["data:/data"]}
  MORE
volumes: {data: }
x-flotilla:
  web: {listen: [{host: NAME.example}]}
"""
COMMANDS = ("status", "ps", "ls", "logs", "history", "volume ls", "network", "secret ls")
#: What the page and fleetctl ask for.
PATHS = ("/overview?addresses=1", "/overview?what_if=1", "/notices", "/units", "/state", "/images", "/rebalance")
COLUMNS = ("wall", "client", "fleetd", "etcd", "read", "written")
#: The kinds of an application's records that no machine and no scheduler would write again.
COPIED = ("application", "release", "network", "volume", "target", "unit")
PROGRAM = ROOT / ".venv/bin/flotilla"
REPLICAS = 4
RUNS = 3


class Bench:
    """``results`` has the figures of each piece of work, by size."""

    def __init__(self, cluster: ReleaseCluster, etcd_pid: int, patch: pytest.MonkeyPatch) -> None:
        self.cluster, self.etcd_pid = cluster, etcd_pid
        self.counts, self.version, self.others = Counter[str](), 0, 0
        self.results: dict[str, dict[str, dict[str, float]]] = {}
        self.programs = 0.0
        self.originals: list[messages.KV] = []
        self.service_numbers = itertools.count(1000)
        decode, txn = messages.kv_of, Etcd.txn

        def count_read(raw):
            self.counts["read"] += 1
            return decode(raw)

        def count_written(client, compares, success):
            self.counts["written"] += sum("requestRange" not in one for one in success)
            return txn(client, compares, success)

        patch.setattr(messages, "kv_of", count_read)
        patch.setattr(Etcd, "txn", count_written)

    def read_meters(self) -> dict[str, float]:
        threads = Path(f"/proc/{self.etcd_pid}/task").glob("*/schedstat")
        etcd = sum(int(path.read_text().split()[0]) for path in threads) / 1e6
        client, process = 1000 * time.thread_time(), 1000 * time.process_time()
        return {"client": client + 1000 * self.programs, "fleetd": process - client, "etcd": etcd, **self.counts}

    def measure(self, title: str, size: str, work: Callable[[], object], settle: float = 0) -> None:
        """Keep the least of each figure. ``settle`` is the seconds in which the leader finishes what follows."""
        runs = []
        for _run in range(RUNS):
            before, begun = self.read_meters(), time.monotonic()
            work()
            wall = 1000 * (time.monotonic() - begun)
            time.sleep(settle)
            spent = {name: value - before.get(name, 0) for name, value in self.read_meters().items()}
            runs.append({"wall": wall, **spent})
        least = {name: min(run.get(name, 0) for run in runs) for name in COLUMNS}
        self.results.setdefault(title, {})[size] = least
        print(title, size, *(f"{value:.0f}" for value in least.values()), sep="\t", file=sys.stderr, flush=True)

    def command(self, words: str) -> None:
        with contextlib.redirect_stdout(io.StringIO()) as said, contextlib.redirect_stderr(said):
            status = flotilla(words.split())
        assert status == 0 or words == "status", said.getvalue()

    def run_program(self, words: str) -> None:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        done = subprocess.run([PROGRAM, *words.split()], capture_output=True, text=True, check=False)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        assert done.returncode == 0, done.stdout + done.stderr
        self.programs += after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def send(self, method: str, path: str, body: object = None) -> tuple[int, object]:
        headers = {"Content-Type": "application/json", protocol.HEADER: protocol.OURS.text}
        with contextlib.closing(UnixConnection(self.cluster.socket)) as connection:
            connection.request(method, f"/fleet/v1{path}", body and json.dumps(body), headers)
            connection.sock.settimeout(600)
            response = connection.getresponse()
            return response.status, response.read()

    def get(self, path: str) -> None:
        status, answer = self.send("GET", path)
        assert status == 200, answer

    def up(self, name: str = "shop", is_changed: bool = True, times: int = 1, as_program: bool = False) -> None:
        self.version += is_changed
        more = "\n  ".join(f"more{number}: {{image: 'worker:1'}}" for number in range(3 * (times - 1)))
        text = COMPOSE.replace("NAME", name).replace("VERSION", str(self.version)).replace("MORE", more)
        Path("compose.yaml").write_text(text.replace("REPLICAS", str(2 * times)))
        (self.run_program if as_program else self.command)("up -d --monitor=0")

    def deploy_first(self) -> None:
        """Deploy the application and keep its records; then fill its history, as that makes each release dearer."""
        self.up()
        store = self.cluster.store
        self.originals = [*self.cluster.run(store.etcd.prefix(store.keys.prefix)).kvs]
        for _release in range(KEPT):
            self.up()

    def copy_records(self, number: int) -> Iterator[messages.Json]:
        """Yield the writes of another application. Those of each next one are one machine further."""
        name, store = f"other{number}", self.cluster.store
        machines = [one.id for one in self.cluster.machines]
        moved = {one: machines[(index + number) % len(machines)] for index, one in enumerate(machines)}

        def rename(text: str) -> str:
            return re.sub("|".join(machines), lambda found: moved[found[0]], text.replace("shop", name))

        for kv in (kv for kv in self.originals if kv.key.startswith(store.keys.file())):
            file = store.files.cipher.open(kv.key.removeprefix(store.keys.file()), kv.value)
            yield op_put(rename(kv.key), store.files.cipher.seal(replace(file, name=rename(file.name))))
        for kind, kv in itertools.product(COPIED, self.originals):
            if kv.key.startswith(store.keys.all(kind)):
                text = rename(kv.value.decode())
                if kind == "network":
                    text = re.sub(r'(?<="number":)\d+', lambda _found: str(next(self.service_numbers)), text)
                if kind == "volume":
                    self.cluster.volumes[store.keys.split(rename(kv.key))[1][0]].add(f"{name}_data")
                yield op_put(rename(kv.key), text)

    def add_others(self, total: int) -> None:
        """Store copies of the first application, and return when all their replicas run."""
        cluster, machines = self.cluster, self.cluster.machines
        writes = [one for number in range(self.others, total) for one in self.copy_records(number)]
        cluster.run(write(cluster.store.etcd, writes))

        def count_running() -> int:
            return sum(name.startswith("other") for one in machines for name in one.systemd.active)

        wait("their replicas", 600, lambda: cluster.call(count_running) == REPLICAS * total, pause=0.5)
        self.others = total
        time.sleep(12)  # the inventory of their volumes

    def measure_supervisor(self, size: str) -> None:
        networks = self.cluster.networks()
        services = [service.name for network in networks.values() for service in network.services]
        replicas = [
            network_views.replica(name, f"10.68.{number % 3}.{2 + number // 3}") for number, name in enumerate(services)
        ]
        known = network_views.view(*replicas)

        def compute() -> None:
            view = replace(known, applications=checks.applications(networks))
            rules.build_tables(view, [])
            haproxy.configuration(view, haproxy.select(view, lambda _application, _route: "")[0], has_ipv6=True)

        self.measure("supervisor", size, compute)

    def measure_all(self, size: str, times: int = 1) -> None:
        self.up(times=times)
        self.measure("up, one service changed", size, lambda: self.up(times=times), settle=0.5)
        self.measure("up, unchanged", size, lambda: self.up(is_changed=False, times=times))
        program = partial(self.up, times=times, as_program=True)
        self.measure("the program: up, one changed", size, program, settle=0.5)
        self.measure("the program: up, unchanged", size, partial(program, is_changed=False))
        for words in COMMANDS:
            self.measure(words, size, lambda words=words: self.command(words))
        for path in PATHS:
            self.measure(path, size, lambda path=path: self.get(path))
        self.measure_supervisor(size)

    def list_rows(self) -> Iterator[list[str]]:
        yield ["", "size", *COLUMNS, "ratio: wall", "processor"]
        for title, sizes in self.results.items():
            totals = {size: one["client"] + one["fleetd"] + one["etcd"] for size, one in sizes.items()}
            first = next(iter(sizes))
            for number, (size, one) in enumerate(sizes.items()):
                ratios = f"{one['wall'] / sizes[first]['wall']:.2f}", f"{totals[size] / totals[first]:.2f}"
                yield ["" if number else title, size, *(f"{one[name]:.0f}" for name in COLUMNS), *ratios]


@contextlib.contextmanager
def start() -> Iterator[Bench]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        etcd = EtcdProcess(debian.program("etcd", "etcd-server"), folder / "etcd", "--unsafe-no-fsync")
        etcd.start()
        stack.callback(etcd.kill)
        cluster = stack.enter_context(release_cluster([etcd.url], folder, patch))
        patch.setenv("PATH", docker_compose.path())
        patch.setenv("FLEETCTL_ENDPOINT", f"unix://{cluster.socket}")
        patch.chdir(folder)
        yield Bench(cluster, etcd.process.pid, patch)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--others", type=int, nargs="+", default=[20, 200], help="numbers of other applications")
    options = parser.parse_args()
    with start() as bench:
        bench.deploy_first()
        bench.measure_all("alone")
        bench.measure_all("10 times as large", times=10)
        bench.command("down -v --yes")
        for total in options.others:
            bench.add_others(total)
            bench.measure_all(f"beside {total}")
        print(figures.table(list(bench.list_rows())))
        print(f"load {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()
