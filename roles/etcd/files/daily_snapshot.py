# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Saves a member's daily snapshot of etcd: python3 etcd-snapshot DATABASE FOLDER CLUSTER KEEP

It copies the member's file, which needs no login: etcd's API gives a snapshot only to the role root.

The file is a bbolt database. A commit writes only to pages that the commit before does not use, and last to one of the
two meta pages. So a copy is whole if the meta pages have not changed meanwhile. Source: tx.go of go.etcd.io/bbolt.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import struct
import sys
import time
from pathlib import Path
from typing import BinaryIO

#: After a page's header: magic, version, page size, number of pages in use, transaction.
META = struct.Struct("<16xIII28xQQ8x")
SIGNATURE = (0xED0CDAED, 2)
#: The snapshots together take at most this share of the room that the disk would have without them.
SHARE = 0.25
#: Has the name of the newest snapshot, for plays.
NEWEST = "newest"
DRAFT = ".draft"
CHUNK = 1 << 20
ATTEMPTS = 100


def read_meta_pages(database: int) -> list[bytes]:
    """Return both meta pages of an open database. Raises ValueError."""
    magic, version, page_size, _pages, _transaction = META.unpack(os.pread(database, META.size, 0))
    if (magic, version) != SIGNATURE:
        raise ValueError("the member's database has an unknown format: use etcd_backup.yml")
    return [os.pread(database, page_size, number * page_size) for number in (0, 1)]


def copy_commit(database: int, copy: BinaryIO, room: float) -> bool:
    """Write the last commit over a file, and return whether no other one came in between. Raises ValueError."""
    before = read_meta_pages(database)
    meta = max(before, key=lambda page: META.unpack_from(page)[4])
    size = META.unpack_from(meta)[3] * len(meta)
    if size > room:
        raise ValueError(f"its {size >> 20} MiB would take too much of the free room: free some on that disk")
    copy.seek(0)
    # The older commit's pages may be half overwritten. A page begins with its number.
    copy.writelines(number.to_bytes(8, "little") + meta[8:] for number in (0, 1))
    for offset in range(2 * len(meta), size, CHUNK):
        copy.write(os.pread(database, min(CHUNK, size - offset), offset))
        if read_meta_pages(database) != before:
            return False
    copy.truncate()
    return True


def save(database: Path, path: Path, room: float) -> None:
    """Write a snapshot as etcd would, with the SHA-256 at its end: whole or not at all. Raises OSError, ValueError."""
    draft = path.with_name(DRAFT)
    try:
        with database.open("rb") as source, draft.open("w+b") as copy:
            draft.chmod(0o600)
            for _attempt in range(ATTEMPTS):
                if copy_commit(source.fileno(), copy, room):
                    break
                time.sleep(0.23)  # out of step with a client that writes each second
            else:
                raise ValueError("etcd wrote during each attempt: run etcd_backup.yml daily")
            copy.seek(0)
            copy.write(hashlib.file_digest(copy, "sha256").digest())
            copy.flush()
            os.fsync(copy.fileno())
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)


def keep_daily(database: Path, folder: Path, cluster: str, keep: int) -> Path:
    """Save a snapshot, remove the oldest that exceed the number or the room, and return the new one's path."""
    (folder / DRAFT).unlink(missing_ok=True)  # of a run that was killed
    path = folder / f"{cluster}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}.snapshot"
    older = sorted(set(folder.glob("*.snapshot")) - {path}, key=os.path.getmtime, reverse=True)
    free = shutil.disk_usage(folder).free
    room = SHARE * (free + sum(map(os.path.getsize, older)))
    save(database, path, min(room, free / 2))
    (folder / NEWEST).write_text(path.name)
    taken = path.stat().st_size
    for count, old in enumerate(older, 2):
        taken += old.stat().st_size
        if count > keep or taken > room:
            old.unlink()
    return path


if __name__ == "__main__":
    try:
        print(f"saved {keep_daily(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], int(sys.argv[4]))}")
    except (OSError, ValueError) as error:
        sys.exit(f"no snapshot was saved in {sys.argv[2]}: {error}")
