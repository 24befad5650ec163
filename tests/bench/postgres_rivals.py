# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Debian's Patroni and pgBackRest on the hosts themselves, set up by their packages' own commands; and a floor."""

import json
import time
from datetime import UTC, datetime

from ansible_collections.flotilla.cluster.extensions.fixtures import get
from support import peers
from support.committers import Connection
from support.lab import Lab
from support.wait import wait

from flotilla.common.network import MESH

SECONDS = 240
_NO_MAIN_CLUSTER = """mkdir -p /etc/postgresql-common/createcluster.d
echo create_main_cluster=false >/etc/postgresql-common/createcluster.d/none.conf"""
# At a boot it starts before the host has its address.
_ETCD_UNIT = """[Service]
ExecStart={program} --name={host} --data-dir=/var/lib/patroni-etcd --initial-cluster={members} \\
    --listen-peer-urls=http://0.0.0.0:3380 --initial-advertise-peer-urls=http://{address}:3380 \\
    --listen-client-urls=http://0.0.0.0:3379 --advertise-client-urls=http://{address}:3379
[Install]
WantedBy=multi-user.target
"""
# The clients log in without a password, as they do to the cluster's database.
_CONFIGURE_PATRONI = """set -e; cat >/etc/patroni/dcs.yml
pg_createconfig_patroni --hostip={address} --network={address}/24 --port={port} {major} patroni
sed -i -e 's/^    ttl: .*/&\\n    synchronous_mode: true/' \\
    -e 's|^      pg_hba:|&\\n      - host all all {address}/24 trust|' /etc/patroni/{major}-patroni.yml
systemctl enable --now patroni@{major}-patroni"""
_CONFIGURE_PGBACKREST = """set -e
pg_createcluster --port={port} {major} source -o archive_mode=on -o archive_command=true -o 'listen_addresses=*' \\
    -- --auth=trust
echo host all all samenet trust >>/etc/postgresql/{major}/source/pg_hba.conf
printf '[source]\\npg1-path=/var/lib/postgresql/{major}/source\\npg1-port={port}\\n' >>/etc/pgbackrest.conf
pg_createcluster --port={clone_port} --start-conf=manual {major} clone -- --auth=trust --no-sync
rm -r /var/lib/postgresql/{major}/clone"""
_ARCHIVE = "pgbackrest --stanza=source archive-push %p"
_RESTORE = """set -e; data=/var/lib/postgresql/{major}/clone
runuser -u postgres -- pgbackrest --stanza=source --pg1-path=$data --type=time --target='{target}' \\
    --target-action=promote --archive-mode=off restore
systemctl start --no-block postgresql@{major}-clone
grep -m1 -q 'ready to accept connections' <(timeout 240 tail -F -n +1 -s 0.05 {log}); kill $!"""
# Only root may enter the pool.
_START_PLAIN = """set -e; install --directory --owner=postgres --mode=700 {folder}
run() {{ systemd-run --quiet --collect --uid=postgres --property=BindPaths={folder}:/srv "$@"; }}
"""
_START_SERVER = """run --wait {programs}/initdb --no-sync --auth=trust /srv
printf 'host all all samenet trust\\nhost replication all {peer}/32 trust\\n' >>{folder}/pg_hba.conf
run --unit={unit} {programs}/postgres -D /srv -p {port} -h '*' -c synchronous_standby_names=pg_receivewal"""
_START_RECEIVER = "run --unit={unit} {programs}/pg_receivewal --synchronous -h {peer} -p {port} -D /srv"


def install(lab: Lab) -> str:
    """Give all hosts the packages, and return the major version of their PostgreSQL."""
    lab.on_all(_NO_MAIN_CLUSTER)
    peers.install(lab, "postgresql", "patroni", "python3-etcd", "pgbackrest")
    lab.on_all("systemctl disable patroni")
    return lab.on(lab.hosts[0], "ls /usr/lib/postgresql").strip()


def ask(lab: Lab, host: str, port: int, statement: str) -> list[str]:
    with Connection(lab.address(host), port, SECONDS) as connection:
        return list(connection.ask(statement))


