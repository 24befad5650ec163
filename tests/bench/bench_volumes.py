# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""PostgreSQL with 1 GB under writes: moves, a failover, and what a standby costs. ``make bench-volumes``.

VOLUME_GB is another size. The lines of figures are printed as they come.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from support import peers, postgresql
from support.lab import Lab
from support.shop_with_data import Shop

SCALE = round(68 * float(os.environ.get("VOLUME_GB", "1")))
SECONDS = 60
PGBENCH = "PGDATABASE=postgres pgbench -h 127.0.0.1 -U postgres"
START = """chown postgres /data; PATH=$$(echo /usr/lib/postgresql/*/bin):$$PATH
run="setpriv --reuid=postgres --regid=postgres --init-groups"
test -e /data/pg || { $$run initdb -A trust /data/pg && echo host all all all trust >>/data/pg/pg_hba.conf; }
rm -f /data/pg/postmaster.pid; exec $$run postgres -D /data/pg -h 0.0.0.0 -k /tmp"""
DB = {
    "image": peers.IMAGE,
    "command": ["sh", "-ec", START],
    "volumes": ["/usr:/usr:ro", "data:/data"],
    "ports": ["5432:5432"],
    "stop_signal": "SIGINT",
    "stop_grace_period": "60s",
}


def deploy(shop: Shop, **ours: str) -> None:
    shop.write(
        {"compose.yaml": json.dumps({"services": {"db": DB}, "volumes": {"data": {}}, "x-flotilla": {"db": ours}})}
    )
    shop.up()


def rate(shop: Shop) -> float:
    """Transactions a second of four clients on the database's own machine."""
    said = shop.lab.on(shop.host(), f"{PGBENCH} --client=4 --time={SECONDS} --no-vacuum")
    return float(re.findall(r"tps = ([0-9.]+)", said)[0])


@contextlib.contextmanager
def under_load(lab: Lab, host: str, what: str) -> Iterator[dict[str, float]]:
    burst = f"timeout 5 env {PGBENCH} --rate=200 --client=2 --time=2 --no-vacuum >/dev/null 2>&1"
    loop = f"timeout 240 sh -c 'until test -e /tmp/end; do {burst} || sleep 1; done'"
    with contextlib.ExitStack() as load, postgresql.writing(lab, host) as result:
        load.enter_context(subprocess.Popen([*lab.ssh(host), loop]))
        time.sleep(3)
        yield result
    print(f"{what}: {result}", flush=True)


def test_figures(tmp_path: Path) -> None:
    with postgresql.cluster(tmp_path, "benchvol") as lab:
        deploy(shop := Shop(lab, tmp_path / "shop"))
        lab.on(
            shop.host(), f"{PGBENCH} --initialize --init-steps=dtGvp --scale={SCALE} && {postgresql.PSQL} -c CHECKPOINT"
        )
        print(f"transactions a second on ext4: {(plain := rate(shop)):.0f}", flush=True)
        with under_load(lab, client := lab.others(shop.host())[0], "a restart in place"):
            shop.flotilla("restart")
        with under_load(lab, client, "standby: 1m is switched on") as switched:
            deploy(shop, standby="1m")
        print(f"with standby: {(with_standby := rate(shop)):.0f}, {with_standby / plain:.2f} of ext4", flush=True)
        with under_load(lab, client, "a move by snapshots") as moved:
            shop.flotilla("volume", "move", "data")
        assert switched["lost"] == moved["lost"] == 0

        shop.up()
        dying = shop.host()
        with under_load(lab, client := lab.others(dying)[0], "a failover") as failover:
            time.sleep(10)
            lab.kill(dying)
        assert failover["lost_seconds"] <= 60
        sums = "SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT sum(bbalance) FROM pgbench_branches)"
        assert lab.on(client, f"{postgresql.PSQL} -c '{sums}'") == "t\n"
        lab.revive()
        deploy(shop)
        print(f"on btrfs without standby: {(without := rate(shop)):.0f}; with it {with_standby / without:.2f} of that")
