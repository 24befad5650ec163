# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Files for units, such as passwords and configuration: encrypted in etcd, readable where a unit names them.

A file is ``GROUP/NAME@VERSION``, or ``GROUP/NAME`` when it has one content at a time. A unit gets it by naming its
path, :data:`FILES` with that behind it; with ``GROUP/`` alone it gets all of the group. The version is made of the
content with the cluster's key: another content is another path and so another unit, and nobody can guess it by that.
A content keeps its version when the key is rotated, so that no unit restarts for it.

The pieces of large project files are versioned files too, but are stored apart: each as a small record, which listings
read, and its content, which is only ever read by its key. Earlier versions have stored them like all other files.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
import json
import os
import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from .. import etcd as e
from ..common.unit.records import FILE_MAX, FILES
from .file_key import KEY, derive_key, to_key
from .keys import Keys
from .model import decode_record, encode_record

_PART = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,127}"
_VERSION = r"@[0-9a-f]{16}"
_NAME = re.compile(rf"{_PART}/{_PART}(?:{_VERSION})?")
_REFERENCE = re.compile(rf"{FILES}/({_PART}/(?:{_PART}(?:{_VERSION})?)?)")
_MODE = re.compile(r"0?[0-7]{3}")
_PIECE_MODE = "0400"


class FileError(Exception):
    """A file that cannot be stored or read; the text says why and what to do."""


@dataclass(frozen=True)
class File:
    """A file with its whole name."""

    name: str
    content: bytes
    mode: str = "0444"


@dataclass(frozen=True)
class StoredPiece:
    """The record of a piece.

    :ivar time: when it was stored, in seconds since the epoch
    :ivar sealed_digest: the SHA-256 of its content, encrypted, as it would confirm a guess
    """

    size: int
    time: int
    sealed_digest: str


def references(text: str) -> frozenset[str]:
    """The names of files, and of groups with a slash behind them, that a unit's text has paths of."""
    return frozenset(_REFERENCE.findall(text))


def is_versioned(name: str) -> bool:
    """Whether the name stands for one content for ever."""
    return "@" in name


def _list_versions(release: bytes) -> list[str]:
    """Return the versions of files that the record of a release lists. No unit has the path of a template."""
    try:
        return [name for name in json.loads(release).get("files", ()) if is_versioned(name)]
    except (ValueError, AttributeError, TypeError):  # no release can be made from it
        return []


def _list_named_files(kv: e.KV) -> tuple[str, ...]:
    """Return the files and groups that a unit, an assignment or a release names."""
    return tuple(references(kv.value.decode("utf-8", "replace")).union(_list_versions(kv.value)))


def name_secrets_file(application: str) -> str:
    """Return the name of the file with an application's secrets. No service has a capital."""
    return f"{application}/Secrets"


def is_secrets_file(name: str) -> bool:
    """Whether a file is written and removed by ``/applications/NAME/secrets`` alone."""
    return name == name_secrets_file(name.partition("/")[0])


def check(name: str, mode: str, size: int) -> None:
    """Raise :class:`FileError` for a file that nobody could store."""
    if not _NAME.fullmatch(name):
        raise FileError(
            f"{name!r} is not a valid file name: give GROUP/NAME, each up to 128 letters, digits, '.', '_', '-'"
        )
    if not _MODE.fullmatch(mode):
        raise FileError(f"the mode of {name} is {mode!r}: give three octal digits such as 0444")
    if size > FILE_MAX:
        raise FileError(
            f"{name} has {size} bytes, and {FILE_MAX} are allowed: bring larger files to machines another way"
        )


