# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Snapshots of etcd: saved through the gateway, verified by the sum at their end, restored by etcd's own program.

A snapshot is the database file and the SHA-256 of it. Its keys are every secret in the store, so it is never
readable for anyone but its owner, and never in a message.
"""

from __future__ import annotations

import glob
import hashlib
import json
import os
import shutil
import typing as t
from contextlib import suppress
from dataclasses import dataclass

from .._host import files
from .._http_errors import ClusterError, OptionError, printable
from .cluster import EtcdClusterClient, OpenMember, Status, look
from .snapshot_revision import read_revision

# bbolt writes whole pages; what is left over is the sum
_PAGE = 512
_SUM = 32
# a revision that no client can have seen, as etcd's own guide to recovery has it
BUMP = 1_000_000_000
_RECORD = "flotilla-restored.json"

RunCommand = t.Callable[[list[str]], tuple[int, str, str]]


@dataclass(frozen=True)
class Snapshot:
    """A verified file. ``sha256`` is of the whole file, so that any tool can check a copy of it."""

    path: str
    size: int
    sha256: str


def verify(path: str) -> Snapshot:
    """Reads the whole file and compares it with the sum at its end.

    :raises ClusterError: when it is no snapshot, or not what was saved
    """
    content, whole = hashlib.sha256(), hashlib.sha256()
    try:
        size = os.path.getsize(path)
        if size % _PAGE != _SUM or size < _PAGE:
            raise ClusterError(
                f"{path} has {size} bytes, so it is not a complete etcd snapshot (pages of {_PAGE} bytes and a sum of"
                f" {_SUM}): give a file that etcd_snapshot or 'etcdctl snapshot save' wrote"
            )
        left = size - _SUM
        with open(path, "rb") as file:
            while left:
                part = file.read(min(left, 1 << 20))
                if not part:
                    raise ClusterError(f"{path} became shorter while it was read; wait until it is written")
                content.update(part)
                whole.update(part)
                left -= len(part)
            stated = file.read(_SUM)
            whole.update(stated)
    except OSError as error:
        raise ClusterError(f"{path} cannot be read: {os.strerror(error.errno or 0).lower()}; correct path") from error
    if content.digest() != stated:
        raise ClusterError(
            f"{path} is damaged: its content has the SHA-256 {content.hexdigest()}, and the sum at its end is"
            f" {stated.hex()}; use another snapshot"
        )
    return Snapshot(path, size, whole.hexdigest())


def choose(client: EtcdClusterClient, open_member: OpenMember) -> tuple[tuple[str, ...], Status]:
    """The client URLs of the member to take a snapshot of: the follower that has got furthest, else the leader.

    :raises ClusterError: when no member answers for itself
    """
    try:
        view = look(client, open_member)
    except ClusterError as reason:
        # without a majority nobody gives the list, and a member's own data are all the more worth saving
        left = []
        for endpoint in client.endpoints:
            # another member may answer; it is an error below when none does
            with suppress(ClusterError):
                left.append(client.status(endpoint))
        if not left:
            raise ClusterError(f"no member can be asked for a snapshot: {reason}") from None
        furthest = max(left, key=lambda status: (status.raft_applied_index, status.revision))
        return (furthest.endpoint,), furthest
    choices = [
        (status.leader != status.member_id, status.raft_applied_index, member.client_urls, status)
        for member, status in view.answering
        if not member.is_learner
    ]
    if not choices:
        silent = "; ".join(str(status) for status in view.statuses.values())
        raise ClusterError(f"no member answers for itself: {silent}")
    best = max(choices, key=lambda choice: choice[:2])
    return best[2], best[3]


def save(source: EtcdClusterClient, path: str) -> Snapshot:
    """Writes a verified snapshot of one member, in one piece or not at all.

    :param source: a client for that member alone
    """
    try:
        content = (result.octets("blob") for result in source.stream("/maintenance/snapshot", {}, silence=60.0))
        part = files.stage(path, content, 0o600)
        try:
            snapshot = verify(part)
        except BaseException:
            os.unlink(part)
            raise
        files.place([(part, path)])
    except OSError as error:
        raise ClusterError(
            f"{path} cannot be written: {os.strerror(error.errno or 0).lower()}; give a path in a directory that"
            " exists and has room"
        ) from error
    return Snapshot(path, snapshot.size, snapshot.sha256)


@dataclass(frozen=True)
class Pruned:
    """Paths of old snapshots: those removed, and those kept because they may hold what the new one lacks."""

    removed: list[str]
    ahead: list[str]


def _is_ahead(path: str, revision: int | None) -> bool:
    """Whether a file is a good snapshot that is not known to be at or before a revision."""
    own = read_revision(path)
    if own is not None and revision is not None and own <= revision:
        return False
    try:
        verify(path)
    except ClusterError:
        return False
    return True


def prune(path: str, revision: int | None, keep: int, patterns: t.Sequence[str], check: bool) -> Pruned:
    """Removes the oldest files beside a snapshot, which itself stays whatever clocks have said.

    A cluster's revision only grows. So a snapshot with a higher one is from before the cluster was rebuilt or restored,
    and may be the only copy of its data: it is neither removed nor counted.

    :param revision: that of the snapshot at ``path``, None if it is not known
    :param keep: how many stay, that snapshot included
    :raises ClusterError: when a file cannot be read or removed
    """
    folder, own = os.path.split(path)
    matches = {match for pattern in patterns for match in glob.glob(os.path.join(glob.escape(folder), pattern))}
    others = [
        one for one in matches if os.path.basename(one) != own and os.path.isfile(one) and not os.path.islink(one)
    ]
    try:
        ahead = sorted(one for one in others if _is_ahead(one, revision))
        surplus = sorted(set(others).difference(ahead), key=os.path.getmtime, reverse=True)[max(keep - 1, 0) :]
        if not check:
            for old in surplus:
                os.unlink(old)
    except OSError as error:
        raise ClusterError(
            f"{error.filename} cannot be removed: {os.strerror(error.errno or 0).lower()}; remove it by hand, or"
            " leave out keep"
        ) from error
    return Pruned(surplus, ahead)


@dataclass(frozen=True)
class Restore:
    """How a member's data directory is to be made from a snapshot."""

    data_dir: str
    name: str
    initial_cluster: str
    peer_urls: tuple[str, ...]
    token: str
    bump: bool | None  # None: where the program can
    programs: tuple[str, ...]

    @property
    def record(self) -> dict[str, t.Any]:
        """What tells this restore from another one, apart from the snapshot."""
        return {"name": self.name, "initial_cluster": self.initial_cluster, "token": self.token}


