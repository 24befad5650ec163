# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files of a container that a mount of one of fleet's files cannot give: large ones, and writable ones.

A large file is joined in memory, and mounted. A writable file is copied into the volume that holds its path, once for
each content, so that what the container makes of it stays until it changes.
The container controls that volume, so no symbolic link in it is followed.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import stat
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from ..common.atomic_file import write_atomic
from ..spec.replica import PlacedFile
from . import host
from .inspection import Inspection

#: In a volume: the folder with the record of what was copied, and with files of the container that were replaced.
OWN_FOLDER = ".flotilla"
RECORD = f"{OWN_FOLDER}/copied"
_READ_MAX = 32 << 20  # bytes; more than a release's file has, so what is cut there differs from it
_FOLDER_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
_COPYING = threading.Lock()  # services may share a volume


@dataclass(frozen=True)
class Copied:
    """A path that has changed in the volume at ``root``, and where its file before is now, or ""."""

    root: str
    path: str
    before: str


def _read(file: PlacedFile) -> bytes:
    return b"".join(Path(part).read_bytes() for part in file.parts)


def _read_mode(file: PlacedFile) -> int:
    return stat.S_IMODE(os.stat(file.parts[0]).st_mode)


def remove_unused_joined() -> None:
    """Remove the joined files of which fleet has removed a part, as no unit names it any more."""
    for listing in (host.STATE / "joined").glob("*.parts"):
        if not all(map(os.path.exists, listing.read_text().split())):
            listing.with_suffix("").unlink(missing_ok=True)
            listing.unlink()


def join_parts(file: PlacedFile) -> str:
    """Return the path at which the machine has a file in one piece. Raises OSError."""
    mode, parts = _read_mode(file), " ".join(file.parts)
    if len(file.parts) == 1:
        return parts
    path = host.STATE / "joined" / hashlib.sha256(parts.encode()).hexdigest()
    if not path.exists():
        path.parent.mkdir(mode=0o700, exist_ok=True)
        path.with_suffix(".parts").write_text(parts)
        write_atomic(path, _read(file), mode)
    return str(path)


class Volume:
    """The folder of a volume on this machine, with paths relative to it. All methods raise OSError.

    :param owner: user and group id of what is written
    """

    def __init__(self, root: str, owner: tuple[int, int] = (0, 0)) -> None:
        self._root, self._owner = root, owner
        self.copied: list[Copied] = []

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

    def rename(self, old: str, new: str) -> None:
        with self._folder_of(old) as (old_folder, old_name), self._folder_of(new) as (new_folder, new_name):
            os.rename(old_name, new_name, src_dir_fd=old_folder, dst_dir_fd=new_folder)

    def unlink(self, path: str) -> None:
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
            self.rename(path, aside)
            before = aside
        if content is not None:
            self.rename(new, path)
        if before or content is not None:
            self.copied.append(Copied(self._root, path, before))
        return before


def commit(copied: Sequence[Copied]) -> None:
    """Remove the files that were replaced and need not be kept."""
    for one in copied:
        if one.before.startswith(f"{OWN_FOLDER}/old-"):
            with contextlib.suppress(OSError):  # it is a copy of what the release before has, and may stay
                Volume(one.root).unlink(one.before)


def undo(copied: Sequence[Copied]) -> None:
    """Put everything back as it was. Raises OSError."""
    for one in reversed(copied):
        volume = Volume(one.root)
        if one.before:
            volume.rename(one.before, one.path)
        elif volume.read(one.path) is not None:
            volume.unlink(one.path)


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def _record(volume: Volume) -> dict[str, tuple[str, str]]:
    """Return for each path that was copied the digest of that content, and the service that has copied it."""
    try:
        return {path: (digest, service) for path, (digest, service) in json.loads(volume.read(RECORD) or "{}").items()}
    except (ValueError, TypeError, AttributeError):  # then all files count as the container's, and are kept
        return {}


def synchronize(volume: Volume, sources: Mapping[str, PlacedFile], service: str, say: Callable[[str], None]) -> None:
    """Copy the files whose content is new to a volume, and remove those that the service no longer has.

    A file that the container has changed is never lost: it moves to ``.flotilla/replaced``, and ``say`` is told.
    """
    record = _record(volume)
    wanted = {path: (_read(source), _read_mode(source) | stat.S_IWUSR) for path, source in sources.items()}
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


def has_user_name(container: Inspection) -> bool:
    """Whether the id of a container's user has to be looked up in its /etc/passwd."""
    user = container.user.partition(":")[0]
    return user not in ("", "root") and not user.isdigit()


def _find_owner(container: Inspection, users: str, root: str) -> tuple[int, int]:
    """Return the ids of the container's user; for root, which may be mapped, those of the volume's folder."""
    user, _colon, group = container.user.partition(":")
    ids = os.stat(root).st_uid, os.stat(root).st_gid
    if user in ("", "0", "root"):
        return ids
    rows = (line.split(":") for line in users.splitlines())
    ids = next(((int(row[2]), int(row[3])) for row in rows if len(row) == 7 and row[0] == user), ids)
    return int(user) if user.isdigit() else ids[0], int(group) if group.isdigit() else ids[1]


def copy_writable(
    files: Sequence[PlacedFile], container: Inspection, users: str, say: Callable[[str], None]
) -> list[Copied]:
    """Bring files into the volumes of a container. Raises OSError, with nothing changed.

    The caller ends with :func:`commit` or :func:`undo` of the result.

    :param users: the container's /etc/passwd
    """
    mounts = sorted((one for one in container.mounts if one.is_writable), key=lambda one: -len(one.target))
    by_root: dict[str, dict[str, PlacedFile]] = {}
    for file in files:
        if not (mount := next((one for one in mounts if PurePosixPath(file.path).is_relative_to(one.target)), None)):
            raise OSError(f"the writable file {file.path} lies in no volume")
        by_root.setdefault(str(host.locate(mount.source)), {})[os.path.relpath(file.path, mount.target)] = file
    volumes: list[Volume] = []
    with _COPYING:
        try:
            for root, sources in by_root.items():
                owner = _find_owner(container, users, root)
                if os.stat(root).st_uid == 0:  # as the engine has made it; "sed -i" writes beside the file
                    os.chown(root, *owner)
                volumes.append(Volume(root, owner))
                synchronize(volumes[-1], sources, container.labels.get("flotilla.service", ""), say)
        except OSError:
            undo([one for volume in volumes for one in volume.copied])
            raise
    return [one for volume in volumes for one in volume.copied]
