# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which backup a replica starts with, and what is saved. tests/backup has real machines and a real repository."""

from __future__ import annotations

import fcntl
import json
import os
import subprocess
import sys
import threading
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from flotilla.client.errors import CtlError
from flotilla.common import backup_links
from flotilla.node import replica, restic, volumes
from flotilla.node.replica import Record, age, chosen, described, is_restored, needed, unsaved, with_copies
from flotilla.node.restic import Backup, ProgramError, read_backups

NOON = datetime(2026, 12, 20, 12, tzinfo=UTC)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
RUN = restic.run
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
    data, copied, holders = with_copies(volumes, {"/var/lib/postgresql/data": "/copy/data"})
    assert (data, copied, holders) == (volumes, {**volumes, "/var/lib/postgresql/data": "/v/copy/data"}, {"/copy"})
    data, copied, holders = with_copies(volumes, {"/var/lib/postgresql/data": "/copy/"})
    assert data == {"/var/lib/postgresql/data": "/v/db", "/srv": "/v/srv"}
    assert copied == {"/var/lib/postgresql/data": "/v/copy", "/srv": "/v/srv"}
    assert with_copies(volumes, {}) == (volumes, volumes, set())


def test_errors_of_restic_are_one_readable_line() -> None:
    retry = "Save(<data/1>) returned error, retrying after {} s: disk full\n"
    said = retry.format(1) + retry.format(2) + "main.main\n\t/restic/main.go:98\n"
    fatal = '{"message_type":"exit_error","code":1,"message":"Fatal: rest:http://me:secret@r/\\nis full"}'
    assert restic.summary(said + fatal) == f"{retry.format(2).strip()} Fatal: rest:http://r/ is full"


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
    monkeypatch.setattr(replica, "RECORDS", tmp_path)
    volumes.volumes(None, ["unsaved"])  # type: ignore[arg-type]
    assert capsys.readouterr().out == "/srv/web (web@1.service)\n"


