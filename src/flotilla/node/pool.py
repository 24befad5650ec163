# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The pool: a btrfs file system for the volumes of applications with a standby or with backups.

If ``POOL`` is not on btrfs already, a sparse file beside the engine's own volumes is mounted there. An application has
``POOL/NAME/live-*``, a subvolume with a folder for each of its volumes, so that one snapshot has them all from one
moment, and read-only ``snapshot-*`` and ``base-*``. In the engine's folder of a volume, a link takes the place of its
data. All functions raise CtlError and OSError.
"""

from __future__ import annotations

import contextlib
import fcntl
import itertools
import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field
from functools import cache
from operator import itemgetter
from pathlib import Path

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.layout import RUNTIME
from ..common.lazy_dataclass import dataclass
from ..common.unit.name import APPLICATION_NAME
from ..messages.errors import CtlError
from ..messages.volumes import POOL_FOLDER, POOL_UNIT, StoredSnapshot, size_text
from .programs import output, reason, run

POOL, UNIT = Path(POOL_FOLDER), Path("/etc/systemd/system", POOL_UNIT)
#: Leads to the pool's file, so that the engine need not be asked for its folder each time.
_IMAGE_LINK = POOL.with_suffix(".img")
_SNAPSHOT, _HELD, _BASE = "snapshot-", "held-", "base-"
#: Bytes of the pool's file without data from which it is trimmed, and the least seconds between two such times.
WASTE, TRIM_SECONDS = 16 << 20, 120
#: Bytes that are read ahead of a copy, in pieces that are not larger than the second.
PREFETCH_MOST, _SMALL = 512 << 20, 128 << 10
_EXTENT = re.compile(r"update_extent +(.+?) +offset=(\d+) len=(\d+)\n")
_IS_IN_USE = f'grep -qs "^[0-9]* [0-9]* [0-9:]* /[^ ].* - btrfs $(findmnt -n -o SOURCE {POOL}) " /proc/[0-9]*/mountinfo'
# Without copy-on-write between snapshots, and without a second page cache, a database commits half again as fast.
_UNIT_TEXT = """\
[Unit]
Description=File system of the volumes that have snapshots
RequiresMountsFor={image} {pool}
ConditionPathExists={image}
Before=docker.service fleet.service

[Service]
Type=oneshot
RemainAfterExit=yes
# btrfs turns read-only for good when the disk below it has been full. While a container has a folder of it, it could
# not be mounted again, and stays a fault of this machine.
ExecStart=/bin/sh -c '! findmnt --options=ro {pool} || {is_in_use} || umount {pool}'
ExecStart=/bin/sh -c 'mountpoint -q {pool} || mount -t btrfs -o loop,noatime,nodatacow,nodiscard {image} {pool}'
# Some file systems have no direct I/O. The pool is only slower there.
ExecStart=-/bin/sh -c 'losetup --direct-io=on "$(findmnt -n -o SOURCE {pool})"'

[Install]
WantedBy=multi-user.target
"""


@dataclass(frozen=True)
class Snapshot:
    """What the file beside a snapshot says: the cluster's record when it was made, and the folder of each volume."""

    content: StoredSnapshot
    folders: Mapping[str, str] = field(default_factory=dict)

    @property
    def path(self) -> Path:
        return snapshot_path(self.content.application, self.content.name)

    def get_folder(self, volume: str) -> str:
        """Return the name of a volume's folder in it. Raises CtlError."""
        if volume not in self.folders:
            raise CtlError(f"its standby copy of {self.content.application} does not have {volume}")
        return self.folders[volume]

    def write(self) -> None:
        """Store it beside the snapshot."""
        self.path.with_suffix(".json").write_text(json.dumps(codec.encode(self)))


@dataclass(frozen=True)
class Base(Snapshot):
    """A copy of a snapshot, from which its log leads to later times: see :mod:`.recovery_windows`.

    :ivar taken: a time by the clock of its databases at which the snapshot had been made
    :ivar changed: the bytes that differ from the base before
    """

    taken: float = 0.0
    changed: int = 0

    @property
    def path(self) -> Path:
        return folder_of(self.content.application) / super().path.name.replace(_SNAPSHOT, _BASE, 1)


