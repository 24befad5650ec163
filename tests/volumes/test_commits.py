# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""PostgreSQL with a standby loses no acknowledged commit, on a host with docker and one with podman.

The first fault is a power cut of its machine. ``FAULTS=100`` draws so many by ``TEST_SEED``, each kind before any
comes again, and ``FAULTS=cut_standby,pause_holder`` names them.
"""

import contextlib
import os
import random
import shlex
import subprocess
import time

import pytest
from localhosts import cluster as clusters
from localhosts import guest
from support.committers import Committers, Connection
from support.road import images
from support.seed import SEED
from support.shop_with_data import IDLE, PORT
from support.wait import wait

SECONDS = 240
POOL = "/var/lib/flotilla/pool"


class Faults:
    """Each public method but ``run`` is a fault, which has been repaired when it returns."""

    def __init__(self, shop, lab, clients):
        self.shop, self.lab, self.clients, self.dice = shop, lab, clients, random.Random(SEED)
        self.holder = self.standby = ""
        self.given_up = set()

    def _await_commit(self):
        since = time.monotonic()
        wait("a commit", SECONDS, lambda: any(one.sent > since for one in self.clients.commits[-9:]), pause=0.1)

    def _await_failover(self):
        wait("the failover", SECONDS, lambda: self.shop.host() == self.standby, pause=1)
        self._await_commit()
        assert "with every acknowledged commit" in self.shop.records()["shop_data"]["loss"]

    def _await_interval(self):
        wait("the interval", SECONDS, lambda: not self.shop.records()["shop_data"]["loses_no_commit"], pause=1)
        self._await_commit()

    @contextlib.contextmanager
    def _parted(self, host):
        others = ", ".join(map(self.lab.address, self.lab.others(host)))
        chains = (
            f"chain {hook} {{ type filter hook {hook} priority -300; ip {side} {{ {others} }} drop; }}"
            for hook, side in (("input", "saddr"), ("output", "daddr"))
        )
        self.lab.on(host, "nft -f -", stdin="table ip cut {\n" + "\n".join(chains) + "\n}\n")
        try:
            yield
        finally:
            self.lab.on(host, "nft delete table ip cut")

    @contextlib.contextmanager
    def _paused(self, host):
        switch = guest.Place(clusters.load(self.lab.cluster).name, host).cgroups[0] / "cgroup.freeze"
        switch.write_text("1")
        try:
            yield
        finally:
            switch.write_text("0")

    def _cut_during(self, *words):
        """Cut the power of either machine at some moment of a command, which may then fail."""
        with self.shop.start(*words, stdin=subprocess.DEVNULL) as command:
            time.sleep(self.dice.uniform(2, 12))
            self.lab.kill(self.dice.choice([self.holder, self.standby]))
            time.sleep(self.dice.choice([0, 25]))
            self.lab.revive()
            with contextlib.suppress(subprocess.TimeoutExpired):
                command.wait(SECONDS)
            command.kill()

    def cut_holder(self):
        self.lab.kill(self.holder)
        self._await_failover()

    def cut_standby(self):
        self.lab.kill(self.standby)
        self._await_interval()

    def cut_both(self):
        self.lab.kill(self.holder)
        self.lab.kill(self.standby)
        self.lab.start(self.standby)  # so that the log has to be on its disk
        self._await_failover()

    def part_holder(self):
        with self._parted(self.holder):
            self._await_failover()

    def part_standby(self):
        with self._parted(self.standby):
            self._await_interval()

    def pause_holder(self):
        with self._paused(self.holder):
            self._await_failover()

    def pause_standby(self):
        with self._paused(self.standby):
            self._await_interval()

    def fill_standby(self):
        """The pool's file is sparse, so this takes nothing of the real disk."""
        # btrfs gives all of a request or nothing, and has less than df says
        fill = f"while fallocate --length=$size $(mktemp {POOL}/filler.XXXXXX); do :; done"
        self.lab.on(self.standby, f"for size in 8G 512M 32M 1M; do {fill}; done")
        try:
            self._await_interval()
        finally:
            self.lab.on(self.standby, f"rm {POOL}/filler.*")

    def lose_quorum(self):
        try:
            for host in self.lab.others(self.holder):
                self.lab.on(host, "systemctl stop etcd")
            time.sleep(12)
            self._await_commit()
        finally:
            self.lab.on_all("systemctl start --no-block etcd")

    def move(self):
        self.shop.flotilla("volume", "move", "data")

    def cut_during_move(self):
        self._cut_during("volume", "move", "data")

    def cut_during_release(self):
        describe(self.shop, self.lab, self.dice.random())
        self._cut_during("up", "-d", "--monitor=0")

    def cut_during_restore(self):
        self._cut_during("restore", "--from=standby", "--yes")
        self.shop.flotilla("restore", "--from=standby", "--yes", fails=None)  # if it has broken off

    def _await_promise(self):
        """Return the last moment before the verdict said that no commit would be lost."""

        def look():
            asked, record = time.monotonic(), self.shop.records()["shop_data"]
            assert record["loses_no_commit"], (record["standby_verdict"], record["error"])
            self.holder, self.standby = record["machine"], record["standby"]
            return asked

        return wait("the promise", SECONDS, look, pause=1)

    def _read_rows(self):
        with Connection(self.lab.address(self.lab.hosts[0]), PORT, 20) as connection:
            return set(map(int, connection.ask("SELECT id FROM ledger")))

    def run(self, name):
        self._await_promise()
        time.sleep(self.dice.uniform(1, 3))
        promised = self._await_promise()
        getattr(self, name)()
        self.lab.revive()
        self._await_commit()
        commits = list(self.clients.commits)
        rows = wait("the rows", SECONDS, self._read_rows) | self.given_up
        lost = [commit for commit in commits if commit.row not in rows]
        print(
            f"{name} of {self.holder}: {len(lost)} lost, none for {self.clients.measure_gap(promised):.1f} s",
            flush=True,
        )
        # a second fault may come while the verdict shows the interval, and a restore goes back on purpose
        may_go_back = float("-inf") if "restore" in name else promised if "during" in name else float("inf")
        assert [commit for commit in lost if commit.acknowledged < may_go_back] == []
        assert self.clients.list_second_writers() == []
        self.given_up |= {commit.row for commit in lost}