class Machine:
    """A machine with one replica whose volume is a folder, the cluster's record of it, and an imitation of restic.

    ``broken`` is the command of restic that fails with ``error``, or "all". ``snapshots`` is None without a repository.
    """

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch) -> None:
        self.folder, self.data = folder, folder / "data"
        self.broken, self.error = "", ProgramError("restic", 1, "connection refused")
        self.snapshots: Any = []
        self.done: list[str] = []
        self.more: list[str] = []
        self.holder = "here"
        self.record: dict[str, str] = {}
        self.unit = {"NRestarts": "0", "ActiveEnterTimestampMonotonic": "0", "ActiveState": "active"}
        self.jobs = "7 db@1.service stop running"
        self.containers = ""
        self.settings = {"target": "rest:http://me:secret@r/", "environment": {}, "before": "", "copies": {}}
        self.configure(**{"keep_seconds": DAY.total_seconds(), "restore": True, "global": False, "volume_options": {}})
        patch.setattr(backup_links, "FOLDER", folder / "links")
        backup_links.set_link(folder / "links", "db@1.service", f"{folder}/settings")
        (folder / "db@1.service").touch()
        for name in ("UNITS", "RECORDS", "STATE"):
            patch.setattr(replica, name, folder)
        for module in (replica, volumes):
            patch.setattr(module, "local_machine_id", lambda: "here")
        patch.setattr(restic, "run", self.run)

    def configure(self, **settings: Any) -> None:
        self.settings.update(settings)
        (self.folder / "settings").write_text(json.dumps(self.settings))

    def run(self, words: Sequence[str], *more: Any) -> str:
        if words[0] == "systemctl":
            return self.jobs if words[1] == "list-jobs" else self.unit.get(words[2].partition("=")[2], "1")
        if words[0] == "flock":
            return RUN(words)
        if words[0] == "docker":
            return self.containers
        command, *words = words[words.index("restic") + 1 :]
        self.done.append(command)
        if self.broken == f"moves during {command}":
            self.holder = "there"
            RUN(["env", "--default-signal=INT", "sleep", "60"], *more)
        fails = self.broken in ("all", command)
        if not fails or self.error.status == 3:
            self.restic(command, words)
        if fails:
            raise self.error
        return json.dumps(self.snapshots)

    def restic(self, command: str, words: Sequence[str]) -> None:
        if (self.snapshots is None) != (command == "init"):
            raise ProgramError("restic", 1, "config file already exists" if command == "init" else "no config file")
        if command == "init":
            self.snapshots = []
        if command == "backup":
            tags = [word.removeprefix("--tag=") for word in words if word.startswith("--tag=")]
            dates = [datetime.fromisoformat(word[7:]).astimezone() for word in words if word.startswith("--time=")]
            self.add(f"saved-{self.done.count('backup') - 1}", dates[0] if dates else datetime.now(UTC), tags)
        if command == "restore":
            (self.data / "rows").write_text(words[0])
        if command == "forget":
            self.snapshots = [one for one in self.snapshots if one["short_id"] not in words]

    def add(self, name: str, time: datetime, tags: list[str]) -> None:
        self.snapshots.append({"short_id": name, "time": time.isoformat(), "tags": tags})

    def let_pass(self, span: timedelta) -> None:
        """Make all backups that much older."""
        for one in (*self.snapshots, *[self.record] * ("time" in self.record)):
            one["time"] = (datetime.fromisoformat(one["time"]) - span).isoformat()

    def save_after(self, span: timedelta, times: int = 1) -> None:
        for _ in range(times):
            self.let_pass(span)
            self.call("save")

    @property
    def ids(self) -> list[str]:
        return [one["short_id"] for one in self.snapshots]

    def write(self, rows: str) -> None:
        self.data.mkdir(exist_ok=True)
        (self.data / "rows").write_text(rows)

    def remember(self, _name: str, **changes: str) -> dict[str, str]:
        self.record = {key: value for key, value in {**self.record, **changes}.items() if value}
        return self.record

    def session(self) -> Any:
        client = SimpleNamespace(unit=lambda _name: SimpleNamespace(machine_id=self.holder), backup=self.remember)
        return SimpleNamespace(client=client)

    def command(self, *words: str) -> None:
        is_for_people = words[0] in ("list", "prune", "release", "forget")
        (volumes.manage_backups if is_for_people else volumes.volumes)(self.session(), list(words))

    def call(self, action: str) -> str:
        """What the replica's data are after an action of its units."""
        self.command(action, "db@1.service", "db-1", f"{self.data}:/data", *self.more)
        rows = self.data / "rows"
        return rows.read_text() if rows.exists() else ""

    def become_another(self) -> None:
        """From here on it is a machine that has never had the replica."""
        (self.data / "rows").unlink()
        (self.folder / "db@1.service.json").unlink()
        self.record["saved_by"] = "there"
        for one in self.snapshots or ():
            one["tags"] = [tag.replace("machine:here", "machine:there") for tag in one["tags"]]


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(tmp_path, monkeypatch)


def test_a_folder_of_the_machine_is_no_place_for_what_others_restore(machine: Machine) -> None:
    machine.configure(target="/srv/backup")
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
    machine.write("old")
    assert machine.call("prepare") == "newest"
    assert machine.done == ["snapshots", "unlock", "backup", "snapshots", "restore"]
    assert machine.snapshots[-1]["tags"][2:] == ["replaced", "old", "folder:/data"]
    # and the next start changes nothing
    (machine.data / "rows").write_text("new")
    assert machine.call("prepare") == "new"


@pytest.mark.parametrize("broken", ["backup", "restore"])
def test_a_restore_that_broke_off_is_finished_before_the_replica_starts(machine: Machine, broken: str) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.write("old")
    machine.broken = broken
    with pytest.raises(CtlError):
        machine.call("prepare")
    with pytest.raises(CtlError, match="is being restored"):
        machine.call("save")
    # systemd starts the unit again, which is no reason to take what is there
    machine.broken, machine.unit["NRestarts"] = "", "1"
    assert machine.call("prepare") == "newest"
    # what was half removed by then is no backup
    assert [one["tags"][2:] for one in machine.snapshots[1:]] == [["replaced", "old", "folder:/data"]]


