# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A bundle on the controller: an archive, and beside it the manifest that ``tools/bundle.py`` has written."""

from __future__ import annotations

import dataclasses
import json
import os
import re
import typing as t

from ..module_utils._common import codec

#: Debian's names of architectures, by the kernel's.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclasses.dataclass(frozen=True)
class Manifest:
    """:ivar architecture: as the kernel names it

    :ivar size: bytes of the archive
    :ivar unpacked: bytes of what is in it
    :ivar packages: the version of each Debian package that it stands for
    """

    architecture: str
    sha256: str
    size: int
    unpacked: int
    packages: t.Mapping[str, str]

    @property
    def version(self) -> str:
        """The name of its folder on a host."""
        return self.sha256[:12]


def archive_name(architecture: str) -> str:
    """:arg architecture: as the kernel names it"""
    return f"flotilla-bundle-{ARCHITECTURES.get(architecture, architecture)}.tar.gz"


def manifest_path(archive: str) -> str:
    return f"{archive.removesuffix('.tar.gz')}.json"


def find(given: str, name: str) -> tuple[str, Manifest]:
    """Return the path of an archive and its manifest. Raises ValueError with a sentence.

    :arg given: the archive, or a folder in which it has this name
    """
    path = os.path.abspath(os.path.expanduser(given))
    if not os.path.exists(path) and not os.path.exists(manifest_path(path)):
        raise ValueError(f"{path} does not exist: run 'make bundle' in a clone, and give the path of its folder dist")
    archive = os.path.join(path, name) if os.path.isdir(path) else path
    try:
        with open(manifest_path(archive), encoding="utf-8") as stream:
            manifest = codec.decode(Manifest, json.load(stream))
        if not re.fullmatch("[0-9a-f]{64}", manifest.sha256):
            raise ValueError("it has no checksum")
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        hint = "run 'make bundle' in a clone, and keep both files that it writes for an architecture"
        raise ValueError(
            f"{manifest_path(archive)}, which describes the bundle, cannot be read ({why}): {hint}"
        ) from None
    return archive, manifest