def _is_there() -> bool:
    return POOL.exists() and output("stat", "--file-system", "--format=%T", str(POOL)).strip() == "btrfs"


@cache
def _image() -> Path:
    if _IMAGE_LINK.exists():
        return _IMAGE_LINK.readlink()
    known = json.loads(output("docker", "info", "--format={{json .}}"))
    return Path(known.get("DockerRootDir") or known["store"]["graphRoot"], "flotilla-pool.img")


def _make(image: Path) -> None:
    if not image.exists():
        new = image.with_suffix(".new")
        with open(os.open(new, os.O_CREAT | os.O_TRUNC | os.O_WRONLY, 0o600), "wb") as file:
            file.truncate(shutil.disk_usage(image.parent).total)
        output("mkfs.btrfs", "--quiet", "--nodiscard", "--metadata=single", str(new))
        new.rename(image)
        output("sync", str(image), str(image.parent))
    _IMAGE_LINK.unlink(missing_ok=True)
    _IMAGE_LINK.symlink_to(image)
    write_atomic(UNIT, _UNIT_TEXT.format(image=image, pool=POOL, is_in_use=_IS_IN_USE), 0o644)
    output("systemctl", "enable", "--quiet", UNIT.name)


def _unmake(image: Path) -> None:
    """Remove a pool that has never been mounted. Each boot and each inventory would fail on it."""
    run("systemctl", "disable", "--quiet", UNIT.name)
    run("systemctl", "reset-failed", UNIT.name)
    for path in (UNIT, _IMAGE_LINK, image):
        path.unlink(missing_ok=True)


