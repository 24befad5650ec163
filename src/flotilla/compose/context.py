# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Packs the folders that an image is built from into one archive, and hashes them."""

from __future__ import annotations

import errno
import hashlib
import io
import os
import re
import tarfile
import time
import typing as t

from ..spec.deployment import Build
from .cluster_keys import list_clusters

#: The archive's two folders. A machine unpacks the second into its memory.
FILES, SECRETS = "files", "secrets"


def name_folder(build: Build, number: int = 0) -> str:
    """Return the name below FILES of the build's context (0), or of one of its further ones."""
    # BuildKit remembers a folder by its name, and takes files of the same size and time for unchanged
    return f"{hashlib.sha256(build.name.encode()).hexdigest()[:12]}-{number}"


def name_dockerfile(build: Build) -> str:
    """Return the path below FILES of the build's Dockerfile. It is outside the context, so that no COPY finds it."""
    return f"{name_folder(build)}.d/Dockerfile"


def pack(build: Build, stream: t.IO[bytes], for_hash: bool = False) -> None:
    """Write all that a build needs as a tar archive. Raises OSError.

    :param for_hash: whether to leave out secrets, and what differs between two checkouts of one commit
    """
    dockerfile = os.path.join(build.src, build.dockerfile)
    with tarfile.open(fileobj=stream, mode="w|", format=tarfile.GNU_FORMAT) as archive:
        for number, folder in enumerate([build.src, *build.contexts.values()]):
            own = [] if number or build.inline else [f"{dockerfile}.dockerignore"]
            for name in (".", *_list_files(folder, _read_rules(*own, os.path.join(folder, ".dockerignore")))):
                target = os.path.normpath(f"{FILES}/{name_folder(build, number)}/{name}")
                _add_file(archive, os.path.join(folder, name), target, for_hash)
        with io.BytesIO(build.inline.encode()) if build.inline else open(dockerfile, "rb") as file:
            _add_bytes(archive, f"{FILES}/{name_dockerfile(build)}", file.read(), 0 if for_hash else time.time())
        # This overrides the context's .dockerignore, which is dealt with. podman skips a file without a pattern.
        _add_bytes(archive, f"{FILES}/{name_dockerfile(build)}.dockerignore", b".flotilla-nothing\n")
        for number, text in enumerate(() if for_hash else build.secrets.values()):
            _add_bytes(archive, f"{SECRETS}/{number}", text.encode("utf-8", "surrogateescape"))


def hash_sources(build: Build) -> str:
    """Return a hash of the files and options of a build that has no name yet. Raises OSError."""
    summed = _Sum()
    pack(build, t.cast("t.IO[bytes]", summed), for_hash=True)
    summed.write("\0".join([*build.options, *build.contexts, *build.secrets]).encode())
    return summed.sum.hexdigest()[:12]


def _add_file(archive: tarfile.TarFile, path: str, name: str, for_hash: bool) -> None:
    entry = t.cast("tarfile.TarInfo | None", archive.gettarinfo(path, name))
    if entry is None:  # a socket, which docker leaves out too
        return
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    if for_hash:
        # the usual umasks, 022 and 002, differ in one bit; the mode of the context itself reaches no image
        entry.mtime, entry.mode = 0, 0 if entry.issym() or path.endswith("/.") else entry.mode & 0o757
    if entry.isreg():
        with open(path, "rb") as file:
            archive.addfile(entry, file)
    else:
        archive.addfile(entry)


def _add_bytes(archive: tarfile.TarFile, name: str, content: bytes, moment: float = 0) -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.mtime = len(content), moment
    archive.addfile(entry, io.BytesIO(content))


def _list_files(top: str, rules: t.Sequence[tuple[re.Pattern[str], bool]]) -> t.Iterator[str]:
    """Yield the paths below a folder, without those that the rules ignore, and without a cluster's keys."""
    keeps_some = any(keep for _pattern, keep in rules)

    def fail(error: OSError) -> None:
        # an ignored folder, such as a database's, is entered only to look for exceptions
        if error.filename == top or not _is_ignored(os.path.relpath(error.filename, top), rules):
            raise error

    for folder, folders, files in os.walk(top, onerror=fail):
        below = os.path.relpath(folder, top)
        folders[:] = [name for name in folders if not list_clusters(os.path.join(folder, name))]
        names = {name: os.path.normpath(os.path.join(below, name)) for name in sorted([*folders, *files])}
        kept = {name: path for name, path in names.items() if not _is_ignored(path, rules)}
        yield from kept.values()
        folders[:] = [name for name in sorted(folders) if name in kept or keeps_some]


class _Sum:
    """A stream that is only summed up."""

    def __init__(self) -> None:
        self.sum = hashlib.sha256()

    def write(self, data: bytes) -> int:
        self.sum.update(data)
        return len(data)


def _read_rules(*paths: str) -> list[tuple[re.Pattern[str], bool]]:
    """Return the patterns in the first of these files that exists, each with whether it keeps what it matches."""
    if not (path := next(filter(os.path.exists, paths), "")):
        return []
    with open(path, encoding="utf-8-sig", errors="surrogateescape") as file:
        lines = [line for line in map(str.strip, file) if line[:1] not in ("", "#")]
    rules = []
    for line in lines:
        try:
            rules.append((_pattern(os.path.normpath(line.lstrip("!").strip()).strip("/")), line[0] == "!"))
        except re.error as error:
            raise OSError(errno.EINVAL, f'"{line}" is no pattern ({error.msg}): correct it', path) from None
    return rules


def _pattern(text: str) -> re.Pattern[str]:
    """A pattern of .dockerignore, which also matches all that is in a folder of that name."""
    parts = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}
    translated = re.sub(
        r"\*\*/|\*\*|\*|\?|\[[^]]+\]|\\?.",
        lambda m: parts.get(m[0]) or (m[0] if m[0][2:] else re.escape(m[0][-1])),
        text,
    )
    return re.compile(f"{translated}(/.*)?")


def _is_ignored(path: str, rules: t.Sequence[tuple[re.Pattern[str], bool]]) -> bool:
    return not next((keep for pattern, keep in reversed(rules) if pattern.fullmatch(path)), True)
