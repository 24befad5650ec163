# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The volumes of one replica on this machine, and pure decisions about its backups, for ``node volumes``."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import secrets
import shutil
import socket
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from ..client.errors import CtlError
from ..client.session import Session, local_machine_id, tell
from ..common.atomic_file import write_atomic
from ..common.backup_links import find_settings
from ..common.backups import BackupState
from ..common.layout import RUNTIME, UNIT_FILES
from ..common.sd_notify import notify
from ..common.unit.name import expand
from ..common.unit.records import SYSTEM_FOLDERS
from ..common.volumes import covers, is_bind, is_folder, is_old_copy
from . import restic
from .restic import GOES_ON, OLD, REPLACED, RESTORED, Backup, Repository
from .storage import inspect_volume
from .subfolders import open_below

UNITS = Path(UNIT_FILES)
RECORDS = Path("/var/lib/flotilla/volumes")
STATE = Path(RUNTIME)
_ANONYMOUS = re.compile("[0-9a-f]{64} ?$")
#: In place of a backup's id, with a time in ISO 8601 behind it or none: the newest backup until then.
NEWEST = "newest:"
LOSS_SECONDS = 86400  # as long as the notice of a failover to a standby lasts
NEVER = datetime.fromtimestamp(0, UTC)
MOUNTS = '{{or (index .Config.Labels "flotilla.unit") .Name}} {{json .Mounts}}'


# -- decisions -----------------------------------------------------------------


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
    lineage: str = ""
    """That of the backups of the data here: see :class:`~.restic.Backup`."""
    final_backup_due: bool = False
    """Whether the replica was stopped here, and no backup has succeeded since."""
    restored_by_hand: bool = False
    """Whether a person has had them restored since their last backup."""
    loss: str = ""
    """A warning about the volumes that a restore has left empty."""
    loss_until: float = 0.0
    """Until when backups repeat that warning, in seconds since the epoch."""


def needed(backups: Sequence[Backup], record: Record, machine: str, empty: bool) -> Backup | None:
    """The backup with which a replica has to start on this machine, None when it starts with what is there.

    Data that are there are old when the replica has been saved on another machine since.
    """
    latest = next((backup for backup in reversed(backups) if not backup.replaced), None)
    if latest is None or empty:
        return latest
    seen = datetime.fromisoformat(record.seen) if record.seen else NEVER
    return latest if latest.machine != machine and latest.time > seen else None


def remembered(state: BackupState) -> list[Backup]:
    """The newest backup that the cluster knows of, which has no id; [] when there has never been one."""
    return [Backup("", datetime.fromisoformat(state.time), state.saved_by)] if state.time else []


def expired(backups: Sequence[Backup], lineage: str, seconds: int, now: datetime) -> list[Backup]:
    """Return the backups of one lineage that no restore to a time within the last ``seconds`` needs; none for 0.

    The newest one before that span stays, so there is always an earlier one than the last. None expires for that long
    after a restore by hand, which may have chosen the wrong one.

    :arg backups: the oldest first
    """
    limit = now - timedelta(seconds=seconds)
    if not seconds or any(backup.restored and backup.time > limit for backup in backups):
        return []
    before = [backup for backup in backups if backup.lineage == lineage and backup.time <= limit]
    last_good = next((backup for backup in reversed(before) if not backup.replaced), None)
    return [backup for backup in before if last_good and backup.time < last_good.time]


def other_data(unit: str, backups: Sequence[Backup], lineage: str) -> str:
    """A warning about backups of another lineage, or "" when there are none."""
    others = [backup for backup in backups if backup.lineage != lineage]
    if not others:
        return ""
    return (
        f"it does not have the data of {len(others)} of its backups, which are kept: restore the newest with "
        f"volume_restore.yml and volume_time={others[-1].time.isoformat(timespec='seconds')}, "
        f"or remove them with 'fleetctl volumes prune {unit}' on its machine"
    )


