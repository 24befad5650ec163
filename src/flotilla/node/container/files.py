# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files of a container that a mount of one of fleet's files cannot give: large ones, and writable ones.

Each is an option among the arguments of "docker run", ``OPTION=PATH:PART[:PART...]``: the path in the container, and
the files of fleet that hold its content. A large file is joined in memory, and mounted. A writable file is copied into
the volume that holds its path, once for each content, so that what the container makes of it stays until it changes.

The container controls that volume, so no symbolic link in it is followed.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import stat
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple

from .arguments import JOINED, JOINED_FILES, WRITABLE
from .system import STATE

#: In a volume: the folder with the record of what was copied, and with files of the container that were replaced.
OWN_FOLDER = ".flotilla"
RECORD = f"{OWN_FOLDER}/copied"
_READ_MAX = 32 << 20  # bytes; more than a release's file has, so what is cut there differs from it
_FOLDER_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


class Source(NamedTuple):
    """A file of a container as the release has it."""

    path: str
    parts: list[str]

    def read(self) -> bytes:
        return b"".join(Path(part).read_bytes() for part in self.parts)

    @property
    def mode(self) -> int:
        return stat.S_IMODE(os.stat(self.parts[0]).st_mode)


def _source(word: str) -> Source:
    path, *parts = word.partition("=")[2].split(":")
    return Source(path, parts)


def remove_unused_joined() -> None:
    """Remove the joined files of which fleet has removed a part, as no unit names it any more."""
    for listing in Path(JOINED_FILES).glob("*.parts"):
        with contextlib.suppress(FileNotFoundError):  # another container's program was faster
            if not all(map(os.path.exists, listing.read_text().split())):
                listing.with_suffix("").unlink(missing_ok=True)
                listing.unlink()


def _joined(source: Source) -> Path:
    parts = " ".join(source.parts)
    path = Path(JOINED_FILES, hashlib.sha256(parts.encode()).hexdigest())
    if not path.exists():
        os.makedirs(JOINED_FILES, mode=0o700, exist_ok=True)
        path.with_suffix(".parts").write_text(parts)
        new = path.with_suffix(f".{os.getpid()}")
        new.write_bytes(source.read())
        new.chmod(source.mode)
        new.rename(path)
    return path


def for_docker(arguments: Sequence[str]) -> list[str]:
    """Return the arguments with a mount for each large file, and without the writable ones. Raises OSError."""
    remove_unused_joined()
    return [
        f"--volume={_joined(source := _source(word))}:{source.path}:ro" if word.startswith(JOINED) else word
        for word in arguments
        if not word.startswith(WRITABLE)
    ]


class Volume:
    """The folder of a volume on this machine, with paths relative to it. All methods raise OSError.

    :param owner: user and group id of what is written
    """

    def __init__(self, root: str, owner: tuple[int, int]) -> None:
        self._root, self._owner = root, owner
        self._moved: list[tuple[str, str]] = []
        """Each path that has changed, and where its file before is now, or ""."""

    @contextlib.contextmanager
    def _folder_of(self, path: str) -> Iterator[tuple[int, str]]:
        """Open the folder of a path, which is made if it is missing; gives its descriptor and the last name."""
        *folders, name = PurePosixPath(path).parts
        if ".." in (*folders, name) or path.startswith("/"):
            raise OSError(f"{RECORD} names {path}, which is outside of the volume: remove that record")
        descriptor = os.open(self._root, os.O_RDONLY | os.O_DIRECTORY)
        try:
            for folder in folders:
                with contextlib.suppress(FileExistsError):  # then it is opened as it is
                    os.mkdir(folder, 0o755, dir_fd=descriptor)
                    os.chown(folder, *self._owner, dir_fd=descriptor, follow_symlinks=False)
                descriptor, parent = os.open(folder, _FOLDER_FLAGS, dir_fd=descriptor), descriptor
                os.close(parent)
            yield descriptor, name
        finally:
            os.close(descriptor)

    def read(self, path: str) -> bytes | None:
        """Return a file's content; None if there is nothing, and a line of text for what is no regular file."""
        with self._folder_of(path) as (folder, name):
            try:
                if not stat.S_ISREG(os.stat(name, dir_fd=folder, follow_symlinks=False).st_mode):
                    return b"no regular file"
            except FileNotFoundError:
                return None
            with open(os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=folder), "rb") as file:
                return file.read(_READ_MAX)

    def _rename(self, old: str, new: str) -> None:
        with self._folder_of(old) as (old_folder, old_name), self._folder_of(new) as (new_folder, new_name):
            os.rename(old_name, new_name, src_dir_fd=old_folder, dst_dir_fd=new_folder)

    def _unlink(self, path: str) -> None:
        with self._folder_of(path) as (folder, name):
            os.unlink(name, dir_fd=folder)

    def replace(self, path: str, content: bytes | None, mode: int = 0o644, keep: bool = False) -> str:
        """Write a file, or with None remove it. Returns where the one before is kept; without ``keep``, for now."""
        stamp = f"{time.strftime('%Y%m%dT%H%M%S')}-{os.urandom(4).hex()}"
        new, before = f"{OWN_FOLDER}/new-{stamp}", ""
        if content is not None:
            with self._folder_of(new) as (folder, name):
                flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
                with open(os.open(name, flags, 0o600, dir_fd=folder), "wb") as file:
                    file.write(content)
                    os.fchown(file.fileno(), *self._owner)
                    os.fchmod(file.fileno(), mode)
                    file.flush()
                    os.fsync(file.fileno())
        with contextlib.suppress(FileNotFoundError):  # the path is new
            aside = f"{OWN_FOLDER}/{f'replaced/{path}.' if keep else 'old-'}{stamp}"
            self._rename(path, aside)
            before = aside
        if content is not None:
            self._rename(new, path)
        if before or content is not None:
            self._moved.append((path, before))
        return before

    def commit(self) -> None:
        """Remove the files that were replaced and need not be kept."""
        for _path, before in self._moved:
            if before.startswith(f"{OWN_FOLDER}/old-"):
                self._unlink(before)

    def undo(self) -> None:
        """Put everything back as it was."""
        for path, before in reversed(self._moved):
            if before:
                self._rename(before, path)
            elif self.read(path) is not None:
                self._unlink(path)


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _record(volume: Volume) -> dict[str, tuple[str, str]]:
    """Return for each path that was copied the digest of that content, and the service that has copied it."""
    try:
        return {path: (digest, service) for path, (digest, service) in json.loads(volume.read(RECORD) or "{}").items()}
    except (ValueError, TypeError, AttributeError):  # then all files count as the container's, and are kept
        return {}


