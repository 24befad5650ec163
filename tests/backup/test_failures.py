# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A backup target that fails costs no row, with real machines and restic."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from backup.server import cluster_with_server, url
from support.lab import Lab, words
from support.wait import wait

HERE = Path(__file__).resolve().parent
REPOSITORY = "repositories/notes/notes-1"
UNIT = "notes@1.service"


def deploy(lab: Lab, password: str = "first-word", fails: bool = False) -> str:
    target = f"{url(lab)}/notes"
    return words(lab.play(str(HERE / "notes.yml"), fails=fails, target=target, password=password))


def place_of(lab: Lab, *asked: str) -> str:
    """The host on which the container runs, of these."""
    return next((host for host in asked or lab.hosts if lab.on(host, "docker ps -qf name=notes-1").strip()), "")


def inside(lab: Lab, host: str, script: str) -> str:
    return lab.on(host, f"docker exec notes-1 sh -c '{script}'")


def save(lab: Lab, host: str) -> str:
    """The last words of a backup."""
    lab.on(host, "systemctl restart notes-backup@1.service || true")
    return lab.on(host, "journalctl --sync; journalctl --output=cat --lines=1 _SYSTEMD_UNIT=notes-backup@1.service")


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with cluster_with_server(tmp_path_factory.mktemp("failures")) as made:
        deploy(made)
        yield made


@pytest.fixture
def lab(deployed: Lab) -> Lab:
    """Three machines with one replica, whose row "first" and a link to it are saved."""
    deployed.revive()
    place = wait("the replica", 60, lambda: place_of(deployed))
    inside(deployed, place, "echo first >/data/rows; ln -sf rows /data/link")
    assert "saved" in save(deployed, place)
    return deployed


def test_a_link_in_place_of_the_copy_is_not_followed(lab: Lab) -> None:
    place = place_of(lab)
    inside(lab, place, "rm -rf /copy/data; ln -s /usr/share/misc /copy/data")
    assert "is a symbolic link" in save(lab, place)
    inside(lab, place, "rm /copy/data")
    assert "saved" in save(lab, place)


def test_another_password_is_refused(lab: Lab) -> None:
    said = deploy(lab, "second-word", fails=True)
    assert f"backup.password of {UNIT} does not open" in said
    assert "second-word" not in said
    assert "saved" in save(lab, place_of(lab))


@contextlib.contextmanager
def missing(repository: Path) -> Iterator[None]:
    away = repository.rename(repository.with_name("away"))
    try:
        yield
    finally:
        away.rename(repository)


@contextlib.contextmanager
def full(repository: Path) -> Iterator[None]:
    """Puts the repository on a small file system that has no block free."""
    copy = shutil.copytree(repository, repository.with_name("copy"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "full", repository], check=True)
    try:
        shutil.copytree(copy, repository, dirs_exist_ok=True)
        (repository / "filler").write_bytes(bytes(shutil.disk_usage(repository).free))
        yield
    finally:
        subprocess.run(["umount", "--lazy", repository], check=True)
        shutil.rmtree(copy)


@pytest.mark.parametrize("fault", [missing, full])
def test_a_drain_fails_until_the_final_backup_succeeds(
    lab: Lab, fault: Callable[[Path], contextlib.AbstractContextManager[None]]
) -> None:
    place = place_of(lab)
    inside(lab, place, "echo second >>/data/rows")
    with fault(lab.folder / REPOSITORY):
        assert "its final backup failed" in words(lab.play("drain.yml", fails=True, drain_hosts=place))
        assert wait("the replica on its machine", 60, lambda: place_of(lab)) == place
    lab.play("drain.yml", drain_hosts=place)
    assert place_of(lab) != place
    assert inside(lab, place_of(lab), "cat /data/link").split() == ["first", "second"]
    lab.play("undrain.yml", drain_hosts=place)


def test_a_replica_waits_for_a_server_that_has_come_up_without_its_disk(lab: Lab) -> None:
    place = place_of(lab)
    others = lab.others(place)
    inside(lab, place, "echo second >>/data/rows")
    assert "saved" in save(lab, place)
    with missing(lab.folder / REPOSITORY):
        lab.kill(place)
        wait("a notice", 300, lambda: "fleetctl volumes forget" in lab.on(others[0], "fleetctl notices || true"))
        assert not place_of(lab, *others)
    now = wait("the replica elsewhere", 300, lambda: place_of(lab, *others))
    assert inside(lab, now, "cat /data/rows").split() == ["first", "second"]
