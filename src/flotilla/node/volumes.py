# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""volumes: saves the volumes of a replica with restic, and restores them where it starts without its data.

The unit of a replica calls ``prepare`` before its container starts and ``leave`` when that has stopped; a timer beside
it calls ``save``. The unit names a file with the repository and its password. Each replica has one of its own.

Three places know something: the repository, this machine (``Record``), and the cluster (``BackupState``). Where
the repository or the machine has less than the cluster remembers, nothing starts and nothing is removed.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from errno import EIO
from pathlib import Path
from typing import Any

from ..client.errors import CtlError, UsageError
from ..client.restores import judge_restore
from ..client.session import Session, local_machine_id, out, tell
from ..common.backups import BackupState, parse_moment
from ..common.sd_notify import notify
from . import restic
from .replica import (
    MOUNTS,
    NEWEST,
    Replica,
    children,
    chosen,
    describe_restore,
    described,
    docker_each,
    expired,
    find_left_out,
    is_here,
    is_restored,
    other_data,
    remembered,
    saved_places,
    unsaved,
)
from .restic import Backup

_AT_REST = ("inactive", "failed")


def _systemd(unit: str, name: str) -> str:
    """A property of a unit."""
    return restic.run(["systemctl", "show", f"--property={name}", "--value", unit]).strip()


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


def _prepare(replica: Replica, volumes: Sequence[str]) -> None:
    """Have the data there with which the replica has to start, and tell the cluster that it runs here."""
    replica.find_volumes(volumes)
    _check_target(replica)
    record, empty = replica.record, replica.record.lost or replica.is_empty()
    if not (record.restore or replica.settings["restore"]):
        if empty:
            _start_empty(replica)
        return
    # What has been up here has not been anywhere else since: it does not depend on etcd or the repository to restart.
    is_own = not (empty or record.restore) and _systemd(replica.unit, "ActiveEnterTimestampMonotonic") != "0"
    if is_own and _systemd(replica.unit, "NRestarts") != "0":
        return
    try:
        state = replica.state()
    except CtlError as exc:
        if not is_own:
            raise
        tell(f"starts with the data of this machine, as the cluster does not answer: {exc}")
        return
    here = local_machine_id()
    if state.error and state.unsaved_on not in ("", here):
        raise CtlError(
            f"the newest data of {replica.unit} are on machine {state.unsaved_on}, because {state.failure}; "
            f"'fleetctl volumes release {replica.unit}' gives them up"
        )
    _restore_if_needed(replica, state)
    if replica.moves:
        replica.state(unsaved_on=here)


def _restore_if_needed(replica: Replica, state: BackupState) -> None:
    """Restore the backup that was chosen by hand, or the newest one when the volumes here are empty or older."""
    record, empty = replica.record, replica.record.lost or replica.is_empty()
    expected = replica.lacks(remembered(state))
    try:
        backups = replica.backups(state)
    except CtlError as exc:
        if empty or expected or record.restore:
            raise CtlError(
                f"cannot read the backups of {replica.unit}, without which it does not start: {exc}"
            ) from None
        # As far as the cluster knows there are no newer data. The next backup reports the failure.
        tell(f"starts with the data of this machine, as its backups cannot be read: {exc}")
        return
    newer = backup = replica.lacks(backups)
    if record.restore.startswith(NEWEST):
        until = record.restore.removeprefix(NEWEST)
        backup = chosen(backups, datetime.fromisoformat(until) if until else datetime.max.replace(tzinfo=UTC))
        if backup is None:
            raise CtlError(
                f"{replica.unit} has no backup until {until or 'now'}: choose one with 'flotilla volume restore'"
            )
    elif record.restore:
        backup = next((backup for backup in backups if backup.id == record.restore), None)
        if backup is None:
            raise CtlError(f"backup {record.restore} of {replica.unit} is gone: choose another with volume_restore.yml")
    elif expected and (backup is None or backup.time < expected.time):
        raise replica.missing(state, "has only older backups" if backups else "is empty")
    if backup is not None:
        with replica.alone():
            replica.keep(restored_by_hand=replica.record.restored_by_hand or bool(record.restore))
            replica.restore(backup, _with_remembered(backups, state), is_old=newer is not None)
    elif empty:
        replica.begin_lineage()
        tell("there is no backup yet: starts with empty volumes")


def _with_remembered(backups: Sequence[Backup], state: BackupState) -> list[Backup]:
    return sorted([*remembered(state), *backups], key=lambda backup: backup.time)


