# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""PostgreSQL with a standby, beside Patroni in synchronous mode and pgBackRest. ``make bench-postgres``.

Both sides have their primary on the same host, and their standby on the same other one. They take turns, or meet the
same power cut. ``TRIES`` says how often, ``GIGABYTES`` is the size of the clone, and ``SCALE`` pgbench's for the rest.
"""

import contextlib
import os
import random
import re
import shlex
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

import pytest
from bench import figures, postgres_rivals
from bench.postgres_rivals import SECONDS, Patroni, PgBackRest, Plain, ask
from localhosts import cluster as clusters
from localhosts.system import Progress
from support import postgresql
from support.committers import Committers
from support.lab import Lab
from support.road import images
from support.seed import SEED
from support.shop_with_data import Shop
from support.wait import wait

from flotilla.messages.volumes import POOL_FOLDER
from flotilla.node.recovery_windows import BASE_SECONDS

TRIES, SCALE = int(os.environ.get("TRIES", "3")), int(os.environ.get("SCALE", "16"))
GIGABYTES = float(os.environ.get("GIGABYTES", "1"))
SCALE_OF_GIGABYTE = 68
#: Seconds of a turn of pgbench, and the transactions that a clone has to replay at most: those between two bases.
TURN_SECONDS, REPLAYED = 4, 5000
OF_AN_HOUR = REPLAYED * 3600 // BASE_SECONDS
DICE = random.Random(SEED)
IMAGE = "postgres:17"  # it has Debian's version
# What only the standby needs: the receiver, the engine's monitor of its container, and the relay.
_LIST_RECEIVER = """set -e; receiver=$(pgrep -x pg_receivewal); echo $receiver $(ps -o ppid= -p $receiver)
pgrep -g $(cat /run/flotilla/commit-logs/*/*.relay | paste -sd,)"""


@dataclass
class Row:
    """The tries of both sides, and the load average after each."""

    name: str
    goal: str
    ours: list[float] = field(default_factory=list)
    theirs: list[float] = field(default_factory=list)
    loads: list[float] = field(default_factory=list)

    def add(self, ours: float, theirs: float) -> None:
        self.ours.append(ours)
        self.theirs.append(theirs)
        self.loads.append(os.getloadavg()[0])
        print(f"{self.name}: {ours:.1f} beside {theirs:.1f}, at load {self.loads[-1]:.1f}", flush=True)

    def format(self) -> list[str]:
        ratio = f"{figures.ratio(self.ours, self.theirs):.2f}"
        return [self.name, *map(figures.spread, (self.ours, self.theirs)), ratio, self.goal, figures.spread(self.loads)]


def take_turns(*sides: Callable[[], float]) -> Iterator[list[float]]:
    """Yield the results of all sides in each try. Every other try goes backwards, which cancels a drift."""
    for number in range(TRIES):
        results = {side: side() for side in (sides[::-1] if number % 2 else sides)}
        yield [results[side] for side in sides]


class Database(Shop):
    """An application with one service, which is PostgreSQL, on the last two hosts."""

    def __init__(self, lab: Lab, name: str, port: int) -> None:
        super().__init__(lab, lab.folder / name, name)
        self.port = port

    def deploy_with(self, **ours: str) -> None:
        db = {"image": IMAGE, "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"}, "stop_signal": "SIGINT"}
        db |= {"volumes": ["data:/var/lib/postgresql/data"], "ports": [f"{self.port}:5432"]}
        self.describe({"db": db | self.keep_to(*self.lab.hosts[1:])}, db=ours)
        self.up()
        wait("the database", SECONDS, lambda: ask(self.lab, self.lab.hosts[0], self.port, "SELECT 1"))

    def await_synchronous(self) -> tuple[str, str]:
        """Return the hosts of the database and of its standby, once no commit would be lost."""

        def look() -> tuple[str, str]:
            record = self.records()[f"{self.name}_data"]
            assert record["loses_no_commit"], record["standby_verdict"]
            return record["machine"], record["standby"]

        return wait("the promise", SECONDS, look, pause=1)

    def await_copy(self) -> None:
        """Return when the standby has a snapshot of all that was written until now."""
        now, name = time.time(), f"{self.name}_data"

        def has_it() -> bool:
            return datetime.fromisoformat(self.records()[name]["last_standby_copy"]).timestamp() > now

        wait("a snapshot", SECONDS, has_it, pause=1)

    def time_clone(self, host: str, second: int, query: str) -> tuple[float, str]:
        """Return the seconds until a clone is open as of the end of a second, and its answer. Remove it."""
        clone, begun = Shop(self.lab, self.folder, "look"), time.time()
        clone.up("--monitor=0", f"--clone={self.name}", f"--time=@{second}")
        seconds = postgresql.await_ready(self.lab, host, "look-db@1.service", begun)
        answer = clone.sh("db", f"psql -U postgres -Atc '{query}'")
        clone.flotilla("down", "--yes")
        return seconds, answer


def pgbench(lab: Lab, host: str, port: int, words: str) -> str:
    """Run it on the database's own host, and without the TLS that only Debian's servers offer."""
    return lab.on(host, f"PGSSLMODE=disable pgbench -h {lab.address(host)} -p {port} -U postgres {words} postgres")


def fill(lab: Lab, host: str, port: int, scale: int) -> None:
    pgbench(lab, host, port, f"--initialize --quiet --scale={scale}")
    ask(lab, host, port, "CREATE TABLE ledger (id bigint)")
    ask(lab, host, port, "CHECKPOINT")


def measure_memory(lab: Lab, host: str, listing: str) -> float:
    """Return the MiB of the processes that a script lists, with their share of shared pages."""
    texts = (lab.on(host, f"cat /proc/{process}/smaps_rollup") for process in lab.on(host, listing).split())
    return sum(figures.memory_kib(text, "Pss") for text in texts) / 1024


@dataclass
class Pair:
    """Our database and Patroni's, with the same tables."""

    lab: Lab
    ours: Database
    theirs: Patroni

    def await_synchronous(self) -> tuple[str, str]:
        """Return the hosts of both primaries and of both standbys."""
        primary, standby = self.ours.await_synchronous()
        self.theirs.await_synchronous(primary, standby)
        return primary, standby

    def measure_rate(self, port: int, clients: int) -> float:
        words = f"--client={clients} --time={TURN_SECONDS} --no-vacuum"
        return float(re.findall(r"tps = ([0-9.]+)", pgbench(self.lab, self.await_synchronous()[0], port, words))[0])

    def cut_power(self, host: str) -> tuple[float, float]:
        """Return the longest time without a commit on each side. None may be lost."""
        lab, sides = self.lab, {self.ours.port: self.lab.addresses, self.theirs.port: self.lab.addresses[1:]}
        for port in sides:
            ask(lab, self.await_synchronous()[0], port, "TRUNCATE ledger")
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Committers(addresses, port)) for port, addresses in sides.items()]
            time.sleep(DICE.uniform(2, 12))  # any moment of Patroni's loop
            begun = time.monotonic()
            # a kill alone would close its connections, which a power cut does not
            clusters.part(lab.cluster, host, (), False, Progress())
            lab.kill(host)
            dead = time.monotonic()
            wait("commits", SECONDS, lambda: all(one.commits[-1].sent > dead for one in clients))
        (survivor,) = lab.others(lab.hosts[0], host)
        for port, one in zip(sides, clients, strict=True):
            kept = set(map(int, ask(lab, survivor, port, "SELECT id FROM ledger")))
            assert ({commit.row for commit in one.commits} - kept, one.list_second_writers()) == (set(), [])
        clusters.heal(lab.cluster, None, (), Progress())
        lab.revive()
        return clients[0].measure_gap(begun), clients[1].measure_gap(begun)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("bench"), "benchpg", "pg-", packages="installed", priority=True) as made:
        made.play("site.yml")
        importing = shlex.join(["docker", "import", *(f"--change={one}" for one in images.SERVERS[IMAGE]), "-", IMAGE])
        with images.pack_servers().open("rb") as archive:
            subprocess.run([*made.ssh(made.hosts[1]), importing], stdin=archive, check=True, timeout=SECONDS)
        yield made


@pytest.fixture(scope="module")
def major(lab: Lab) -> str:
    return postgres_rivals.install(lab)


@pytest.fixture(scope="module")
def rows() -> Iterator[list[Row]]:
    yield (made := list[Row]())
    heading = ["median (range)", "ours", "theirs", "ratio", "goal", f"load on {os.cpu_count()} cores"]
    print(f"\n{figures.table([heading, *(row.format() for row in made if row.ours)])}")


@pytest.fixture(scope="module")
def pair(lab: Lab, major: str) -> Pair:
    (ours := Database(lab, "shop", 5432)).deploy_with(standby="1m")
    primary, standby = ours.await_synchronous()
    (theirs := Patroni(lab, major, [primary, standby])).start()
    (version,) = {ask(lab, primary, one.port, "SHOW server_version")[0] for one in (ours, theirs)}
    print(f"PostgreSQL {version}; {lab.on(primary, 'patroni --version; pgbackrest version')}", flush=True)
    for one in (ours, theirs):
        fill(lab, primary, one.port, SCALE)
    return Pair(lab, ours, theirs)


def test_clone(lab: Lab, major: str, rows: list[Row]) -> None:
    """Ours replays the most that it ever has to. Theirs replays the same, and then what follows an hourly backup."""
    (ours := Database(lab, "large", 5433)).deploy_with()
    (theirs := PgBackRest(lab, major, primary := ours.host("large_data"))).start()
    for one in (ours, theirs):
        fill(lab, primary, one.port, round(GIGABYTES * SCALE_OF_GIGABYTE))
    ours.deploy_with(standby="1m")
    _primary, standby = ours.await_synchronous()
    theirs.back_up()
    for one in (ours, theirs):
        pgbench(lab, primary, one.port, f"--client=4 --transactions={REPLAYED // 4} --no-vacuum")
    second = int(time.time())
    time.sleep(1.1)
    pgbench(lab, primary, theirs.port, f"--client=4 --transactions={(OF_AN_HOUR - REPLAYED) // 4} --no-vacuum")
    later = int(time.time())
    time.sleep(1.1)
    for one in (ours, theirs):
        ask(lab, primary, one.port, "DELETE FROM pgbench_history")
    theirs.archive()
    query = "SELECT count(*) FROM pgbench_history"

    def check(count: int, seconds: float, answer: str) -> float:
        assert answer == str(count)
        return seconds

    rows.append(same := Row(f"a clone of {GIGABYTES:g} GB with the same log, s", "<= 0.5"))
    rows.append(hourly := Row("the same, beside a backup from an hour before", "<= 0.5"))
    for own, of_same, of_hour in take_turns(
        lambda: check(REPLAYED, *ours.time_clone(standby, second, query)),
        lambda: check(REPLAYED, *theirs.time_clone(second, query)),
        lambda: check(OF_AN_HOUR, *theirs.time_clone(later, query)),
    ):
        same.add(own, of_same)
        hourly.add(own, of_hour)
    ours.remove()
    theirs.remove()


def test_commits(pair: Pair, major: str, rows: list[Row]) -> None:
    """Two servers without any process of the cluster's show what its tunnel costs, and what the pool adds to that."""
    lab, (primary, standby) = pair.lab, pair.await_synchronous()
    floors = {
        "floor: the tunnel": Plain(lab, major, 5450, "/var/lib", primary, standby),
        "floor: the tunnel and the pool": Plain(lab, major, 5451, POOL_FOLDER, primary, standby),
    }
    for floor in floors.values():
        floor.start()
        fill(lab, primary, floor.port, SCALE)
    pair.ours.await_copy()
    ports = [one.port for one in (pair.theirs, pair.ours, *floors.values())]
    for clients in (1, 16):
        rows += (own := [Row(f"commits a second, {clients} at a time", ">= 0.9"), *(Row(name, "") for name in floors)])
        for theirs, *rates in take_turns(*(partial(pair.measure_rate, port, clients) for port in ports)):
            for row, rate in zip(own, rates, strict=True):
                row.add(rate, theirs)
    for floor in floors.values():
        floor.remove()


def test_memory(pair: Pair, rows: list[Row]) -> None:
    """The replica's includes Patroni's own process. Neither includes etcd or the page cache."""
    lab, standby = pair.lab, pair.await_synchronous()[1]
    replica = f"pgrep --cgroup=$(systemctl show -P ControlGroup {pair.theirs.unit})"
    rows.append(row := Row("memory on the standby machine, MiB", "<= 0.25"))
    row.add(measure_memory(lab, standby, _LIST_RECEIVER), measure_memory(lab, standby, replica))


@pytest.mark.parametrize(("role", "name"), [(1, "stall when the standby dies, s"), (0, "failover, s")])
def test_power_cut(pair: Pair, rows: list[Row], role: int, name: str) -> None:
    rows.append(row := Row(name, "<= 0.5"))
    for _try in range(TRIES):
        row.add(*pair.cut_power(pair.await_synchronous()[role]))
