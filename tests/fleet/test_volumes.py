# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which backup a replica starts with, and what is saved. tests/backup has real machines and a real repository."""

from __future__ import annotations

import fcntl
import json
import os
import re
import threading
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from flotilla_fleet.ctl import volumes
from flotilla_fleet.ctl.errors import CtlError
from flotilla_fleet.ctl.volumes import (
    Backup,
    Record,
    age,
    chosen,
    described,
    is_restored,
    needed,
    read_backups,
    unsaved,
    with_copies,
)

NOON = datetime(2026, 12, 20, 12, tzinfo=UTC)
HOUR = timedelta(hours=1)
OUTPUT = volumes._output
FIRST = Backup("first", NOON - 2 * HOUR, "a")
SECOND = Backup("second", NOON - HOUR, "b")
REPLACED = Backup("replaced", NOON, "a", replaced=True)


def test_what_restic_says() -> None:
    # restic 0.14 and 0.18 write nanoseconds, and the zone of the machine
    said = [
        {"time": "2026-12-20T12:00:00.123456789+01:00", "short_id": "2", "tags": ["machine:b", "replaced"]},
        {"time": "2026-12-20T10:59:59.5Z", "short_id": "1"},
    ]
    first, second = read_backups(json.dumps(said))
    assert (first.id, first.machine, first.replaced) == ("1", "", False)
    assert (second.id, second.machine, second.replaced) == ("2", "b", True)
    assert second.time - first.time == timedelta(seconds=0.623456)
    assert read_backups("null") == []


@pytest.mark.parametrize(
    ("backups", "seen", "machine", "empty", "restored"),
    [
        pytest.param([], "", "a", True, None, id="a new service"),
        pytest.param([FIRST, SECOND], "", "c", True, SECOND, id="its machine has died"),
        pytest.param([FIRST, SECOND, REPLACED], "", "c", True, SECOND, id="what was replaced is for people"),
        pytest.param([FIRST, SECOND], "", "b", False, None, id="it was here all the time"),
        pytest.param([FIRST, SECOND], "", "a", False, SECOND, id="it comes back, and was on b since"),
        pytest.param([FIRST, SECOND], SECOND.time.isoformat(), "c", False, None, id="restored here, and not saved yet"),
        pytest.param([FIRST, SECOND], FIRST.time.isoformat(), "c", False, SECOND, id="restored here, then it was on b"),
        pytest.param([], "", "a", False, None, id="data from before there were backups"),
    ],
)
def test_with_which_backup_a_replica_starts(
    backups: list[Backup], seen: str, machine: str, empty: bool, restored: Backup | None
) -> None:
    assert needed(backups, Record(seen=seen), machine, empty) == restored


def test_the_newest_until_a_time() -> None:
    backups = [FIRST, SECOND, REPLACED]
    assert chosen(backups, NOON - HOUR) == SECOND
    assert chosen(backups, NOON - 3 * HOUR) is None
    # who restores by hand may want back what an earlier restore has replaced
    assert chosen(backups, NOON) == REPLACED
    # but not what lay on a machine to which the replica came back
    assert chosen([FIRST, SECOND, replace(REPLACED, old=True)], NOON) == SECOND


def test_what_was_restored_is_known_when_its_backup_is_gone() -> None:
    restored = Record(restored=SECOND.time.isoformat())
    assert is_restored(restored, SECOND, NOON)
    assert is_restored(restored, FIRST, NOON)
    assert is_restored(restored, None, NOON)
    assert not is_restored(restored, REPLACED, NOON)
    assert not is_restored(restored, FIRST, FIRST.time)
    assert not is_restored(Record(), None, NOON)


def test_a_copy_is_saved_in_place_of_what_changes() -> None:
    volumes = {"/var/lib/postgresql/data": "/v/db", "/copy": "/v/copy", "/srv": "/v/srv"}
    data, copied = with_copies(volumes, {"/var/lib/postgresql/data": "/copy/data"})
    assert data == {"/var/lib/postgresql/data": "/v/db", "/srv": "/v/srv"}
    assert copied == {"/var/lib/postgresql/data": "/v/copy/data", "/srv": "/v/srv"}
    assert with_copies(volumes, {}) == (volumes, volumes)


def test_ages() -> None:
    assert [age(seconds) for seconds in (-3, 90, 120, 7199, 7200, 172800)] == [
        *("0 s", "90 s", "2 min", "120 min", "2 h", "2 days")
    ]
    assert described(SECOND, NOON) == "the backup of 2026-12-20 11:00:00 UTC, 60 min old"


def test_data_that_are_nowhere_else_are_named() -> None:
    def mount(source: str, kind: str = "volume", writes: bool = True) -> dict[str, object]:
        return {"Type": kind, "Source": source, "RW": writes}

    mounts = [mount("/v/db"), mount("/v/saved"), mount("/v/" + "0" * 64), mount("/srv/web", "bind")]
    mounts += [mount("/etc/web", "bind"), mount("/srv/pages", "bind", writes=False)]
    volumes = ["db /v/db", "saved /v/saved", "old /v/old", f"{'0' * 64} /v/{'0' * 64}"]
    assert unsaved([f"shop@1.service {json.dumps(mounts)}"], volumes, {"/v/saved"}) == [
        "/srv/web (shop@1.service)",
        "db (shop@1.service)",
        "old (nothing uses it now)",
    ]


