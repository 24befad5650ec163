# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pieces of large project files: takes them from clients, finds them again, and checks the trees that they hold.

No more than one piece and the listing of one tree are in memory at a time.
"""

from __future__ import annotations

import asyncio
import base64
import bisect
import hashlib
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import accumulate

from ...plan.errors import PlanError
from ...plan.render.files import list_pieces, name_piece
from ...spec.deployment import Deployment
from ...spec.project_files import (
    BYTES_MAX,
    FILE,
    LINK,
    PIECE_NAME,
    TREE_NAME,
    Entry,
    Piece,
    Stat,
    encode_content,
    find_tree_error,
    read_listing,
)
from ...spec.request import REQUEST_TOKENS_MAX, PieceUpload
from ...store.files import FileError, FileStore, StoredPiece
from . import space
from .store import ConflictError

_LISTING_MAX = 16_000_000  # bytes
_LINK_MAX = 4096


async def receive(files: FileStore, application: str, upload: PieceUpload) -> None:
    """Store a piece. Raises FileError, and PlanError if there is no room for it."""
    if not (TREE_NAME.fullmatch(upload.tree) and PIECE_NAME.fullmatch(upload.name)):
        raise FileError("the piece or its tree has an invalid name: give those of the deployment's pieces")
    try:
        content = base64.b64decode(upload.content, validate=True)
    except ValueError:
        raise FileError(f"the content of the piece {upload.name} is not base64") from None
    if refusal := await space.judge_upload(files, application, len(content)):
        raise PlanError(refusal)
    await files.put_piece(name_piece(application, upload.tree, upload.name), content)


async def _holds(files: FileStore, name: str, record: StoredPiece | None, piece: Piece) -> bool:
    """Return whether a stored file is a piece. One without a record is from an earlier version, and is read."""
    with suppress(FileError):  # what no key decrypts must not keep its replacement out
        if record:
            return (record.size, files.open_digest(name, record)) == (piece.size, piece.digest)
        content = (await files.read([name]))[0].content
        return (len(content), hashlib.sha256(content).hexdigest()) == (piece.size, piece.digest)
    return False


async def find_versions(
    files: FileStore, deployment: Deployment, likely: Collection[str]
) -> list[tuple[str, str, bool]]:
    """Return for each of a deployment's pieces its name, that with its version, and whether the cluster lacks it.

    :param likely: the names with versions that are looked at first
    """
    if not deployment.pieces:
        return []
    group, stored, found = f"{deployment.name}/", dict[str, list[str]](), []
    records = await files.list_pieces(group)
    for name in sorted(await files.names(group), key=frozenset(likely).__contains__, reverse=True):
        stored.setdefault(name.partition("@")[0], []).append(name)
    for name, piece in list_pieces(deployment).items():
        for version in stored.get(name, ()):
            if "@" in version and await _holds(files, version, records.get(version), piece):
                found.append((name, version, False))
                break
        else:
            found.append((name, files.name_piece(name, piece.digest), True))
    return found


class _Archive:
    """A tree's archive in the cluster, whose pieces have these names and sizes."""

    def __init__(self, files: FileStore, names: Sequence[str], sizes: Iterable[int]) -> None:
        self._files, self._names, self._starts = files, names, [0, *accumulate(sizes)]
        self._last = -1, b""
        self.size = self._starts[-1]

    async def _read_from(self, offset: int) -> bytes:
        """Return the bytes from an offset to the end of its piece."""
        if (index := bisect.bisect_right(self._starts, offset) - 1) != self._last[0]:
            self._last = index, (await self._files.read([self._names[index]]))[0].content
        return self._last[1][offset - self._starts[index] :]

    async def read(self, offset: int, size: int) -> bytes:
        data = b""
        while len(data) < size:
            data += (await self._read_from(offset + len(data)))[: size - len(data)]
        return data

    async def read_first_line(self) -> bytes:
        """Raises ValueError if it has none, or one that is too long."""
        line = bytearray()
        while len(line) < min(self.size, _LISTING_MAX):
            data, newline, _rest = (await self._read_from(len(line))).partition(b"\n")
            line += data + newline
            if newline:
                return bytes(line)
        raise ValueError("its list of entries has no end")


def _parse_listing(line: bytes, size: int) -> dict[str, Stat]:
    """Return the entries in the first line of an archive of ``size`` bytes. Raises ValueError."""
    try:
        listing = read_listing(line) if sum(map(line.count, (b",", b"[", b"{"))) <= REQUEST_TOKENS_MAX else {}
    except (ValueError, TypeError, AttributeError, RecursionError):
        listing = {}
    if not listing or not all(
        [*map(type, stat)] == [str, str, int, int, int, int]
        and re.fullmatch("([0-9a-f]{64})?", stat.digest)
        and 0 <= stat.size <= (_LINK_MAX if stat.kind == LINK else BYTES_MAX)
        for stat in listing.values()
    ):
        raise ValueError("its list of entries is invalid")
    if not sum(stat.size for stat in listing.values()) == size - len(line) <= BYTES_MAX:
        raise ValueError(f"its contents have other sizes than its entries, or more than {BYTES_MAX} bytes")
    return listing


async def _check_tree(archive: _Archive, mounted: Iterable[str]) -> None:
    """Raise ValueError unless machines can write the tree of an archive, and it has the files ``mounted``."""
    line = await archive.read_first_line()
    listing, offset, entries = await asyncio.to_thread(_parse_listing, line, archive.size), len(line), []
    for path, stat in listing.items():
        target = await archive.read(offset, stat.size) if stat.kind == LINK else b""
        entries.append(Entry(path, stat.kind, stat.mode, stat.uid, stat.gid, encode_content(target)))
        offset += stat.size
    if error := await asyncio.to_thread(find_tree_error, entries):
        raise ValueError(error)
    if missing := [path for path in mounted if path not in listing or listing[path].kind != FILE]:
        raise ValueError(f"it has no file {missing[0]!r}")


async def check_trees(
    files: FileStore, deployment: Deployment, versions: Mapping[str, str], new_files: Collection[str]
) -> None:
    """Raise ConflictError if a deployment's pieces have not all arrived, and PlanError if they hold no valid trees."""
    if missing := sorted(list_pieces(deployment).keys() & new_files):
        raise ConflictError(f"the release needs the file {missing[0]}, which the cluster lacks: deploy it again")
    uses = [use for service in deployment.services for use in service.project_files if use.file]
    for tree, pieces in deployment.pieces.items():
        names = [versions[name_piece(deployment.name, tree, piece.name)] for piece in pieces]
        archive = _Archive(files, names, (piece.size for piece in pieces))
        try:
            await _check_tree(archive, (use.file for use in uses if use.tree == tree))
        except ValueError as error:
            raise PlanError(f"the project's file or folder {tree!r} cannot be stored: {error}") from None
