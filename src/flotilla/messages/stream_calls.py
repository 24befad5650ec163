# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a stream can be opened for, and the messages that it carries.

A stream is a WebSocket at ``/fleet/v1/streams``. Each message is binary: a byte for its kind, then its content. The
client begins with ``CALL``, and the machine ends with ``END``. fleetd passes the messages on as they are.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import field
from typing import Any, ClassVar, TypeVar

from ..common import codec
from ..common.lazy_dataclass import dataclass

T = TypeVar("T")

#: Bytes of standard input, output and error. An empty ``INPUT`` is the end of the input.
INPUT, OUTPUT, ERRORS = 0, 1, 2
#: In JSON: a :class:`StreamRequest`, a terminal's :class:`Size`, and an :class:`End`.
CALL, RESIZE, END = 3, 4, 5
#: Ctrl-C without a terminal, and a machine's sign of life. Both are empty.
INTERRUPT, ALIVE = 6, 7

#: Bytes that are sent in one message, and that one may have.
CHUNK, MESSAGE_MAX = 64 * 1024, 4 * 2**20
#: Seconds between two signs of life of a machine, and after which its silence ends the stream.
HEARTBEAT, SILENCE = 10.0, 45.0


@dataclass(frozen=True)
class Size:
    """That of a terminal, in characters."""

    rows: int
    columns: int


@dataclass(frozen=True)
class End:
    """The exit status of what was run, or else the ``error`` for which it was not."""

    status: int = 0
    error: str = ""


class StreamCall:
    """The base of all calls. ``name`` stands for one in JSON."""

    name: ClassVar[str]


class ReplicaCall(StreamCall):
    """A call that concerns a replica. The supervisor of its machine answers it."""


@dataclass(frozen=True)
class Command:
    """A command for a container; what is empty stays as the service has it.

    :ivar environment: None removes a variable
    :ivar terminal: the size that its terminal begins with; None for no terminal
    """

    words: tuple[str, ...] = ()
    environment: Mapping[str, str | None] = field(default_factory=dict)
    user: str = ""
    workdir: str = ""
    terminal: Size | None = None


@dataclass(frozen=True)
class Exec(ReplicaCall):
    """Run a command in a replica's container."""

    name = "exec"
    command: Command


@dataclass(frozen=True)
class Run(ReplicaCall):
    """Run a command in a new container that is like a replica's, and on its machine."""

    name = "run"
    command: Command
    entrypoint: str | None = None


@dataclass(frozen=True)
class IsFolder(ReplicaCall):
    """End with 0 if a path in a replica's container leads to a folder, and else with 1."""

    name = "is-folder"
    path: str


@dataclass(frozen=True)
class ReadArchive(ReplicaCall):
    """Give a file or folder of a replica's container as a tar archive."""

    name = "read-archive"
    path: str


@dataclass(frozen=True)
class WriteArchive(ReplicaCall):
    """Unpack the input, a tar archive, into a folder of a replica's container."""

    name = "write-archive"
    path: str


@dataclass(frozen=True)
class Forward(ReplicaCall):
    """Connect input and output to a TCP port of a replica, also to one that listens on loopback alone."""

    name = "forward"
    port: int


@dataclass(frozen=True)
class BuildImage(StreamCall):
    """Build an image from the input, an archive of ``compose.context.pack``.

    :ivar options: of ``docker build``
    :ivar contexts: like ``secrets`` the names alone, in the order of the archive
    :ivar grants: for a deployer's build, those of its application; fleetd sets them, whatever the client has sent
    :ivar foreign_images: those of other applications, which it may use only if they are public; fleetd sets them too
    """

    name = "build-image"
    #: The status of a build that its machine has refused, as it lacks a grant.
    REFUSED: ClassVar[int] = 77
    tag: str
    options: tuple[str, ...] = ()
    contexts: tuple[str, ...] = ()
    secrets: tuple[str, ...] = ()
    grants: tuple[str, ...] | None = None
    foreign_images: tuple[str, ...] = ()


@dataclass(frozen=True)
class ExportVolume(StreamCall):
    """Give a volume as a tar archive; with ``standby_of`` its copy in the snapshot of that application."""

    name = "export-volume"
    volume: str
    standby_of: str = ""


@dataclass(frozen=True)
class ImportVolume(StreamCall):
    """Unpack the input, a tar archive, beside a volume. The operation with this token puts it in its place."""

    name = "import-volume"
    volume: str
    token: str


CALLS: Mapping[str, type[StreamCall]] = {
    kind.name: kind
    for kind in (Exec, Run, IsFolder, ReadArchive, WriteArchive, Forward, BuildImage, ExportVolume, ImportVolume)
}


@dataclass(frozen=True)
class Target:
    """Where a call goes: a :class:`ReplicaCall` to a service of an application, any other to a machine.

    :ivar index: the number of the replica; 0 for any, and rather one that runs
    :ivar machine: an id; for a replica it is optional
    """

    application: str = ""
    service: str = ""
    index: int = 0
    machine: str = ""


@dataclass(frozen=True)
class StreamRequest:
    """A call by its name and arguments, and where it goes."""

    name: str
    arguments: Mapping[str, object] = field(default_factory=dict)
    target: Target = Target()

    @classmethod
    def of(cls, call: StreamCall, target: Target) -> StreamRequest:
        return cls(call.name, codec.encode(call), target)


def decode_call(name: str, arguments: Mapping[str, object], calls: Mapping[str, type[StreamCall]] = CALLS) -> Any:
    """Return the call of a name. Raises ValueError; ``codec.UnknownKeyError`` for an unknown call or key."""
    if name not in calls:
        raise codec.UnknownKeyError(f"the stream {name!r}")
    return codec.decode(calls[name], arguments, is_exact=True)


def encode_message(record: object) -> bytes:
    """Return a dataclass as the content of a message."""
    return json.dumps(codec.encode(record)).encode()


def decode_message(kind: type[T], content: bytes) -> T:
    """Return the dataclass in the content of a message. Raises ValueError."""
    try:
        return codec.decode(kind, json.loads(content), is_exact=True)
    except RecursionError:
        raise ValueError("the message is nested too deeply") from None
