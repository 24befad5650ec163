# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Three hosts, of which the third has podman, and an application with a database that tests write to."""

import contextlib
import itertools
import json
import re
import shlex
import socket
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from flotilla.client.applications import Cluster
from flotilla.deploy.volumes import describe
from flotilla.messages.volumes import RECORDED, STANDBY
from support import peers
from support.lab import Lab, changes
from support.project_folder import Project
from support.restored import restore, set_up_with_podman_on_the_third
from support.shared import shared
from support.wait import wait

HERE = Path(__file__).resolve().parents[1] / "volumes"
PORT = 8070
IDLE = {"image": "flotilla/busybox:1", "command": "sleep 100000", "stop_signal": "SIGKILL"}
LEDGER = {
    **peers.peer("", volumes=["data:/data"], ports=[f"{PORT}:7000"]),
    "command": ["python3", "-IS", "/usr/local/lib/ledger.py"],
}
# Owners, modes, an extended attribute, a hard link, holes and a link that leads out of the volume.
ODD_FILES = """set -e; mkdir odd; cd odd; echo a >a; ln a b; ln -s /etc/passwd link; truncate -s 1G holes
head -c 30000000 /dev/urandom >large; chown 1234:5678 a ..; chmod 2750 ..; chmod 4711 large
python3 -c 'import os; os.setxattr("a", "user.note", b"kept")'"""
DESCRIBED = """stat -c '%u %g %a' .; stat -c '%n %u %g %a %h %N' odd/*; md5sum odd/large; du -m odd/holes
python3 -c 'import os; print(os.getxattr("odd/a", "user.note"))'"""


def install_ledger(lab: Lab) -> None:
    """Give all hosts what LEDGER needs."""
    peers.prepare(lab)
    lab.on_all("cat >/usr/local/lib/ledger.py", stdin=(HERE / "ledger.py").read_text())


def make_hosts(folder: Path) -> Iterator[Lab]:
    """Yield hosts that can run LEDGER."""
    with restore(folder, set_up_with_podman_on_the_third) as made:
        install_ledger(made)
        yield made


lab = shared(make_hosts)


class Shop(Project):
    def deploy(self, services: dict[str, Any], *words: str, fails: bool = False) -> str:
        self.write({"compose.yaml": json.dumps({"services": services, "volumes": {"data": {}, "more": {}}})})
        return self.up("--monitor=0", *words, fails=fails)

    def describe(self, services: dict[str, Any], **ours: Any) -> None:
        """Write a compose file with the volumes data and more, and these keys of x-flotilla."""
        self.write(
            {
                "compose.yaml": json.dumps(
                    {"services": services, "volumes": {"data": {}, "more": {}}, "x-flotilla": ours}
                )
            }
        )

    def rows(self) -> list[dict[str, Any]]:
        """Return all rows of ``volume ls``, which has every machine measure its data and corrects the records."""
        listed = self.flotilla("volume", "ls", "--format=json")
        return json.loads(listed[re.search(r"(?m)^\[", listed).start() :])  # ssh may name a dead host

    def volumes(self) -> dict[str, dict[str, Any]]:
        """Return by name those that have a record."""
        return {one["name"]: one for one in self.rows() if one["kind"] == "volume"}

    def records(self) -> dict[str, dict[str, Any]]:
        """Return by name the volumes of all applications as the cluster knows them. It asks no machine: poll this."""
        with self.lab.connect() as session:
            return {
                one.volume.name: describe(one) for one in Cluster(session).volume_statuses() if one.kind == RECORDED
            }

    def list_aside(self, volume: str = "shop_data") -> list[str]:
        """Return the names of what was set aside of a volume, the oldest first."""
        return sorted(name for name in self.volumes() if name.startswith(f"{volume}.aside-"))

    def await_aside(self, count: int = 1) -> list[str]:
        """Return the sorted names of all that was set aside, once the cluster has recorded so many by itself."""

        def list_names() -> list[str]:
            names = sorted(name for name in self.records() if ".aside-" in name)
            return names if len(names) >= count else []

        return wait("data that were set aside", 120, list_names, pause=0.5)

    def keep_to(self, *hosts: str) -> dict[str, Any]:
        """Return the keys that keep a service on these hosts. A later call changes the hosts of all such services."""
        with self.lab.connect() as session:
            for host in self.lab.hosts:
                session.client.patch_metadata(self.lab.machine_id(host), {"chosen": "yes" if host in hosts else "no"})
        return {"deploy": {"placement": {"constraints": ["node.labels.chosen == yes"]}}}

    def await_standby(self, seconds: float = 90) -> str:
        """Return the host of the standby, once a failover to it would work."""
        return wait("a standby", seconds, lambda: self.records()[f"{self.name}_data"]["standby"], pause=0.5)

    def await_first_backup(self, volume: str = "shop_data") -> None:
        """Return when the backup that follows a release has a volume, and the services that it has paused run."""
        wait("the first backup", 180, lambda: self.records()[volume]["last_backup"], pause=0.5)

    def follow(self, message: str, verb: str, *more: str, fails: bool = False) -> str:
        """Run the command with this verb that a message advises, with the folder ./saved where it says FOLDER."""
        hints = re.findall(rf"'flotilla ((?:-p \S+ )?{verb}\b[^']*)'", message)
        assert hints, message
        return self.flotilla(*shlex.split(hints[0].replace("FOLDER", "./saved")), *more, fails=fails)

    def count_changes(self, module: str, **options: Any) -> list[int]:
        """Run a module in check mode, and then twice; return how many tasks have changed something each time."""
        play = {"hosts": next(filter(self.lab.is_on, self.lab.hosts)), "gather_facts": False}
        self.write({"play.yml": json.dumps([{**play, "tasks": [{f"flotilla.cluster.{module}": options}]}])})
        return [changes(self.lab.play(self.folder / "play.yml", more=more)) for more in (["--check"], [], [])]

    def host(self, volume: str = "shop_data") -> str:
        return str(self.records()[volume]["machine"])

    def sh(self, service: str, script: str) -> str:
        return self.flotilla("exec", "-T", service, "sh", "-c", script).strip()

    def in_volume(self, host: str, script: str, volume: str = "shop_data") -> str:
        return self.lab.on(host, f"cd $(docker volume inspect --format '{{{{.Mountpoint}}}}' {volume}) && {script}")


