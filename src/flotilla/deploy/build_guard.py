# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keeps a deployer's build, which runs as root on a machine, from the machine's files and credentials."""

from __future__ import annotations

import io
import os
import posixpath
import subprocess
import tarfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import IO

from ..common.network import CLOUD_METADATA
from ..compose.context import FILES, SECRETS, name_dockerfile, name_folder
from ..messages.errors import CtlError, ForbiddenError
from ..messages.image_names import find_builder
from ..plan.access.authorization import require_grants
from ..plan.access.builds import list_base_images, list_dockerfile_needs
from ..plan.access.images import list_image_needs
from ..plan.errors import DeniedError
from ..runtime.registries import check_public
from ..spec.deployment import Build

_DOCKERFILE_MAX = 2**20
#: Engines read these at the top of a context themselves. The client has applied them.
_IGNORE_FILES = (".dockerignore", ".containerignore")
_RULES = """table inet {table} {{
    chain forward {{
        type filter hook forward priority -10
        iifname {{ "docker0", "podman0", "cni-podman0" }} ct original ip daddr {{ {addresses} }} tcp dport != 53 reject
    }}
}}"""


class _Paths:
    """The members of an archive so far. Unpacking them follows no link, and they are all in the build's folders."""

    def __init__(self, build: Build) -> None:
        self.folders = [f"{FILES}/{name_folder(build, number)}" for number in range(len(build.contexts) + 1)]
        self.dockerfile = f"{FILES}/{name_dockerfile(build)}"
        secrets = (f"{SECRETS}/{number}" for number in range(len(build.secrets)))
        self._single = {self.dockerfile, f"{self.dockerfile}.dockerignore", *secrets}
        self._types = dict.fromkeys(self.folders, tarfile.DIRTYPE)

    def admit(self, member: tarfile.TarInfo) -> bool:
        """Return whether a member may be unpacked after those before it."""
        name, kind = member.name, tarfile.REGTYPE if member.isreg() else member.type
        parents = [name[:at] for at, letter in enumerate(name) if letter == "/"]
        if name != posixpath.normpath(name) or any(
            self._types.setdefault(one, tarfile.DIRTYPE) != tarfile.DIRTYPE for one in parents
        ):
            return False
        if name in self._types:
            return kind == self._types[name] == tarfile.DIRTYPE and bool({name, *parents}.intersection(self.folders))
        self._types[name] = kind
        if not {*parents}.intersection(self.folders):
            return name in self._single and member.isreg()
        if member.islnk():
            return self._types.get(member.linkname) == tarfile.REGTYPE and member.linkname not in self._single
        return kind in (tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE)


def _check_dockerfile(text: bytes, build: Build, grants: Sequence[str], foreign_images: Sequence[str]) -> None:
    if len(text) > _DOCKERFILE_MAX:
        raise CtlError(f"the Dockerfile has more than {_DOCKERFILE_MAX} bytes: move its contents to files")
    application, dockerfile = find_builder(build.name), text.decode(errors="replace")
    try:
        require_grants(application, list_dockerfile_needs(dockerfile, build.options), grants)
        verdicts = check_public(list_base_images(dockerfile, build.options), foreign_images)
        require_grants(application, list_image_needs([verdicts]), grants)
    except DeniedError as error:
        raise ForbiddenError(str(error)) from None


def copy_archive(
    source: IO[bytes], target: IO[bytes], build: Build, grants: Sequence[str], foreign_images: Sequence[str] = ()
) -> None:
    """Write a build's archive anew, so that tar reads just what was checked. Raises CtlError and OSError.

    After an error the copy has no end.
    """
    paths = _Paths(build)
    try:
        with (
            tarfile.open(fileobj=source, mode="r|") as given,
            tarfile.open(fileobj=target, mode="w|", format=tarfile.GNU_FORMAT) as copy,
        ):
            for member in given:
                if not paths.admit(member):
                    hint = "a deployer's build takes files, folders and links: add it to .dockerignore"
                    raise CtlError(f"the build's sources have {member.name[:200]!r}, and {hint}")
                folder, _slash, name = member.name.rpartition("/")
                if member.issym() and name in _IGNORE_FILES and folder in paths.folders:
                    continue
                content = given.extractfile(member) if member.isreg() else None
                if content and member.name == paths.dockerfile:
                    _check_dockerfile(text := content.read(_DOCKERFILE_MAX + 1), build, grants, foreign_images)
                    content = io.BytesIO(text)
                member.type, member.size = (tarfile.REGTYPE, member.size) if content else (member.type, 0)
                copy.addfile(member, content)
    except (tarfile.TarError, ValueError) as error:
        raise CtlError(f"the build's sources are no whole archive ({error}): deploy again") from None


@contextmanager
def close_metadata() -> Iterator[None]:
    """Keep the containers of the engine's own bridge, as builds are, from the cloud's metadata. Raises CtlError."""
    table = f"flotilla_build_{os.getpid()}"
    rules = _RULES.format(table=table, addresses=", ".join(CLOUD_METADATA))
    done = subprocess.run(["nft", "--file", "-"], input=rules, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CtlError(f"cannot keep the build from the cloud's metadata service: {done.stderr.strip()}")
    try:
        yield
    finally:
        subprocess.run(["nft", "delete", "table", "inet", table], check=False)
