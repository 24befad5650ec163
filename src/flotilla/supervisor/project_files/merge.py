# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decides what an edit of the project changes in a volume to which containers write. Pure.

Three listings are compared: what the project had at the last delivery (``base``), what it has now (``wanted``), and
what the volume holds (``present``). Each maps paths to entries; the top of the volume is "".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from ...node.databases.signatures import find_listed_databases
from ...spec.project_files import FILE, FOLDER, Stat

Listing = Mapping[str, Stat]
#: What SQLite adds to the name of a database for the files with its unfinished changes.
_JOURNALS = ("-wal", "-journal")
#: The files in a database's folder that people write.
_SETTINGS = (".conf", ".cnf", ".ini", ".yml", ".yaml", ".crt", ".key", ".pem", ".gitkeep", ".keep", ".gitignore")


@dataclass
class Merge:
    """The steps, in the order of these fields.

    :ivar conflicts: what a container has made or changed, and is in the way of ``write``
    :ivar mixed: the paths of ``write`` that would put files of the project's database into a container's
    :ivar remove: what the project no longer has, the innermost first
    :ivar write: new content, each folder before what it holds
    :ivar adjust: new modes and owners
    """

    conflicts: list[str] = field(default_factory=list)
    mixed: list[str] = field(default_factory=list)
    remove: list[str] = field(default_factory=list)
    write: dict[str, Stat] = field(default_factory=dict)
    adjust: dict[str, Stat] = field(default_factory=dict)


def is_same(one: Stat | None, other: Stat | None) -> bool:
    """Whether two entries have the same kind and content, or are both missing."""
    return (one and (one.kind, one.digest)) == (other and (other.kind, other.digest))


def list_parents(path: str) -> Iterator[str]:
    """Yield the folders above a path, from the nearest to the top."""
    while path:
        yield (path := path.rpartition("/")[0])


def list_written(base: Listing, present: Listing) -> set[str]:
    """Return the paths that containers have made, changed or removed.

    New folders without files, modes and owners do not count: entry points set those again at each start.
    """
    changed = (path for path in {*base, *present} if not is_same(base.get(path), present.get(path)))
    return {path for path in changed if path in base or present[path].kind != FOLDER}


def list_journals(listing: Listing) -> dict[str, Stat]:
    """Return the paths at which the files of a listing would have journals, if they were databases of SQLite."""
    return {path + end: Stat(FILE) for path, one in listing.items() if one.kind == FILE for end in _JOURNALS}


def _list_in_written_databases(project: Listing, present: Listing, written: set[str]) -> set[str]:
    """Return the project's paths that belong to a database of which a container has written any file."""
    folders = find_listed_databases(project)
    folders &= written | {parent for path in written for parent in list_parents(path)}
    found = {path for path in project if folders and not folders.isdisjoint([path, *list_parents(path)])}
    for path in (path for path, one in project.items() if one.kind == FILE):
        # a mere reader leaves an empty journal
        journals = [
            name
            for name in (path + end for end in _JOURNALS)
            if any(name in listing and listing[name].size for listing in (project, present))
        ]
        if journals and not written.isdisjoint([path, *journals]):
            found |= {path, *journals}
    return found


def _list_removed(base: Listing, wanted: Listing, present: Listing, used: set[str]) -> list[str]:
    """Return what goes because the project no longer has it. ``used`` is what was written, and the folders above.

    A used folder stays whole if the project has nothing left in it: half a database is worse than a file too many.
    """
    filled = {parent for path in wanted for parent in list_parents(path)}
    kept = used - filled
    gone = (path for path in base if path not in wanted and path in present and path not in used)
    return sorted((path for path in gone if kept.isdisjoint(list_parents(path))), reverse=True)


def _choose_attributes(old: Stat | None, new: Stat, now: Stat | None, is_used: bool) -> Stat:
    """Return a wanted entry with the mode and owner that it gets: those in the volume, unless the project's are new.

    What containers write to keeps its owner, so that a deployment from another user's checkout does not lock them out.
    """
    if now is None or now.kind != new.kind:
        return new
    keeps_mode = old.mode == new.mode if old else is_used
    owner = now if is_used or (old and (old.uid, old.gid) == (new.uid, new.gid)) else new
    return new._replace(mode=now.mode if keeps_mode else new.mode, uid=owner.uid, gid=owner.gid)


def plan_merge(base: Listing, wanted: Listing, present: Listing) -> Merge:
    """Return the steps that bring the project's edits into a volume."""
    written = list_written(base, present)
    used = written | {parent for path in written for parent in list_parents(path)}
    edited = {path for path, new in wanted.items() if not is_same(new, base.get(path))}
    edited |= {parent for path in edited for parent in list_parents(path)}
    whole = _list_in_written_databases({**base, **wanted}, present, written)
    merge = Merge(remove=[path for path in _list_removed(base, wanted, present, used) if path not in whole])
    for path, new in wanted.items():
        now = present.get(path)
        final = _choose_attributes(base.get(path), new, now, path in used)
        if path in edited and not is_same(new, now):
            merge.write[path] = final
            merge.conflicts += [path] if now and path in used else []
        elif now and now.kind == new.kind and (now.mode, now.uid, now.gid) != (final.mode, final.uid, final.gid):
            merge.adjust[path] = final
    shared = _list_in_written_databases(wanted, present, written)
    merge.mixed = [path for path in merge.write if path in shared and not path.endswith(_SETTINGS)]
    return merge
