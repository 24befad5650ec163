# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Folders of the controller that images are built from."""

from __future__ import annotations

import dataclasses
import hashlib
import io
import os
import re
import tarfile
import typing as t

#: Name of a Dockerfile that the compose file holds itself.
INLINE = ".flotilla.Dockerfile"


@dataclasses.dataclass(frozen=True)
class Context:
    """What ``docker build`` gets.

    :ivar dockerfile: path of the Dockerfile below the folder
    :ivar inline: its text, "" when it is in the folder
    """

    folder: str
    dockerfile: str = "Dockerfile"
    inline: str = ""

    def pack(self, stream: t.IO[bytes], with_times: bool = True) -> None:
        """Write all of it as a tar archive. Without times the same files give the same bytes. Raises OSError."""
        # docker takes an archive that begins with a header of the newer format for a Dockerfile
        with tarfile.open(fileobj=stream, mode="w|", format=tarfile.GNU_FORMAT) as archive:
            for name in self._names():
                entry = t.cast("tarfile.TarInfo | None", archive.gettarinfo(os.path.join(self.folder, name), name))
                if entry is None:  # a socket, which docker leaves out too
                    continue
                entry.uid = entry.gid = 0
                entry.uname = entry.gname = ""
                entry.mode = 0o755 if entry.mode & 0o100 else 0o644
                entry.mtime = int(entry.mtime) if with_times else 0
                if entry.isreg():
                    with open(os.path.join(self.folder, name), "rb") as file:
                        archive.addfile(entry, file)
                else:
                    archive.addfile(entry)
            if self.inline:
                text = self.inline.encode()
                entry = tarfile.TarInfo(INLINE)
                entry.size = len(text)
                archive.addfile(entry, io.BytesIO(text))

    def digest(self, *texts: str) -> str:
        """Return a hash of the packed folder and of these build options, for the image's tag. Raises OSError."""
        summed = _Sum()
        self.pack(t.cast("t.IO[bytes]", summed), with_times=False)
        summed.write("\0".join([self.dockerfile, *texts]).encode())
        return summed.sum.hexdigest()[:12]

    def _names(self) -> t.Iterator[str]:
        """Paths below the folder, without those that its .dockerignore names."""
        rules = _rules(self.folder, self.dockerfile)
        keeps_some = any(keep for _pattern, keep in rules)
        for folder, folders, files in os.walk(self.folder, onerror=_fail):
            below = os.path.relpath(folder, self.folder)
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


def _fail(error: OSError) -> None:
    raise error


def _rules(folder: str, dockerfile: str) -> list[tuple[re.Pattern[str], bool]]:
    """Patterns of .dockerignore with whether they keep what they match; the last one that matches counts."""
    for name in (f"{dockerfile}.dockerignore", ".dockerignore"):
        if os.path.exists(path := os.path.join(folder, name)):
            with open(path, encoding="utf-8") as file:
                lines = [line.strip() for line in file]
            break
    else:
        return []
    rules = [(line.lstrip("!").strip().strip("/"), line.startswith("!")) for line in lines if line[:1] not in ("", "#")]
    # the Dockerfile itself is always sent
    return [(_pattern(text), keep) for text, keep in [*rules, (dockerfile, True)]]


def _pattern(text: str) -> re.Pattern[str]:
    """A pattern of .dockerignore, which also matches all that is in a folder of that name."""
    parts = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}
    translated = re.sub(
        r"\*\*/|\*\*|\*|\?|\[[^]]+\]|.", lambda m: parts.get(m[0]) or (m[0] if m[0][1:] else re.escape(m[0])), text
    )
    return re.compile(f"{translated}(/.*)?")


def _is_ignored(path: str, rules: t.Sequence[tuple[re.Pattern[str], bool]]) -> bool:
    return not next((keep for pattern, keep in reversed(rules) if pattern.fullmatch(path)), True)