class Patroni:
    """A primary and a synchronous replica, with an etcd of their own on all hosts. A second replica would slow them."""

    port, api_port = 5440, 8016

    def __init__(self, lab: Lab, major: str, hosts: list[str]) -> None:
        self.lab, self.major, self.hosts = lab, major, hosts
        self.unit = f"patroni@{major}-patroni.service"

    def start(self) -> None:
        """The first host gets the primary."""
        lab = self.lab
        members = ",".join(f"{host}=http://{lab.address(host)}:3380" for host in lab.hosts)
        for host in lab.hosts:
            program = lab.on(host, "readlink /proc/$(systemctl show -P MainPID etcd)/exe").strip()
            unit = _ETCD_UNIT.format(program=program, host=host, address=lab.address(host), members=members)
            lab.on(
                host, "cat >/etc/systemd/system/patroni-etcd.service; systemctl enable --now patroni-etcd", stdin=unit
            )
        store = f"etcd3:\n  hosts: {json.dumps([f'{address}:3379' for address in lab.addresses])}\n"
        for host in self.hosts:
            script = _CONFIGURE_PATRONI.format(address=lab.address(host), port=self.port, major=self.major)
            lab.on(host, script, stdin=store)
            wait(f"Patroni on {host}", SECONDS, lambda host=host: ask(lab, host, self.port, "SELECT 1"), pause=1)

    def await_synchronous(self, primary: str, standby: str) -> None:
        """Return when commits wait for the replica, that has replayed them, and it could take over."""
        query = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync' AND sent_lsn - replay_lsn < 1e5"
        wait("a synchronous replica", SECONDS, lambda: ask(self.lab, primary, self.port, query), pause=1)
        wait("its record", SECONDS, lambda: get(self.lab.address(standby), self.api_port, "/sync", 5), pause=1)
        for address in self.lab.addresses:
            wait("Patroni's etcd", SECONDS, lambda address=address: get(address, 3379, "/health", 5), pause=1)


class Plain:
    """A server and a synchronous pg_receivewal in the cluster's tunnel, without containers, relays or snapshots."""

    def __init__(self, lab: Lab, major: str, port: int, top: str, primary: str, standby: str) -> None:
        """:param top: the folder that gets the server's; the log is on the other host's own disk"""
        self.lab, self.port, self.unit = lab, port, f"plain-{port}"
        self.folders = {primary: f"{top}/{self.unit}", standby: f"/var/lib/{self.unit}"}
        self.programs = f"/usr/lib/postgresql/{major}/bin"

    def start(self) -> None:
        primary, standby = self.folders
        for host, other, script in ((primary, standby, _START_SERVER), (standby, primary, _START_RECEIVER)):
            peer = json.loads(self.lab.on(other, f"ip -4 -json address show {MESH}"))[0]["addr_info"][0]["local"]
            words = {"programs": self.programs, "unit": self.unit, "port": self.port, "peer": peer}
            self.lab.on(host, (_START_PLAIN + script).format(folder=self.folders[host], **words))
        query = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"
        wait("a synchronous receiver", SECONDS, lambda: ask(self.lab, primary, self.port, query), pause=1)

    def remove(self) -> None:
        for host, folder in reversed(self.folders.items()):
            self.lab.on(host, f"systemctl kill --signal=KILL {self.unit}; systemctl stop {self.unit}; rm -r {folder}")


class PgBackRest:
    """A server that archives to a repository on its own disk, which is the fastest to restore from."""

    port, clone_port = 5441, 5442

    def __init__(self, lab: Lab, major: str, host: str) -> None:
        self.lab, self.major, self.host = lab, major, host

    def _run(self, words: str) -> None:
        self.lab.on(self.host, f"runuser -u postgres -- pgbackrest --stanza=source {words}")

    def start(self) -> None:
        script = _CONFIGURE_PGBACKREST.format(major=self.major, port=self.port, clone_port=self.clone_port)
        self.lab.on(self.host, f"{script}\nsystemctl start postgresql@{self.major}-source")
        self._run("stanza-create")

    def back_up(self) -> None:
        """Archive the log from now on, and make a full backup."""
        ask(self.lab, self.host, self.port, f"ALTER SYSTEM SET archive_command = '{_ARCHIVE}'")
        ask(self.lab, self.host, self.port, "SELECT pg_reload_conf()")
        self._run("--start-fast backup")

    def archive(self) -> None:
        """Return when the repository has the log until now."""
        self._run("check")

    def time_clone(self, second: int, query: str) -> tuple[float, str]:
        """Return the seconds until a second server is open as of the end of a second, and its answer. Remove it."""
        target = datetime.fromtimestamp(second + 1, UTC).strftime("%F %T+00")
        log, begun = f"/var/log/postgresql/postgresql-{self.major}-clone.log", time.time()
        self.lab.on(self.host, _RESTORE.format(major=self.major, target=target, log=log))
        seconds = time.time() - begun
        answer = self.lab.on(self.host, f"psql -U postgres -p {self.clone_port} -Atc '{query}'").strip()
        stop = f"systemctl stop postgresql@{self.major}-clone"
        self.lab.on(self.host, f"set -e; {stop}; rm -r /var/lib/postgresql/{self.major}/clone; : >{log}")
        return seconds, answer

    def remove(self) -> None:
        self.lab.on(self.host, f"pg_dropcluster --stop {self.major} source && rm -r /var/lib/pgbackrest/*")