def later_date(backups: Sequence[Backup], now: datetime) -> datetime | None:
    """The date that a new backup needs to count as the newest, None when its own will do.

    restic knows no order but that of dates. After a clock that was ahead it would keep old backups and forget new ones.
    """
    return backups[-1].time + timedelta(seconds=1) if backups and backups[-1].time >= now else None


def _is_made_by(made: datetime, moment: datetime) -> bool:
    """Whether a backup's time is not after a moment. Times are listed in whole seconds, and people copy those."""
    return made <= moment or made.replace(microsecond=0) == moment


def find_left_out(backup: Backup, sources: Mapping[str, str]) -> dict[str, str]:
    """Return those of ``Replica.sources`` that a backup does not have, as they were mounted after it was made."""
    saved = [source for folder, source in sources.items() if folder in (backup.folders or sources)]
    return {folder: source for folder, source in sources.items() if not any(covers(one, source) for one in saved)}


def describe_restore(backup: Backup, sources: Mapping[str, str], now: datetime) -> str:
    """Return a backup's description, with the volumes that its restore does not touch."""
    names = ", ".join(find_left_out(backup, sources).values())
    return described(backup, now) + (f" (not in it, and left unchanged: {names})" if names else "")


def chosen(backups: Iterable[Backup], moment: datetime) -> Backup | None:
    """The newest backup that is not younger than a moment, of data that were the replica's when they were saved."""
    until = (backup for backup in backups if _is_made_by(backup.time, moment) and not backup.old)
    return max(until, key=lambda backup: backup.time, default=None)


def is_restored(record: Record, backup: Backup | None, moment: datetime) -> bool:
    """Whether data are from the newest backup until a moment already, which may have been removed since."""
    restored = datetime.fromisoformat(record.restored) if record.restored else NEVER
    return (backup.time if backup else NEVER) <= restored and _is_made_by(restored, moment) and restored != NEVER


def age(seconds: float) -> str:
    """``34 min``: in the largest unit of which there are two or more."""
    for length, unit in ((86400, "days"), (3600, "h"), (60, "min")):
        if seconds >= 2 * length:
            return f"{seconds / length:.0f} {unit}"
    return f"{max(seconds, 0):.0f} s"


def described(backup: Backup, now: datetime) -> str:
    return f"the backup of {backup.time:%Y-%m-%d %H:%M:%S %Z}, {age((now - backup.time).total_seconds())} old"


def with_copies(
    folders: Mapping[str, str], copies: Mapping[str, str]
) -> tuple[dict[str, str], dict[str, str], set[str]]:
    """Return the folders to save with their places on the machine, the same with copies in place of what was copied,
    and the folders that hold the copies. Those may have other files, and are saved too unless they are a copy.
    """
    places = {}
    for folder, copy in copies.items():
        holder = next(one for one in sorted(folders, key=len, reverse=True) if f"{copy}/".startswith(f"{one}/"))
        places[folder] = holder, folders[holder] + copy.rstrip("/")[len(holder) :]
    holders = {holder for holder, _place in places.values()}
    data = {
        folder: place for folder, place in folders.items() if folder not in {one.rstrip("/") for one in copies.values()}
    }
    return data, {**data, **{folder: place for folder, (_holder, place) in places.items()}}, holders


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
        if place in users or not is_old_copy(named[place])
    )


# -- one replica ---------------------------------------------------------------


def children(place: str) -> list[Path]:
    return [path for path in Path(place).iterdir() if path.name != "lost+found"] if os.path.isdir(place) else []


def read_record(path: Path) -> Record:
    try:
        return Record(**json.loads(path.read_text())) if path.exists() else Record()
    except (ValueError, TypeError) as exc:
        raise CtlError(f"{path} is damaged ({exc}): remove it, and the volumes here count as old ones") from None


def saved_places() -> set[str]:
    """Folders of this machine of which there is a backup, and whose final backup has not failed."""
    # a unit that has lost its backup has data since, one that has left has none
    paths = [path for path in RECORDS.glob("*.json") if find_settings(path.stem) or not is_here(path.stem)]
    records = [record for record in map(read_record, paths) if not record.final_backup_due]
    return {place for record in records if record.saved or record.restored for place in record.places}


