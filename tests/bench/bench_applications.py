# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a deployment and each command cost in a cluster with many applications, beside the same with few.

etcd, the API, the leader, three agents and the client are real; systemd and docker are played. Each application has
three services, four replicas, a route and a volume. Figures are the least of some runs, in milliseconds of processor
time, which other load hardly changes; "read" and "written" count etcd's records, those of watches too.
"supervisor" is what one machine computes for its rules and its proxy after one change of a replica.

Each deployment costs more with those before it. All take minutes of one core, and many times that on a busy machine.

    make bench-applications
"""

import argparse
import contextlib
import io
import json
import os
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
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
from flotilla.client.applications import Cluster  # noqa: E402
from flotilla.common import protocol  # noqa: E402
from flotilla.etcd import Etcd, messages  # noqa: E402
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
COMMANDS = ("status", "ps", "ls", "history", "volume ls", "network", "secret ls")
#: What the page and fleetctl ask for.
PATHS = ("/overview?addresses=1", "/overview?what_if=1", "/notices", "/units", "/state", "/images", "/rebalance")
COLUMNS = ("client", "fleetd", "etcd", "read", "written")
AT_ONCE = 25
RUNS = 3


class Bench:
    """``results`` has the figures of each piece of work, by size."""

    def __init__(self, cluster: ReleaseCluster, etcd_pid: int, patch: pytest.MonkeyPatch) -> None:
        self.cluster, self.etcd_pid = cluster, etcd_pid
        self.counts, self.version, self.others = Counter[str](), 0, 0
        self.results: dict[str, dict[str, dict[str, float]]] = {}
        self.request = ""
        decode, txn, submit = messages.kv_of, Etcd.txn, Cluster.submit

        def count_read(raw):
            self.counts["read"] += 1
            return decode(raw)

        def count_written(client, compares, success):
            self.counts["written"] += sum("requestRange" not in one for one in success)
            return txn(client, compares, success)

        def note_request(client, name, request):
            self.request = self.request or json.dumps(request)
            return submit(client, name, request)

        patch.setattr(messages, "kv_of", count_read)
        patch.setattr(Etcd, "txn", count_written)
        patch.setattr(Cluster, "submit", note_request)

    def read_meters(self) -> dict[str, float]:
        threads = Path(f"/proc/{self.etcd_pid}/task").glob("*/schedstat")
        etcd = sum(int(path.read_text().split()[0]) for path in threads) / 1e6
        client, process = 1000 * time.thread_time(), 1000 * time.process_time()
        return {"client": client, "fleetd": process - client, "etcd": etcd, **self.counts}

    def measure(self, title: str, size: str, work: Callable[[], object], settle: float = 0) -> None:
        """Keep the least of each figure. ``settle`` is the seconds in which the leader finishes what follows."""
        runs = []
        for _run in range(RUNS):
            before = self.read_meters()
            work()
            time.sleep(settle)
            runs.append({name: value - before.get(name, 0) for name, value in self.read_meters().items()})
        least = {name: min(run.get(name, 0) for run in runs) for name in COLUMNS}
        self.results.setdefault(title, {})[size] = least
        print(title, size, *(f"{value:.0f}" for value in least.values()), sep="\t", file=sys.stderr, flush=True)

    def command(self, words: str) -> None:
        with contextlib.redirect_stdout(io.StringIO()) as said, contextlib.redirect_stderr(said):
            status = flotilla(words.split())
        assert status == 0 or words == "status", said.getvalue()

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

    def up(self, name: str = "shop", is_changed: bool = True, times: int = 1) -> None:
        self.version += is_changed
        more = "\n  ".join(f"more{number}: {{image: 'worker:1'}}" for number in range(3 * (times - 1)))
        text = COMPOSE.replace("NAME", name).replace("VERSION", str(self.version)).replace("MORE", more)
        Path("compose.yaml").write_text(text.replace("REPLICAS", str(2 * times)))
        self.command("up -d --monitor=0")

    def add_others(self, total: int) -> None:
        """Deploy copies of the first application, many at the same time."""

        def submit(number: int) -> int:
            name = f"other{number}"
            body = json.loads(self.request.replace("shop", name))
            status = self.send("POST", f"/applications/{name}/releases", body)[0]
            if (number + 1) % AT_ONCE == 0:
                print(f"{number + 1} of {total} submitted", file=sys.stderr, flush=True)
            return status

        def has_ended() -> bool:
            (leader,) = (one.leader for one in self.cluster.machines if one.leader.leading)
            return self.cluster.call(lambda: not any(one.active for one in leader.records.applications.values()))

        before, waiting, refused = self.read_meters(), [*range(self.others, total)], 0
        while waiting:
            with ThreadPoolExecutor(AT_ONCE) as pool:
                statuses = list(pool.map(submit, waiting))
            assert 200 in statuses, statuses
            waiting = [number for number, status in zip(waiting, statuses, strict=True) if status != 200]
            refused += len(waiting)
        wait("the end of their releases", 600, has_ended, pause=0.5)
        spent = (self.read_meters()["fleetd"] - before["fleetd"]) / (total - self.others)
        said = f"up to {total} applications, {AT_ONCE} at once: {refused} refused, {spent:.0f} ms of fleetd for each"
        print(said, flush=True)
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
        for words in COMMANDS:
            self.measure(words, size, lambda words=words: self.command(words))
        for path in PATHS:
            self.measure(path, size, lambda path=path: self.get(path))
        self.measure_supervisor(size)

    def list_rows(self) -> Iterator[list[str]]:
        yield ["", "size", *COLUMNS, "ratio"]
        for title, sizes in self.results.items():
            totals = {size: one["client"] + one["fleetd"] + one["etcd"] for size, one in sizes.items()}
            for number, (size, one) in enumerate(sizes.items()):
                ratio = totals[size] / next(iter(totals.values()))
                yield ["" if number else title, size, *(f"{one[name]:.0f}" for name in COLUMNS), f"{ratio:.1f}"]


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
