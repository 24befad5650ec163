# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Volumes and folders on this machine's disk, and the marker by which the cluster knows each again.

The marker of a volume lies beside its data in the engine's own folder, so it goes when the volume is removed.
"""

from __future__ import annotations

import contextlib
import ctypes
import hashlib
import json
import os
import re
import secrets
import shutil
import socket
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.unit.records import SYSTEM_FOLDERS
from ..messages.commit_logs import SETTINGS_FOLDER
from ..messages.errors import CtlError
from ..messages.volumes import (
    ASIDE,
    MARKER,
    UNRECORDED,
    VOLUME_NAME,
    Marker,
    Volume,
    is_bind,
    is_folder,
    is_old_copy,
    overlaps,
)
from . import pool
from .foreign_containers import describe_foreign
from .programs import escape_glob, output, reason, run
from .required_volumes import release
from .subfolders import MOUNTS

FOLDER_MARKERS = Path("/var/lib/flotilla/volumes")
INCOMING = "flotilla-incoming"
ENGINE_SECONDS = 45


def digest(name: str) -> str:
    """Return a short word for a name, for those of files and units."""
    return hashlib.sha256(name.encode()).hexdigest()[:16]


def inspect_volume(name: str) -> dict[str, Any]:
    """Return what the engine knows of the volume with just this name; {} if there is none. Raises CtlError."""
    done = run("timeout", "--verbose", str(ENGINE_SECONDS), "docker", "volume", "inspect", "--", name)
    # podman takes the name for the beginning of others (findings/podman-volume-name-prefix.sh)
    if done.returncode and not re.search("no such volume|more than one result", done.stderr.lower()):
        raise CtlError(f"cannot inspect the volume {name}: {reason(done)}")
    return next((one for one in json.loads("[]" if done.returncode else done.stdout) if one["Name"] == name), {})


def exchange(one: Path, other: Path) -> None:
    """Swap what two paths stand for, in one step that is on the disk when this returns. Raises OSError."""
    here, rename_exchange = -100, 2  # AT_FDCWD and RENAME_EXCHANGE of renameat2(2)
    if ctypes.CDLL(None, use_errno=True).renameat2(here, bytes(one), here, bytes(other), rename_exchange):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(one))
    output("sync", str(one.parent), str(other.parent))


def inspect_containers(*options: str) -> list[dict[str, Any]]:
    """Return what the engine knows of the containers that ``docker ps`` lists with these options. Raises CtlError."""
    ids = output("docker", "ps", "--quiet", *options).split()
    # it fails for a container that has gone since, and still lists the others
    return list(json.loads(run("docker", "inspect", "--type=container", *ids).stdout or "[]")) if ids else []


def _list_written_folders() -> set[str]:
    sources = (mount["Source"] for one in inspect_containers("--all") for mount in one["Mounts"] if mount["RW"])
    return {os.path.realpath(one) for one in sources if one and not re.fullmatch(SYSTEM_FOLDERS, one)}


def is_of_system(path: str) -> bool:
    """Return whether a path in the system's folders is a file, lies behind a link, or belongs to a package."""
    if not re.fullmatch(SYSTEM_FOLDERS, path):
        return False
    if os.path.realpath(path) != path:
        return True
    if not os.path.isdir(path):
        return os.path.exists(path)
    return bool(shutil.which("dpkg-query")) and not run("dpkg-query", "--search", "--", path).returncode


def _mount_point(path: Path) -> str:
    return str(next(one for one in (path, *path.parents) if os.path.ismount(one)))


def _entry_file(name: str) -> Path:
    return FOLDER_MARKERS / f"{digest(name)}.entry"


def _remove_entry(path: Path) -> None:
    if path.is_symlink():
        path.unlink()
    elif path.exists():
        shutil.rmtree(path)