def _start_empty(replica: Replica) -> None:
    """Without ``restore`` a replica may start empty, but what it writes then must not push out earlier backups."""
    replica.begin_lineage()
    try:
        if known := remembered(replica.state()):
            warning = f"it has started with empty volumes, although there is {described(known[0], datetime.now(UTC))}"
            tell(warning)
            replica.state(warning=f"{warning}: restore that with volume_restore.yml")
    except CtlError as exc:
        # The next backup warns as well, and a replica that stays on its machine restarts without etcd.
        tell(f"starts with empty volumes; the cluster cannot say whether there are backups: {exc}")


def _check_place(replica: Replica) -> None:
    """Two machines never write to one repository. One that is cut off gets no answer, and stops as well."""
    unit = replica.session.client.unit(replica.unit)
    if unit is not None and unit.machine_id not in ("", local_machine_id()):
        raise CtlError(f"{replica.unit} is on another machine by now: what is here is not saved")


def _before(replica: Replica) -> None:
    """A stop waits for it: the command would go on in the container, and spoil the copy of the next backup."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    try:
        restic.run(
            ["docker", "exec", _find_container(replica) or replica.container, "sh", "-c", replica.settings["before"]]
        )
    finally:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


def _check_copies(replica: Replica) -> None:
    """Refuse a copy that is missing or empty: it would become the newest backup, and push out the good ones."""
    for folder, copy in replica.settings["copies"].items():
        place = replica.copied[folder]
        if os.path.realpath(place) != place:
            raise CtlError(f"the copy {copy} is a symbolic link or lies behind one: have backup.before make a folder")
        if children(replica.folders[folder]) and not children(place):
            raise CtlError(f"the copy {copy} is missing or empty, though {folder} is not: check backup.before")


def _back_up(replica: Replica, at_rest: bool) -> list[Backup]:
    """Save the volumes, and have the cluster remember it; returns all backups, or [] when the volumes are empty.

    :arg at_rest: whether the container is stopped, so that the volumes are saved in place of their copies
    """
    _check_place(replica)
    if replica.record.restore:
        raise CtlError(f"{replica.unit} is being restored: what is here is not saved")
    if replica.is_empty():
        tell("volumes are empty: there is nothing to save")
        return []
    if at_rest and _find_container(replica):
        raise CtlError(f"container {replica.container} still runs, and may change its volumes: stop it")
    if not at_rest:
        if replica.settings["before"]:
            _before(replica)
        _check_copies(replica)
    state = replica.state()
    known = _with_remembered(replica.backups(state), state)
    # Old data would become the newest backup, and push out the good ones.
    if newer := replica.lacks(known):
        if replica.settings["restore"]:
            said = described(newer, datetime.now(UTC))
            raise CtlError(
                f"what {replica.unit} has here is not saved, as it lacks what is in {said}:"
                f" 'fleetctl restart {replica.unit}' restores that, and keeps what is here as one more backup"
            )
        replica.begin_lineage()
    backups = replica.save(replica.folders if at_rest else replica.copied, known)
    if not backups or backups[-1].id in {backup.id for backup in known}:
        raise CtlError(f"restic has reported success, but {replica.repository.address} does not show the new backup")
    replica.keep(
        saved=datetime.now(UTC).isoformat(), places=replica.places, final_backup_due=False, restored_by_hand=False
    )
    made = {"time": backups[-1].time.isoformat(), "saved_by": local_machine_id(), "volumes": "\n".join(replica.names)}
    replica.state(repository=replica.repository.address, **made)
    tell("saved")
    return backups


def _prune(replica: Replica, backups: Sequence[Backup]) -> str:
    """Remove the backups that ``keep`` does not cover; returns a warning, or "". The new backup is good either way."""
    try:
        seconds, now = replica.settings["keep_seconds"], datetime.now(UTC)
        replica.repository.remove(expired(backups, replica.record.lineage, seconds, now))
    except CtlError as exc:
        return f"it is saved, but old backups cannot be removed (an append-only target needs keep: forever): {exc}"
    return ""


def _save(replica: Replica, volumes: Sequence[str]) -> None:
    """The scheduled backup. When it succeeds, a replica whose final backup has failed may try to leave again."""
    here = local_machine_id()
    replica.repository.guard = lambda: _check_place(replica)
    try:
        replica.find_volumes(volumes)
        with replica.alone():
            rested = _rest_of(replica)
            backups = _back_up(replica, at_rest=bool(rested))
            if not replica.moves or (rested and rested == _rest_of(replica)):
                if backups or replica.state().unsaved_on == here:
                    replica.state(unsaved_on="", error="")
            elif backups and _systemd(replica.unit, "ActiveState") != "deactivating":
                replica.state(unsaved_on=here, error="")
            if backups:
                loss = replica.record.loss if datetime.now(UTC).timestamp() < replica.record.loss_until else ""
                warnings = loss, _prune(replica, backups), other_data(replica.unit, backups, replica.record.lineage)
                if warning := "; ".join(filter(None, warnings)):
                    tell(warning)
                replica.state(warning=warning)
    except (CtlError, OSError) as exc:
        # The failure is raised below, also when the cluster cannot be told or has given the replica to another machine.
        with contextlib.suppress(CtlError):
            _check_place(replica)
            replica.state(warning=f"its backup has failed, and is tried again: {exc}")
        raise


def _rest_of(replica: Replica) -> str:
    """Since when the replica's unit is stopped, by systemd's clock; "" while it is not."""
    at_rest = _systemd(replica.unit, "ActiveState") in _AT_REST
    return _systemd(replica.unit, "InactiveEnterTimestampMonotonic") if at_rest else ""


def _leave(replica: Replica, volumes: Sequence[str]) -> None:
    """The final backup of a replica that is stopped, as it may start elsewhere; none when it is restarted.

    The cluster lets the replica go only when this has reported success, so a backup that is killed counts as failed.
    """
    jobs = restic.run(["systemctl", "list-jobs", "--plain", "--no-legend"]).splitlines()
    if not replica.settings["restore"] or [replica.unit, "stop"] not in [job.split()[1:3] for job in jobs]:
        return
    # On this machine, too: after reset.yml there is no cluster that could tell.
    replica.keep(final_backup_due=True)
    _check_place(replica)
    state, here = replica.state(), local_machine_id()
    if state.unsaved_on != here and (replica.record.restore or replica.is_empty() or replica.lacks(remembered(state))):
        tell("has not run with the volumes of this machine: there is nothing to save")
        replica.keep(final_backup_due=False)
        return
    replica.state(unsaved_on=here, error="it has not finished")
    try:
        replica.find_volumes(volumes)
        with replica.alone():
            _back_up(replica, at_rest=True)
    except (CtlError, OSError) as exc:
        replica.state(error=str(exc))
        raise
    replica.state(unsaved_on="", error="")


def check_settings(session: Session, replicas: Iterable[Mapping[str, Any]], elsewhere: bool) -> None:
    """Refuse settings with which backups would fail, before they are deployed. Raises CtlError.

    :arg replicas: of each its ``unit``, ``container`` and ``settings``, and whether it may run ``anywhere``
    :arg elsewhere: whether to check replicas that are not on this machine, too
    """
    for one in replicas:
        if not (elsewhere or is_here(one["unit"])):
            continue
        replica = Replica(session, one["unit"], one["container"], one["settings"])
        # Only the replica's own machine may have the way to the target, such as a key for sftp.
        reaches = is_here(one["unit"]) or (one["anywhere"] and not is_own_disk(replica.settings["target"]))
        try:
            if reaches:
                _check_target(replica)
                replica.backups(replica.state())
                replica.repository.check_writable()
            else:
                replica.repository.backups()
        except CtlError as exc:
            address = replica.repository.address
            if restic.is_wrong_password(exc):
                raise CtlError(
                    f"backup.password of {replica.unit} does not open {address}: use the password that it has, or "
                    f"first add the new one with 'restic --repo {address} key add'"
                ) from None
            if reaches:
                raise CtlError(
                    f"{replica.unit} cannot be backed up to {address}; repair backup.target: {exc}"
                ) from None


def _list(replica: Replica) -> None:
    now = datetime.now(UTC)
    for backup in replica.repository.backups():
        what = f", {'old ' if backup.old else ''}data that a restore has replaced" if backup.replaced else ""
        other = ", other data than the replica has" if backup.lineage != replica.record.lineage else ""
        out(f"{backup.id}  {described(backup, now)}{what or other}")


def _prune_others(replica: Replica) -> None:
    """Remove the backups of other lineages, once the data here have one of their own."""
    with replica.alone():
        _check_place(replica)
        backups = replica.repository.backups()
        others = [backup for backup in backups if backup.lineage != replica.record.lineage]
        if others and backups[-1] in others:
            raise CtlError(f"the newest backup of {replica.unit} is not of the data that it has: back these up first")
        replica.repository.remove(others)
        replica.state(warning="")
        out(f"Removed {len(others)} backups of other data")


def _give_up(session: Session, name: str, fields: Sequence[str], what: str) -> None:
    """Clear fields of the cluster's record of a replica, on an operator's word."""
    if not session.client.backup(name).get(fields[0]):
        raise CtlError(f"the cluster knows of no {what} of {name}: give the whole name, as fleetctl notices shows it")
    session.client.backup(name, **dict.fromkeys(fields, ""))
    out(f"The cluster no longer waits for the {what} of {name}")


def _find(replica: Replica, moment: str) -> None:
    """The newest backup until a moment, as JSON, with what it would replace; for volume_restore.yml."""
    try:
        until = parse_moment(moment)
    except ValueError:
        raise UsageError(f"{moment!r} is not a valid time: use 2026-12-20T10:00, or with its zone +01:00") from None
    backups = replica.repository.backups()
    backup = chosen(backups, until)
    is_there = is_restored(replica.record, backup, until)
    if is_there:
        restored = datetime.fromisoformat(replica.record.restored)
        backup = backup if backup and backup.time == restored else Backup("", restored)
    if backup is None:
        first = f"the oldest is {described(backups[0], datetime.now(UTC))}" if backups else "there is none at all"
        raise CtlError(f"{replica.unit} has no backup until {until:%Y-%m-%d %H:%M:%S %Z}: {first}")
    left_out = find_left_out(backup, replica.sources)
    folders = [folder for folder in replica.record.folders if folder not in left_out]
    told = describe_restore(backup, replica.sources, datetime.now(UTC))
    refusal = judge_restore(replica.session, replica.unit, local_machine_id())
    if left_out and left_out == replica.sources:
        refusal = f"{replica.unit} has none of its volumes in {told}: give a later volume_time"
    out(json.dumps({"id": backup.id, "told": told, "folders": folders, "is_there": is_there, "refusal": refusal}))


def _unsaved() -> None:
    containers = docker_each("ps --quiet", f"inspect --format={MOUNTS}")
    volumes = docker_each("volume ls --quiet", "volume inspect --format={{.Name}} {{.Mountpoint}}")
    for told in unsaved(containers, volumes, saved_places()):
        out(told)


def _start(replica: Replica, volumes: Sequence[str]) -> None:
    """Prepare, and tell systemd why the replica does not start: fleet shows that in its state and in a notice."""
    try:
        _prepare(replica, volumes)
    except (CtlError, OSError) as exc:
        notify(f"ERRNO={EIO}\nSTATUS={' '.join(str(exc).split())}")
        raise


_ACTIONS: dict[str, Callable[[Replica, Sequence[str]], None]] = {"prepare": _start, "save": _save, "leave": _leave}


def _act(session: Session, arguments: list[str]) -> None:
    match arguments:
        case ["unsaved"]:
            _unsaved()
        case ["find", unit, moment]:
            _find(Replica(session, unit), moment)
        case ["choose", unit, backup]:
            if not backup:
                raise CtlError(f"that backup is gone: see those that are left with fleetctl volumes list {unit}")
            Replica(session, unit).keep(restore=backup)
        case [action, unit, container, _volume, *_more] if action in _ACTIONS:
            _ACTIONS[action](Replica(session, unit, container), arguments[3:])
        case _:
            raise UsageError("give prepare, save, leave, find, choose or unsaved, with its arguments")


def _manage(session: Session, arguments: list[str]) -> None:
    match arguments:
        case ["list" | "prune" as action, unit]:
            (_list if action == "list" else _prune_others)(Replica(session, unit))
        case ["release", unit]:
            _give_up(session, unit, ["unsaved_on", "error"], "unsaved data")
        case ["forget", unit]:
            _give_up(session, unit, ["time", "repository", "saved_by", "volumes", "warning"], "backups")
        case _:
            raise UsageError("give list, prune, release or forget, and a unit")


def _run_action(act: Callable[[Session, list[str]], None], session: Session, arguments: list[str]) -> int:
    try:
        act(session, arguments)
    except OSError as exc:
        raise CtlError(f"cannot work on the volumes of this machine: {exc}") from None
    return 0


def volumes(session: Session, arguments: list[str]) -> int:
    """Run ``node volumes``, for units and playbooks."""
    return _run_action(_act, session, arguments)


def manage_backups(session: Session, arguments: list[str]) -> int:
    """Run ``fleetctl volumes``, for people."""
    return _run_action(_manage, session, arguments)


def _find_container(replica: Replica) -> str:
    """Return the id of a replica's running container, or "". It may have a container_name."""
    ids = restic.run(["docker", "ps", "--quiet", f"--filter=label=flotilla.unit={replica.unit}"]).split()
    return ids[0] if ids else ""