def draw_faults():
    if not (given := os.environ.get("FAULTS", "4")).isdecimal():
        return given.split(",")
    dice, kinds, drawn = random.Random(SEED), sorted({name for name in vars(Faults) if name[0] != "_"} - {"run"}), []
    while len(drawn) < int(given):
        drawn += dice.sample(kinds, len(kinds))
    return ["cut_holder", *drawn][: int(given)]


def describe(shop, lab, version=0, has_standby=True):
    chosen = shop.keep_to(*lab.hosts[1:])
    variables = {"POSTGRES_HOST_AUTH_METHOD": "trust", "VERSION": str(version)}
    db = {"image": "postgres:17", "environment": variables, "volumes": ["data:/var/lib/postgresql/data"]}
    db["stop_signal"] = "SIGINT"  # as the official image has it
    services = {"db": {**db, "ports": [f"{PORT}:5432"], **chosen}, "web": {**IDLE, "volumes": ["more:/more"], **chosen}}
    shop.describe(services, db={"standby": "1h"} if has_standby else {})


@pytest.mark.core
def test_no_acknowledged_commit_is_lost(shop, lab):
    importing = ["docker", "import", *(f"--change={one}" for one in images.SERVERS["postgres:17"]), "-", "postgres:17"]
    with images.pack_servers().open("rb") as archive:
        subprocess.run([*lab.ssh(lab.hosts[1]), shlex.join(importing)], stdin=archive, check=True, timeout=SECONDS)
    describe(shop, lab, has_standby=False)  # so that its first container lacks the folder of settings
    shop.up()
    describe(shop, lab)
    shop.up()
    assert shop.records()["shop_data"]["error"] == ""
    with wait("the database", SECONDS, lambda: Connection(lab.address(lab.hosts[0]), PORT, 20)) as connection:
        connection.ask("CREATE TABLE ledger (id bigint PRIMARY KEY)")
    with Committers(lab.addresses, PORT) as clients:
        faults = Faults(shop, lab, clients)
        for name in draw_faults():
            faults.run(name)
        faults._await_promise()
    assert "no commit (standby on " in shop.flotilla("volume", "ls")
    assert "shop_more would go back" in shop.records()["shop_data"]["standby_verdict"]["evidence"]
