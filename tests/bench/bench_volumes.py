# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""PostgreSQL with 1 GB under writes: moves, clones, and what a standby costs. ``make bench-volumes``.

Clones are also measured with 4 GB. The lines of figures are printed as they come.
"""

import contextlib
import json
import re
import shlex
import statistics
import subprocess
import time
from collections.abc import Iterator

import pytest
from support import peers, postgresql
from support.lab import Lab
from support.shop_with_data import Shop

SCALE = 68  # of pgbench, for 1 GB
SECONDS = 60
PGBENCH = "PGDATABASE=postgres pgbench -h 127.0.0.1 -U postgres"
CHECKPOINT = "/usr/lib/postgresql/*/bin/psql -h 127.0.0.1 -U postgres -c CHECKPOINT"
START = """chown postgres /data; PATH=$$(echo /usr/lib/postgresql/*/bin):$$PATH
run="setpriv --reuid=postgres --regid=postgres --init-groups"
test -e /data/pg || { $$run initdb -A trust /data/pg && echo host all all all trust >>/data/pg/pg_hba.conf; }
rm -f /data/pg/postmaster.pid; exec $$run postgres -D /data/pg -h 0.0.0.0 -k /tmp"""
DB = {
    "image": peers.IMAGE,
    "command": ["sh", "-ec", START],
    "volumes": ["/usr:/usr:ro", "data:/data"],
    "stop_signal": "SIGINT",
    "stop_grace_period": "60s",
}


SQLITE = """import sqlite3, time
db = sqlite3.connect("bench.db", isolation_level=None)
db.executescript("PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; CREATE TABLE IF NOT EXISTS rows (text)")
end, commits = time.monotonic() + 5, 0
while time.monotonic() < end:
    commits += db.execute("INSERT INTO rows VALUES (hex(randomblob(200)))").rowcount
print(commits / 5)
"""


class Database(Shop):
    port = 5432

    def up_with(self, *words: str, **ours: str) -> None:
        services = {"db": {**DB, "ports": [f"{self.port}:5432"]}}
        self.write(
            {"compose.yaml": json.dumps({"services": services, "volumes": {"data": {}}, "x-flotilla": {"db": ours}})}
        )
        self.up("--monitor=0", *words)

    def machine(self) -> str:
        return self.host(f"{self.name}_data")

    def pgbench(self, words: str) -> str:
        return self.lab.on(self.machine(), f"{PGBENCH} --port={self.port} {words}", timeout=900)

    def fill(self, gigabytes: int) -> None:
        self.pgbench(f"--initialize --init-steps=dtGvp --scale={SCALE * gigabytes}")
        self.lab.on(self.machine(), f"{postgresql.PSQL} --port={self.port} -c CHECKPOINT")

    def rate(self, seconds: int = SECONDS) -> float:
        """Transactions a second of four clients on the database's own machine."""
        return float(re.findall(r"tps = ([0-9.]+)", self.pgbench(f"--client=4 --time={seconds} --no-vacuum"))[0])

    def sqlite_rate(self) -> float:
        return float(self.in_volume(self.machine(), f"python3 -c '{SQLITE}'", f"{self.name}_data"))


@contextlib.contextmanager
def under_load(shop: Database, what: str) -> Iterator[dict[str, float]]:
    """Write from another machine. Before, the database's buffers are filled with changes that its stop has to write."""
    shop.rate(10)
    lab, host = shop.lab, shop.lab.others(shop.machine())[0]
    burst = f"timeout 5 env {PGBENCH} --rate=200 --client=2 --time=2 --no-vacuum >/dev/null 2>&1"
    loop = f"timeout 240 sh -c 'until test -e /tmp/end; do {burst} || sleep 1; done'"
    with contextlib.ExitStack() as load, postgresql.writing(lab, host) as result:
        load.enter_context(subprocess.Popen([*lab.ssh(host), loop]))
        time.sleep(3)
        yield result
    print(f"{what}: {result}", flush=True)


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Database]:
    with postgresql.cluster(folder := tmp_path_factory.mktemp("bench"), "benchvol") as lab:
        (made := Database(lab, folder / "shop")).up_with()
        made.fill(1)
        with under_load(made, "standby: 1m is switched on") as switched:
            made.up_with(standby="1m")
        assert switched["lost"] == 0
        yield made


def test_rates(shop: Database) -> None:
    """The order of the turns cancels a drift of the disk. The standby's last copy falls into no other turn."""
    plain, pooled = (Database(shop.lab, shop.folder.with_name(name), name) for name in ("plain", "pooled"))
    plain.port, pooled.port = 5433, 5434
    pooled.up_with(standby="1m")
    for one in (plain, pooled):
        one.up_with("--accept-loss=protection:standby")
        one.fill(1)
    turns: dict[str, list[tuple[float, float]]] = {}
    for one in (plain, pooled, shop, shop, pooled, plain):
        turns.setdefault(one.name, []).append((one.rate(), one.sqlite_rate()))
        if one is shop and len(turns[one.name]) == 2:
            one.flotilla("volume", "move", "data")
    for index, program in enumerate(("PostgreSQL", "SQLite")):
        rates = {name: [round(turn[index]) for turn in both] for name, both in turns.items()}
        ratios = (sum(rates[shop.name]) / sum(rates[other.name]) for other in (pooled, plain))
        print(
            f"{program}, commits a second: {rates}; with standby %.2f of btrfs, %.2f of ext4" % (*ratios,), flush=True
        )
    pooled.in_volume(pooled.machine(), "cd -P .; cd ..; btrfs subvolume snapshot -r . ../floor", "pooled_data")
    floor = 2 * pooled.rate() / sum(turn[0] for turn in turns[pooled.name])
    print(f"floor, a snapshot a minute that is sent nowhere: {floor:.2f} of btrfs", flush=True)
    for one in (plain, pooled):
        one.flotilla("down")


def last_copy_seconds(lab: Lab, host: str) -> float:
    """What btrfs itself takes for the last snapshot of a move, which is in no cache, to the same disk."""
    script = """set -e; cd /var/lib/flotilla/pool; set -- $(ls -d shop/snapshot-*/ | tail -n 2); mkdir floor
    find $2 -type f -size +1M -exec dd if={} iflag=nocache count=0 status=none \\;
    TIMEFORMAT=%R; { time { btrfs -q send -p $1 $2 | btrfs -q receive floor; sync -f .; }; } 2>&1
    btrfs -q subvolume delete floor/*; rmdir floor"""
    return float(lab.on(host, script))


@pytest.mark.parametrize("before_move", ["", CHECKPOINT], ids=["plain", "checkpoint"])
def test_moves(shop: Database, before_move: str) -> None:
    shop.up_with(standby="1m", before_move=before_move)
    with under_load(shop, "a restart in place"):
        shop.flotilla("restart")
    for _turn in range(3):
        source = shop.machine()
        with under_load(shop, f"a move by snapshots{', with before_move' * bool(before_move)}") as moved:
            shop.flotilla("volume", "move", "data")
        print(f"floor, its last copy without a network: {last_copy_seconds(shop.lab, source):.1f} s", flush=True)
        assert moved["lost"] == 0


@pytest.fixture(scope="module", params=[1, 4])
def gigabytes(shop: Database, request: pytest.FixtureRequest) -> int:
    if request.param > 1:
        shop.fill(request.param)
        shop.flotilla("volume", "move", "data")  # the copy has caught up after that
    return request.param


def await_answers(shop: Database, host: str, since: float) -> float:
    """Return the seconds until an application's database was ready. It then has to answer with its data."""
    seconds = postgresql.await_ready(shop.lab, host, f"{shop.name}-db@1.service", since)
    query = CHECKPOINT.replace("-c CHECKPOINT", "-Atc 'SELECT count(*) FROM pgbench_branches'")
    assert int(shop.sh("db", query)) >= SCALE
    return seconds


def time_clone(shop: Database, host: str) -> float:
    clone = Database(shop.lab, shop.folder, "preview")
    with under_load(shop, "the source of a clone") as source:
        begun = time.time()
        clone.up("--clone=shop", "--monitor=0")
        seconds = await_answers(clone, host, begun)
    clone.flotilla("down", "--yes")
    assert (source["failed"], source["lost"]) == (0, 0)
    return seconds


def time_restart(shop: Database, host: str) -> float:
    with under_load(shop, "a restart after a kill"):
        return await_answers(shop, host, float(shop.lab.on(host, "date +%s.%N; docker kill shop-db-1 >/dev/null")))


def time_floor(shop: Database, host: str) -> float:
    """Return the seconds of a clone without the cluster: btrfs's snapshot, and ``docker run`` with no network."""
    floor, start = "/var/lib/flotilla/pool/floor", shlex.quote(START)  # systemd, too, reads $$ as $
    script = f"""cd -P .; date +%s.%N; btrfs -q subvolume snapshot .. {floor}
    systemd-run -q --collect --unit=floor docker run --name=floor --network=none --volume=/usr:/usr:ro \
        --volume={floor}/$(basename $PWD):/data {peers.IMAGE} sh -ec {start}"""
    with under_load(shop, "a clone by hand"):
        seconds = postgresql.await_ready(shop.lab, host, "floor", float(shop.in_volume(host, script)))
    shop.lab.on(host, f"docker rm --force floor; btrfs -q subvolume delete {floor}")
    return seconds


def test_clone(shop: Database, gigabytes: int) -> None:
    """A checkpoint before each turn leaves all of them the same log to replay."""
    ways, host = {"clone": time_clone, "restart": time_restart, "floor": time_floor}, shop.machine()
    turns = {name: list[float]() for name in ways}
    for name in [*ways] * 3:
        shop.sh("db", CHECKPOINT)
        turns[name].append(round(ways[name](shop, host), 1))
    clone, restart, floor = map(statistics.median, turns.values())
    print(f"{gigabytes} GB, seconds: {turns}; ratio {clone / restart:.2f}, floor {floor / restart:.2f}", flush=True)
