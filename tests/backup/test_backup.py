# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""PostgreSQL under load loses its machine, and answers elsewhere with every row that its last backup had.

With BACKUP_MB=1024 it is as large as the figures in docs/testing.md are for.
"""

from __future__ import annotations

import os
import re
import shlex
import socket
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from backup.server import cluster_with_server, url
from compose import images
from support.lab import Lab, unchanged, words
from support.wait import wait

HERE = Path(__file__).resolve().parent
SIZE = int(os.environ.get("BACKUP_MB", "50"))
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


def deploy(lab: Lab, **variables: str) -> str:
    target = f"{url(lab)}/shop"
    return lab.play(str(HERE / "ledger.yml"), target=target, password="first-word", **variables)


def place_of(lab: Lab, *asked: str) -> str:
    """The host on which the database answers, of these."""
    for host in asked or lab.hosts:
        if "accepting" in lab.on(host, "docker exec ledger-1 pg_isready --host=127.0.0.1 2>&1 || true"):
            return host
    return ""


def listening(lab: Lab, *asked: str) -> list[str]:
    """Those of the hosts that have its port: to ask so takes no processor from a restore."""
    hosts = []
    for host in asked:
        with suppress(OSError), socket.create_connection((lab.address(host), 5432), 1):
            hosts.append(host)
    return hosts


def sql(lab: Lab, host: str, text: str) -> str:
    return lab.on(host, f'docker exec ledger-1 psql -qAt -U postgres -c "{text}"').strip()


def count_rows(lab: Lab, host: str) -> int:
    return int(sql(lab, host, "SELECT count(*) FROM entries"))


def save(lab: Lab, host: str) -> None:
    """A start would join the one that the timer has begun."""
    lab.on(host, "systemctl restart ledger-backup@1.service")


def status(lab: Lab, host: str) -> str:
    return lab.on(host, f"fleetctl status {UNIT} || true")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Three machines, one of which has a database with a table of SIZE megabytes."""
    with cluster_with_server(tmp_path_factory.mktemp("backup")) as made:
        made.play(HERE.parent / "compose/images.yml", archive=str(images.archive()))
        deploy(made)
        place = wait("the database", 60, lambda: place_of(made))
        # 1 kB a row that nobody can pack
        sql(made, place, "CREATE TABLE entries (id bigserial PRIMARY KEY, text text)")
        noise = "(SELECT string_agg(md5(random()::text || n || m), '') FROM generate_series(1, 30) m)"
        sql(made, place, f"INSERT INTO entries (text) SELECT {noise} FROM generate_series(1, {SIZE * 1000}) n")
        yield made


def test_what_has_no_backup_yet_is_named_first(lab: Lab) -> None:
    place = place_of(lab)
    lab.on(place, "docker volume create forgotten")
    said = words(lab.play("drain.yml", drain_hosts=place, more=["--check"]))
    lab.on(place, "docker volume rm forgotten")
    assert f"{place} has the only copy of these volumes" in said
    assert "forgotten (nothing uses it now)" in said
    assert said.index("only copy") < said.index("Move the machine's units")


def it_answers_elsewhere_with_every_row_of_the_last_backup(lab: Lab) -> None:
    place = place_of(lab)
    writes = "while psql -q -U postgres -c \"INSERT INTO entries (text) VALUES ('x')\"; do :; done"
    lab.on(place, f"docker exec --detach ledger-1 sh -c {shlex.quote(writes)}")
    saved = count_rows(lab, place)
    save(lab, place)
    time.sleep(2)
    assert count_rows(lab, place) > saved
    others = lab.others(place)
    killed = time.monotonic()
    lab.kill(place)
    there = wait("its container elsewhere", 300, lambda: listening(lab, *others))
    now = wait("the database elsewhere", 300, lambda: place_of(lab, *there))
    seconds = time.monotonic() - killed
    assert count_rows(lab, now) >= saved
    wait("its health check", 60, lambda: "is healthy" in status(lab, now))
    assert re.search(
        r'Status: "container is healthy; volumes are from the backup of .* UTC, .* old when it started',
        status(lab, now),
    )
    assert "restored the backup of" in lab.on(now, f"journalctl --unit={UNIT}")
    alone = float(lab.on(now, RESTORE).split()[-1])
    print(f"{SIZE} MB: answers elsewhere after {seconds:.1f} s; restic restore alone takes {alone:.1f} s")
    lab.revive()


def a_planned_move_loses_nothing_and_old_data_are_replaced(lab: Lab, lost: str) -> None:
    """The machine that was killed has the volume of before."""
    place = place_of(lab)
    sql(lab, place, "INSERT INTO entries (text) VALUES ('written last')")
    rows = count_rows(lab, place)
    away = [lab.machine_id(host) for host in lab.others(lost)]
    lab.on(lost, f"fleetctl drain {' '.join(away)}")
    assert wait("the database on the machine that was lost", 600, lambda: place_of(lab, lost)) == lost
    lab.on(lost, f"fleetctl undrain {' '.join(away)}")
    assert count_rows(lab, lost) == rows
    assert "old data that a restore has replaced" in lab.on(lost, f"fleetctl volumes list {UNIT}")


def test_its_machine_is_lost_and_it_returns_there(lab: Lab) -> None:
    lost = place_of(lab)
    it_answers_elsewhere_with_every_row_of_the_last_backup(lab)
    a_planned_move_loses_nothing_and_old_data_are_replaced(lab, lost)


def test_a_backup_is_restored_by_hand(lab: Lab) -> None:
    place = place_of(lab)
    rows = count_rows(lab, place)
    save(lab, place)
    moment = lab.on(place, "date --iso-8601=seconds").strip()
    time.sleep(1)
    sql(lab, place, "DELETE FROM entries")
    save(lab, place)
    asked = {"volume_unit": UNIT, "volume_time": moment}
    told = words(lab.play("volume_restore.yml", more=["--check"], **asked))
    assert f"{UNIT} on {place}: /var/lib/postgresql/data will be replaced by the backup of" in told
    assert count_rows(lab, place) == 0
    lab.play("volume_restore.yml", **asked)
    assert wait("the rows of then", 300, lambda: count_rows(lab, place)) == rows
    sql(lab, place, "INSERT INTO entries (text) VALUES ('new')")
    assert unchanged(lab.play("volume_restore.yml", **asked))
    assert count_rows(lab, place) == rows + 1


def test_a_backup_that_is_restarted_makes_one_copy_at_a_time(lab: Lab) -> None:
    deploy(lab, before="echo begins >>/tmp/log; sleep 5; echo ends >>/tmp/log; ")
    place = place_of(lab)
    lab.on(place, "systemctl restart --no-block ledger-backup@1.service")
    wait("the first copy", 60, lambda: lab.on(place, "docker exec ledger-1 cat /tmp/log || :"))
    save(lab, place)
    assert lab.on(place, "docker exec ledger-1 cat /tmp/log").split()[:4] == ["begins", "ends"] * 2


def test_secrets_are_in_no_unit_log_or_answer(lab: Lab) -> None:
    for host in lab.hosts:
        places = "/etc /run/fleet/units /run/fleet/agent /run/systemd /var/lib/flotilla /var/lib/etcd /var/log"
        assert lab.on(host, f"grep -rl first-word {places} || true") == ""
        assert "first-word" not in lab.on(host, f"journalctl; fleetctl cat {UNIT}; fleetctl list-files; ps axww")