def test_old_data_do_not_become_the_newest_backup(machine: Machine) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.write("old")
    machine.broken = "all"
    assert machine.call("prepare") == "old"
    machine.broken = ""
    with pytest.raises(CtlError, match=r"lacks what is in the backup of 2026-12-20 .*fleetctl restart db@1"):
        machine.call("save")
    assert machine.call("prepare") == "newest"
    machine.call("save")
    assert machine.snapshots[-1]["tags"] == ["machine:here", "data:", "folder:/data"]


@pytest.mark.parametrize(("up_since", "data"), [(0, "newest"), (5, "own")])
def test_only_what_has_been_up_here_is_restarted_without_a_look(machine: Machine, up_since: int, data: str) -> None:
    machine.add("newest", NOON, ["machine:there"])
    machine.write("own")
    machine.unit.update(NRestarts="1", ActiveEnterTimestampMonotonic=str(up_since))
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
    monkeypatch.setattr(volumes, "docker_each", lambda listing, _question: there if "volume" in listing else [])
    machine.write("own")
    machine.call("save")
    machine.more = [f"{tmp_path}/uploads:/uploads"]
    machine.call("prepare")
    capsys.readouterr()
    assert named() == ["uploads"]
    backup_links.set_link(backup_links.FOLDER, "db@1.service", "")
    assert named() == ["data", "uploads"]


def test_a_backup_by_a_clock_that_was_ahead_does_not_stay_the_newest(machine: Machine) -> None:
    machine.add("future", datetime.now(UTC) + 1000 * HOUR, ["machine:here"])
    machine.write("own")
    machine.call("save")
    (machine.data / "rows").unlink()
    assert machine.call("prepare") == "saved-0"


def test_two_machines_never_write_to_one_repository(machine: Machine) -> None:
    machine.write("own")
    machine.call("save")
    assert machine.done == ["snapshots", "unlock", "backup", "snapshots"]
    machine.holder = "there"
    with pytest.raises(CtlError, match="is on another machine by now"):
        machine.call("save")
    assert len(machine.snapshots) == 1


def test_a_backup_ends_when_the_replica_moves_meanwhile(machine: Machine) -> None:
    """Else it would be the newest when it is done, and replace what the other machine has written since."""
    machine.write("own")
    machine.broken, begun = "moves during backup", datetime.now(UTC)
    with pytest.raises(CtlError, match="is on another machine by now"):
        machine.call("save")
    assert datetime.now(UTC) - begun < timedelta(seconds=50)


