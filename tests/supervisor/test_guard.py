# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who is blamed when a disk, the memory or the table of processes runs short, and what follows from that."""

import asyncio
import os
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from flotilla.messages.volumes import POOL_FOLDER
from flotilla.supervisor import culprits, disk_guard, host, process_guards
from flotilla.supervisor.culprits import Culprits, Sanction
from flotilla.supervisor.growth import Growth
from flotilla.supervisor.inspection import DIGEST_LABEL, NAME_LABEL, SERVICE_LABEL, UNIT_LABEL, Inspection, Mounted

MIB = 1 << 20


@pytest.fixture(autouse=True)
def machine(tmp_path, monkeypatch):
    for name, value in (("STATE", tmp_path), ("PROCESSES", tmp_path / "proc"), ("ROOT", "")):
        monkeypatch.setattr(host, name, value)
    monkeypatch.setattr(process_guards, "CGROUPS", tmp_path / "cgroups")
    write(tmp_path / "proc/1/mountinfo", "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n")


def write(path: Path, text: object) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(str(text))


def make_container(name: str, pid: int = 0, digest: str = "", **more) -> Inspection:
    labels = {NAME_LABEL: name, SERVICE_LABEL: name, UNIT_LABEL: f"{name}@1.service", DIGEST_LABEL: digest or name}
    write(host.PROCESSES / f"{pid}/cgroup", f"0::/system.slice/docker-id-{name}.scope/init\n")
    write(process_guards.CGROUPS / f"system.slice/docker-id-{name}.scope/init/cgroup.procs", pid)
    return Inspection(f"id-{name}", name, labels, pid, **more)


def follow(steps: list[dict[str, int]], size: int = 10_000) -> list[list[str]]:
    """Return the verdicts on what users have at each step. Nobody measures "foreign"."""
    growth, verdicts = Growth[str](250), []
    for sizes in steps:
        growth.see(size - sum(sizes.values()))
        if growth.begin_survey() or growth.is_short or sizes is steps[0]:
            for user in sizes.keys() - {"foreign"}:
                growth.note(user, sizes[user])
        if growth.is_short:
            verdicts.append(sorted(growth.find_culprits()))
            growth.begin_anew(growth.free)
    return verdicts


GROWING = [{"db": size, "web": 0} for size in range(0, 9001, 50)]


@pytest.mark.parametrize(
    ("steps", "verdicts"),
    [
        (GROWING, []),
        ([*GROWING, {"db": 9010, "web": 990}], [["web"]]),
        ([*GROWING, *({"db": 9000, "web": size} for size in range(0, 800, 10))], [["web"]]),
        ([*GROWING, {"db": 9050, "web": 0, "foreign": 950}], [[]]),
        ([{"a": 0, "b": 0, "c": 0}, {"a": 5000, "b": 4800, "c": 100}], [["a", "b"]]),
        ([{"db": 9900}, {"db": 9910}, {"db": 9900}], []),
        ([{"db": 9900}, {"db": 9960}], [["db"]]),
    ],
)
def test_who_has_grown_is_blamed_and_not_who_has_most(steps, verdicts) -> None:
    assert follow(steps) == verdicts


def test_a_writer_is_found_in_what_ext4_keeps_for_root() -> None:
    growth = Growth[str](250)
    growth.see(-4000, 5000)
    growth.note("web", 0)
    growth.see(-4500, 5000)
    assert not growth.is_short
    growth.see(-4800, 5000)
    growth.note("web", 800)
    assert (growth.is_short, growth.find_culprits()) == (True, ["web"])


def test_the_pool_fills_the_disk_of_its_file_and_subvolumes_are_one_disk() -> None:
    points = {"/": "0:30", "/var": "0:30", "/data": "8:2", POOL_FOLDER: "0:50"}
    mounts = [disk_guard.Mount(point, device, "/dev/loop0", "") for point, device in points.items()]
    paths = ("/database", "/var/lib/etcd", f"{POOL_FOLDER}/shop")
    assert [disk_guard.find_device(path, mounts, "/data/docker") for path in paths] == ["0:30", "0:30", "8:2"]