@pytest.fixture
def shop(lab: Lab, tmp_path: Path) -> Iterator[Shop]:
    yield Shop(lab, tmp_path)
    lab.revive()
    if any(one.draining for one in lab.machines()):
        lab.fleetctl(f"undrain --no-block {' '.join(lab.hosts)}")
    names = [one["name"] for one in json.loads(lab.on(lab.hosts[0], "flotilla ls --format=json"))]
    for name in names:
        lab.on(lab.hosts[0], f"flotilla -p {name} down --yes")
    lab.on_all("docker ps --all --quiet | xargs -r docker rm --force")
    with lab.connect() as session:
        cluster = Cluster(session)
        # a standby copy goes with its volume, and the removal of one volume may bring an earlier copy of it to light
        while statuses := cluster.take_inventory().volumes:
            for status in [one for one in statuses if one.kind != STANDBY] or statuses:
                cluster.remove_volume(*status.volume.key)
    for name in {*names, "shop"}:
        Shop(lab, tmp_path, name).remove()
    lab.on_all("rm -rf /srv/shop /opt/shop /var/tmp/filler; docker volume ls --quiet | xargs -r docker volume rm")


def say(lab: Lab, line: str) -> str:
    """Return the ledger's answer through the proxy of any host that is on. Raises OSError."""
    host = next(filter(lab.is_on, lab.hosts))
    with socket.create_connection((lab.address(host), PORT), 2) as connection, connection.makefile() as answers:
        connection.sendall(f"{line}\n".encode())
        return answers.readline().strip()


@contextlib.contextmanager
def writing(lab: Lab) -> Iterator[list[float]]:
    """Write rows while the block runs, and then require all that were acknowledged. Gives the times of those."""
    rows, times, end = list[str](), list[float](), threading.Event()

    def write() -> None:
        for row in map(str, itertools.takewhile(lambda _row: not end.wait(0.02), itertools.count(time.time_ns()))):
            with contextlib.suppress(OSError):
                if say(lab, row) == row:
                    rows.append(row)
                    times.append(time.monotonic())

    (thread := threading.Thread(target=write)).start()
    try:
        wait("the first rows", 60, lambda: len(rows) > 5)
        yield times
        count = len(rows)
        wait("more rows", 90, lambda: len(rows) > count + 5)
    finally:
        end.set()
        thread.join()
    state, *kept = say(lab, "all").split()
    assert (state, set(rows) - set(kept)) == ("ok", set())


def gap(times: list[float]) -> float:
    return max(later - earlier for earlier, later in itertools.pairwise(times))