def synchronize(volume: Volume, sources: Mapping[str, Source], service: str, say: Callable[[str], None]) -> None:
    """Copy the files whose content is new to a volume, and remove those that the service no longer has.

    A file that the container has changed is never lost: it moves to ``.flotilla/replaced``, and ``say`` is told.
    """
    record = _record(volume)
    wanted = {path: (source.read(), source.mode | stat.S_IWUSR) for path, source in sources.items()}
    gone = [path for path, (_digest_then, copier) in record.items() if path not in wanted and copier == service]
    due = [path for path, (content, _mode) in wanted.items() if _digest(content) != record.get(path, ("", ""))[0]]
    for path in (*gone, *due):
        content, mode = wanted.get(path, (None, 0))
        present, copied = volume.read(path), record.pop(path, ("", ""))[0]
        is_changed = bool(present) and present != content and _digest(present or b"") != copied
        kept = volume.replace(path, content, mode, keep=is_changed)
        if is_changed:
            say(f"this release replaces {path}, which was changed in the volume; that version is now {kept} there")
        if content is not None:
            record[path] = _digest(content), service
    if gone or due:
        volume.replace(RECORD, json.dumps(record, sort_keys=True).encode())


def _owner(known: Mapping[str, Any], root: str) -> tuple[int, int]:
    """Return the ids of the container's user; for root, which may be mapped, those of the volume's folder."""
    user, _colon, group = str(known["Config"].get("User") or "").partition(":")
    ids = os.stat(root).st_uid, os.stat(root).st_gid
    if user in ("", "0", "root"):
        return ids
    if not user.isdigit():
        import subprocess

        # a tar archive of that one file; without it the engine refuses the user's name, too
        done = subprocess.run(["docker", "cp", f"{known['Id']}:/etc/passwd", "-"], capture_output=True, check=False)
        rows = (line.split(":") for line in done.stdout.replace(b"\0", b"\n").decode(errors="replace").splitlines())
        ids = next(((int(row[2]), int(row[3])) for row in rows if len(row) == 7 and row[0] == user), ids)
    return int(user) if user.isdigit() else ids[0], int(group) if group.isdigit() else ids[1]


def copy_writable(arguments: Sequence[str], inspected: bytes, say: Callable[[str], None]) -> list[Volume]:
    """Bring the writable files into the volumes of a container that was created. Raises OSError, with nothing changed.

    The caller ends with ``commit`` or ``undo`` of each volume.
    """
    known, volumes = json.loads(inspected), list[Volume]()
    mounts = sorted((one for one in known["Mounts"] if one["RW"]), key=lambda one: -len(one["Destination"]))
    by_root: dict[str, dict[str, Source]] = {}
    for source in (_source(word) for word in arguments if word.startswith(WRITABLE)):
        mount = next((one for one in mounts if PurePosixPath(source.path).is_relative_to(one["Destination"])), None)
        if mount is None:
            raise OSError(f"the writable file {source.path} lies in no volume")
        by_root.setdefault(mount["Source"], {})[os.path.relpath(source.path, mount["Destination"])] = source
    with open(f"{STATE}/copying", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            for root, sources in by_root.items():
                owner = _owner(known, root)
                if os.stat(root).st_uid == 0:  # as the engine has made it; "sed -i" writes beside the file
                    os.chown(root, *owner)
                volumes.append(Volume(root, owner))
                synchronize(volumes[-1], sources, known["Config"]["Labels"].get("flotilla.service", ""), say)
        except OSError:
            for volume in volumes:
                volume.undo()
            raise
    return volumes