async def test_a_writer_is_barred_until_there_is_room_but_for_one_try(tmp_path, monkeypatch) -> None:
    def read_usage(_path: str) -> SimpleNamespace:
        free = 32 * MIB - sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())
        return SimpleNamespace(f_frsize=1, f_blocks=32 * MIB, f_bfree=free, f_bavail=free, f_files=0, f_favail=0)

    async def look() -> None:
        for _round in range(3):
            await disk.look(lambda: (db, web, admin))
            await asyncio.gather(*disk._bytes.measuring.values())

    folder, known = tmp_path / "disk", Culprits()
    write(folder / "db/tables", "x" * 16 * MIB)
    write(folder / "web/filler", "")
    db = make_container(
        "db", mounts=(Mounted(f"{folder}/db", "/data"), Mounted(f"{folder}/web", "/w", is_writable=False))
    )
    web, admin = (
        make_container("web", layer=f"{folder}/web"),
        make_container("admin", mounts=(Mounted(str(folder), "/"),)),
    )
    monkeypatch.setattr(os, "statvfs", read_usage)
    disk = disk_guard.Disk(str(folder), str(folder), known)
    await look()
    assert read_usage("").f_bavail == 12 * MIB
    write(folder / "web/filler", "x" * 12 * MIB)
    await look()
    assert (known.units, read_usage("").f_bavail, disk.lent) == (("web@1.service",), 2 * MIB, 0)
    assert Culprits().find_refusal(web).startswith("the service web has filled the disk")
    assert known.find_refusal(db) == known.find_refusal(make_container("web", digest="mended")) == ""

    monkeypatch.setattr(culprits, "BARRED_SECONDS", 0)
    await look()
    assert not known.find_refusal(web)
    write(folder / "web/filler", "x" * 14 * MIB)
    await look()
    assert known.find_refusal(web)
    write(folder / "web/filler", "")
    await look()
    assert (known.find_refusal(web), read_usage("").f_bavail) == ("", 12 * MIB)

    write(folder / "foreign", "x" * 12 * MIB)
    await look()
    assert (known.find_refusal(web), disk.lent) == ("", 2 * MIB)


def test_a_notice_ends_when_its_units_have_left(tmp_path) -> None:
    (folder := tmp_path / "replicas/web@1.service").mkdir(parents=True)
    (known := Culprits()).blame([make_container("web")], "journal", "is loud", Sanction.NAMED)
    known.forget_past()
    assert (known.warnings, known.units) == (("the service web is loud",), ())
    folder.rmdir()
    known.forget_past()
    assert not known.warnings


def test_the_kernel_is_led_to_the_leak_and_not_to_the_database(tmp_path) -> None:
    def use(kills: int = 0, **sizes: int) -> list[str]:
        write(tmp_path / "proc/meminfo", f"MemTotal: 1024000 kB\nMemAvailable: {(1000 - sum(sizes.values())) << 10} kB")
        write(tmp_path / "proc/vmstat", f"oom_kill {kills}")
        for name, size in sizes.items():
            write(tmp_path / f"cgroups/system.slice/docker-id-{name}.scope/memory.stat", f"anon {size * MIB}")
        guard.look()
        return [(tmp_path / f"proc/{pid}/oom_score_adj").read_text() for pid in (11, 12)]

    containers, known = (make_container("db", 11), make_container("web", 12)), Culprits()
    for pid in (11, 12):
        write(tmp_path / f"proc/{pid}/oom_score_adj", 0)
    write(tmp_path / "proc/meminfo", "MemTotal: 1024000 kB")
    guard = process_guards.MemoryGuard(lambda: containers, known, lambda: False)
    assert use(db=100, web=10) == ["0", "0"]
    assert (use(db=880, web=10), known.warnings) == (["1000", "0"], ())
    assert use(db=880, web=100) == ["0", "1000"]
    assert (use(kills=1, db=700, web=0), known.units) == (["0", "0"], ("web@1.service",))


def test_the_service_with_most_tasks_is_killed_when_containers_have_half_of_all(tmp_path) -> None:
    for name, text in (("sys/kernel/pid_max", 9999), ("sys/kernel/threads-max", 100), ("loadavg", "1 1 1 1/90 7")):
        write(tmp_path / "proc" / name, text)
    with subprocess.Popen(["sleep", "20"]) as forker:
        containers, known = (make_container("db", 11), make_container("web", forker.pid)), Culprits()
        guard = process_guards.TaskGuard(lambda: containers, known)
        write(tmp_path / "cgroups/system.slice/docker-id-db.scope/cgroup.threads", "7\n" * 20)
        for threads, units in ((30, ()), (31, ("web@1.service",))):
            write(tmp_path / "cgroups/system.slice/docker-id-web.scope/cgroup.threads", "7\n" * threads)
            guard.look()
            assert known.units == units
        assert forker.wait(10) == -9
    write(tmp_path / "cgroups/system.slice/docker-id-db.scope/pids.events", "max 3")
    process_guards.TaskGuard(lambda: containers[:1], known).look()
    assert known.warnings[0].startswith("the service db starts more processes than it may have")


