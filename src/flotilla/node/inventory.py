# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Tells what data this machine has, and whether it could take a failover. All functions raise CtlError and OSError."""

from __future__ import annotations

import contextlib
import errno
import hashlib
import json
import math
import os
import re
import socket
import stat
import tempfile
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ..client.session import Session, local_machine_id, out
from ..common import codec
from ..common.unit.claim import Claim
from ..common.unit.records import SYSTEM_FOLDERS
from ..messages.data_calls import (
    CheckStandbys,
    FoundVolume,
    HashSnapshot,
    Inventory,
    ListData,
    StandbyNeeds,
    StandbyReport,
)
from ..messages.errors import CtlError
from ..messages.image_names import kept_name
from ..messages.volumes import OWNER_LABEL, UNRECORDED, VOLUME_NAME, Marker, is_folder, is_old_copy, size_text
from . import pool
from .foreign_containers import is_foreign
from .images import images
from .log_tasks import list_awaited
from .programs import output, reason, run
from .received_logs import RECEIVER_LABEL
from .storage import FOLDER_MARKERS, Storage, inspect_containers

#: Seconds for the sizes of all volumes together.
MEASURE_SECONDS = 30
#: Bytes without which a service could not run in the pool. It may use the reserve that copies leave.
LEAST_FREE = 128 << 20
_ANONYMOUS = re.compile("[0-9a-f]{64}")

Json = Mapping[str, Any]


def _inspect_volumes() -> list[dict[str, Any]]:
    """Return what the engine knows of its named volumes. No volume is left out for an error."""
    failed: list[str] = []
    while names := sorted(
        one for one in output("docker", "volume", "ls", "-q").split() if not _ANONYMOUS.fullmatch(one)
    ):
        if not (done := run("docker", "volume", "inspect", "--", *names)).returncode:
            return list(json.loads(done.stdout))
        if names == failed:  # else one has gone meanwhile
            raise CtlError(f"cannot inspect its volumes: {reason(done)}")
        failed = names
    return []


def _list_marked_folders() -> Iterator[str]:
    for file in FOLDER_MARKERS.glob("*.marker"):
        with contextlib.suppress(FileNotFoundError, ValueError):  # it is removed meanwhile, or says nothing
            if (record := codec.decode(Marker, json.loads(file.read_bytes())).record) and is_folder(record.name):
                yield record.name


def list_data(call: ListData) -> Inventory:
    """Return all data of this machine. Copies of a project's files that nobody has written to are none."""
    snapshots = tuple(one.content for one in pool.read_snapshots())
    volumes = [one for one in _inspect_volumes() if VOLUME_NAME.fullmatch(one["Name"])]
    owners = {one["Name"]: (one.get("Labels") or {}).get(OWNER_LABEL, "") for one in volumes}
    storages = [Storage(one["Name"], one) for one in volumes]
    storages = [one for one in storages if one.marker() or not Path(UNRECORDED, one.name).exists()]
    storages += [one for one in map(Storage, sorted({*call.folders, *_list_marked_folders()})) if one.path]
    found, end = [], time.monotonic() + MEASURE_SECONDS
    for number, one in enumerate(storages):
        seconds = (end - time.monotonic()) / min(len(storages) - number, 3)
        size = one.size(math.ceil(seconds)) if call.measure and seconds > 0 and one.is_plain else 0
        marker = None if one.has_lost_its_disk() else one.marker()
        found.append(FoundVolume(one.name, marker, one.is_empty(), size, owners.get(one.name, "")))
    from . import frozen, spools  # the frequent check of a standby machine needs neither

    frozen.reclaim()
    pool.reclaim()
    spools.reclaim()
    return Inventory(tuple(found), snapshots, list_awaited())


