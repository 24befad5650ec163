# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How much of etcd the files of releases may take.

An application's history is shortened to a budget. What is deleted still takes room until etcd compacts, and previews
and removed applications add up, so the limit for all of them is judged by what etcd says that it holds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from ... import etcd as e
from ...messages.releases import DEPLOYED, Application, Release
from ...spec.project_files import INLINE_MAX
from ...store.files import FileStore, references
from ...store.model import encode_record
from .store import ReleaseStore

#: Bytes of the pieces in an application's history.
HISTORY_MAX = 200_000_000
#: Bytes of all its pieces, with those of releases that cannot leave the history, and those that no release names yet.
APPLICATION_MAX = 2 * HISTORY_MAX
#: Files are taken until etcd holds this share of its quota. A rotation of their key writes all of them again.
QUOTA_SHARE = 0.4
#: A release needs so many times the room for its new files, so that the last of it is left to smaller ones.
RESERVE = 4
#: Seconds for which a piece waits for its release.
ABANDONED_SECONDS = 3600


def _show(size: float) -> str:
    return f"{max(size, 0) / 1e6:.1f} MB"


async def _judge_quota(files: FileStore, application: str, size: int, reserve: int, names_others: bool) -> str:
    try:
        status = await files.etcd.status()
    except e.EtcdError as error:
        if error.code != e.FORBIDDEN:
            raise
        return ""  # some outdated releases of etcd tell only root
    in_use, quota = status.in_use, status.quota
    if not quota or size <= (room := (QUOTA_SHARE * quota - in_use) / reserve):
        return ""
    sizes = Counter[str]()
    for name, piece in (await files.list_pieces("" if names_others else f"{application}/")).items():
        sizes[name.partition("/")[0]] += piece.size
    largest = "".join(f", {_show(total)} are files of {name}" for name, total in sizes.most_common(3))
    return (
        f"{application} has {_show(size)} of new files, and etcd has room for {_show(room)}: it holds {_show(in_use)}"
        f" with a quota of {_show(quota)}{largest}. Put large files into an image or a volume, remove previews or old"
        " applications with 'flotilla down -v', or raise etcd_quota_backend_bytes. etcd frees what was replaced or"
        " removed after etcd_auto_compaction_retention, by default an hour"
    )


async def _judge_application(files: FileStore, application: str, size: int) -> str:
    stored = sum(piece.size for piece in (await files.list_pieces(f"{application}/")).values())
    if stored + size <= APPLICATION_MAX:
        return ""
    return (
        f"{application} has {_show(size)} of new files beside {_show(stored)} in the cluster, and"
        f" {_show(APPLICATION_MAX)} are allowed: wait for two hours, after which those of interrupted deployments are"
        " gone, or put large files into an image or a volume"
    )


async def judge_release(files: FileStore, application: str, size: int, has_pieces: bool, names_others: bool) -> str:
    """Return why a release with new files of ``size`` bytes does not fit, or "".

    :param has_pieces: whether pieces are among them; a small release without any always fits
    :param names_others: whether the answer may name other applications
    """
    if size <= INLINE_MAX and not has_pieces:
        return ""
    refusal = await _judge_quota(files, application, size, RESERVE, names_others)
    return refusal or await _judge_application(files, application, size)


async def judge_upload(files: FileStore, application: str, size: int) -> str:
    """Return why a piece does not fit, or "". Others may have taken the room since its plan, or it has had none."""
    refusal = await _judge_quota(files, application, size, 1, False)
    return refusal or await _judge_application(files, application, size)


def choose_dropped(
    history: Application, named: Mapping[int, frozenset[str]], new: frozenset[str], sizes: Mapping[str, int]
) -> list[int]:
    """Return the oldest releases without which a history and a new release are within ``HISTORY_MAX``.

    :param named: the files of each stored release, by its number
    :param new: those of the new release
    """
    good = [status for status in history.releases if status.state == DEPLOYED and not status.has_removed]
    needed = {status.number for status in (history.last_run, history.latest, *good[-1:]) if status}
    kept, dropped = dict(named), []
    for number in sorted(named.keys() - needed):
        if sum(sizes.get(name, 0) for name in new.union(*kept.values())) <= HISTORY_MAX:
            break
        if not sizes.keys().isdisjoint(named[number]):
            dropped.append(number)
            del kept[number]
    return dropped


def _list_files(release: Release) -> frozenset[str]:
    """Return the files that a release keeps in the cluster: its own, and those of its rollback."""
    return references(encode_record(release)).union(release.files)


async def find_dropped(
    store: ReleaseStore, history: Application, release: Release, sizes: Mapping[str, int]
) -> list[int]:
    """Return the releases that leave a history for a new one, whose pieces have these sizes."""
    stored = await store.files.list_pieces(f"{history.name}/") if sizes else {}
    sizes = {**{name: piece.size for name, piece in stored.items()}, **sizes}
    if sum(sizes.values()) <= HISTORY_MAX:
        return []
    releases = await store.read_releases(history, {status.state for status in history.releases})
    named = {number: _list_files(kept) for number, kept in releases.items()}
    return choose_dropped(history, named, _list_files(release), sizes)


def explain_dropped(application: str, numbers: list[int]) -> str:
    """Return the warning for releases that leave a history early."""
    return (
        f"the history of {application} keeps {HISTORY_MAX // 10**6} MB of project files, so there will be no rollback"
        f" to release {', '.join(map(str, numbers))}: put large files that change often into an image"
    )
