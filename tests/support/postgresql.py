# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Three hosts with Debian's PostgreSQL and Patroni, which containers run from the hosts' /usr."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

from support import peers
from support.commands import ROOT
from support.lab import Lab

PSQL = "PGPASSWORD=secret PGCONNECT_TIMEOUT=3 psql -qAt -h 127.0.0.1 -U postgres"
_INSTALL = """set -e; mkdir -p /etc/postgresql-common
echo create_main_cluster=false >/etc/postgresql-common/createcluster.conf
apt-get -qq update; DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends --allow-downgrades \
    -o Dpkg::Options::=--force-confold -o Dpkg::Options::=--force-unsafe-io install patroni postgresql python3-etcd
systemctl disable --now patroni"""


@contextlib.contextmanager
def cluster(folder: Path, name: str) -> Iterator[Lab]:
    with Lab(folder, name, f"{name[:2]}-", 3, packages="installed") as made:
        made.on_all(_INSTALL)
        made.play("site.yml")
        peers.prepare(made)
        made.on_all("cat >/usr/local/lib/writer.py", stdin=(ROOT / "tests/volumes/writer.py").read_text())
        yield made


@contextlib.contextmanager
def writing(lab: Lab, host: str) -> Iterator[dict[str, float]]:
    """Insert rows on a host while the block runs, and until one more has been acknowledged.

    The dictionary then has ``rows``, how many have ``failed`` and were ``lost``, over how many ``lost_seconds``, and
    the longest ``gap``.
    """
    lab.on(host, f"rm -f /tmp/end; {PSQL} -c 'CREATE TABLE IF NOT EXISTS ledger (id bigint)'")
    command, result = [*lab.ssh(host), "timeout 240 python3 /usr/local/lib/writer.py /tmp/end"], dict[str, float]()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as running:
        assert running.stdout is not None
        try:
            assert running.stdout.readline() == "open\n"
            yield result
        finally:
            lab.on(host, "touch /tmp/end")
        result.update(json.loads(running.stdout.read()))


def await_ready(lab: Lab, host: str, unit: str, since: float) -> float:
    """Return the seconds from a time until PostgreSQL was ready, by its own log, as questions would slow it down."""
    lines = f"journalctl --unit={unit} --since=@{since:.3f} -q -o short-unix --follow --no-tail"
    return (
        float(lab.on(host, f"grep -m1 'ready to accept' <(timeout 180 {lines} 2>&1); kill $! || :").split()[0]) - since
    )