def _judge_port(claim: Claim) -> str:
    """Return why a container could not have these ports of the machine, or ""."""
    family = socket.AF_INET6 if ":" in claim.value else socket.AF_INET
    for port in range(claim.first, claim.last + 1) if claim.kind in ("tcp", "udp") else ():
        with socket.socket(family, socket.SOCK_STREAM if claim.kind == "tcp" else socket.SOCK_DGRAM) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, claim.kind == "tcp")
            try:
                probe.bind((claim.value, port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    return f"has port {port}/{claim.kind} in use: free it"
                return f"cannot listen at {claim.value} ({error.strerror}): publish the port at all addresses"
    return ""


def _judge_pool() -> str:
    """Return why the pool could not take a service's writes, or "". On a disk that hangs, this hangs."""
    try:
        pool.mount()
        if (free := pool.free_bytes()) < LEAST_FREE:
            return f"has {size_text(free)} free in {pool.POOL}: make room"
        with tempfile.TemporaryFile(dir=pool.POOL, buffering=0) as probe:
            probe.write(b"probe")
            os.fsync(probe.fileno())
    except CtlError as error:
        return str(error)
    except OSError as error:
        return f"cannot write to {pool.POOL} ({error.strerror}): see 'journalctl --dmesg' there"
    return ""


def _find_obstacles(needs: StandbyNeeds, containers: Sequence[Json], volumes: Sequence[Storage]) -> Iterator[str]:
    for path in needs.paths:
        if not os.path.exists(path):
            yield f"lacks {path}, which a service uses: provide it there"
    for known in (one for one in containers if is_foreign(one["Config"].get("Labels"))):
        name, mounted = known["Name"].lstrip("/"), (mount.get("Name") for mount in known["Mounts"])
        if taken := {name}.intersection(needs.containers) or set(needs.volumes).intersection(mounted):
            yield f"has the container {name}, which the cluster did not make, and which holds {min(taken)}: remove it"
    for one in volumes:
        if one.name in needs.volumes and not one.can_be_renamed:
            yield f"has a volume {one.name} with a driver of its own: remove it"
    yield from filter(None, map(_judge_port, needs.ports))


def check_standbys(call: CheckStandbys) -> dict[str, StandbyReport]:
    """Return by application what this machine lacks for a failover."""
    wanted = sorted({name for one in call.needs for name in (*one.images, *one.other_images)})
    having = images(sorted(set(map(kept_name, wanted))))
    missing = [name for name in wanted if kept_name(name) not in having and not images([name])]
    copies = {(one.content.application, one.content.name) for one in pool.read_snapshots()}
    of_pool, containers = _judge_pool() if copies else "", inspect_containers("--all")
    names = {name for one in call.needs for name in one.volumes}
    volumes = [Storage(name) for name in names.intersection(output("docker", "volume", "ls", "-q").split())]
    return {
        one.application: StandbyReport(
            (one.application, one.snapshot) in copies,
            tuple(name for name in one.images if name in missing),
            of_pool or next(_find_obstacles(one, containers, volumes), ""),
            tuple(name for name in one.other_images if name in missing),
        )
        for one in call.needs
    }


def _hash_folder(top: Path) -> str:
    """Return a hash of the names, owners, modes and contents below a folder."""
    total, waiting = hashlib.sha256(), [top]
    while waiting:
        info = (path := waiting.pop()).lstat()
        total.update(repr((str(path.relative_to(top)), info.st_mode, info.st_uid, info.st_gid)).encode())
        if stat.S_ISDIR(info.st_mode):
            waiting += sorted(path.iterdir())
        elif stat.S_ISLNK(info.st_mode):
            total.update(os.readlink(bytes(path)))
        elif stat.S_ISREG(info.st_mode):
            with path.open("rb") as file:
                total.update(hashlib.file_digest(file, "sha256").digest())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # the services need the page cache
    return total.hexdigest()


def hash_snapshot(call: HashSnapshot) -> dict[str, str]:
    """Return a hash of each volume in a snapshot. The pool has no checksums, as it is without copy-on-write."""
    for snapshot in pool.read_snapshots(call.application):
        if snapshot.content.name == call.snapshot:
            with pool.hold(snapshot.path) as held:
                os.nice(10)
                return {name: _hash_folder(held / folder) for name, folder in snapshot.folders.items()}
    return {}


def list_unsaved(containers: Iterable[Json], volumes: Iterable[Json], saved: Collection[str]) -> list[str]:
    """Return the volumes and folders that are not among the ``saved`` names, each with who writes to it.

    ``containers`` and ``volumes`` are as the engine describes them.
    """
    named, users = {one["Mountpoint"]: one["Name"] for one in volumes}, dict[str, str]()
    for known in (one for one in containers if RECEIVER_LABEL not in (one["Config"].get("Labels") or {})):
        for mount in (one for one in known["Mounts"] if one["RW"]):
            place = mount["Source"]
            if place in named or (mount["Type"] == "bind" and not re.fullmatch(SYSTEM_FOLDERS, place)):
                users[named.get(place, place)] = (known["Config"].get("Labels") or {}).get("flotilla.unit") or known[
                    "Name"
                ]
    return sorted(
        f"{name} ({users.get(name, 'nothing uses it now')})"
        for name in {*named.values(), *users}.difference(saved)
        if name in users or not is_old_copy(name)
    )


def print_unsaved(session: Session, _arguments: list[str]) -> int:
    """``node unsaved-volumes``: print the data of this machine that are in no backup, one on each line."""
    from ..client.applications import Cluster

    saved = []
    with contextlib.suppress(CtlError):  # without the cluster nothing counts as saved
        here = (one for one in Cluster(session).volume_statuses() if one.volume.machine == local_machine_id())
        saved = [one.volume.name for one in here if one.backup]
    try:
        for line in list_unsaved(inspect_containers(), _inspect_volumes(), saved):
            out(line)
    except OSError as error:
        raise CtlError(f"cannot list the volumes of this machine: {error}") from None
    return 0