def test_systemd_hears_while_a_restore_waits_for_a_backup(
    machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else it would take the start for one that hangs."""
    told: list[str] = []
    monkeypatch.setattr(restic, "notify", told.append)
    monkeypatch.setattr(restic, "ALIVE", 0.05)
    with (tmp_path / "db@1.service.lock").open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        timer = threading.Timer(0.3, lambda: fcntl.flock(held, fcntl.LOCK_UN))
        timer.start()
        with replica.Replica(None, "db@1.service").alone():  # type: ignore[arg-type]
            timer.join()
    assert len(told) > 2
    assert told[0].startswith("EXTEND_TIMEOUT_USEC=")


# -- the final backup -----------------------------------------------------------


@pytest.fixture
def saved(machine: Machine) -> Machine:
    """A machine on which the replica runs, with one backup."""
    machine.call("prepare")
    machine.write("own")
    machine.call("save")
    return machine


def test_only_a_final_backup_that_succeeds_lets_the_replica_go(saved: Machine) -> None:
    assert saved.record["unsaved_on"] == "here"
    saved.broken, saved.error = "backup", ProgramError("restic", 1, "rest:http://me:secret@r/ is already locked")
    with pytest.raises(CtlError):
        saved.call("leave")
    assert (saved.record["unsaved_on"], saved.record["error"]) == ("here", "rest:http://r/ is already locked")
    assert saved.call("prepare") == "own"
    assert "error" in saved.record, "or it would be stopped again at once"
    saved.broken = ""
    saved.call("save")
    assert (saved.record["unsaved_on"], saved.record.get("error")) == ("here", None)
    saved.call("leave")
    assert sorted(saved.record) == ["repository", "saved_by", "time", "volumes"]
    assert "secret" not in str(saved.record)


def test_volumes_whose_final_backup_has_failed_count_as_not_saved(saved: Machine) -> None:
    places = replica.saved_places()
    assert places
    saved.broken, saved.error = "backup", ProgramError("restic", 1, "the repository is already locked")
    with pytest.raises(CtlError, match=r"if it has ended: restic --repo \S+ unlock --remove-all"):
        saved.call("leave")
    assert replica.saved_places() == set()
    saved.broken = ""
    saved.call("leave")
    assert replica.saved_places() == places


def test_a_final_backup_that_is_killed_has_failed(saved: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica.Replica, "save", lambda *_: sys.exit(9))
    with pytest.raises(SystemExit):
        saved.call("leave")
    assert saved.record["error"] == "it has not finished"


def test_a_container_that_did_not_stop_gets_no_final_backup(saved: Machine) -> None:
    saved.containers = "0123abcd"
    with pytest.raises(CtlError, match="still runs"):
        saved.call("leave")


def test_a_restart_makes_no_final_backup(saved: Machine) -> None:
    saved.jobs = "7 db@1.service restart running"
    saved.call("leave")
    assert (saved.ids, saved.record["unsaved_on"]) == (["saved-0"], "here")


def test_a_replica_that_had_ended_by_itself_may_go_after_its_next_backup(saved: Machine) -> None:
    """systemd runs no command to stop a unit that has failed."""
    saved.unit["ActiveState"] = "failed"
    saved.call("save")
    assert "unsaved_on" not in saved.record


def test_no_other_machine_starts_it_until_its_unsaved_data_are_released(saved: Machine) -> None:
    saved.become_another()
    saved.record.update(unsaved_on="there", error="disk full")
    with pytest.raises(CtlError, match=r"on machine there, because its final backup failed: disk full.*release"):
        saved.call("prepare")
    saved.call("leave")
    assert saved.record["unsaved_on"] == "there", "a machine on which it never ran has nothing to save"
    saved.command("release", "db@1.service")
    assert saved.call("prepare") == "saved-0"
    saved.record = {}
    with pytest.raises(CtlError, match="knows of no unsaved data of db@1: give the whole name"):
        saved.command("release", "db@1")


# -- targets that have less than the cluster remembers --------------------------


@pytest.mark.parametrize(("left", "seen"), [(None, "cannot be read"), (0, "is empty"), (1, "has only older backups")])
def test_a_replica_waits_for_a_backup_that_the_target_has_lost(saved: Machine, left: int | None, seen: str) -> None:
    saved.call("save")
    saved.become_another()
    whole, saved.snapshots = saved.snapshots, None if left is None else saved.snapshots[:left]
    with pytest.raises(CtlError, match=rf"rest:http://r/db-1 {seen}.*fleetctl volumes forget db@1.service"):
        saved.call("prepare")
    assert "init" not in saved.done
    saved.snapshots = whole
    assert saved.call("prepare") == "saved-1"


def test_it_starts_empty_when_lost_backups_are_forgotten(saved: Machine) -> None:
    saved.become_another()
    saved.snapshots = None
    saved.command("forget", "db@1.service")
    assert saved.call("prepare") == ""


def test_no_backup_goes_to_a_server_without_its_disk(saved: Machine) -> None:
    saved.snapshots = None
    assert saved.call("prepare") == "own"
    with pytest.raises(CtlError):
        saved.call("save")
    assert saved.snapshots is None
    assert "its backup has failed" in saved.record["warning"]


def test_another_target_takes_the_data_and_does_not_replace_them(saved: Machine) -> None:
    saved.configure(target="rest:http://new/")
    saved.snapshots = None
    saved.call("save")
    assert saved.record["repository"] == "rest:http://new/db-1"
    saved.become_another()
    saved.configure(target="rest:http://third/")
    saved.snapshots = None
    with pytest.raises(CtlError, match="was saved to rest:http://new/db-1"):
        saved.call("prepare")


def test_old_data_do_not_start_while_the_target_is_away(saved: Machine) -> None:
    saved.record.update(saved_by="there", time=(datetime.now(UTC) + HOUR).isoformat())
    saved.broken = "all"
    with pytest.raises(CtlError, match="without which it does not start"):
        saved.call("prepare")


def test_a_target_that_stalls_is_given_up(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "restic").write_text("#!/bin/sh\nexec env --default-signal=INT sleep 60\n")
    (tmp_path / "restic").chmod(0o755)
    monkeypatch.setattr(restic, "ALIVE", 0.05)
    monkeypatch.setattr(restic, "STALL", 0.2)
    repository = restic.Repository("rest:http://me:secret@r/db-1", {"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    with pytest.raises(CtlError, match=r"^rest:http://r/db-1 has not answered for 0.2 s"):
        repository.backups(create=True)


# -- which backups are removed --------------------------------------------------


@pytest.mark.parametrize("real", [["data:real"], []], ids=["tagged", "without the tag"])
def test_a_replica_that_started_empty_prunes_only_its_own_backups(machine: Machine, real: list[str]) -> None:
    machine.configure(restore=False)
    machine.add("real", NOON, ["machine:here", *real])
    (machine.folder / "db@1.service.json").write_text(json.dumps({"saved": NOON.isoformat()}))
    machine.record = {"time": NOON.isoformat(), "saved_by": "here"}
    machine.call("prepare")
    assert "has started with empty volumes" in machine.record["warning"]
    machine.write("anew")
    machine.save_after(2 * DAY, times=4)
    assert machine.ids == ["real", "saved-2", "saved-3"]
    assert "does not have the data of 1 of its backups" in machine.record["warning"]
    machine.command("prune", "db@1.service")
    assert (machine.ids, machine.record.get("warning")) == (["saved-2", "saved-3"], None)


def test_restored_data_go_on_with_the_backups_that_they_are_from(saved: Machine) -> None:
    saved.become_another()
    saved.call("prepare")
    saved.save_after(2 * DAY, times=2)
    assert saved.ids == ["saved-1", "saved-2"]


def test_no_number_of_backups_pushes_out_one_that_is_young_enough(saved: Machine) -> None:
    for _reboot in range(20):
        saved.call("leave")
        saved.call("prepare")
        saved.save_after(HOUR)
    assert len(saved.ids) == 41
    saved.save_after(6.5 * HOUR)
    assert saved.ids[0] == "saved-5", "the newest of those that are older than a day"


def test_the_backup_before_a_long_pause_stays(saved: Machine) -> None:
    saved.save_after(HOUR)
    saved.add("not its data", datetime.now(UTC), [*saved.snapshots[-1]["tags"], "replaced"])
    saved.save_after(300 * DAY)
    assert saved.ids == ["saved-1", "not its data", "saved-2"]


def test_restores_remove_no_backup_however_old(saved: Machine) -> None:
    saved.save_after(HOUR, times=2)
    saved.let_pass(30 * DAY)
    for guess in ("saved-2", "saved-1", "saved-0"):
        saved.command("choose", "db@1.service", guess)
        assert saved.call("prepare") == guess
        saved.save_after(HOUR, times=2)
    assert "forget" not in saved.done
    saved.save_after(2 * DAY)
    assert len(saved.ids) == 2, "they expire again"


def test_an_append_only_target_takes_every_backup(saved: Machine) -> None:
    saved.broken, saved.error = "forget", ProgramError("restic", 1, "403 Forbidden")
    saved.save_after(2 * DAY, times=2)
    assert "keep: forever" in saved.record["warning"]
    saved.configure(keep_seconds=0)
    saved.save_after(2 * DAY)
    assert (len(saved.ids), saved.record.get("warning")) == (4, None)


@pytest.mark.parametrize(("cause", "is_good"), [("no such file or directory", True), ("input/output error", False)])
def test_only_files_that_were_deleted_may_be_missing_from_a_backup(saved: Machine, cause: str, is_good: bool) -> None:
    said = f"error: lstat /t/1: no such file or directory\nerror: open /t/2: {cause}\nWarning: at least one source"
    saved.broken, saved.error = "backup", ProgramError("restic", 3, said)
    if is_good:
        saved.call("save")
    else:
        with pytest.raises(CtlError, match=cause):
            saved.call("save")
    assert saved.ids == ["saved-0", "saved-1"][: 1 + is_good]


@pytest.mark.parametrize(
    ("broken", "said", "told"),
    [
        ("all", "Fatal: wrong password or no key found", "does not open rest:http://r/db-1: use the password that"),
        ("unlock", "read-only file system", "repair backup.target: read-only file system"),
    ],
)
def test_settings_with_which_backups_would_fail_are_refused(saved: Machine, broken: str, said: str, told: str) -> None:
    asked = [{"unit": "db@1.service", "container": "db-1", "settings": saved.settings, "anywhere": True}]
    volumes.check_settings(saved.session(), asked, elsewhere=False)
    saved.broken, saved.error = broken, ProgramError("restic", 1, said)
    with pytest.raises(CtlError, match=told):
        volumes.check_settings(saved.session(), asked, elsewhere=False)


# -- paths that a container controls --------------------------------------------


@pytest.mark.parametrize(("link", "told"), [("a", "symbolic link"), ("a/data", "symbolic link"), ("", "is missing or")])
def test_a_copy_has_to_be_a_folder_of_its_volume_with_files(saved: Machine, link: str, told: str) -> None:
    copies, foreign = saved.folder / "copies", saved.folder / "foreign"
    (foreign / "data").mkdir(parents=True)
    (foreign / "data/key").touch()
    (copies / link).parent.mkdir(parents=True, exist_ok=True)
    if link:
        (copies / link).symlink_to(foreign)
    saved.more = [f"{copies}:/copy"]
    saved.configure(copies={"/data": "/copy/a/data"})
    with pytest.raises(CtlError, match=told):
        saved.call("save")
    assert saved.ids == ["saved-0"]


@pytest.mark.parametrize(("copy", "left_out"), [("/srv", []), ("/srv/copy", ["/srv/copy"])])
def test_no_volume_is_left_out_with_a_copy_above_it(
    saved: Machine, monkeypatch: pytest.MonkeyPatch, copy: str, left_out: list[str]
) -> None:
    for name in ("db", "outer/copy"):
        (saved.folder / name).mkdir(parents=True)
        (saved.folder / name / "rows").touch()
    saved.more = [f"{saved.folder}/outer:/srv", f"{saved.folder}/db:/srv/db"]
    saved.configure(copies={"/srv/db": copy})
    said: list[str] = []

    def run(words: Sequence[str], *more: Any) -> str:
        said.extend(words)
        return saved.run(words, *more)

    monkeypatch.setattr(restic, "run", run)
    saved.call("save")
    option = f"--exclude={restic.MOUNTS}"
    assert [word.removeprefix(option) for word in said if word.startswith(option)] == left_out


def test_a_volume_inside_another_is_not_followed_out_of_it(saved: Machine) -> None:
    """A restore would empty the folder that the link leads to."""
    foreign = saved.folder / "foreign"
    foreign.mkdir()
    (saved.data / "uploads").symlink_to(foreign)
    saved.more = [f"{saved.data}/uploads:/uploads"]
    with pytest.raises(CtlError, match="is a symbolic link inside the volume"):
        saved.call("prepare")
    (saved.folder / "disk").symlink_to(foreign)
    saved.more = [f"{saved.folder}/disk:/uploads"]
    assert saved.call("prepare") == "own", "a link outside of all volumes is the operator's"


@pytest.mark.root
def test_restic_can_follow_no_link_even_one_that_appears_later(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def read(folders: dict[str, Path], path: str) -> str:
        words = restic.as_in_container({folder: str(place) for folder, place in folders.items()}, ["cat", path])
        return subprocess.run(words, capture_output=True, text=True, check=False).stdout

    monkeypatch.setattr(restic, "MOUNTS", str(tmp_path / "mounts"))
    volume, foreign = tmp_path / "volume", tmp_path / "foreign"
    for folder in (volume, foreign):
        folder.mkdir()
        (folder / "file").write_text(folder.name)
    (volume / "link").symlink_to(foreign)
    assert read({"/data": volume}, "data/file") == "volume"
    assert read({"/data": volume}, "data/link/file") == ""
    assert read({"/data": volume / "link"}, "data/file") == ""
    assert read({"/data": volume, "/data/link/inner": volume}, "data/file") == ""
    assert not (foreign / "inner").exists()
