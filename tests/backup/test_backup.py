# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""PostgreSQL under load loses its machine, and answers elsewhere with every row that its last backup had.

A test goes on with what the one before has left. With BACKUP_MB=1024 it is as large as the figures in
docs/testing.md are for.
"""

from __future__ import annotations

import os
import re
import shlex
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from compose import images
from daytwo.lab import Lab, unchanged, words
from support import go_programs
from support.deployed import wait

HERE = Path(__file__).resolve().parent
CLUSTER = os.environ.get("BACKUP_CLUSTER", "backup")
SIZE = int(os.environ.get("BACKUP_MB", "50"))
PORT = 8000
UNIT = "ledger@1.service"
# what restic itself takes for the newest backup, with the settings of the unit
RESTORE = f"""
set -eu
settings=$(sed -n 's/^Backup=//p' /run/fleet/units/{UNIT})
export RESTIC_PASSWORD=first-word RESTIC_REPOSITORY=$(python3 -c 'import json, sys
print(json.load(open(sys.argv[1]))["target"])' "$settings")/ledger-1
begun=$(date +%s.%N)
restic restore latest --no-cache --quiet --target /var/lib/docker/alone
python3 -c "import time; print(time.time() - $begun)"
rm -r /var/lib/docker/alone
"""


class Machines(Lab):
    """Three machines with a database on one of them, and a server for repositories on this one."""

    packages = "installed"

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, CLUSTER, "b-")

    @property
    def server(self) -> str:
        return f"{self.addresses[0].rpartition('.')[0]}.1:{PORT}"

    def deploy(self, **variables: str) -> str:
        target = f"rest:http://{self.server}/shop"
        return self.play(str(HERE / "ledger.yml"), target=target, password="first-word", **variables)

    def place(self, *asked: str) -> str:
        """The host on which the database answers, of these."""
        for host in asked or self.hosts:
            if "accepting" in self.on(host, "docker exec ledger-1 pg_isready --host=127.0.0.1 2>&1 || true"):
                return host
        return ""

    def listening(self, *asked: str) -> list[str]:
        """Those of the hosts that have its port: to ask so takes no processor from a restore."""
        hosts = []
        for host in asked:
            with suppress(OSError), socket.create_connection((self.addresses[self.hosts.index(host)], 5432), 1):
                hosts.append(host)
        return hosts

    def sql(self, host: str, text: str) -> str:
        return self.on(host, f'docker exec ledger-1 psql -qAt -U postgres -c "{text}"').strip()

    def rows(self, host: str) -> int:
        return int(self.sql(host, "SELECT count(*) FROM entries"))

    def save(self, host: str) -> None:
        """A start would join the one that the timer has begun."""
        self.on(host, "systemctl restart ledger-backup@1.service")

    def status(self, host: str) -> str:
        return self.on(host, f"fleetctl status {UNIT} || true")


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    folder = tmp_path_factory.mktemp("backup")
    programs = go_programs.build("github.com/restic/rest-server", "0.14.0", ["rest-server"])
    cluster = Machines(folder)
    cluster.up()
    command = [
        str(programs / "rest-server"),
        "--no-auth",
        f"--path={folder}/repositories",
        f"--listen={cluster.server}",
    ]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        cluster.play("site.yml")
        cluster.play(str(HERE.parent / "compose/images.yml"), archive=str(images.archive()))
        cluster.deploy()
        yield cluster
        server.terminate()
    cluster.down()


def test_what_has_no_backup_yet_is_named_first(machines: Machines) -> None:
    """A new service saves its volumes a minute after it has started."""
    place = machines.place()
    machines.on(place, "docker volume create forgotten")
    said = words(machines.play("drain.yml", drain_hosts=place, more=["--check"]))
    assert f"{place} has the only copy of these volumes" in said
    assert "forgotten (nothing uses it now)" in said
    assert said.index("only copy") < said.index("Move the machine's units")


def test_it_answers_elsewhere_with_every_row_of_the_last_backup(machines: Machines) -> None:
    place = machines.place()
    # 1 kB a row that nobody can pack
    machines.sql(place, "CREATE TABLE entries (id bigserial PRIMARY KEY, text text)")
    noise = "(SELECT string_agg(md5(random()::text || n || m), '') FROM generate_series(1, 30) m)"
    machines.sql(place, f"INSERT INTO entries (text) SELECT {noise} FROM generate_series(1, {SIZE * 1000}) n")
    writes = "while psql -q -U postgres -c \"INSERT INTO entries (text) VALUES ('x')\"; do :; done"
    machines.on(place, f"docker exec --detach ledger-1 sh -c {shlex.quote(writes)}")
    saved = machines.rows(place)
    machines.save(place)
    time.sleep(2)
    assert machines.rows(place) > saved
    others = [host for host in machines.hosts if host != place]
    killed = time.monotonic()
    machines.tool("kill", "--cluster", CLUSTER, place)
    there = wait("its container elsewhere", 300, lambda: machines.listening(*others))
    now = wait("the database elsewhere", 300, lambda: machines.place(*there))
    seconds = time.monotonic() - killed
    assert machines.rows(now) >= saved
    wait("its health check", 60, lambda: "is healthy" in machines.status(now))
    assert re.search(
        r'Status: "container is healthy; volumes are from the backup of .* UTC, .* old when it started',
        machines.status(now),
    )
    assert "restored the backup of" in machines.on(now, f"journalctl --unit={UNIT}")
    alone = float(machines.on(now, RESTORE).split()[-1])
    print(f"{SIZE} MB: answers elsewhere after {seconds:.1f} s; restic restore alone takes {alone:.1f} s")
    machines.tool("start", "--cluster", CLUSTER, place)


def test_a_planned_move_loses_nothing_and_old_data_are_replaced(machines: Machines) -> None:
    """The machine that was killed has the volume of before."""
    place = machines.place()
    machines.sql(place, "INSERT INTO entries (text) VALUES ('written last')")
    rows = machines.rows(place)
    lost = next(
        host for host in machines.hosts if machines.on(host, "docker volume ls --quiet").split() and host != place
    )
    machine_of = {host: machines.on(host, "cat /etc/machine-id").strip() for host in machines.hosts}
    away = [machine_of[host] for host in machines.hosts if host != lost]
    machines.on(lost, f"fleetctl drain {' '.join(away)}")
    assert wait("the database on the machine that was lost", 600, lambda: machines.place(lost)) == lost
    machines.on(lost, f"fleetctl undrain {' '.join(away)}")
    assert machines.rows(lost) == rows
    assert "old data that a restore has replaced" in machines.on(lost, f"fleetctl volumes list {UNIT}")


def test_a_backup_is_restored_by_hand(machines: Machines) -> None:
    place = machines.place()
    rows = machines.rows(place)
    machines.save(place)
    moment = machines.on(place, "date --iso-8601=seconds").strip()
    time.sleep(1)
    machines.sql(place, "DELETE FROM entries")
    machines.save(place)
    asked = {"volume_unit": UNIT, "volume_time": moment}
    told = words(machines.play("volume_restore.yml", more=["--check"], **asked))
    assert f"{UNIT} on {place}: /var/lib/postgresql/data will be replaced by the backup of" in told
    assert machines.rows(place) == 0
    machines.play("volume_restore.yml", **asked)
    assert wait("the rows of then", 300, lambda: machines.rows(place)) == rows
    machines.sql(place, "INSERT INTO entries (text) VALUES ('new')")
    assert unchanged(machines.play("volume_restore.yml", **asked))
    assert machines.rows(place) == rows + 1


def test_a_backup_that_is_restarted_makes_one_copy_at_a_time(machines: Machines) -> None:
    machines.deploy(before="echo begins >>/tmp/log; sleep 5; echo ends >>/tmp/log; ")
    place = machines.place()
    machines.on(place, "systemctl restart --no-block ledger-backup@1.service")
    wait("the first copy", 60, lambda: machines.on(place, "docker exec ledger-1 cat /tmp/log || :"))
    machines.save(place)
    assert machines.on(place, "docker exec ledger-1 cat /tmp/log").split()[:4] == ["begins", "ends"] * 2


def test_secrets_are_in_no_unit_log_or_answer(machines: Machines) -> None:
    for host in machines.hosts:
        places = "/etc /run/fleet/units /run/fleet/agent /run/systemd /var/lib/flotilla /var/lib/etcd /var/log"
        assert machines.on(host, f"grep -rl first-word {places} || true") == ""
        assert "first-word" not in machines.on(host, f"journalctl; fleetctl cat {UNIT}; fleetctl list-files; ps axww")
