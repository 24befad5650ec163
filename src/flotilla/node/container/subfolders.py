# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Mounts of a folder inside a volume, which docker has only since version 26.

Each is an option among the arguments of "docker run", ``--subfolder=VOLUME:FOLDER:TARGET[:ro]``. Other containers
write to the volume, so the folder is opened without following a link, and what was opened is mounted at a path that
they cannot change.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import subprocess

from .arguments import SUBFOLDER
from .system import STATE

MOUNTS = f"{STATE}/subfolders"
_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


def _output(*words: str, keep: tuple[int, ...] = ()) -> str:
    # the exit status is judged below
    done = subprocess.run(words, capture_output=True, text=True, pass_fds=keep, check=False)
    if done.returncode:
        raise OSError(done.stderr.strip() or f"{words[0]} has failed")
    return done.stdout.strip()


def open_below(root: str, folder: str) -> int:
    """Return a descriptor of a folder below another one. Missing ones are made, for the owner of the one above.

    Raises OSError if a part of it is a link or a file.
    """
    descriptor = os.open(root, os.O_RDONLY | os.O_DIRECTORY)  # which is a link for a volume in the pool
    for part in folder.split("/"):
        parent = descriptor
        try:
            if part == "..":
                raise OSError("it leads out of the volume")
            with contextlib.suppress(FileExistsError):  # then it is opened as it is
                os.mkdir(part, 0o755, dir_fd=parent)
                os.chown(part, os.fstat(parent).st_uid, os.fstat(parent).st_gid, dir_fd=parent, follow_symlinks=False)
            descriptor = os.open(part, _FLAGS, dir_fd=parent)
        except OSError as error:
            raise OSError(f"{folder} is no folder of the volume, and no link is followed there: {error}") from None
        finally:
            os.close(parent)
    return descriptor


def _mounted(volume: str, folder: str) -> str:
    # for a missing one podman would inspect another whose name begins with this
    if volume not in _output("docker", "volume", "ls", "--quiet").split():
        _output("docker", "volume", "create", volume)
    root = _output("docker", "volume", "inspect", "--format={{.Mountpoint}}", volume)
    os.makedirs(MOUNTS, mode=0o700, exist_ok=True)
    os.makedirs(path := f"{MOUNTS}/{volume}/{folder.replace('%', '%25').replace('/', '%2F')}", exist_ok=True)
    descriptor = open_below(root, folder)
    try:
        with open(f"{MOUNTS}/.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not os.path.samestat(os.fstat(descriptor), os.stat(path)):
                # that of a volume which has been removed since, if there is one
                subprocess.run(["umount", "--lazy", path], capture_output=True, check=False)
                _output("mount", "--no-canonicalize", "--bind", f"/proc/self/fd/{descriptor}", path, keep=(descriptor,))
    finally:
        os.close(descriptor)
    return path


def with_subfolders(arguments: list[str]) -> list[str]:
    """Return the arguments with a mount in place of each SUBFOLDER. Raises OSError."""

    def mount(word: str) -> str:
        volume, folder, rest = word.removeprefix(SUBFOLDER).split(":", 2)
        return f"--volume={_mounted(volume, folder)}:{rest}"

    return [mount(word) if word.startswith(SUBFOLDER) else word for word in arguments]
