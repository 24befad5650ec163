# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files and folders of a compose project that containers mount, and the archive in which they reach machines.

An archive is one line of JSON that lists the entries, followed by their contents in the same order.
"""

from __future__ import annotations

import base64
import hashlib
import json
import re
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import field
from typing import NamedTuple

from ..common.lazy_dataclass import dataclass
from ..common.unit.records import FILE_MAX

FILE, FOLDER, LINK = "file", "folder", "link"
#: The limits of one mounted file or folder. Machines have them in memory.
ENTRIES_MAX, BYTES_MAX = 10_000, 40_000_000
#: Bytes of an archive whose tree is sent in the request. A larger one is sent as pieces, if the cluster lacks them.
INLINE_MAX = 64_000
#: Bytes of all pieces of a release.
PIECES_MAX = 60_000_000
#: How many names a path may have. Trees are read by recursion.
DEPTH_MAX = 100
#: The bits of a mode that are kept: all but setuid and setgid, which the supervisor's sandbox does not let it set.
MODE_BITS = 0o1777
TREE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9-]{0,79}")
PIECE_NAME = re.compile(r"(?:top|[0-9a-f]{16})\.[0-9]{1,3}")
# the other surrogates stand for bytes that are not UTF-8
_NOT_IN_NAMES = re.compile(r"[\x00\ud800-\udc7f\udd00-\udfff]")


@dataclass(frozen=True)
class Entry:
    """A file, folder or symbolic link. A tree is a list of entries in which each folder precedes what it holds.

    :ivar path: below the top of its tree; "" for the top, which is a folder
    :ivar content: of a file, or the target of a link, as :func:`encode_content` returns it
    """

    path: str
    kind: str = FILE
    mode: int = 0o644
    uid: int = 0
    gid: int = 0
    content: str = field(default="", repr=False)

    def read(self) -> bytes:
        """Return its content. Raises ValueError unless :func:`find_tree_error` has accepted it."""
        return base64.b64decode(self.content, validate=True)


def encode_content(data: bytes) -> str:
    """Return bytes in base64. As escaped text, a binary file would take four times its size in a request."""
    return base64.b64encode(data).decode()


@dataclass(frozen=True)
class ProjectFiles:
    """A tree that a service's containers see: in a volume that they mount, or else read-only at ``target``.

    :ivar source: as the compose file names it
    :ivar tree: its key in ``Deployment.trees`` or ``pieces``; "" if the project has nothing to put into the volume
    :ivar file: the tree's only file, if the source is a file and no folder
    :ivar is_data: whether the volume counts as data before a container has written to it
    """

    source: str
    tree: str = ""
    volume: str = ""
    target: str = ""
    file: str = ""
    is_data: bool = False

    # What the planner adds.
    parts: Sequence[str] = ()
    """The paths at which machines have the pieces of its archive."""
    application: str = ""
    """The owner of the volume once it is written to; "" for a global service, whose volumes are not recorded."""
    overwrites: bool = False
    """Whether an edit in the project replaces a file that a container has changed."""
    is_concurrent: bool = False
    """Whether two containers of a replica may write to the volume at once."""


@dataclass(frozen=True)
class Piece:
    """A piece of a tree's archive, without its content. ``digest`` is the SHA-256 of that, and ``size`` its bytes."""

    name: str
    digest: str
    size: int


class Stat(NamedTuple):
    """An entry without its content. ``digest`` is the SHA-256 of that, and ``size`` its bytes."""

    kind: str
    digest: str = ""
    size: int = 0
    mode: int = 0
    uid: int = 0
    gid: int = 0


def pack(entries: Sequence[Entry]) -> Iterator[tuple[str, bytes]]:
    """Yield the pieces of a tree's archive, each with a name and at most ``FILE_MAX`` bytes.

    A large archive is cut before files that are chosen by their own path and size. So an edit changes few pieces, and
    the cluster stores the others only once.
    """
    contents = [one.read() for one in entries]
    listing = {
        one.path: Stat(
            one.kind, hashlib.sha256(data).hexdigest() if data else "", len(data), one.mode, one.uid, one.gid
        )
        for one, data in zip(entries, contents, strict=True)
    }
    runs, is_large = [("top", bytearray(json.dumps(listing).encode() + b"\n"))], sum(map(len, contents)) > FILE_MAX
    for entry, data in zip(entries, contents, strict=True):
        path = entry.path.encode("utf-8", "surrogatepass")
        if is_large and zlib.crc32(path) % FILE_MAX < len(data):
            runs.append((hashlib.sha256(path).hexdigest()[:16], bytearray()))
        runs[-1][1].extend(data)
    for name, run in runs:
        for start in range(0, len(run), FILE_MAX):
            yield f"{name}.{start // FILE_MAX}", bytes(run[start : start + FILE_MAX])


def read_listing(line: bytes) -> dict[str, Stat]:
    """Return the entries in the first line of an archive, by path."""
    return {path: Stat(*row) for path, row in json.loads(line).items()}


def unpack(archive: bytes) -> tuple[dict[str, Stat], dict[str, memoryview]]:
    """Return what the joined pieces of :func:`pack` hold: each entry and its content, by its path."""
    end = archive.index(b"\n") + 1
    listing, contents = read_listing(archive[:end]), {}
    for path, one in listing.items():
        contents[path], end = memoryview(archive)[end : end + one.size], end + one.size
    return listing, contents


def find_tree_error(entries: Sequence[Entry]) -> str:
    """Return why entries are no tree that a machine can write, or ""."""
    try:
        size = sum(len(one.read()) for one in entries)
    except ValueError:
        return "a content is not in base64"
    if len(entries) > ENTRIES_MAX or size > BYTES_MAX:
        return f"it has more than {ENTRIES_MAX} entries or {BYTES_MAX} bytes"
    kinds: dict[str, str] = {}
    for one in entries:
        is_plain = not _NOT_IN_NAMES.search(one.path) and not {"", ".", ".."}.intersection(one.path.split("/"))
        is_below = is_plain and one.path not in kinds and kinds.get(one.path.rpartition("/")[0]) == FOLDER
        if not (is_below if kinds else (one.path, one.kind) == ("", FOLDER)):
            return f"{json.dumps(one.path)} is not a new name in one of its folders"
        if one.path.count("/") >= DEPTH_MAX:
            return f"it has more than {DEPTH_MAX} levels of folders"
        if one.kind == LINK and (not one.content or b"\0" in one.read()):
            return f"{json.dumps(one.path)} is a link without a valid target"
        has_ids = all(0 <= number < 2**32 - 1 for number in (one.uid, one.gid))
        if one.kind not in (FILE, FOLDER, LINK) or one.mode & ~MODE_BITS or not has_ids:
            return f"{json.dumps(one.path)} has an invalid kind, mode or owner"
        kinds[one.path] = one.kind
    return ""
