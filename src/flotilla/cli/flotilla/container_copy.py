# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""``flotilla cp``: files between this computer and a replica's container, by the rules of ``docker cp``."""

from __future__ import annotations

import os
import posixpath
import re
import shutil
import tarfile
import tempfile
from pathlib import Path

from ...client.session import err
from ...client.streams import Stream, write_to
from ...common.unit.name import instance_of
from ...messages.errors import CtlError, UsageError
from ...messages.service_names import list_placed, name_replica
from ...messages.stream_calls import IsFolder, ReadArchive, Target, WriteArchive
from . import archives
from .context import Context

_IN_CONTAINER = re.compile(r"([A-Za-z0-9_][\w.-]*):(.+)", re.DOTALL)


def _give_to_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


def _send(context: Context, source: str, target: Target, path: str) -> None:
    client, is_folder = context.session.client, os.path.isdir(source) and not os.path.islink(source)
    if not Stream(IsFolder(path), target).run(client, write_to(2)):
        folder, name = path, "" if source.endswith("/.") or source == "." else Path(os.path.abspath(source)).name
    elif path.endswith("/") and not is_folder:
        raise CtlError(f"the container has no folder {path}: create it, or give the path of the new file")
    else:
        folder, name = posixpath.split(path.rstrip("/"))
    entries = {source: name} if name else {os.path.join(source, one): one for one in sorted(os.listdir(source))}
    with tempfile.TemporaryFile() as packed:  # so that a file that cannot be read leaves no half of a copy
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for own, theirs in entries.items():
                archive.add(own, theirs, filter=None if context.arguments.archive else _give_to_root)
        size = packed.tell()
        packed.seek(0)
        packed.flush()
        archives.upload(client, WriteArchive(folder or "/"), target, packed.fileno(), size)


def _copy_in(context: Context, source: str, service: str, path: str) -> None:
    if source != "-" and not os.path.lexists(source):
        raise CtlError(f"{source} does not exist: correct the path")
    places = list_placed(context.state, service, context.arguments.index)
    if source == "-" and len(places) > 1:
        raise UsageError(f"service {service} has {len(places)} replicas, and input is read once: choose with --index")
    for unit, replica in places:
        target = Target(context.name, service, int(instance_of(unit.name) or 0), replica.machine)
        if source == "-":
            archives.upload(context.session.client, WriteArchive(path), target, 0, 0)
        else:
            _send(context, source, target, path)
        err(
            f"Copied to {name_replica(context.name, unit.name)}:{path} on {context.state.machine_name(replica.machine)}"
        )


def _move(source: Path, destination: Path) -> None:
    """Move a file or folder. A folder is merged with one that is there, and no link is followed."""
    kinds = [one.is_dir() and not one.is_symlink() for one in (source, destination)]
    if all(kinds):
        source.chmod(0o700)
        for entry in source.iterdir():
            _move(entry, destination / entry.name)
    elif any(kinds) and os.path.lexists(destination):
        raise CtlError(f"{destination} is in the way: a folder replaces no file, and a file no folder")
    else:
        os.replace(source, destination)


def _copy_out(context: Context, target: Target, path: str, destination: str) -> None:
    client, call = context.session.client, ReadArchive(path)
    if destination == "-":
        Stream(call, target).run(client, write_to(1))
        return
    is_into = os.path.isdir(destination)
    folder = Path(destination if is_into else os.path.dirname(destination.rstrip("/")) or ".")
    if not folder.is_dir():
        raise CtlError(f"there is no folder {folder} on this computer: create it first")
    # what a container gives is unpacked by itself first, so that no link in it leads to a file of the user's
    staging = Path(tempfile.mkdtemp(prefix=".flotilla-cp-", dir=folder))
    try:
        (unpacked := staging / "files").mkdir()
        words = ["tar", "-x", "-f", "-", "-C", str(unpacked), *([] if context.arguments.archive else ["-o"])]
        archives.download_to(client, call, target, words, 0)
        is_content = posixpath.basename(path) == "." or not path.strip("/")
        entries = [unpacked] if is_content else list(unpacked.iterdir())
        if len(entries) != 1:
            raise CtlError(f"the container has given {len(entries)} files for {path}: copy its folder")
        if destination.endswith("/") and not is_into and not entries[0].is_dir():
            raise CtlError(f"there is no folder {destination}: create it, or give the path of the new file")
        own = folder / entries[0].name if is_into and not is_content else Path(destination)
        _move(entries[0], own.resolve() if is_into and is_content else own)
    finally:
        shutil.rmtree(staging, ignore_errors=True)


def cp_command(context: Context) -> int:
    given = context.arguments
    source, destination = (_IN_CONTAINER.fullmatch(word) for word in (given.source, given.destination))
    try:
        if source and not destination:
            _copy_out(context, Target(context.name, source[1], given.index), source[2], given.destination)
        elif destination and not source:
            _copy_in(context, given.source, destination[1], destination[2])
        else:
            raise UsageError("give SERVICE:PATH on one side, as in: flotilla cp db:/tmp/dump.sql .")
    except BrokenPipeError:
        raise
    except OSError as error:
        raise CtlError(f"cannot copy: {error}") from None
    return 0
