# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Builds the image of a compose file on one machine. The others fetch it from there."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import IO

from ..client.api import Client
from ..client.session import Session
from ..client.streams import Stream, write_to
from ..common.layout import OPT, USR
from ..compose.context import FILES, SECRETS, name_dockerfile, name_folder, pack
from ..messages.errors import CtlError, ForbiddenError, UsageError
from ..messages.image_names import find_builder
from ..messages.releases import ClusterMachine
from ..messages.stream_calls import BuildImage, Target, decode_message
from ..spec.deployment import Build

#: Builds an image, on the given machine if it can choose. Raises CtlError.
Builder = Callable[[Build, ClusterMachine], None]

#: The options that some builders lack, each with its key in a compose file.
_NEWER_OPTIONS = {
    "--build-context": "additional_contexts",
    "--no-cache-filter": "no_cache_filter",
    "--secret": "secrets",
    "--shm-size": "shm_size",
    "--ulimit": "ulimits",
}
# podman's default, the OCI format, has no HEALTHCHECK. docker has BuildKit built in before 23, and since then a plugin.
_PREPARE = """set -e
umask 022
work=$(mktemp -d /var/tmp/flotilla-build.XXXXXX) memory=$(mktemp -d /dev/shm/flotilla-build.XXXXXX)
trap 'rm -rf "$work" "$memory"' EXIT
trap 'exit 1' HUP INT PIPE TERM
export BUILDAH_FORMAT=docker DOCKER_BUILDKIT=1 BUILDX_NO_DEFAULT_ATTESTATIONS=1
if ! usage=$(docker build --help 2>/dev/null </dev/null); then
    echo "$(uname -n) builds without BuildKit: install docker-buildx or docker-buildx-plugin there" >&2
    DOCKER_BUILDKIT=0
    usage=$(docker build --help </dev/null)
fi
require() {
    case $usage in *"$1 "*) return ;; esac
    echo "build.$2 needs $1, which the builder on $(uname -n) lacks: remove it, or use docker 23 or later" >&2
    exit 1
}"""


# The steps of docker's old builder are containers with the image's labels, and those of podman have the machine's
# network unless they are told otherwise. Each application gets its own caches.
_CONFINE = """if [ "$DOCKER_BUILDKIT" = 0 ]; then
    echo "without BuildKit only an administrator may build" >&2
    exit 1
fi
case $usage in
*--ignorefile*)
    export TMPDIR=/var/cache/flotilla/builds/{application}
    mkdir -p -m 0700 "$TMPDIR"
    set -- "$@" --network=private
    ;;
*) set -- "$@" --build-arg=BUILDKIT_CACHE_MOUNT_NS={application}/ ;;
esac"""


def build_script(build: Build, is_confined: bool = False) -> str:
    """Return the shell command that builds an image from the archive of ``pack`` on its standard input.

    :param is_confined: whether it is the build of a deployer
    """
    options = [
        *build.options,
        *(f"--build-context={name}=./{name_folder(build, number)}" for number, name in enumerate(build.contexts, 1)),
        *(f"--secret=id={name},src={SECRETS}/{number}" for number, name in enumerate(build.secrets)),
    ]
    used = {option.partition("=")[0] for option in options}
    words = [f"--tag={build.name}", f"--file={name_dockerfile(build)}", *options, name_folder(build)]
    lines = [
        _PREPARE,
        *(f"require {option} {key}" for option, key in _NEWER_OPTIONS.items() if option in used),
        f'tar --warning=no-timestamp -xpf - -C "$work" {FILES}' + (f' -C "$memory" {SECRETS}' if build.secrets else ""),
        f'cd "$work/{FILES}"',
        f'ln -s "$memory/{SECRETS}" .',
        # podman 4.3 does not look for this file by itself
        f"case $usage in *--ignorefile*) set -- --ignorefile={name_dockerfile(build)}.dockerignore ;; esac",
        *[_CONFINE.format(application=shlex.quote(find_builder(build.name)))] * is_confined,
        f'docker build "$@" {shlex.join(words)}',
    ]
    return shlex.join(["sh", "-c", "\n".join(lines)])


def note_script(build: Build) -> str:
    """Return the shell command that has the image removed one day. If it fails, the image only takes disk space."""
    path = f"PATH={OPT.library}:{USR.library}:$PATH"
    return f"{{ {path} docker-images {shlex.quote(build.name)} >/dev/null 2>&1 || :; }}"


@contextmanager
def _pack(build: Build) -> Iterator[IO[bytes]]:
    """Give a file with the archive of a build, at its beginning. Raises CtlError."""
    with tempfile.TemporaryFile() as context:
        try:
            pack(build, context)
            context.flush()
            context.seek(0)
        except OSError as error:
            raise CtlError(f"Nothing was changed. The sources of {build.image} cannot be packed: {error}") from None
        yield context


def _build_command(build: Build, is_confined: bool = False) -> list[str]:
    return ["sh", "-c", f"{build_script(build, is_confined)} && {note_script(build)}"]


def _check_status(build: Build, status: int) -> None:
    if status:
        raise CtlError(f"Nothing was changed. The build of {build.image} failed: see the lines above")


def stream_build(client: Client, build: Build, machine: ClusterMachine) -> None:
    """Build an image on a machine of the cluster, with the engine's output on standard error. Raises CtlError."""
    call = BuildImage(build.name, tuple(build.options), tuple(build.contexts), tuple(build.secrets))
    with _pack(build) as context:
        _check_status(build, Stream(call, Target(machine=machine.id), context.fileno()).run(client, write_to(2)))


def _run_confined(build: Build, grants: Sequence[str], foreign_images: Sequence[str]) -> int:
    """Build from the archive on standard input as far as a deployer may, and return the status. Raises CtlError."""
    from .build_guard import close_metadata, copy_archive

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the rules are removed
    words = _build_command(build, is_confined=True)
    with close_metadata(), subprocess.Popen(words, stdin=subprocess.PIPE, start_new_session=True, bufsize=0) as process:
        assert process.stdin is not None
        try:
            with suppress(BrokenPipeError):  # the script has said why it has ended
                copy_archive(sys.stdin.buffer, process.stdin, build, grants, foreign_images)
        except BaseException:
            os.killpg(process.pid, signal.SIGTERM)  # before tar sees the end of its input
            raise
    return process.returncode


def build_from_input(_session: Session, _arguments: list[str]) -> int:
    """``node build``: a machine's part of :func:`stream_build`. It reads a line with the call, then the archive."""
    line = bytearray()
    while (byte := os.read(0, 1)) not in (b"", b"\n"):  # the rest is for tar
        line += byte
    try:
        call = decode_message(BuildImage, bytes(line))
    except ValueError as error:
        raise UsageError(f"the first line of the input describes no build: {error}") from None
    contexts, secrets = dict.fromkeys(call.contexts, ""), dict.fromkeys(call.secrets, "")
    build = Build(call.tag, "", options=call.options, contexts=contexts, secrets=secrets)
    if call.grants is None:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        os.execvp("sh", _build_command(build))
    try:
        return _run_confined(build, call.grants, call.foreign_images)
    except ForbiddenError as error:
        print(error, file=sys.stderr)
        return BuildImage.REFUSED