class Cipher:
    """Encrypts with the key that all machines of the cluster have in one file.

    It also decrypts with the keys in the file ``*.other-keys`` beside it, one on each line: those that a rotation has
    replaced, which old snapshots need, and the one that it is about to switch to. Both are read anew for each use.
    """

    def __init__(self, path: Path = KEY) -> None:
        self._path = path

    def _keys(self) -> list[bytes]:
        """All keys; the first one encrypts."""
        others = self._path.with_suffix(".other-keys")
        try:
            secrets = [self._path.read_bytes().strip(), *(others.read_bytes().split() if others.exists() else ())]
        except OSError as exc:
            raise FileError(f"cannot read the key for files, {exc.filename} ({exc.strerror}): run site.yml") from None
        return [to_key(secret) for secret in secrets]

    def versioned(self, file: File) -> File:
        """The same file under a name that stands for its content and mode."""
        what = f"{file.name}\0{file.mode}\0".encode() + file.content
        return replace(file, name=f"{file.name}@{hmac.new(self._keys()[0], what, 'sha256').hexdigest()[:16]}")

    def derive_key(self, purpose: str) -> str:
        """Return a key for another purpose, which is the same on all machines and tells nothing of this one."""
        return derive_key(self._keys()[0], purpose)

    def encrypt(self, file: File) -> bytes:
        """Return a file's content encrypted. The name and mode are part of it: nobody can pass it off as another."""
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # only who uses files pays for it

        nonce = os.urandom(12)
        return nonce + AESGCM(self._keys()[0]).encrypt(nonce, file.content, f"{file.name}\0{file.mode}".encode())

    def decrypt(self, name: str, mode: str, data: bytes) -> tuple[File, bool]:
        """Return the file of :meth:`encrypt`, and whether its key is not the current one. Raises FileError."""
        from cryptography.exceptions import InvalidTag
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        for number, key in enumerate(self._keys()):
            with contextlib.suppress(ValueError, InvalidTag):  # the next key may fit; if none does, it is raised below
                content = AESGCM(key).decrypt(data[:12], data[12:], f"{name}\0{mode}".encode())
                return File(name, content, mode), number > 0
        raise FileError(f"file {name} was not encrypted with this cluster's key: deploy it again")

    def seal(self, file: File) -> str:
        """Return the encrypted file with its mode, as JSON."""
        return json.dumps({"data": base64.b64encode(self.encrypt(file)).decode(), "mode": file.mode}, sort_keys=True)

    def open(self, name: str, value: bytes) -> File:
        """The file that etcd holds as this value. Raises :class:`FileError` when no key of this machine fits."""
        return self.open_with_age(name, value)[0]

    def open_with_age(self, name: str, value: bytes) -> tuple[File, bool]:
        """Like :meth:`open`, and also whether the value was encrypted with another key than the current one."""
        try:
            record = json.loads(value)
            data, mode = base64.b64decode(record["data"], validate=True), str(record["mode"])
        except (ValueError, KeyError, TypeError):
            data, mode = b"", ""  # which no key decrypts
        return self.decrypt(name, mode, data)


