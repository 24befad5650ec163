# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""volumes: saves the volumes of a replica with restic, and restores them where it starts without its data.

The unit of a replica calls ``prepare`` before its container starts and ``leave`` when that has stopped; a timer beside
it calls ``save``. The unit names a file with the repository and its password. Each replica has one of its own.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from ..sd_notify import notify
from ..state_files import write_atomic
from ..unit.records import FILES, SYSTEM_FOLDERS
from .errors import CtlError, UsageError
from .session import Session, local_machine_id, out, tell

UNITS = Path("/run/fleet/units")
RECORDS = Path("/var/lib/flotilla/volumes")
STATE = Path("/run/flotilla")
CACHE = "/var/cache/flotilla/restic"
REPLACED = "replaced"
"""Tag of a backup of what a restore has removed: it is there for people."""
OLD = "old"
"""Beside it: the data were old already, as the replica has been elsewhere since."""
_MACHINE = "machine:"
_SETTINGS = re.compile(rf"^Backup=({FILES}/\S+)$", re.MULTILINE)
_ANONYMOUS = re.compile("[0-9a-f]{64} ?$")
_NEVER = datetime.fromtimestamp(0, UTC)
ALIVE = 2.0  # seconds between two signs for systemd that a program goes on, and two looks whether it may
GOES_ON = "EXTEND_TIMEOUT_USEC=90000000"

# restic keeps paths as it finds them. So it gets to see the volumes where the container has them, whatever engine and
# disk they are on. Nobody else sees these mounts.
_AS_IN_CONTAINER = """
set -eu
mkdir -p /run/flotilla/volumes
mount -t tmpfs tmpfs /run/flotilla/volumes
cd /run/flotilla/volumes
while [ "$1" != -- ]; do mkdir -p ".$1"; mount --bind "$2" ".$1"; shift 2; done
shift
exec "$@"
"""


# -- decisions -----------------------------------------------------------------


@dataclass(frozen=True)
class Backup:
    """One snapshot of restic. ``machine`` is the id of the one that made it."""

    id: str
    time: datetime
    machine: str = ""
    replaced: bool = False
    old: bool = False


@dataclass(frozen=True)
class Record:
    """What a machine knows of a replica's volumes, across reboots."""

    container: str = ""
    folders: dict[str, str] = field(default_factory=dict)
    """Those of the container in which it keeps data, with where they are on the machine."""
    places: list[str] = field(default_factory=list)
    """All volumes on the machine that it had when it was last saved or restored, also those for copies."""
    lost: bool = False
    """Whether one of the folders was removed, and is a new one."""
    seen: str = ""
    """Time of the newest backup when the data here became the replica's own."""
    saved: str = ""
    """When they were last saved."""
    restore: str = ""
    """The backup that has to be restored before the replica may start."""
    removed: str = ""
    """The backup for which the data here were saved and may be incomplete by now."""
    restored: str = ""
    """Time of the last one that was."""


def read_backups(text: str) -> list[Backup]:
    """What ``restic snapshots --json`` says, the oldest first."""
    backups = []
    for snapshot in json.loads(text) or []:
        tags = snapshot.get("tags") or []
        machine = next((tag.removeprefix(_MACHINE) for tag in tags if tag.startswith(_MACHINE)), "")
        time = datetime.fromisoformat(snapshot["time"])
        backups.append(Backup(snapshot["short_id"], time, machine, REPLACED in tags, OLD in tags))
    return sorted(backups, key=lambda backup: backup.time)


def needed(backups: Sequence[Backup], record: Record, machine: str, empty: bool) -> Backup | None:
    """The backup with which a replica has to start on this machine, None when it starts with what is there.

    Data that are there are old when the replica has been saved on another machine since.
    """
    latest = next((backup for backup in reversed(backups) if not backup.replaced), None)
    if latest is None or empty:
        return latest
    seen = datetime.fromisoformat(record.seen) if record.seen else _NEVER
    return latest if latest.machine != machine and latest.time > seen else None


def later_date(backups: Sequence[Backup], now: datetime) -> datetime | None:
    """The date that a new backup needs to count as the newest, None when its own will do.

    restic knows no order but that of dates. After a clock that was ahead it would keep old backups and forget new ones.
    """
    return backups[-1].time + timedelta(seconds=1) if backups and backups[-1].time >= now else None