def test_who_starts_on_a_disk_that_is_short_is_not_blamed_for_its_first_bytes() -> None:
    growth = Growth[str](250)
    for free in (5000, 200):
        growth.see(free)
    for size in (0, 1):
        growth.note("new", size)
    assert (growth.is_short, growth.find_culprits()) == (True, [])


@pytest.fixture
def small_disk(tmp_path, monkeypatch):
    """A disk of 32 MiB with a database of 16, and a function that lets its guard look at containers."""

    def read_usage(_path: str) -> SimpleNamespace:
        free = 32 * MIB - sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())
        return SimpleNamespace(f_frsize=1, f_blocks=32 * MIB, f_bfree=free, f_bavail=free, f_files=0, f_favail=0)

    async def look(*containers: Inspection) -> None:
        for _round in range(3):
            await disk.look(lambda: containers)
            await asyncio.gather(*disk._bytes.measuring.values())

    folder, known = tmp_path / "disk", Culprits()
    write(folder / "db/tables", "x" * 16 * MIB)
    monkeypatch.setattr(os, "statvfs", read_usage)
    monkeypatch.setattr(disk_guard, "kill", lambda _containers: None)
    disk = disk_guard.Disk(str(folder), str(folder), known)
    db = make_container("db", 11, mounts=(Mounted(f"{folder}/db", "/data"), Mounted("an-image", "/image")))
    return SimpleNamespace(folder=folder, known=known, look=look, db=db)


async def test_a_stopped_service_is_not_blamed_for_a_restore_of_its_volume(small_disk, monkeypatch) -> None:
    await small_disk.look(small_disk.db)
    monkeypatch.setattr(disk_guard, "ENDED_SECONDS", 0)
    write(small_disk.folder / "db/restored", "x" * 11 * MIB)
    await small_disk.look(replace(small_disk.db, pid=0))
    assert not small_disk.known.warnings


async def test_a_failed_measurement_is_no_empty_volume(small_disk) -> None:
    (small_disk.folder / "db").rename(small_disk.folder / "aside")
    await small_disk.look(small_disk.db)
    (small_disk.folder / "aside").rename(small_disk.folder / "db")
    write(small_disk.folder / "image", "x" * 11 * MIB)
    await small_disk.look(small_disk.db)
    assert not small_disk.known.warnings


async def test_a_disk_that_never_had_room_for_a_reserve_gives_one_more_start(small_disk, monkeypatch) -> None:
    write(small_disk.folder / "images", "x" * 12 * MIB)
    await small_disk.look(small_disk.db)
    write(small_disk.folder / "db/sort", "x" * (5 * MIB // 2))
    await small_disk.look(small_disk.db)
    assert small_disk.known.find_refusal(small_disk.db)
    monkeypatch.setattr(culprits, "BARRED_SECONDS", 0)
    await small_disk.look(small_disk.db)
    assert not small_disk.known.find_refusal(small_disk.db)


async def test_a_large_database_is_not_blamed_for_a_kill_elsewhere_and_keeps_no_mark(tmp_path) -> None:
    def use(size: int, kills: int = 0, own_kills: int = 0) -> None:
        write(tmp_path / "proc/meminfo", f"MemTotal: 1024000 kB\nMemAvailable: {(1000 - size) << 10} kB")
        write(tmp_path / "proc/vmstat", f"oom_kill {kills}")
        write(tmp_path / "cgroups/system.slice/docker-id-db.scope/memory.stat", f"anon {size * MIB}")
        write(tmp_path / "cgroups/system.slice/docker-id-db.scope/memory.events", f"oom_kill {own_kills}")
        guard.look()

    db, known = make_container("db", 11), Culprits()
    write(score := tmp_path / "proc/11/oom_score_adj", 0)
    write(tmp_path / "proc/meminfo", "MemTotal: 1024000 kB")
    guard = process_guards.MemoryGuard(lambda: [db], known, lambda: False)
    use(100)
    use(880)
    use(880, kills=1)
    assert (score.read_text(), known.units) == ("1000", ())
    use(880, kills=2, own_kills=1)
    assert known.units == ("db@1.service",)
    task = asyncio.create_task(guard.run())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    assert score.read_text() == "0"