class Storage:
    """One volume or folder. All methods raise CtlError and OSError.

    :ivar path: where its data are; None if it does not exist
    :ivar entry: where the engine has them, which for a volume in the pool is a link to ``path``
    :ivar is_plain: whether that is a folder of its own, and no device or other driver's mount
    :ivar bound: the folder of the machine that its driver binds, or ""
    """

    def __init__(self, name: str, known: dict[str, Any] | None = None) -> None:
        """:param known: what the engine has just said of it"""
        if not VOLUME_NAME.fullmatch(name) or {".", ".."}.intersection(name.split("/")):
            raise CtlError(f"{name!r} is neither the name of a volume nor an absolute path")
        self.name = name
        self.path: Path | None = None
        self.entry = Path(name)
        self.is_plain = True
        self.bound = ""
        self._look(known)

    def _inspect(self) -> dict[str, Any]:
        return inspect_volume(self.name)

    def _look(self, known: dict[str, Any] | None = None) -> None:
        if is_folder(self.name):
            self.path = Path(self.name) if os.path.exists(self.name) else None
            return
        known = known or self._inspect()
        self.entry = Path(known.get("Mountpoint", self.name))
        self.path = self.entry if known else None
        if known and self.entry.is_symlink() and (linked := self.entry.readlink()).is_relative_to(pool.POOL):
            if not linked.exists():
                pool.mount()
            self.path = linked
        options = known.get("Options") or {}
        self.is_plain = known.get("Driver", "local") == "local" and "device" not in options
        is_bound = is_bind(f"{key}={value}" for key, value in options.items())
        self.bound = os.path.normpath(options["device"]) if is_bound and "device" in options else ""

    @property
    def subvolume(self) -> Path | None:
        """The one of the pool in which it lies, if any."""
        return self.path.parent if self.path and self.path != self.entry else None

    def link(self, folder: Path) -> None:
        """Make a folder of the pool its data, and remove those that it has had."""
        before, link = self.path if self.subvolume else None, self.entry.with_name("flotilla-link")
        _remove_entry(link)
        link.symlink_to(folder)
        exchange(link, self.entry)
        _remove_entry(link)
        if before:
            pool.remove_data(before)
        self.path = folder
        self.note_entry()

    def _find_subvolume(self, folder: Path) -> Path | None:
        """Return the subvolume in an application's folder that has most of its volumes, not counting copies."""
        links = (one for one in self.entry.parent.parent.glob(f"*/{self.entry.name}") if one.is_symlink())
        own = (one for one in links if f".{ASIDE}" not in one.parent.name and not is_old_copy(one.parent.name))
        found = [place for one in own if (place := one.readlink().parent).parent == folder and place.exists()]
        return max(sorted(found), key=found.count, default=None)

    def join_pool(self, application: str, name: str = "") -> None:
        """Put a new volume, which no container has yet, beside the other volumes of an application in the pool.

        :param name: that it is going to have, if it is an incoming copy
        """
        with pool.lock(folder := pool.folder_of(application)):
            if (subvolume := self._find_subvolume(folder)) is None:
                subvolume = folder / f"live-{secrets.token_hex(8)}"
                output("btrfs", "--quiet", "subvolume", "create", str(subvolume))
            place = subvolume / (name or self.name)
            # a volume that was set aside may still have the plain name
            place = place.with_name(f"{place.name[:240]}.{secrets.token_hex(4)}") if place.exists() else place
            output("cp", "--archive", "--no-target-directory", str(self.folder), str(place))
            output("sync", "--file-system", str(place))
            self.link(place)

    def note_entry(self) -> None:
        """Let :class:`StorageWithoutEngine` find it."""
        with contextlib.suppress(OSError):  # a full disk must not prevent the last copy
            if not (file := _entry_file(self.name)).exists() or file.read_text() != str(self.entry):
                file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                write_atomic(file, str(self.entry), 0o600)

    @property
    def folder(self) -> Path:
        """Its ``path``, if that is a folder whose content can be copied."""
        if self.path is None:
            raise CtlError(f"{self.name} does not exist on this machine")
        if not self.is_plain or not self.path.is_dir():
            raise CtlError(f"{self.name} is a file, a device or the mount of a driver, and only folders are copied")
        # a container that writes to the folder above may have put a link in its place
        if is_folder(self.name) and os.path.realpath(self.name) != self.name:
            raise CtlError(f"{self.name} is a symbolic link or lies behind one: mount {self.path.resolve()} instead")
        return self.path

    def is_empty(self) -> bool:
        """Whether it is missing or holds nothing. What another driver mounts cannot be seen, and counts as filled."""
        if self.path is None or not self.is_plain:
            return self.path is None
        if not self.path.is_dir():
            return not self.path.exists()
        with os.scandir(self.path) as entries:
            return all(entry.name == "lost+found" for entry in entries)

    def size(self, seconds: int = 0, without: Sequence[str] = ()) -> int:
        """Return the bytes that it takes on the disk; 0 if they are not counted in so many seconds (0: any time).

        :arg without: glob patterns for paths in it that do not count
        """
        options = ["--summarize", "-B1", *(f"--exclude={escape_glob(str(self.path))}/{one}" for one in without)]
        # du fails for files that go meanwhile, and counts the others
        counted = run("timeout", str(seconds), "du", *options, f"{self.path}/") if self.path else None
        return int(counted.stdout.split()[0]) if counted and counted.stdout else 0

    def containers(self, writable: bool) -> tuple[str, ...]:
        """Return the names of the running containers that have mounted it, or a part of it."""
        found = inspect_containers() if self.path else []
        subfolders = f"{MOUNTS}/{self.name}"

        def is_it(source: str) -> bool:
            is_part = overlaps(str(self.entry), source) or source == str(self.path) or overlaps(subfolders, source)
            # monitoring agents mount / or /var/lib/docker
            return is_part and (is_folder(self.name) or not str(self.entry).startswith(f"{source.rstrip('/')}/"))

        return tuple(
            sorted(
                known["Name"].lstrip("/")
                for known in found
                if any(is_it(one["Source"]) and (one["RW"] or not writable) for one in known["Mounts"])
            )
        )

    def _marker_file(self) -> Path | None:
        if is_folder(self.name) or not self.is_plain:
            return FOLDER_MARKERS / f"{digest(self.name)}.marker"
        return self.entry.with_name(MARKER) if self.path else None

    def marker(self) -> Marker | None:
        """Return its marker; None if it has none, or a damaged one."""
        file = self._marker_file()
        try:
            return codec.decode(Marker, json.loads(file.read_bytes())) if file else None
        except (FileNotFoundError, ValueError):
            return None

    def mark(self, marker: Marker) -> None:
        """Write its marker, and have it on the disk."""
        file = self._marker_file()
        assert file is not None, "only what exists is marked"
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        marker = replace(marker, mount_point=_mount_point(Path(self.name))) if is_folder(self.name) else marker
        write_atomic(file, json.dumps(codec.encode(marker)), 0o600)
        output("sync", str(file), str(file.parent))

    def forget(self) -> None:
        """Remove its marker, and let units start without it."""
        if file := self._marker_file():
            file.unlink(missing_ok=True)
        release(self.name)

    def retire(self) -> None:
        """Note that the files of a folder are out of date, so that no earlier record can start a unit on them."""
        self.mark(Marker(0, complete=False))

    def has_lost_its_disk(self) -> bool:
        """Whether it is an empty folder on another file system than when it was marked."""
        if self.subvolume and self.path:
            return not self.path.exists()
        marker = self.marker() if is_folder(self.name) else None
        return marker is not None and self.is_empty() and marker.mount_point != _mount_point(Path(self.name))

    def create(self, like: Path | None = None) -> Path:
        """Make it if it is missing, and return its folder. ``like`` has the owner that it is going to have."""
        if self.path is None and is_folder(self.name):
            os.makedirs(self.name)
        elif self.subvolume and self.has_lost_its_disk():
            self.entry.unlink()
            self.entry.mkdir()
        elif self.path is None:
            # podman gives a volume another owner at its first mount (findings/podman-volume-first-mount-owner.sh)
            keeps = like is not None and "podman" in output("docker", "--version")
            owner = [f"--opt=o=uid={like.stat().st_uid},gid={like.stat().st_gid}"] if like and keeps else []
            output("docker", "volume", "create", *owner, "--", self.name)
        self._look()
        return self.folder

    def remove(self) -> None:
        """Remove it with its data, if it exists."""
        if self.path is not None and is_folder(self.name):
            shutil.rmtree(self.folder)
        elif self.path is not None:
            pool.remove_entering(self.name)
            self._release()
            self.entry.mkdir(exist_ok=True)
            output("docker", "volume", "rm", "--", self.name)
        self.forget()
        _entry_file(self.name).unlink(missing_ok=True)
        if not is_folder(self.name):
            for settings in Path(SETTINGS_FOLDER).glob(f"*/{self.name}.conf"):  # later data must not wait for its log
                settings.unlink(missing_ok=True)
            Path(UNRECORDED, self.name).unlink(missing_ok=True)
        self.path = None

    def _release(self) -> None:
        """Remove what keeps the engine from removing a volume: stopped replicas, and a link."""
        ended = ("--filter=label=flotilla", "--filter=status=exited", "--filter=status=created")
        if ids := output("docker", "ps", "--all", "--quiet", f"--filter=volume={self.name}", *ended).split():
            # they may go with another of their volumes; one that stays is refused below
            run("docker", "rm", "--volumes", *ids)
        if self.subvolume and self.path:
            if output("docker", "ps", "--all", "--quiet", f"--filter=volume={self.name}").strip():
                raise CtlError(f"cannot remove {self.name}, which a container has mounted: remove that first")
            try:  # by its token a removal that was interrupted goes on
                self.mark(replace(self.marker() or Marker(0), complete=False))
            except OSError:  # the disk is full
                self.forget()
            pool.remove_data(self.path)
            self.entry.unlink()
            pool.trim()

    def incoming(self, upload: str = "") -> Storage:
        """Return the place on the same file system at which a copy is made before it takes this one's name.

        :param upload: the token of a client's upload, which the cluster does not keep apart from other copies
        """
        word = f"flotilla-upload-{digest(upload)}" if upload else INCOMING
        return Storage(
            f"{os.path.realpath(self.name)}.{word}" if is_folder(self.name) else f"{word}.{digest(self.name)}"
        )

    def provide_incoming(self, upload: str = "", application: str = "", size: int = 0) -> Storage:
        """Return its :meth:`incoming` copy, which is made if it is missing. A volume in the pool stays there.

        :param application: in whose part of the pool a new copy of ``size`` bytes lies, if that has room; "" for none
        """
        incoming = self.incoming(upload)
        is_new, application = incoming.path is None, self.subvolume.parent.name if self.subvolume else application
        incoming.create()
        if is_new and application and self.is_plain and not is_folder(self.name) and pool.can_take(size):
            incoming.join_pool(application, self.name)
        return incoming

    def check_free(self) -> None:
        """Raise CtlError if a copy cannot take its place without replacing something."""
        if not self.is_empty():
            remove = f"remove it with 'flotilla volume rm --machine {socket.gethostname()} {self.name}'"
            how = f"rename {self.name}" if is_folder(self.name) else remove
            raise CtlError(
                f"has files in {self.name} already, and nothing is copied over them: look at them, and {how}"
            )
        if self.path is not None and os.path.ismount(self.folder):
            raise CtlError(f"has a file system of its own at {self.name}: have the service use a folder in it")
        self.require_unmounted()

    @property
    def can_be_renamed(self) -> bool:
        """Whether it is missing, or a folder of its own: no file, link, mount point or mount of a driver."""
        if self.path is None or not is_folder(self.name):
            return self.is_plain
        return self.path.is_dir() and self.path.resolve() == self.path and not os.path.ismount(self.path)

    def find_files(self) -> Path:
        """Return the folder with its files, also while no container runs. No link that a container may have made
        leads there."""
        if not (self.bound or is_folder(self.name)):
            return self.folder.resolve()
        path = Path(self.bound or self.name)
        links = [one for one in (path, *path.parents) if one.is_symlink()]
        for source in _list_written_folders() if links else ():
            if link := next((one for one in links if one.parent.resolve().is_relative_to(source)), None):
                raise CtlError(
                    f"{link} is a symbolic link inside {source}, where a container may have put it, and is not"
                    " followed: replace it with a folder, or name its target in volumes"
                )
        if not path.is_dir():
            raise CtlError(f"{path} is no folder, and only folders are copied: mount its folder, or add :ro")
        return path.resolve()

    def require_one_file_system(self) -> None:
        """Raise CtlError if something is mounted inside a folder, which a backup would leave out."""
        if self.bound or is_folder(self.name):
            top, mounts = f"{self.find_files()}/", json.loads(output("findmnt", "--json", "--list", "--output=TARGET"))
            if inner := [one["target"] for one in mounts["filesystems"] if one["target"].startswith(top)]:
                raise CtlError(f"has another file system at {inner[0]}, inside {self.name}: mount it beside that")

    def require_unmounted(self) -> None:
        """Raise CtlError if a running container has it."""
        if users := self.containers(writable=False):
            raise CtlError(f"runs {', '.join(users)} with {self.name}: stop that first")

    def list_foreign_containers(self) -> list[str]:
        """Return the names of the containers of others, running or not, for which the engine would not remove it."""
        found = [] if is_folder(self.name) else inspect_containers("--all", f"--filter=volume={self.name}")
        return [one.name for one in describe_foreign(found)]

    def rename(self, name: str) -> Storage:
        """Give its data another name, without its marker, and return that volume or folder."""
        self.require_unmounted()
        (renamed := Storage(name)).check_free()
        renamed.create(like=self.folder)
        exchange(self.entry, renamed.entry)
        self._look()
        self.remove()
        return Storage(name)

    def set_aside(self, label: str, application: str) -> None:
        """Free its name. Its data get the name ``NAME.LABEL``, and a marker from which the cluster makes a record."""
        name = f"{self.name}.{label}"
        if self.path is None:
            return
        # an empty volume belongs to the moment too, unless it is what a loss or an interruption has left
        if self.is_empty() and (self.has_lost_its_disk() or not self.marker() or not Storage(name).is_empty()):
            self.remove()
        else:
            self.rename(name).mark_as_copy(self.name, label, application)

    def mark_as_copy(self, original: str, label: str, application: str) -> None:
        """Note that it has what was set aside of another volume."""
        record = Volume(self.name, "", application, used=True, id=secrets.token_hex(8), copy_of=original, label=label)
        self.mark(Marker(1, record=record))

    def install(self, marker: Marker, upload: str = "") -> None:
        """Put the incoming copy in its place. An interruption leaves a marker that is not complete."""
        incoming = self.incoming(upload)
        self.check_free()
        if self.subvolume:
            self.remove()
        self.create(like=incoming.folder)
        self.mark(replace(marker, complete=False))
        if incoming.subvolume:
            exchange(self.entry, incoming.entry)
            self._look()
            self.note_entry()
        else:
            os.rename(incoming.folder, self.folder)
        output("sync", "--file-system", str(self.folder))
        self.mark(marker)
        self.incoming(upload).remove()


class StorageWithoutEngine(Storage):
    """A volume in the pool while docker or podman does not answer. It can be checked, marked and read."""

    def _inspect(self) -> dict[str, Any]:
        if not (file := _entry_file(self.name)).exists() or not Path(entry := file.read_text()).is_symlink():
            raise CtlError(f"cannot find {self.name} while its container engine does not answer: repair that")
        return {"Mountpoint": entry}

    def containers(self, writable: bool) -> tuple[str, ...]:
        """Return the processes that have it mounted, by the kernel's tables: see proc_pid_mountinfo(5)."""
        own, found = f"/{self.folder.relative_to(pool.POOL)}/", []
        for table in Path("/proc").glob("[0-9]*/mountinfo"):
            with contextlib.suppress(OSError):  # the process has ended
                mounts = (line.split()[3:6] for line in table.read_text(errors="replace").splitlines())
                modes = [mode for root, place, mode in mounts if own in f"{root}/" and MOUNTS not in place]
                if any(mode.startswith("rw") or not writable for mode in modes):
                    found.append(f"the process {table.parent.name}")
        return tuple(found)