def chosen(backups: Iterable[Backup], moment: datetime) -> Backup | None:
    """The newest backup that is not younger than a moment, of data that were the replica's when they were saved."""
    until = (backup for backup in backups if backup.time <= moment and not backup.old)
    return max(until, key=lambda backup: backup.time, default=None)


def is_restored(record: Record, backup: Backup | None, moment: datetime) -> bool:
    """Whether data are from the newest backup until a moment already, which may have been removed since."""
    restored = datetime.fromisoformat(record.restored) if record.restored else _NEVER
    return (backup.time if backup else _NEVER) <= restored <= moment and restored != _NEVER


def age(seconds: float) -> str:
    """``34 min``: in the largest unit of which there are two or more."""
    for length, unit in ((86400, "days"), (3600, "h"), (60, "min")):
        if seconds >= 2 * length:
            return f"{seconds / length:.0f} {unit}"
    return f"{max(seconds, 0):.0f} s"


def described(backup: Backup, now: datetime) -> str:
    return f"the backup of {backup.time:%Y-%m-%d %H:%M:%S %Z}, {age((now - backup.time).total_seconds())} old"


def with_copies(folders: Mapping[str, str], copies: Mapping[str, str]) -> tuple[dict[str, str], dict[str, str]]:
    """Folders with data and where they are on the machine, and the same with copies in place of what was copied.

    A volume for copies has no data of its own.
    """
    places = {}
    for folder, copy in copies.items():
        holder = next(one for one in sorted(folders, key=len, reverse=True) if f"{copy}/".startswith(f"{one}/"))
        places[folder] = holder, folders[holder] + copy[len(holder) :]
    holders = {holder for holder, _place in places.values()}
    data = {folder: place for folder, place in folders.items() if folder not in holders}
    return data, {**data, **{folder: place for folder, (_holder, place) in places.items()}}


def unsaved(containers: Iterable[str], volumes: Iterable[str], saved: Collection[str]) -> list[str]:
    """Data of a machine that are nowhere else, each with the unit that uses them.

    :arg containers: of each its unit and its mounts as JSON, as docker says them
    :arg volumes: name and folder of each
    :arg saved: folders of which there is a backup
    """
    named = {place: name for name, place in (volume.split(" ", 1) for volume in volumes) if not _ANONYMOUS.match(name)}
    users = dict[str, str]()
    for text in containers:
        unit, mounts = text.split(" ", 1)
        for mount in json.loads(mounts):
            place = mount["Source"]
            if mount["RW"] and (
                place in named or (mount["Type"] == "bind" and not re.fullmatch(SYSTEM_FOLDERS, place))
            ):
                users[place] = unit
    return sorted(
        f"{named.get(place, place)} ({users.get(place) or 'nothing uses it now'})"
        for place in {*named, *users}.difference(saved)
    )


# -- one replica ---------------------------------------------------------------


def _output(
    words: Sequence[str], environment: Mapping[str, str] | None = None, guard: Callable[[], None] = lambda: None
) -> str:
    """What a program prints; :class:`CtlError` with its last words when it fails. systemd hears that it goes on.

    :arg guard: is called while it runs, and interrupts it by raising
    """
    said = problem = ""
    try:
        process = subprocess.Popen(
            words, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace"
        )
    except FileNotFoundError:
        raise CtlError(f"{words[0]} is not installed on this machine: deploy the service again") from None
    try:
        while process.returncode is None:
            try:
                said, problem = process.communicate(timeout=ALIVE)
            except subprocess.TimeoutExpired:
                guard()
            notify(GOES_ON)
    except CtlError:
        process.send_signal(signal.SIGINT)  # restic takes its lock out of the repository
        process.communicate()
        raise
    if process.returncode:
        raise CtlError(" ".join(problem.split())[-600:] or f"{words[0]} ended with {process.returncode}")
    return said


def _children(place: str) -> list[Path]:
    return [path for path in Path(place).iterdir() if path.name != "lost+found"]


def _settings_of(unit: str) -> str:
    """The file that tells of a unit's backup, "" when it has none or is not on this machine."""
    path = UNITS / unit
    named = _SETTINGS.search(path.read_text(errors="replace") if path.exists() else "")
    return named[1] if named else ""