def test_a_container_that_ends_meanwhile_hides_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    mounts = json.dumps([{"Type": "bind", "Source": "/srv/web", "RW": True}])
    (tmp_path / "docker").write_text(
        "#!/bin/sh\ncase $1 in ps) echo web gone;; "
        f"inspect) echo 'web@1.service {mounts}'; echo 'No such object: gone' >&2; exit 1;; esac\n"
    )
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(volumes, "RECORDS", tmp_path)
    volumes.volumes(None, ["unsaved"])  # type: ignore[arg-type]
    assert capsys.readouterr().out == "/srv/web (web@1.service)\n"


class Machine:
    """A machine with one replica, whose volume is a folder, and a restic that is away, or breaks off, when told."""

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch) -> None:
        self.data, self.broken, self.restarts, self.holder = folder / "data", "", 0, "here"
        self.snapshots: list[dict[str, Any]] = []
        self.done: list[str] = []
        self.up_since = 0
        self.more: list[str] = []
        settings = {
            "target": "rest:http://r/",
            "environment": {},
            "before": "",
            "copies": {},
            "keep": 2,
            "restore": True,
        }
        (folder / "settings").write_text(json.dumps({**settings, "global": False}))
        patch.setattr(volumes, "_SETTINGS", re.compile("Backup=(.*)"))
        (folder / "db@1.service").write_text(f"Backup={folder}/settings")
        for name in ("UNITS", "RECORDS", "STATE"):
            patch.setattr(volumes, name, folder)
        patch.setattr(volumes, "local_machine_id", lambda: "here")
        patch.setattr(volumes, "_output", self.run)

    def run(self, words: Sequence[str], *more: Any) -> str:
        if words[0] == "systemctl":
            return f"{self.restarts}\n{self.up_since}\n"
        if words[0] == "flock":
            return OUTPUT(words)
        words = words[words.index("restic") + 1 :]
        self.done.append(words[0])
        if self.broken in ("all", words[0]):
            raise CtlError("connection refused")
        if self.broken == f"moves during {words[0]}":
            self.holder = "there"
            OUTPUT(["env", "--default-signal=INT", "sleep", "60"], *more)
        if words[0] == "backup":
            tags = [word.removeprefix("--tag=") for word in words if word.startswith("--tag=")]
            dates = [datetime.fromisoformat(word[7:]).astimezone() for word in words if word.startswith("--time=")]
            self.add(f"saved-{len(self.snapshots)}", dates[0] if dates else datetime.now(UTC), tags)
        if words[0] == "restore":
            (self.data / "rows").write_text(words[1])
        return json.dumps(self.snapshots)

    def add(self, name: str, time: datetime, tags: list[str]) -> None:
        self.snapshots.append({"short_id": name, "time": time.isoformat(), "tags": tags})

    def call(self, action: str) -> str:
        """What the replica's data are after an action of its units."""
        session = SimpleNamespace(client=SimpleNamespace(unit=lambda _name: SimpleNamespace(machine_id=self.holder)))
        words = [action, "db@1.service", "db-1", f"{self.data}:/data", *self.more]
        volumes.volumes(session, words)  # type: ignore[arg-type]
        rows = self.data / "rows"
        return rows.read_text() if rows.exists() else ""


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(tmp_path, monkeypatch)


def test_a_folder_of_the_machine_is_no_place_for_what_others_restore(machine: Machine, tmp_path: Path) -> None:
    settings = json.loads((tmp_path / "settings").read_text())
    (tmp_path / "settings").write_text(json.dumps({**settings, "target": "/srv/backup"}))
    with pytest.raises(CtlError, match="where no other finds them"):
        machine.call("prepare")


def test_a_repository_that_does_not_answer_is_no_empty_one(machine: Machine) -> None:
    machine.broken = "all"
    with pytest.raises(CtlError, match="cannot read the backups of db@1"):
        machine.call("prepare")
    (machine.data / "rows").write_text("own")
    assert machine.call("prepare") == "own"


def test_old_data_are_saved_before_they_are_replaced(machine: Machine) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.data.mkdir()
    (machine.data / "rows").write_text("old")
    assert machine.call("prepare") == "newest"
    assert machine.done == ["snapshots", "unlock", "backup", "restore"]
    assert machine.snapshots[-1]["tags"] == ["machine:here", "replaced", "old"]
    # and the next start changes nothing
    (machine.data / "rows").write_text("new")
    assert machine.call("prepare") == "new"