def is_here(unit: str) -> bool:
    """Whether fleet has put the unit on this machine."""
    return (UNITS / unit).exists()


class Replica:
    """The volumes of a replica on this machine, its repository, and what the cluster remembers of it."""

    def __init__(self, session: Session, unit: str, container: str = "", settings: Any = None) -> None:
        """:arg settings: in place of those that the unit on this machine names"""
        self.session, self.unit = session, unit
        self._record = RECORDS / f"{unit}.json"
        self.record = read_record(self._record)
        if settings is None and not find_settings(unit):
            raise CtlError(
                f"{unit} is no service with a backup on this machine: see where it is with fleetctl status {unit}"
            )
        self.settings: dict[str, Any] = settings or json.loads(Path(find_settings(unit)).read_text())
        self.container = container or self.record.container
        self.repository = Repository.of(self.settings, self.container)
        self.key = f"{unit}/{socket.gethostname()}" if self.settings["global"] else unit
        """The name of its record in the cluster."""
        self.moves: bool = self.settings["restore"] and not self.settings["global"]
        """Whether another machine may start it from its backups."""
        self.folders: dict[str, str] = {}
        """What to save while the container is stopped, and to restore: as ``Record.folders``, with links resolved."""
        self.copied: dict[str, str] = {}
        """What to save while the container runs."""
        self.sources = {_expand(key, unit): _expand(one, unit) for key, one in self.settings.get("sources", {}).items()}
        """The volume or folder of the machine behind each of ``folders``. ``Record`` lags behind after an update."""
        self.places: list[str] = []
        self.names: list[str] = []
        """Of the volumes and folders that are saved as a whole."""

    def find_volumes(self, volumes: Sequence[str]) -> None:
        """Find out where its volumes are; those that are missing are created.

        :arg volumes: ``SOURCE:FOLDER`` of each, or ``VOLUME/SUBFOLDER:FOLDER``
        """
        sources = {folder.rstrip("/"): source for source, _colon, folder in (text.partition(":") for text in volumes)}
        _refuse_links([source for source in sources.values() if source.startswith("/")])
        options = {expand(name, self.unit): one for name, one in self.settings["volume_options"].items()}
        folders, lost = {}, False
        for folder, source in sources.items():
            folders[folder], is_new = _place(source, options)
            # An empty folder may be meant, as that of a queue.
            lost |= is_new and folders[folder] in self.record.folders.values()
        resolved = {folder: os.path.realpath(place) for folder, place in folders.items()}
        self.folders, self.copied, holders = with_copies(resolved, self.settings["copies"])
        self.places = list(folders.values())
        self.names = sorted({source for source in sources.values() if is_folder(source) or "/" not in source})
        data = {folder: place for folder, place in folders.items() if folder not in holders}
        self.sources = {folder: sources[folder] for folder in self.folders}
        self.keep(container=self.container, folders=data, **({"lost": True} if lost else {}))

    def keep(self, **changes: Any) -> None:
        """Change this machine's record."""
        self.record = replace(read_record(self._record), **changes)
        RECORDS.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomic(self._record, json.dumps(asdict(self.record)).encode(), 0o600)

    def state(self, **changes: str) -> BackupState:
        """The cluster's record, after these changes."""
        return BackupState(**self.session.client.backup(self.key, **changes))

    @contextlib.contextmanager
    def alone(self) -> Iterator[None]:
        """Nobody else saves or restores these volumes meanwhile."""
        path = self._record.with_suffix(".lock")
        with path.open("w") as lock:
            restic.run(["flock", str(path), "true"])  # may take hours, of which systemd hears
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.record = read_record(self._record)
            yield

    def is_empty(self) -> bool:
        return not any(children(place) for place in self.record.folders.values())

    def lacks(self, backups: Sequence[Backup]) -> Backup | None:
        """The newest of these backups if the volumes here are empty, incomplete or older; else None."""
        return needed(backups, self.record, local_machine_id(), self.record.lost or self.is_empty())

    def backups(self, state: BackupState) -> list[Backup]:
        """Those in the repository, which is created unless the cluster remembers a backup there.

        Raises :class:`CtlError` when it cannot be read, or has lost all of its backups.
        """
        if state.repository != self.repository.address:
            return self.repository.backups(create=True)
        try:
            backups = self.repository.backups()
        except CtlError as exc:
            if restic.is_wrong_password(exc):
                raise
            raise self.missing(state, f"cannot be read ({exc})") from None
        if not backups:
            raise self.missing(state, "is empty")
        return backups

    def missing(self, state: BackupState, seen: str) -> CtlError:
        """The error for a repository that does not show the backup which the cluster remembers."""
        return CtlError(
            f"{self.repository.address} {seen}, but the backup of {remembered(state)[0].time:%Y-%m-%d %H:%M:%S %Z} was "
            f"saved to {'it' if state.repository == self.repository.address else state.repository}: bring that "
            f"repository back, or if the backup is lost for good, run 'fleetctl volumes forget {self.key}'"
        )

    def begin_lineage(self) -> None:
        self.keep(lineage=secrets.token_hex(8), lost=False)

    def save(self, folders: Mapping[str, str], known: Sequence[Backup], *tags: str) -> list[Backup]:
        """Make a backup that is newer than the ``known`` ones; returns all that the repository has then."""
        if not (self.record.lineage or self.record.saved or self.record.restored):
            self.keep(lineage=secrets.token_hex(8))
        date = later_date(known, datetime.now(UTC))
        if date:
            tell(f"the last backup is from the future, so this one is dated {date:%Y-%m-%d %H:%M:%S %Z}: check clocks")
        marks = [restic.MACHINE + local_machine_id(), restic.LINEAGE + self.record.lineage, *tags]
        marks += [RESTORED] if self.record.restored_by_hand and REPLACED not in tags else []
        # a restore removes the copies too, and they may be all that is left
        copies = [] if REPLACED in tags else [one.rstrip("/") for one in self.settings["copies"].values()]
        # to leave out a folder would leave out the volumes that are mounted below it
        copies = [one for one in copies if not any(covers(one, folder) for folder in folders)]
        try:
            self.repository.save(folders, marks, date, copies)
        except restic.IncompleteError as exc:
            tell(f"removes the backup, which would be restored without some files: {exc}")
            ids = {backup.id for backup in known}
            self.repository.remove([backup for backup in self.repository.backups()[-1:] if backup.id not in ids])
            raise
        return self.repository.backups()

    def restore(self, backup: Backup, known: Sequence[Backup], is_old: bool) -> None:
        """Put a backup in place of what is there, which is saved first. What breaks off is done again.

        A volume that the backup does not have stays as it is.

        :arg known: all backups, the oldest first
        :arg is_old: whether what is there was the replica's some time ago only
        """
        said = describe_restore(backup, self.sources, datetime.now(UTC))
        tell(f"restores {said}")
        notify(f"STATUS=restores {said}\n{GOES_ON}")
        self.keep(restore=backup.id)
        if self.record.removed != backup.id and any(map(children, self.folders.values())):
            self.save(self.folders, known, REPLACED, *([OLD] if is_old else []))
        self.keep(removed=backup.id)
        left_out = find_left_out(backup, self.sources)
        folders = {folder: place for folder, place in self.folders.items() if folder not in left_out}
        for place in folders.values():
            _empty(Path(place), {Path(other) for other in self.folders.values()})
        self.repository.restore(backup, folders)
        self._report_empty(backup, [name for folder, name in left_out.items() if not children(self.folders[folder])])
        times = {"restored": backup.time.isoformat(), "seen": known[-1].time.isoformat()}
        self.keep(restore="", removed="", lost=False, places=self.places, lineage=backup.lineage, **times)
        tell(f"restored {said}")
        (STATE / f"restored-{self.container}").write_text(f"volumes are from {said} when it started")

    def _report_empty(self, backup: Backup, names: Sequence[str]) -> None:
        """Have the cluster raise a notice if a restore has left these volumes empty."""
        loss = (
            f"it has started with nothing in {', '.join(names)}, which the backup of {backup.time:%Y-%m-%d %H:%M:%S %Z}"
            " does not have: if there were data, copy them from the machine that it ran on before"
        )
        self.keep(loss=loss if names else "", loss_until=datetime.now(UTC).timestamp() + LOSS_SECONDS)
        if names:
            tell(loss)
            self.state(warning=loss)