class FileStore:
    """The files in etcd. Every call may raise :class:`~.etcd.EtcdError` and :class:`FileError`."""

    def __init__(self, client: e.Etcd, keys: Keys, cipher: Cipher) -> None:
        self.etcd = client
        self.keys = keys
        self.cipher = cipher

    def _name(self, kv: e.KV) -> str:
        return kv.key.removeprefix(self.keys.file())

    async def names(self, beginning: str = "") -> list[str]:
        """Return the names of the files and pieces that begin so."""
        listing = await self.etcd.prefix(self.keys.file(beginning), keys_only=True)
        return sorted({*map(self._name, listing.kvs), *await self.list_pieces(beginning)})

    async def list_pieces(self, beginning: str = "") -> dict[str, StoredPiece]:
        """Return the records of the pieces whose names begin so, by name."""
        listing, start = await self.etcd.prefix(self.keys.piece(beginning)), len(self.keys.piece())
        return {kv.key[start:]: decode_record(StoredPiece, kv.key, kv.value) for kv in listing.kvs}

    def name_piece(self, name: str, digest: str) -> str:
        """Return the whole name that a new piece with this SHA-256 gets."""
        return self.cipher.versioned(File(name, digest.encode(), "SHA-256")).name

    def open_digest(self, name: str, piece: StoredPiece) -> str:
        """Return the SHA-256 of a piece's content."""
        return self.cipher.open(name, piece.sealed_digest.encode()).content.decode()

    def _write_piece(self, name: str, content: bytes) -> list[e.Json]:
        digest = self.cipher.seal(File(name, hashlib.sha256(content).hexdigest().encode()))
        return [
            e.op_put(self.keys.piece(name), encode_record(StoredPiece(len(content), int(time.time()), digest))),
            e.op_put(self.keys.piece_content(name), self.cipher.encrypt(File(name, content, _PIECE_MODE))),
        ]

    async def put_piece(self, name: str, content: bytes) -> None:
        """Store a piece under the name of :meth:`name_piece`, unless it is there."""
        check(name, _PIECE_MODE, len(content))
        name = self.name_piece(name, hashlib.sha256(content).hexdigest())
        await self.etcd.txn([e.if_create(self.keys.piece(name), 0)], self._write_piece(name, content))

    async def _fetch(self, name: str) -> tuple[e.KV, File, bool] | None:
        """Return a file or piece as etcd has it and decrypted, and whether its key is an earlier one; or None."""
        if kv := await self.etcd.get(self.keys.file(name)):
            return kv, *self.cipher.open_with_age(name, kv.value)
        if is_versioned(name) and (kv := await self.etcd.get(self.keys.piece_content(name))):
            return kv, *self.cipher.decrypt(name, _PIECE_MODE, kv.value)
        return None

    async def put(
        self, file: File, versioned: bool = True, dry_run: bool = False, prune: bool = True
    ) -> tuple[str, bool]:
        """Store a file; its whole name, and whether it was not there like this before.

        With ``prune`` its other versions go, but for those that a unit or a release names.
        """
        check(file.name, file.mode, len(file.content))
        if is_secrets_file(file.name):
            raise FileError(f"{file.name} holds the application's secrets: use 'flotilla secret', or another name")
        key = self.keys.file(file.name)
        for kv in (await (self.etcd.prefix(f"{key}@") if versioned else self.etcd.range(key))).kvs:
            # What no key decrypts is of no use to anybody, and must not keep its replacement out.
            with contextlib.suppress(FileError):
                if replace(self.cipher.open(self._name(kv), kv.value), name=file.name) == file:
                    return self._name(kv), False
        file = self.cipher.versioned(file) if versioned else file
        if not dry_run:
            await self.etcd.txn([], [e.op_put(self.keys.file(file.name), self.cipher.seal(file))])
        if prune and not dry_run:
            await self.remove_unused(file.name.partition("@")[0] + "@", keep=file.name)
        return file.name, True

    async def reencrypt(self, dry_run: bool = False) -> dict[str, list[str]]:
        """Encrypt with the current key what has another one; names and contents stay.

        Returns the names of all files, as ``reencrypted``, ``unchanged`` or ``unreadable`` (no key fits).
        """
        result: dict[str, list[str]] = {"reencrypted": [], "unchanged": [], "unreadable": []}
        for name in await self.names():
            if outcome := await self._reencrypt(name, dry_run):
                result[outcome].append(name)
        return result

    async def _reencrypt(self, name: str, dry_run: bool) -> str:
        """One file's outcome, "" if it was removed meanwhile. If it changes meanwhile, it is read again."""
        try:
            while found := await self._fetch(name):
                kv, file, outdated = found
                if not outdated:
                    return "unchanged"
                is_piece = kv.key == self.keys.piece_content(name)
                write = (
                    self._write_piece(name, file.content) if is_piece else [e.op_put(kv.key, self.cipher.seal(file))]
                )
                if dry_run or (await self.etcd.txn([e.if_mod(kv.key, kv.mod)], write)).succeeded:
                    return "reencrypted"
        except FileError:
            return "unreadable"
        return ""

    async def remove_unused(
        self, beginning: str, keep: str = "", dry_run: bool = False, alone: bool = False
    ) -> list[str]:
        """Remove the files whose names begin so, but for those that a unit or a stored release names.

        A unit counts also as a machine that is late has it.

        ``alone``: the one of just this name, also when a unit names its group.
        """
        names = [name for name in await self.names(beginning) if name != keep]
        names = [name for name in names if (name == beginning or not alone) and not is_secrets_file(name)]
        return await self._remove_unused(names, dry_run, alone)

    async def remove_abandoned(self, before: float) -> None:
        """Remove the pieces that were stored before a time, and that no release has come to name."""
        await self._remove_unused([name for name, piece in (await self.list_pieces()).items() if piece.time < before])

    async def _remove_unused(self, names: Sequence[str], dry_run: bool = False, alone: bool = False) -> list[str]:
        unused, revision = await self._find_unused(names, alone)
        if dry_run:
            return unused
        places = (self.keys.file, self.keys.piece, self.keys.piece_content)
        gone, step = list[str](), e.MAX_TXN_OPS // len(places)
        while unused:
            # a release that has been stored meanwhile may name them
            guard = e.if_unchanged_since(self.keys.all("release"), revision)
            removals = [e.op_delete(key(name)) for name in unused[:step] for key in places]
            if (await self.etcd.txn([guard], removals)).succeeded:
                gone, unused = gone + unused[:step], unused[step:]
            else:
                unused, revision = await self._find_unused(unused, alone)
        return gone

    async def _find_unused(self, names: Sequence[str], alone: bool) -> tuple[list[str], int]:
        """Return those of some names that no unit or release has, and the revision at which those were read."""
        if not names:
            return [], 0
        prefixes = [self.keys.all(kind) for kind in ("unit", "assign", "release")]
        named, revision = await e.read_decoded(self.etcd, prefixes, _list_named_files)
        used = set[str]().union(*named)
        unused = [name for name in names if name not in used and (alone or f"{name.partition('/')[0]}/" not in used)]
        return unused, revision

    async def read(self, wanted: Iterable[str], with_secrets: bool = False) -> Sequence[File]:
        """The files of these references. :class:`FileError` when one is not there; a group may be empty.

        :param with_secrets: whether the file of an application's secrets is given if it is named; no unit gets that
        """
        files = []
        for name in sorted(wanted):
            if name.endswith("/"):
                kvs = (await self.etcd.prefix(self.keys.file(name))).kvs
                files += [self.cipher.open(own, kv.value) for kv in kvs if not is_secrets_file(own := self._name(kv))]
            elif not (found := await self._fetch(name)):
                raise FileError(f"file {name} is not in the cluster: deploy it again, or store it with fleet_file")
            elif with_secrets or not is_secrets_file(name):
                files.append(found[1])
        return files