def mount(create: bool = False) -> None:
    """Have the pool mounted. Without ``create`` it has to exist."""
    if create and not shutil.which("btrfs"):
        raise CtlError("lacks btrfs-progs: run site.yml")
    POOL.mkdir(mode=0o700, parents=True, exist_ok=True)
    with POOL.with_suffix(".lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        if _is_there() and not (UNIT.exists() and os.statvfs(POOL).f_flag & os.ST_RDONLY):
            return
        is_new = create and not _image().exists()
        if create:
            _make(_image())
        done = run("systemctl", "restart", UNIT.name)
        if not _is_there():
            if is_new:
                _unmake(_image())
            hint = "it needs btrfs and loop devices in the kernel, or a disk with btrfs mounted there"
            why = reason(done) if done.returncode else "its file is gone"
            raise CtlError(f"cannot mount {POOL} ({why}): see 'journalctl -u {UNIT.stem}'; {hint}")


def can_take(size: int) -> bool:
    """Return whether so many bytes fit into the pool, which is made if need be. Not every kernel can have one."""
    try:
        mount(create=True)
    except (CtlError, OSError):
        return False
    return not os.statvfs(POOL).f_flag & os.ST_RDONLY and measure_room(POOL) >= size


def free_bytes() -> int:
    """Return how much more the pool can take, which for a sparse file depends on the disk below it."""
    return min(shutil.disk_usage(one).free for one in (POOL, *([_image().parent] if UNIT.exists() else [])))


def compute_reserve(folder: Path) -> int:
    """Return the bytes that copies leave free at a folder, for the machine's own services."""
    return max(256 << 20, min(shutil.disk_usage(folder).total // 10, 2 << 30))


def measure_room(folder: Path) -> int:
    """Return the bytes that a copy may take at a folder, in the pool or not; below 0 if the reserve is in use."""
    return (free_bytes() if folder.is_relative_to(POOL) else shutil.disk_usage(folder).free) - compute_reserve(folder)


def require_room(folder: Path, size: int = 0) -> None:
    """Raise CtlError unless a copy of so many bytes fits at a folder."""
    if (room := measure_room(folder)) < size:
        reserve, place = compute_reserve(folder), f" in {POOL}" * folder.is_relative_to(POOL)
        raise CtlError(f"has {size_text(room + reserve)} free{place}, and needs {size_text(size + reserve)}: make room")


def folder_of(application: str) -> Path:
    """Return the folder with an application's subvolumes."""
    if not APPLICATION_NAME.fullmatch(application):
        raise CtlError(f"{application!r} is not the name of an application")
    (folder := POOL / application).mkdir(mode=0o700, exist_ok=True)
    return folder


def locate_logs(application: str) -> Path:
    """Return the folder for an application's new logs, which may not exist yet. It is on the pool's disk.

    They need no snapshots, and stay out of the pool's file: each fsync in there is two of that file.
    """
    folder = folder_of(application)
    return _image().parent.resolve() / "flotilla-logs" / folder.name if UNIT.exists() else folder


@contextlib.contextmanager
def lock(folder: Path) -> Iterator[None]:
    """Keep others waiting who add volumes to an application's folder, or remove some."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def snapshot_path(application: str, name: str) -> Path:
    if not name.replace("-", "").isalnum():
        raise CtlError(f"{name!r} is not the name of a snapshot")
    return folder_of(application) / f"{_SNAPSHOT}{name}"


def _is_whole(path: Path) -> bool:
    """Whether a snapshot has arrived: btrfs receive makes it read-only as its last step."""
    done = run("btrfs", "property", "get", "-ts", str(path), "ro")
    if done.returncode and path.exists():
        raise CtlError(reason(done))
    return done.stdout.strip() == "ro=true"


def read_snapshots(application: str = "*") -> list[Snapshot]:
    """Return the whole snapshots of an application, or of all, the oldest first. It disturbs no copy."""
    if UNIT.exists() and not _is_there() and _image().exists():
        mount()
    found = []
    for file in sorted(POOL.glob(f"{application}/{_SNAPSHOT}*.json"), key=lambda one: one.name):
        # it has been removed meanwhile, or is damaged and so of no use
        with contextlib.suppress(FileNotFoundError, ValueError):
            one = codec.decode(Snapshot, json.loads(file.read_bytes()))
            if _is_whole(one.path) and all((one.path / folder).is_dir() for folder in one.folders.values()):
                found.append(one)
    return found


def read_bases(application: str = "*") -> list[Base]:
    """Return the bases of an application, or of one after the other, the oldest first."""
    found = []
    for file in sorted(POOL.glob(f"{application}/{_BASE}*.json")):
        with contextlib.suppress(FileNotFoundError, ValueError):  # as for a snapshot
            found += [codec.decode(Base, json.loads(file.read_bytes()))] * file.with_suffix("").is_dir()
    return found


def delete_bases(application: str = "*", kept: Iterable[Base] = ()) -> None:
    """Remove the bases of an application, or of all, but for some. Those without a readable file go too."""
    for path in {one.with_suffix("") for one in POOL.glob(f"{application}/{_BASE}*")} - {base.path for base in kept}:
        delete(path)


def find_snapshot(application: str, name: str = "") -> Snapshot:
    """Return an application's snapshot of this name, or for "" its newest. Raises CtlError."""
    if found := [one for one in read_snapshots(application) if name in ("", one.content.name)]:
        return found[-1]
    raise CtlError(f"no longer has that standby copy of {application}: see 'flotilla volume ls'")


def take_snapshot(subvolume: Path, name: str) -> Path:
    """Make a read-only snapshot beside a subvolume, in place of any of that name, and return it."""
    delete(snapshot := subvolume.with_name(name))
    output("btrfs", "--quiet", "subvolume", "snapshot", "-r", str(subvolume), str(snapshot))
    return snapshot


@contextlib.contextmanager
def hold(subvolume: Path) -> Iterator[Path]:
    """Yield a read-only snapshot that lasts as long as the block. Nothing of it is in the page cache."""
    held = take_snapshot(subvolume, f"{_HELD}{os.getpid()}")
    try:
        yield held
    finally:
        delete(held)


def reclaim() -> None:
    """Remove what ended processes have held, and give the disk what the pool's file has beyond its data."""
    for held in POOL.glob(f"*/{_HELD}*"):
        if not Path("/proc", held.name.removeprefix(_HELD)).exists():
            run("btrfs", "--quiet", "subvolume", "delete", str(held))  # another request may be faster
    stamp = Path(RUNTIME, "pool-trimmed")
    if UNIT.exists() and (not stamp.exists() or abs(time.time() - stamp.stat().st_mtime) > TRIM_SECONDS):
        stamp.touch()
        used = shutil.disk_usage(POOL).used
        if _image().exists() and 512 * _image().stat().st_blocks - used > max(WASTE, used // 4):
            trim()


def snapshots(application: str) -> list[str]:
    """Return the names of an application's snapshots, the oldest first. Those that have not arrived whole go."""
    found = []
    for path in sorted(filter(Path.is_dir, folder_of(application).glob(f"{_SNAPSHOT}*"))):
        if _is_whole(path):
            found.append(path.name.removeprefix(_SNAPSHOT))
        else:
            delete(path)
    return found


def delete(subvolume: Path) -> None:
    """Remove a subvolume, if it exists."""
    if subvolume.exists():
        output("btrfs", "--quiet", "subvolume", "delete", str(subvolume))
    subvolume.with_suffix(".json").unlink(missing_ok=True)


def remove_data(folder: Path) -> None:
    """Remove the folder of a volume, and its subvolume with the last one."""
    if not folder.parent.exists():
        return
    with lock(folder.parent.parent):  # of several that go at the same time, none would be the last
        if {*folder.parent.glob("*")} <= {folder}:  # somebody may have wiped it
            delete(folder.parent)
        elif folder.exists():
            shutil.rmtree(folder)


def remove_entering(volume: str) -> None:
    """Remove the copy with which a volume was to enter the pool."""
    for copy in (*POOL.glob(f"*/incoming/.{volume}"), *POOL.glob(f"*/live-*/.{volume}")):
        shutil.rmtree(copy)


def trim() -> None:
    """Soon give the disk what has been removed from the pool. btrfs frees a subvolume some time after its removal."""
    if UNIT.exists():
        script = f"btrfs subvolume sync {POOL} && btrfs filesystem sync {POOL} && fstrim {POOL}"
        # it waits for ever on a pool that has turned read-only, and would keep that from being mounted anew
        ends = (f"--property={one}" for one in (f"PartOf={UNIT.name}", f"After={UNIT.name}", "RuntimeMaxSec=3600"))
        unit = ("--unit=flotilla-pool-trim", f"--setenv=PATH={os.environ['PATH']}", *ends)
        run("systemd-run", "--quiet", "--collect", *unit, "sh", "-c", script)  # one may run now


def _dump_stream(parent: Path, snapshot: Path) -> Iterator[str]:
    """Yield a line for each command of the stream that makes a snapshot from its parent."""
    script = 'btrfs --quiet send --no-data -p "$1" "$2" | btrfs receive --dump'
    words = ["sh", "-c", script, "sh", str(parent), str(snapshot)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, errors="replace") as listing:
        yield from listing.stdout or ()


def has_clones(parent: Path, snapshot: Path) -> bool:
    """Whether the stream from a parent to a snapshot names blocks that files share, as after ``cp``."""
    return any(line.startswith("clone ") for line in _dump_stream(parent, snapshot))


def list_changes(parent: Path, snapshot: Path) -> Iterator[tuple[str, int, int]]:
    """Yield path, offset and length of what differs between two snapshots. Paths are escaped as btrfs prints them."""
    for match in filter(None, map(_EXTENT.fullmatch, _dump_stream(parent, snapshot))):
        yield os.path.normpath(snapshot.parent / match[1]), int(match[2]), int(match[3])


def prefetch(changes: Iterable[tuple[str, int, int]]) -> None:
    """Have the kernel read all small changes at once. btrfs send waits for each, and a database has thousands."""
    left = PREFETCH_MOST
    for path, pieces in itertools.groupby(changes, key=itemgetter(0)):
        # a new file has another name there, and a link in its place may lead anywhere
        if os.path.realpath(path) != path or not os.path.isfile(path):
            continue
        with open(path, "rb", buffering=0) as file:
            for _path, offset, length in (one for one in pieces if one[2] <= _SMALL):
                os.posix_fadvise(file.fileno(), offset, length, os.POSIX_FADV_WILLNEED)
                if (left := left - length) < 0:
                    return