def _expand(text: str, unit: str) -> str:
    """Return a path of the settings as systemd hands it to the unit's commands."""
    return "%".join(expand(part, unit) for part in text.split("%%"))


def _empty(folder: Path, volumes: Collection[Path]) -> None:
    """Remove what is in a folder, but for the folders of other volumes that lie inside it. No link is followed."""
    for path in children(str(folder)):
        if path.is_symlink() or not path.is_dir():
            path.unlink()
        elif any(volume.is_relative_to(path) for volume in volumes):
            _empty(path, volumes)
        else:
            shutil.rmtree(path)


def docker_each(listing: str, question: str) -> list[str]:
    """What docker says of each that it lists and that is still there."""
    names = restic.run(["docker", *listing.split()]).split()
    verb, _space, form = question.partition(" --")
    # one that has gone since it was listed is an error for docker, which describes the others all the same
    inspect = ["sh", "-c", '"$@" || :', "sh", "docker", *verb.split(), f"--{form}", *names]
    return restic.run(inspect).splitlines() if names else []


def _refuse_links(sources: Sequence[str]) -> None:
    """Raise :class:`CtlError` when a folder of the machine is reached through a link that a container may have made."""
    links = [path for source in sources for path in (Path(source), *Path(source).parents) if path.is_symlink()]
    if not links:
        return
    mounts = [
        json.loads(text.split(" ", 1)[1]) for text in docker_each("ps --all --quiet", f"inspect --format={MOUNTS}")
    ]
    others = [mount["Source"] for one in mounts for mount in one if mount["RW"]]
    for volume in (*sources, *(other for other in others if not re.fullmatch(SYSTEM_FOLDERS, other))):
        for link in links:
            if link.parent.resolve().is_relative_to(os.path.realpath(volume)):
                raise CtlError(
                    f"{link} is a symbolic link inside the volume {volume}, where a container may have put it, and "
                    "backups do not follow it: replace it with a folder, or name its target in volumes"
                )


