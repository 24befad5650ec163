# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What is wanted of a host, what it has, and what has to be done: the words that looking, deciding and acting share.

Records are NamedTuples, which take a fraction of a dataclass's time to define in every call of a module.
"""

from __future__ import annotations

import hashlib
import os.path
import re
import typing as t

from .before import Before

UNIT_DIRECTORIES = (
    "/etc/systemd/system/",
    "/run/systemd/system/",
    "/usr/lib/systemd/",
    "/lib/systemd/",
    "/usr/local/lib/systemd/",
)
HIDDEN = "(not shown: the file is sensitive)"
VERSION_NAME = re.compile(r"^[0-9a-f]{12}$")


class FileSpec(t.NamedTuple):
    path: str
    content: bytes
    owner: str = "root"
    group: str = "root"
    mode: int = 0o644
    validate: str | None = None
    sensitive: bool = False
    restart: bool = True
    merge: bool = False


class DirectorySpec(t.NamedTuple):
    path: str
    owner: str = "root"
    group: str = "root"
    mode: int = 0o755


class LinkSpec(t.NamedTuple):
    path: str
    target: str
    restart: bool = True


class TreeSpec(t.NamedTuple):
    """A directory of text files kept in versions: `<root>/<version>/...`, and `<root>/<link>` naming the one in use."""

    root: str
    files: t.Mapping[str, bytes]
    link: str = "current"
    compile: bool = True
    restart: bool = True

    @property
    def version(self) -> str:
        """First 12 hex digits of a SHA-256 over the sorted paths and contents."""
        digest = hashlib.sha256()
        for path in sorted(self.files):
            content = self.files[path]
            digest.update(f"{path}\0{len(content)}\0".encode())
            digest.update(content)
        return digest.hexdigest()[:12]

    @property
    def link_path(self) -> str:
        return os.path.join(self.root, self.link)


class UserSpec(t.NamedTuple):
    name: str
    group: str
    home: str = "/nonexistent"
    shell: str = "/usr/sbin/nologin"
    groups: tuple[str, ...] = ()
    options: tuple[str, ...] = ("--system", "--no-create-home")  # what else useradd is told


class Desired(t.NamedTuple):
    name: str
    groups: tuple[str, ...] = ()
    users: tuple[UserSpec, ...] = ()
    directories: tuple[DirectorySpec, ...] = ()
    files: tuple[FileSpec, ...] = ()
    links: tuple[LinkSpec, ...] = ()
    trees: tuple[TreeSpec, ...] = ()
    absent: tuple[str, ...] = ()
    enabled: bool = True
    state: str = "started"
    sockets: tuple[str, ...] = ()
    restart: str = "auto"
    reads: tuple[str, ...] = ()  # files that others write and the unit reads only when it starts
    restore: tuple[str, ...] = ()  # paths of ours that get back what stood there before
    kept_sockets: t.Mapping[str, bool] = {}  # that listen whatever the unit's state, and whether they do at boot


class PathState(t.NamedTuple):
    """One path as lstat() sees it. `content` is set for regular files only, `changed_at` is max(mtime, ctime)."""

    kind: str = "absent"  # absent, file, directory, link, other
    owner: str = ""
    uid: int = -1
    group: str = ""
    gid: int = -1
    mode: int = 0
    target: str = ""
    content: bytes | None = None
    changed_at: float = 0.0


class TreeState(t.NamedTuple):
    target: str = ""  # what <root>/<link> points at; "" when there is no link
    complete: bool = False  # the wanted version is there, byte for byte
    versions: tuple[str, ...] = ()  # version directories, newest first


class UnitState(t.NamedTuple):
    load: str = "not-found"
    active: str = "inactive"
    sub: str = "dead"
    file_state: str = ""
    invocation: str = ""
    started_at: float = 0.0  # wall clock, seconds; when the main process was forked
    need_reload: bool = False
    succeeded: bool = True  # result of the last run

    @property
    def running(self) -> bool:
        if self.active == "activating":
            return self.sub != "auto-restart"
        return self.active in ("active", "reloading", "refreshing")


class Stamp(t.NamedTuple):
    """What the process running as `invocation` was started with. `pending`: files changed since, restart still due."""

    sha256: str
    invocation: str
    pending: bool = False


class Observed(t.NamedTuple):
    paths: t.Mapping[str, PathState] = {}
    trees: t.Mapping[str, TreeState] = {}
    users: t.Mapping[
        str, frozenset[str]
    ] = {}  # account -> supplementary groups; accounts that do not exist are left out
    groups: frozenset[str] = frozenset()
    units: t.Mapping[str, UnitState] = {}
    stamp: Stamp | None = None
    broken: tuple[str, ...] = ()  # what the running unit has lost, and only a restart brings back
    before: Before | None = None
    replaced: t.Mapping[str, PathState] = {}  # copies of what stood at described paths before

    def at(self, path: str) -> PathState:
        """What there is at a path."""
        return self.paths.get(path, PathState())


class ChangePlan(t.NamedTuple):
    """What has to be done. Empty lists and `action` "none" mean: the host is as described."""

    problems: tuple[str, ...] = ()  # any of these: change nothing
    unknown_owners: tuple[str, ...] = ()  # fatal too, but in check mode a package may bring them
    groups: tuple[str, ...] = ()
    users: tuple[UserSpec, ...] = ()
    memberships: tuple[tuple[str, tuple[str, ...]], ...] = ()
    remove: tuple[str, ...] = ()
    directories: tuple[DirectorySpec, ...] = ()
    files: tuple[FileSpec, ...] = ()
    attributes: tuple[FileSpec, ...] = ()  # content is right, owner or mode is not
    links: tuple[LinkSpec, ...] = ()
    trees: tuple[TreeSpec, ...] = ()  # build this version
    switches: tuple[TreeSpec, ...] = ()  # point the link at this version
    prune: tuple[str, ...] = ()
    enable: tuple[str, ...] = ()
    reenable: tuple[str, ...] = ()
    disable: tuple[str, ...] = ()
    reload: bool = False
    start_sockets: tuple[str, ...] = ()
    restart_sockets: tuple[str, ...] = ()
    stop_sockets: tuple[str, ...] = ()
    action: str = "none"  # none, start, restart, stop
    restart_due: bool = False
    reasons: tuple[str, ...] = ()  # why the unit has to restart
    keep: tuple[str, ...] = ()  # somebody else's, to copy before they are replaced
    restore: tuple[str, ...] = ()  # copies to put back
    leave: tuple[tuple[str, str], ...] = ()  # users and the groups that they are in since this module put them there
    before: Before | None = None  # the record to save; None when it stays

    @property
    def changed(self) -> bool:
        """Whether carrying out the plan changes the host. A reload of what somebody else changed does count."""
        lists = (self.groups, self.users, self.memberships, self.remove, self.directories, self.files, self.attributes,
                 self.links, self.trees, self.switches, self.prune, self.enable, self.reenable, self.disable,
                 self.start_sockets, self.restart_sockets, self.stop_sockets, self.restore, self.leave)  # fmt: skip
        return any(lists) or self.reload or self.action != "none"

    @property
    def touches_running(self) -> bool:
        """Whether something is about to change that the running process was started with."""
        return (
            any(f.restart for f in self.files)
            or any(x.restart for x in self.links)
            or any(x.restart for x in (*self.switches, *self.trees))
            or bool(self.remove)
        )

    @property
    def paths(self) -> list[str]:
        """Every path that is written, fixed or removed, sorted."""
        paths = {f.path for f in self.files} | {f.path for f in self.attributes} | {x.path for x in self.links}
        paths |= {d.path for d in self.directories} | set(self.remove) | set(self.prune) | set(self.restore)
        paths |= {x.link_path for x in self.switches} | {os.path.join(x.root, x.version) for x in self.trees}
        return sorted(paths)