class Replica:
    """The volumes of a replica on this machine, and its repository."""

    def __init__(self, unit: str, container: str = "", volumes: Iterable[str] = ()) -> None:
        self.unit = unit
        self._record = RECORDS / f"{unit}.json"
        self.record = self._read()
        named = _settings_of(unit)
        if not named:
            raise CtlError(
                f"{unit} is no service with a backup on this machine: see where it is with fleetctl status {unit}"
            )
        self.settings: dict[str, Any] = json.loads(Path(named).read_text())
        self.guard: Callable[[], None] = lambda: None
        """Raises :class:`CtlError` when restic must not go on."""
        self._known: list[Backup] = []
        self.copied: dict[str, str] = {}
        """What to save while the container runs."""
        self.places: list[str] = []
        if container:
            self._find_volumes(container, volumes)
        self.container = self.record.container

    def _find_volumes(self, container: str, volumes: Iterable[str]) -> None:
        folders, lost = {}, False
        for source, _colon, folder in (text.partition(":") for text in volumes):
            place, is_new = _place(source)
            folders[folder.rstrip("/")] = place
            # An empty folder may be meant, as that of a queue.
            lost |= is_new and place in self.record.folders.values() and self.settings["restore"]
        data, self.copied = with_copies(folders, self.settings["copies"])
        self.places = list(folders.values())
        self.keep(container=container, folders=data, **({"lost": True} if lost else {}))

    def _read(self) -> Record:
        return Record(**json.loads(self._record.read_text())) if self._record.exists() else Record()

    def keep(self, **changes: Any) -> None:
        self.record = replace(self._read(), **changes)
        RECORDS.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomic(self._record, json.dumps(asdict(self.record)).encode(), 0o600)

    @contextlib.contextmanager
    def alone(self) -> Iterator[None]:
        """Nobody else saves or restores these volumes meanwhile."""
        path = self._record.with_suffix(".lock")
        with path.open("w") as lock:
            _output(["flock", str(path), "true"])  # may take hours, of which systemd hears
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.record = self._read()
            yield

    def is_empty(self) -> bool:
        return not any(_children(place) for place in self.record.folders.values())

    def restic(self, *words: str, folders: Mapping[str, str] | None = None) -> str:
        command = ["restic", *words]
        if folders is not None:
            mounts = [word for folder in sorted(folders) for word in (folder, folders[folder])]
            command = ["unshare", "--mount", "sh", "-c", _AS_IN_CONTAINER, "sh", *mounts, "--", *command]
        own = f"{self.container}-{socket.gethostname()}" if self.settings["global"] else self.container
        repository = f"{self.settings['target'].rstrip('/')}/{own}"
        environment = {"RESTIC_CACHE_DIR": CACHE, "RESTIC_REPOSITORY": repository, **self.settings["environment"]}
        return _output(command, {**os.environ, **environment}, self.guard)

    def backups(self) -> list[Backup]:
        """Those in the repository, which is made when there is none. One that does not answer is no empty one."""
        try:
            self._known = read_backups(self.restic("snapshots", "--json", "--no-lock"))
        except CtlError as exc:
            try:
                self.restic("init")
            except CtlError:
                raise exc from None
        return self._known

    def save(self, folders: Mapping[str, str], *tags: str) -> None:
        date = later_date(self._known, datetime.now(UTC))
        # removes locks of those that are dead, or have not renewed them for half an hour
        self.restic("unlock")
        marks = [f"--tag={tag}" for tag in (f"{_MACHINE}{local_machine_id()}", *tags)]
        if date:
            marks.append(f"--time={date.astimezone():%Y-%m-%d %H:%M:%S}")
            tell(f"the last backup is from the future, so this one is dated {date:%Y-%m-%d %H:%M:%S %Z}: check clocks")
        self.restic("backup", "--quiet", *marks, ".", folders=folders)

    def restore(self, backup: Backup, is_old: bool) -> None:
        """Put a backup in place of what is there, which is saved first. What breaks off is done again.

        :arg is_old: whether what is there was the replica's some time ago only
        """
        said = described(backup, datetime.now(UTC))
        tell(f"restores {said}")
        notify(f"STATUS=restores {said}\n{GOES_ON}")
        folders = self.record.folders
        self.keep(restore=backup.id)
        if self.record.removed != backup.id and not self.is_empty():
            self.save(folders, REPLACED, *([OLD] if is_old else []))
        self.keep(removed=backup.id)
        for path in [path for place in folders.values() for path in _children(place)]:
            shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
        self.restic("restore", backup.id, "--no-lock", "--target=.", folders=folders)
        tell(f"restored {said}")
        (STATE / f"restored-{self.container}").write_text(f"volumes are from {said} when it started")


