# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the folders of database servers in a volume, by the files that they have written.

Locks would not tell: PostgreSQL and Redis take none, and a server that does keeps a second one out by itself.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator
from itertools import islice
from pathlib import Path

#: The paths that each kind has in its folder. Forks have the same.
_SIGNATURES = (
    ("PostgreSQL", "PG_VERSION", "global/pg_control"),
    ("MySQL", "ibdata1", "mysql"),
    ("MongoDB", "WiredTiger", "WiredTiger.wt"),
    ("Redis", "appendonlydir"),
    ("Redis", "appendonly.aof"),
    ("Mnesia", "schema.DAT", "LATEST.LOG"),
    ("CouchDB", "_dbs.couch"),
    ("Cassandra", "commitlog", "data/system"),
    ("InfluxDB", "meta/meta.db", "wal"),
    ("etcd", "member/snap/db"),
)
#: How deep a database is looked for, in how many folders, and among how many entries of each: uploads may be millions.
_DEPTH, _FOLDERS, _ENTRIES = 3, 500, 200


def _name_kind(folder: Path, entries: list[os.DirEntry[str]]) -> str:
    # beside other files it is more likely a developer's leftover, or an upload
    if {entry.name for entry in entries} - {"lost+found"} == {"dump.rdb"}:
        return "Redis"
    return next((kind for kind, *paths in _SIGNATURES if all(os.path.lexists(folder / path) for path in paths)), "")


def walk_folders(top: Path) -> Iterator[tuple[Path, str]]:
    """Yield the folders in which a database is looked for, each with the kind that it has, or "". Raises OSError."""
    folders = [top]
    for folder in islice(folders, _FOLDERS):
        try:
            with os.scandir(folder) as listing:
                entries = list(islice(listing, _ENTRIES))
        except (FileNotFoundError, NotADirectoryError):  # a mounted file, or a folder that has just been removed
            continue
        yield folder, (kind := _name_kind(folder, entries))
        if not kind and len(folder.relative_to(top).parts) < _DEPTH:
            folders += (Path(entry) for entry in entries if entry.is_dir(follow_symlinks=False))


def find_databases(top: Path) -> dict[str, str]:
    """Map the relative path of each folder with a database to its kind. Raises OSError."""
    return {str(folder.relative_to(top)): kind for folder, kind in walk_folders(top) if kind}


def find_listed_databases(paths: Collection[str]) -> set[str]:
    """Return the files and folders that are each a whole database, among the relative paths of a tree. Pure."""
    found = set()
    for kind, first, *others in _SIGNATURES:
        for path in (path for path in paths if path == first or path.endswith(f"/{first}")):
            folder = path.removesuffix(first)
            if all(folder + other in paths for other in others):
                found.add(path if kind == "Redis" else folder.rstrip("/"))  # Redis shares its folder with anything
    return found
