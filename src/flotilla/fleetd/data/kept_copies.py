# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Decides which snapshots are kept as volumes: from before a migration, and from before a volume was emptied. Pure.

A volume has at most two of each kind. Each goes after KEPT_SECONDS, or when its machine is short of room.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import NamedTuple

from ...messages.releases import Application, ReleaseStatus
from ...messages.times import time_text
from ...messages.volumes import BEFORE, FULL, FULL_AGAIN, StoredSnapshot, Volume
from ..leader.notices import Notice
from ..leader.records import ClusterRecords

KEPT_SECONDS = 3 * 86400
#: A volume counts as emptied when less than one in so many of its files is left: a program may have made some anew.
SHRINKING = 10
#: A volume that is emptied again within so many seconds is taken for a spool or a cache, as one that is emptied weekly.
HABIT_SECONDS = 8 * 86400


class Keeping(NamedTuple):
    """The records of the copies to make, and of those that they supersede, with their time run out."""

    new: Sequence[Volume] = ()
    superseded: Sequence[Volume] = ()


def is_snapshot(copy: Volume) -> bool:
    """Whether a kept copy takes ever more room as its volume changes. That of a move does not."""
    return copy.label.startswith((BEFORE, FULL, FULL_AGAIN))


def _describe_copy(volume: Volume, machine: str, application: str, label: str, now: float) -> Volume:
    copy = Volume(f"{volume.name}.{label}", machine, application, used=True, size=volume.size, label=label)
    return replace(copy, copy_of=volume.name, kept_until=int(now) + KEPT_SECONDS)


def _list_kept(records: ClusterRecords, application: str, now: float, *kinds: str) -> list[Volume]:
    """The record of one whose time has run out stays while its machine is away."""
    own = (one for one in records.volumes.values() if one.application == application)
    return [one for one in own if one.kept_until > now and one.label.startswith(kinds)]


def _supersede(copies: Sequence[Volume], new: Sequence[Volume]) -> Keeping:
    keys = {one.key for one in new}
    return Keeping(new, [replace(one, kept_until=1) for one in copies if one.key not in keys])


def _is_emptied(volume: Volume, last: StoredSnapshot, files: Mapping[str, int]) -> bool:
    has_shrunk = volume.name in files and SHRINKING * files[volume.name] < last.files.get(volume.name, 0)
    return has_shrunk and not last.lacks([volume])


def date_emptyings(volumes: Sequence[Volume], last: StoredSnapshot, files: Mapping[str, int]) -> dict[str, float]:
    """Return ``emptied`` of the snapshot that follows the last one, and has so many files. A restore ends a habit."""
    earlier = {
        one.name: last.emptied[one.name] for one in volumes if one.name in last.emptied and not last.lacks([one])
    }
    return earlier | {one.name: last.time for one in volumes if _is_emptied(one, last, files)}


def plan_for_emptied(
    records: ClusterRecords, volumes: Sequence[Volume], last: StoredSnapshot, files: Mapping[str, int], now: float
) -> Keeping:
    """Return what to keep of the last snapshot, on its machine, when the next one has so many files.

    The first copy of a volume is never superseded, unless the volume was restored from it: a later one may have only
    what a program has written into the emptied volume. Only the first is a notice, and a spool has no first one again.
    """
    new, superseded = [], []
    moment = time.strftime("%Y%m%dT%H%M%S", time.gmtime(last.time))
    for volume in (one for one in volumes if _is_emptied(one, last, files)):
        kept = [
            one for one in _list_kept(records, last.application, now, FULL, FULL_AGAIN) if one.copy_of == volume.name
        ]
        if any(one.label.endswith(moment) for one in kept):  # an earlier try has got this far
            continue
        is_habit = now < last.emptied.get(volume.name, 0) + HABIT_SECONDS
        has_first = any(one.label.startswith(FULL) and one.name != volume.restored for one in kept)
        is_first = not (is_habit or has_first)
        label = f"{FULL if is_first else FULL_AGAIN}{moment}"
        new.append(_describe_copy(volume, last.machine, last.application, label, now))
        superseded += [one for one in kept if is_first or one.label.startswith(FULL_AGAIN)]
    return _supersede(superseded, new)


def _name_label(release: ReleaseStatus) -> str:
    """The numbers of releases begin anew after ``flotilla down``."""
    return f"{BEFORE}{release.number}-{release.token[:4]}"


def plan_for_migration(
    records: ClusterRecords, volumes: Sequence[Volume], history: Application, release: ReleaseStatus, now: float
) -> Keeping:
    """Return what to keep of an application's volumes before a release runs its migrations.

    Of releases that have failed in a row the first one's copy stays: the later ones have begun on migrated data.
    """
    kept = _list_kept(records, history.name, now, BEFORE)
    earlier = (one for one in reversed(history.releases) if one.number < release.number)
    labels = map(_name_label, takewhile(lambda one: one.has_failed, earlier))
    spared = [label for label in labels if any(one.label == label for one in kept)][-1:]
    new = [_describe_copy(one, one.machine, history.name, _name_label(release), now) for one in volumes]
    return _supersede([one for one in kept if one.label not in spared], new)


def list_last_copies(records: ClusterRecords) -> list[Volume]:
    """Return the first copies of emptied volumes that were not restored yet. Their files may be nowhere else."""
    restored = {one.restored for one in records.volumes.values()}
    full = (one for one in records.volumes.values() if one.kept_until and one.label.startswith(FULL))
    return [one for one in full if one.name not in restored]


def list_emptied_notices(records: ClusterRecords) -> Iterator[Notice]:
    """Yield a notice for each volume that was emptied, while it can be restored from its copy."""
    for copy in (one for one in list_last_copies(records) if not records.is_gone(one.machine)):
        text = (
            f"{copy.application}: {copy.copy_of} has lost all or most of its files. Its last full copy is kept"
            f" until {time_text(copy.kept_until)}: bring it back with 'flotilla -p {copy.application} restore"
            f" --from {copy.name}'. If that was meant, as for a spool, say so with 'flotilla volume rm {copy.name}'"
        )
        yield Notice("release", f"{copy.application} emptied {copy.name}", text, public=True, is_advice=True)