@pytest.mark.parametrize("broken", ["backup", "restore"])
def test_a_restore_that_broke_off_is_finished_before_the_replica_starts(machine: Machine, broken: str) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.data.mkdir()
    (machine.data / "rows").write_text("old")
    machine.broken = broken
    with pytest.raises(CtlError):
        machine.call("prepare")
    with pytest.raises(CtlError, match="is being restored"):
        machine.call("save")
    # systemd starts the unit again, which is no reason to take what is there
    machine.broken, machine.restarts = "", 1
    assert machine.call("prepare") == "newest"
    # what was half removed by then is no backup
    assert [one["tags"] for one in machine.snapshots[1:]] == [["machine:here", "replaced", "old"]]


def test_old_data_do_not_become_the_newest_backup(machine: Machine) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.data.mkdir()
    (machine.data / "rows").write_text("old")
    machine.broken = "all"
    assert machine.call("prepare") == "old"
    machine.broken = ""
    with pytest.raises(CtlError, match=r"lacks what is in the backup of 2026-12-20 .*fleetctl restart db@1"):
        machine.call("save")
    assert machine.call("prepare") == "newest"
    machine.call("save")
    assert machine.snapshots[-1]["tags"] == ["machine:here"]


@pytest.mark.parametrize(("up_since", "data"), [(0, "newest"), (5, "own")])
def test_only_what_has_been_up_here_is_restarted_without_a_look(machine: Machine, up_since: int, data: str) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.data.mkdir()
    (machine.data / "rows").write_text("own")
    machine.restarts, machine.up_since = 1, up_since
    assert machine.call("prepare") == data


def test_one_volume_of_two_that_was_removed_comes_back(machine: Machine, tmp_path: Path) -> None:
    uploads = tmp_path / "uploads"
    machine.more = [f"{uploads}:/uploads"]
    machine.call("prepare")
    (uploads / "photo").touch()
    (machine.data / "rows").write_text("own")
    machine.call("save")
    (machine.data / "rows").unlink()
    assert machine.call("prepare") == "", "a program may empty its folder"
    machine.data.rmdir()
    with pytest.raises(CtlError, match="is not saved"):
        machine.call("save")
    assert machine.call("prepare") == "saved-0"
    (machine.data / "rows").write_text("new")
    assert machine.call("prepare") == "new"


def test_a_file_among_the_volumes_is_named(machine: Machine, tmp_path: Path) -> None:
    machine.more = [f"{tmp_path}/settings:/settings"]
    with pytest.raises(CtlError, match="settings is a file, and backups take folders"):
        machine.call("prepare")


def test_a_backup_counts_for_what_it_has_and_while_it_goes_on(
    machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def named() -> list[str]:
        volumes.volumes(None, ["unsaved"])  # type: ignore[arg-type]
        return [line.split()[0] for line in capsys.readouterr().out.splitlines()]

    there = [f"data {machine.data}", f"uploads {tmp_path}/uploads"]
    monkeypatch.setattr(volumes, "_each", lambda listing, _question: there if "volume" in listing else [])
    machine.data.mkdir()
    (machine.data / "rows").write_text("own")
    machine.call("save")
    machine.more = [f"{tmp_path}/uploads:/uploads"]
    machine.call("prepare")
    capsys.readouterr()
    assert named() == ["uploads"]
    (tmp_path / "db@1.service").write_text("[Service]")
    assert named() == ["data", "uploads"]


def test_a_backup_by_a_clock_that_was_ahead_does_not_stay_the_newest(machine: Machine) -> None:
    machine.add("future", datetime.now(UTC) + 1000 * HOUR, ["machine:here"])
    machine.data.mkdir()
    (machine.data / "rows").write_text("own")
    machine.call("save")
    (machine.data / "rows").unlink()
    assert machine.call("prepare") == "saved-1"


def test_two_machines_never_write_to_one_repository(machine: Machine) -> None:
    machine.data.mkdir()
    (machine.data / "rows").write_text("own")
    machine.call("save")
    assert machine.done == ["snapshots", "unlock", "backup", "forget"]
    machine.holder = "there"
    with pytest.raises(CtlError, match="is on another machine by now"):
        machine.call("save")
    assert len(machine.snapshots) == 1


def test_a_backup_ends_when_the_replica_moves_meanwhile(machine: Machine) -> None:
    """Else it would be the newest when it is done, and replace what the other machine has written since."""
    machine.data.mkdir()
    (machine.data / "rows").write_text("own")
    machine.broken, begun = "moves during backup", datetime.now(UTC)
    with pytest.raises(CtlError, match="is on another machine by now"):
        machine.call("save")
    assert datetime.now(UTC) - begun < timedelta(seconds=50)


def test_systemd_hears_while_a_restore_waits_for_a_backup(
    machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else it would take the start for one that hangs."""
    told: list[str] = []
    monkeypatch.setattr(volumes, "notify", told.append)
    monkeypatch.setattr(volumes, "ALIVE", 0.05)
    with (tmp_path / "db@1.service.lock").open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        timer = threading.Timer(0.3, lambda: fcntl.flock(held, fcntl.LOCK_UN))
        timer.start()
        with volumes.Replica("db@1.service").alone():
            timer.join()
    assert len(told) > 2
    assert told[0].startswith("EXTEND_TIMEOUT_USEC=")
