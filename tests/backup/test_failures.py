# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A backup target that fails costs no row, with real machines and restic. A test goes on from the one before."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.lab import Lab, words
from support import go_programs
from support.deployed import wait

HERE = Path(__file__).resolve().parent
CLUSTER = os.environ.get("BACKUP_CLUSTER", "backup")
UNIT = "notes@1.service"


class Machines(Lab):
    """Three machines with one replica, and a server for repositories on this one."""

    packages = "installed"

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, CLUSTER, "b-")
        self.repository = folder / "repositories/notes/notes-1"

    @property
    def server(self) -> str:
        return f"{self.addresses[0].rpartition('.')[0]}.1:8002"

    def deploy(self, password: str = "first-word", fails: bool = False) -> str:
        target = f"rest:http://{self.server}/notes"
        return words(self.play(str(HERE / "notes.yml"), fails=fails, target=target, password=password))

    def place(self, *asked: str) -> str:
        """The host on which the container runs, of these."""
        return next((host for host in asked or self.hosts if self.on(host, "docker ps -qf name=notes-1").strip()), "")

    def inside(self, host: str, script: str) -> str:
        return self.on(host, f"docker exec notes-1 sh -c '{script}'")

    def save(self, host: str) -> str:
        """The last words of a backup."""
        self.on(host, "systemctl restart notes-backup@1.service || true")
        return self.on(
            host, "journalctl --sync; journalctl --output=cat --lines=1 _SYSTEMD_UNIT=notes-backup@1.service"
        )


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    folder = tmp_path_factory.mktemp("failures")
    program = go_programs.build("github.com/restic/rest-server", "0.14.0", ["rest-server"]) / "rest-server"
    cluster = Machines(folder)
    cluster.up()
    command = [str(program), "--no-auth", f"--path={folder}/repositories", f"--listen={cluster.server}"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            cluster.play("site.yml")
            cluster.deploy()
            yield cluster
        finally:
            server.terminate()
            cluster.down()


def test_a_link_in_place_of_the_copy_is_not_followed(machines: Machines) -> None:
    place = machines.place()
    machines.inside(place, "echo first >/data/rows; rm -rf /copy/data; ln -s /usr/share/misc /copy/data")
    assert "is a symbolic link" in machines.save(place)
    machines.inside(place, "rm /copy/data; ln -s rows /data/link")
    assert "saved" in machines.save(place)


def test_another_password_is_refused(machines: Machines) -> None:
    said = machines.deploy("second-word", fails=True)
    assert f"backup.password of {UNIT} does not open" in said
    assert "second-word" not in said
    assert "saved" in machines.save(machines.place())


def test_a_drain_fails_until_the_final_backup_succeeds(machines: Machines) -> None:
    place = machines.place()
    machines.inside(place, "echo second >>/data/rows")
    away = machines.repository.rename(machines.repository.with_name("away"))
    assert "its final backup failed" in words(machines.play("drain.yml", fails=True, drain_hosts=place))
    assert wait("the replica on its machine", 60, machines.place) == place
    away.rename(machines.repository)
    machines.play("drain.yml", drain_hosts=place)
    assert machines.place() != place
    assert machines.inside(machines.place(), "cat /data/link").split() == ["first", "second"]
    machines.play("undrain.yml", drain_hosts=place)


def test_a_replica_waits_for_a_server_that_has_come_up_without_its_disk(machines: Machines) -> None:
    place = machines.place()
    others = [host for host in machines.hosts if host != place]
    assert "saved" in machines.save(place)
    away = machines.repository.rename(machines.repository.with_name("away"))
    machines.tool("kill", "--cluster", CLUSTER, place)
    wait("a notice", 300, lambda: "fleetctl volumes forget" in machines.on(others[0], "fleetctl notices || true"))
    assert not machines.place(*others)
    away.rename(machines.repository)
    now = wait("the replica elsewhere", 300, lambda: machines.place(*others))
    assert machines.inside(now, "cat /data/rows").split() == ["first", "second"]