def _each(listing: str, question: str) -> list[str]:
    """What docker says of each that it lists and that is still there."""
    names = _output(["docker", *listing.split()]).split()
    verb, _space, form = question.partition(" --")
    inspect = ["sh", "-c", '"$@" || :', "sh", "docker", *verb.split(), f"--{form}", *names]
    return _output(inspect).splitlines() if names else []


def _place(source: str) -> tuple[str, bool]:
    """Where a volume or folder is on this machine, and whether it was missing: then it is made, as docker does."""
    if source.startswith("/"):
        if os.path.isdir(source):
            return source, False
        if os.path.exists(source):
            raise CtlError(f"{source} is a file, and backups take folders: mount its folder, or add :ro")
        os.makedirs(source, exist_ok=True)
        return source, True
    inspect = ["docker", "volume", "inspect", "--format={{.Mountpoint}}", source]
    try:
        return _output(inspect).strip(), False
    except CtlError as exc:
        _output(["docker", "volume", "create", source])
        return _output(inspect).strip(), "no such volume" in str(exc).lower()


# -- the command ---------------------------------------------------------------


def _systemd(*words: str) -> str:
    return _output(["systemctl", *words])


def is_own_disk(target: str) -> bool:
    """Whether a repository is in a folder on the machine's own disk, where no other machine finds it."""
    path = Path(target.removeprefix("local:"))
    there = next((folder for folder in (path, *path.parents) if folder.exists()), path)
    return path.is_absolute() and there.stat().st_dev == Path("/").stat().st_dev


def _check_target(replica: Replica) -> None:
    target = replica.settings["target"]
    if replica.settings["restore"] and is_own_disk(target):
        raise CtlError(
            f"backups of {replica.unit} would be in {target}, on the disk of this machine, where no other finds them:"
            " mount storage there that all machines share, or take another target, such as sftp:USER@HOST:/FOLDER"
        )


def _is_restarted(unit: str) -> bool:
    """Whether it has been up here and only starts its container again, so that it has not been anywhere else."""
    return "0" not in _systemd("show", "--property=NRestarts,ActiveEnterTimestampMonotonic", "--value", unit).split()


def _prepare(_session: Session, replica: Replica) -> None:
    """Have the data there with which the replica has to start."""
    record, empty = replica.record, replica.record.lost or replica.is_empty()
    _check_target(replica)
    if not record.restore and (not replica.settings["restore"] or (not empty and _is_restarted(replica.unit))):
        return
    try:
        backups = replica.backups()
    except CtlError as exc:
        if empty or record.restore:
            raise CtlError(
                f"cannot read the backups of {replica.unit}, without which it does not start: {exc}"
            ) from None
        tell(f"starts with the data of this machine, as its backups cannot be read: {exc}")
        return
    newer = backup = needed(backups, record, local_machine_id(), empty)
    if record.restore:
        backup = next((backup for backup in backups if backup.id == record.restore), None)
        if backup is None:
            raise CtlError(f"backup {record.restore} of {replica.unit} is gone: choose another with volume_restore.yml")
    if backup is not None:
        with replica.alone():
            replica.restore(backup, is_old=newer is not None)
            seen = max(one.time for one in backups).isoformat()
            restored = backup.time.isoformat()
            replica.keep(restore="", removed="", lost=False, restored=restored, seen=seen, places=replica.places)
    elif empty:
        replica.keep(lost=False)
        tell("there is no backup yet: starts with empty volumes")


def _check_place(session: Session, replica: Replica) -> None:
    """Two machines never write to one repository. One that is cut off gets no answer, and stops as well."""
    unit = session.client.unit(replica.unit)
    if unit is None or unit.machine_id not in ("", local_machine_id()):
        raise CtlError(f"{replica.unit} is on another machine by now: what is here is not saved")


def _has_to_save(replica: Replica) -> bool:
    """Whether there are data that are the replica's."""
    if replica.record.restore:
        raise CtlError(f"{replica.unit} is being restored: what is here is not saved")
    if replica.is_empty():
        tell("volumes are empty: there is nothing to save")
        return False
    return True


def _check_age(replica: Replica) -> None:
    """Old data would become the newest backup, and push out the good ones."""
    newer = needed(replica.backups(), replica.record, local_machine_id(), replica.record.lost)
    if newer and replica.settings["restore"]:
        raise CtlError(
            f"what {replica.unit} has here is not saved, as it lacks what is in {described(newer, datetime.now(UTC))}:"
            f" 'fleetctl restart {replica.unit}' restores that, and keeps what is here as one more backup"
        )


