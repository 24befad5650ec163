# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads a file or folder of the project into a tree of entries, with modes, owners and links."""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Collection
from dataclasses import field, replace

from ..common.lazy_dataclass import dataclass
from ..spec.project_files import BYTES_MAX, DEPTH_MAX, ENTRIES_MAX, FILE, FOLDER, LINK, MODE_BITS, Entry, encode_content
from .cluster_keys import is_held_back

#: What docker makes for a path that is missing.
NEW_FOLDER = Entry("", FOLDER, 0o755)
#: The extended attributes that decide what a container may do.
_RIGHTS = frozenset({"system.posix_acl_access", "system.posix_acl_default", "security.capability"})


@dataclass
class Tree:
    """What is at a path. A single file is a folder that holds only that file, whose name is ``file``.

    :ivar entries: none if the path is missing, or if there is an ``error``
    :ivar error: why it cannot be copied to machines
    :ivar losses: what a copy lacks, each with the first path that it applies to
    :ivar held_back: the absolute paths that it lacks because they may hold a cluster's keys or passwords
    :ivar size: bytes of all contents
    :ivar inodes: device and number of each of its files that has several names
    """

    entries: list[Entry] = field(default_factory=list)
    file: str = ""
    error: str = ""
    losses: dict[str, str] = field(default_factory=dict)
    held_back: list[str] = field(default_factory=list)
    size: int = 0
    inodes: set[tuple[int, int]] = field(default_factory=set, compare=False)


@dataclass(frozen=True)
class Checkouts:
    """The project's folder here, and in the checkout from which the application was first deployed."""

    own: Entry = NEW_FOLDER
    first: Entry = NEW_FOLDER

    def translate(self, entry: Entry) -> Entry:
        """Return an entry as the first checkout would have it, as far as its owner and mode are only this one's.

        Where not everybody may read a file, its owner decides who can.
        """
        own, first = self.own, self.first
        if (entry.uid, entry.gid) == (own.uid, own.gid) and entry.mode & stat.S_IROTH:
            entry = replace(entry, uid=first.uid, gid=first.gid)
        if entry.kind != LINK and entry.mode & stat.S_IWGRP == own.mode & stat.S_IWGRP:
            entry = replace(entry, mode=entry.mode & ~stat.S_IWGRP | first.mode & stat.S_IWGRP)
        return entry


def describe_folder(path: str) -> Entry:
    """Return the owner and the mode of a project's folder."""
    found = os.stat(path)
    return Entry("", FOLDER, found.st_mode & MODE_BITS, found.st_uid, found.st_gid)


def _note_losses(tree: Tree, path: str, name: str, found: os.stat_result) -> None:
    """Note what the copy of a file, folder or link will lack."""
    if found.st_mode & (stat.S_ISUID | stat.S_ISGID):
        tree.losses.setdefault("setuid and setgid bits", name)
    if stat.S_ISREG(found.st_mode) and found.st_nlink > 1:
        if (found.st_dev, found.st_ino) in tree.inodes:
            tree.losses.setdefault("hard links", name)
        tree.inodes.add((found.st_dev, found.st_ino))
    with contextlib.suppress(AttributeError, OSError):  # only Linux has the call, and not for every file system
        # others are this computer's notes, such as the label of SELinux and the origin of a download
        if _RIGHTS.intersection(os.listxattr(path, follow_symlinks=False)):
            tree.losses.setdefault("ACLs and capabilities", name)


def _add(tree: Tree, path: str, name: str, hidden: Collection[str], checkouts: Checkouts) -> None:
    """Add what is at a path under this name, with all below it but a cluster's keys and inventory.

    Raises OSError, and ValueError beyond the limits.
    """
    found, content = os.lstat(path), b""
    kind = {stat.S_IFREG: FILE, stat.S_IFDIR: FOLDER, stat.S_IFLNK: LINK}.get(stat.S_IFMT(found.st_mode))
    if kind is None:
        tree.losses.setdefault("sockets, pipes and devices", name)
        return
    _note_losses(tree, path, name or ".", found)
    if kind == LINK:
        content = os.fsencode(os.readlink(path))
    elif kind == FILE and path not in hidden:
        if tree.size + found.st_size > BYTES_MAX:
            raise ValueError(f"it has more than {BYTES_MAX // 10**6} MB")
        with open(path, "rb") as file:
            content = file.read()
    if len(tree.entries) == ENTRIES_MAX:
        raise ValueError(f"it has more than {ENTRIES_MAX} files and folders")
    if name.count("/") >= DEPTH_MAX:
        raise ValueError(f"it has more than {DEPTH_MAX} levels of folders")
    tree.size += len(content)
    text = encode_content(content)
    entry = Entry(name, kind, found.st_mode & MODE_BITS, found.st_uid, found.st_gid, text)
    tree.entries.append(checkouts.translate(entry))
    for inner in sorted(os.listdir(path)) if kind == FOLDER and path not in hidden else ():
        if is_held_back(below := os.path.join(path, inner)):
            tree.held_back.append(below)
        else:
            _add(tree, below, os.path.join(name, inner), hidden, checkouts)


def _add_mount_points(tree: Tree, top: str, paths: Collection[str]) -> None:
    """Add an empty folder or file for each of these paths that the tree of ``top`` lacks, and for those above it."""
    known, names = {one.path for one in tree.entries}, [os.path.relpath(one, top) for one in paths]
    wanted = {"/".join(name.split("/")[:end]) for name in names for end in range(name.count("/") + 2)}
    for name in sorted(wanted - known):
        tree.entries.append(Entry(name, FILE if os.path.isfile(os.path.join(top, name)) else FOLDER, NEW_FOLDER.mode))


def read_tree(path: str, hidden: Collection[str] = (), checkouts: Checkouts | None = None) -> Tree:
    """Return what is at an absolute path that has no links in it.

    :param hidden: paths below it at which something else is mounted; they are in the tree, but empty
    """
    tree = Tree()
    try:
        mode = os.stat(path).st_mode
        if not stat.S_ISDIR(mode):
            tree.entries, tree.file = [NEW_FOLDER], os.path.basename(path)
        if tree.file and not stat.S_ISREG(mode):
            raise ValueError("it is a socket, pipe or device")
        _add(tree, path, tree.file, hidden, checkouts or Checkouts())
    except OSError as error:
        if tree.entries or not isinstance(error, FileNotFoundError):
            return Tree(file=tree.file, error=f"{error.filename}: {error.strerror}")
    except ValueError as error:
        return Tree(file=tree.file, error=str(error))
    _add_mount_points(tree, path, hidden)
    return tree