def restored_from(data_dir: str) -> dict[str, t.Any] | None:
    """The record of the restore that made a data directory, None when none did."""
    try:
        with open(os.path.join(data_dir, _RECORD), encoding="utf-8") as file:
            record = json.load(file)
    except (OSError, ValueError):
        return None
    return record if isinstance(record, dict) else None


def is_restored(wanted: Restore, snapshot: Snapshot) -> bool:
    """Whether the data directory was made by this very restore.

    :raises ClusterError: when it holds the data of a member that was not
    """
    if not os.path.isdir(os.path.join(wanted.data_dir, "member")):
        return False
    if restored_from(wanted.data_dir) == {**wanted.record, "sha256": snapshot.sha256}:
        return True
    raise ClusterError(
        f"{wanted.data_dir} holds the data of a member already: move {wanted.data_dir}/member away first, as a restore"
        " never overwrites data"
    )


def command(wanted: Restore, snapshot: Snapshot, run: RunCommand, target: str) -> tuple[list[str], str]:
    """The command that restores, with the options that the program at hand knows, and a warning or "".

    :raises ClusterError: when no program is there, or it cannot raise the revision though it is wanted
    """
    for program in wanted.programs:
        path = shutil.which(program)
        if path is None:
            continue
        code, shown, errors = run([path, "snapshot", "restore", "--help"])
        if code != 0 or "--data-dir" not in shown + errors:
            continue
        bump: list[str] = []
        warning = ""
        if wanted.bump is not False:
            if "--bump-revision" in shown + errors:
                bump = [f"--bump-revision={BUMP}", "--mark-compacted"]
            else:
                warning = (
                    f"{path} cannot raise the revision (--bump-revision, from etcd 3.6): programs that watch keys could"
                    " take old revisions for new ones"
                )
        if warning and wanted.bump:
            raise ClusterError(
                f"{warning}; give programs of a newer release, or leave out bump_revision (etcd_restore_bump_revision)"
            )
        arguments = [
            path,
            "snapshot",
            "restore",
            snapshot.path,
            f"--data-dir={target}",
            f"--name={wanted.name}",
            f"--initial-cluster={wanted.initial_cluster}",
            f"--initial-cluster-token={wanted.token}",
            f"--initial-advertise-peer-urls={','.join(wanted.peer_urls)}",
            *bump,
        ]
        return arguments, warning and f"{warning}: restart them"
    raise ClusterError(
        f"none of {', '.join(wanted.programs)} is there to restore a snapshot with: install etcd's programs, or name"
        " one in programs"
    )


def restore(wanted: Restore, snapshot: Snapshot, run: RunCommand) -> str:
    """Makes the data directory; it belongs to whom it belonged before. Returns a warning or "".

    The data are made beside their place and renamed, so there is a whole member or none.
    """
    target = os.path.join(wanted.data_dir, ".restore")
    try:
        owner = os.stat(wanted.data_dir)
        if os.path.lexists(target):  # from a restore that was interrupted
            shutil.rmtree(target)
        arguments, warning = command(wanted, snapshot, run, target)
        code, out, errors = run(arguments)
        if code != 0:
            last = (errors.strip() or out.strip()).splitlines()[-1:]
            raise ClusterError(f"the restore of {snapshot.path} failed: {printable(' '.join(last))}; see its output")
        record = json.dumps({**wanted.record, "sha256": snapshot.sha256}, sort_keys=True).encode()
        files.write(os.path.join(wanted.data_dir, _RECORD), record, 0o600, (owner.st_uid, owner.st_gid))
        for folder, _folders, names in os.walk(target):
            for path in [folder, *(os.path.join(folder, name) for name in names)]:
                os.chown(path, owner.st_uid, owner.st_gid)
        os.rename(os.path.join(target, "member"), os.path.join(wanted.data_dir, "member"))
        shutil.rmtree(target)
    except OSError as error:
        raise ClusterError(
            f"{wanted.data_dir} cannot be made: {os.strerror(error.errno or 0).lower()}; run as root, with the"
            " directory there"
        ) from error
    return warning


def parse_restore(params: t.Mapping[str, t.Any]) -> Restore:
    """:raises OptionError: for a value that cannot be"""
    members = params["initial_cluster"]
    if not all(isinstance(url, str) and url for url in members.values()):
        raise OptionError("initial_cluster has a member without a URL; give a mapping of names to peer URLs")
    if params["name"] not in members:
        raise OptionError(
            f"name {printable(params['name'])!r} is not in initial_cluster ({', '.join(sorted(members))}); add it there"
        )
    return Restore(
        data_dir=params["data_dir"],
        name=params["name"],
        initial_cluster=",".join(f"{name}={url}" for name, url in sorted(members.items())),
        peer_urls=(str(members[params["name"]]),),
        token=params["token"],
        bump=params["bump_revision"],
        programs=tuple(params["programs"]),
    )