def _place(source: str, options: Mapping[str, Sequence[str]]) -> tuple[str, bool]:
    """Return where a volume or folder is on this machine, and whether it was missing: then it is made, as docker does.

    :arg options: for the driver of each volume that has any
    """
    if source.startswith("/"):
        if os.path.isdir(source):
            return source, False
        if os.path.exists(source):
            raise CtlError(f"{source} is a file, and backups take folders: mount its folder, or add :ro")
        os.makedirs(source, exist_ok=True)
        return source, True
    name, _slash, subfolder = source.partition("/")
    if is_new := not (known := inspect_volume(name)):
        restic.run(["docker", "volume", "create", *(f"--opt={one}" for one in options.get(name, ())), name])
    place = _folder_of(known or inspect_volume(name))
    if subfolder:
        os.close(open_below(place, subfolder))
    return os.path.join(place, subfolder) if subfolder else place, is_new


def _folder_of(volume: Mapping[str, Any]) -> str:
    """Return the folder that has the files of an inspected volume, also while no container runs. Raises CtlError."""
    options = volume.get("Options") or {}
    if volume.get("Driver", "local") == "local" and "device" not in options:
        return str(volume["Mountpoint"])
    if not is_bind(f"{key}={value}" for key, value in options.items()):
        raise CtlError(
            f"{volume['Name']} is mounted only while a container runs, and cannot be saved: mount its disk or share on"
            " the machine, and give that folder; or declare its driver and driver_opts, which leaves a share out"
        )
    _refuse_links([options["device"]])
    return _place(options["device"], {})[0]