def _before(replica: Replica) -> None:
    """A stop waits for it: the command would go on in the container, and spoil the copy of the next backup."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    try:
        _output(["docker", "exec", replica.container, "sh", "-c", replica.settings["before"]])
    finally:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


def _save(session: Session, replica: Replica, at_rest: bool = False) -> None:
    settings = replica.settings
    with replica.alone():
        _check_place(session, replica)
        if not _has_to_save(replica):
            return
        if settings["before"] and not at_rest:
            _before(replica)
        if not at_rest:  # the next machine waits for a last backup, and for no other
            replica.guard = lambda: _check_place(session, replica)
            replica.guard()
        _check_age(replica)
        replica.save(replica.record.folders if at_rest else replica.copied)
        replica.keep(saved=datetime.now(UTC).isoformat(), places=replica.places)
        tell("saved")
        if not at_rest:  # others wait for a replica that leaves
            replica.restic("forget", "--quiet", "--prune", "--group-by=", f"--keep-last={settings['keep']}")


def _leave(session: Session, replica: Replica) -> None:
    """Save what a replica has when it is stopped, as it may start elsewhere; not when it is restarted."""
    jobs = [line.split()[1:3] for line in _systemd("list-jobs", "--plain", "--no-legend").splitlines()]
    if replica.settings["restore"] and [replica.unit, "stop"] in jobs:
        _save(session, replica, at_rest=True)


def _list(replica: Replica) -> None:
    now = datetime.now(UTC)
    for backup in replica.backups():
        what = f", {'old ' if backup.old else ''}data that a restore has replaced" if backup.replaced else ""
        out(f"{backup.id}  {described(backup, now)}{what}")


def _find(replica: Replica, moment: str) -> None:
    """The newest backup until a moment, as JSON, with what it would replace; for volume_restore.yml."""
    try:
        until = datetime.fromisoformat(moment).astimezone()
    except ValueError:
        raise UsageError(f"{moment!r} is not a valid time: use 2026-12-20T10:00, or with its zone +01:00") from None
    backups = replica.backups()
    backup = chosen(backups, until)
    is_there = is_restored(replica.record, backup, until)
    if is_there:
        restored = datetime.fromisoformat(replica.record.restored)
        backup = backup if backup and backup.time == restored else Backup("", restored)
    if backup is None:
        first = f"the oldest is {described(backups[0], datetime.now(UTC))}" if backups else "there is none at all"
        raise CtlError(f"{replica.unit} has no backup until {until:%Y-%m-%d %H:%M:%S %Z}: {first}")
    answer = {"id": backup.id, "told": described(backup, datetime.now(UTC)), "folders": list(replica.record.folders)}
    out(json.dumps({**answer, "is_there": is_there}))


def _unsaved() -> None:
    # a unit that has lost its backup has data since, one that has left has none
    paths = [path for path in RECORDS.glob("*.json") if _settings_of(path.stem) or not (UNITS / path.stem).exists()]
    records = [Record(**json.loads(path.read_text())) for path in paths]
    saved = {place for record in records if record.saved or record.restored for place in record.places}
    mounts = '{{or (index .Config.Labels "flotilla.unit") .Name}} {{json .Mounts}}'
    containers = _each("ps --quiet", f"inspect --format={mounts}")
    volumes = _each("volume ls --quiet", "volume inspect --format={{.Name}} {{.Mountpoint}}")
    for told in unsaved(containers, volumes, saved):
        out(told)


_ACTIONS: dict[str, Callable[[Session, Replica], None]] = {"prepare": _prepare, "save": _save, "leave": _leave}


def volumes(session: Session, arguments: list[str]) -> int:
    match arguments:
        case ["unsaved"]:
            _unsaved()
        case ["list", unit]:
            _list(Replica(unit))
        case ["find", unit, moment]:
            _find(Replica(unit), moment)
        case ["choose", unit, backup]:
            if not backup:
                raise CtlError(f"that backup is gone: see those that are left with fleetctl volumes list {unit}")
            Replica(unit).keep(restore=backup)
        case [action, unit, container, _volume, *_more] if action in _ACTIONS:
            _ACTIONS[action](session, Replica(unit, container, arguments[3:]))
        case _:
            raise UsageError("give unsaved, or list and a unit of this machine; its own units use other actions")
    return 0
