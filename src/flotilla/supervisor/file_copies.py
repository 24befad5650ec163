# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Unpacks the project's read-only files into memory, once for each version. They may be secrets."""

from __future__ import annotations

import os
import shutil
from collections.abc import Collection

from ..messages.volumes import covers
from ..spec.container import Mount
from ..spec.project_files import ProjectFiles
from . import host
from .project_files.folder import Folder
from .project_files.volume import name_version, read_archive


def provide_copy(files: ProjectFiles) -> Mount:
    """Unpack a tree unless the machine has it, and return its mount. Raises OSError."""
    (copies := host.STATE / "project-files").mkdir(mode=0o700, exist_ok=True)
    place = copies / name_version(files)
    if not (place / "tree").exists():
        shutil.rmtree(place, ignore_errors=True)  # only an interruption leaves anything
        (draft := Folder(place / "draft")).root.mkdir(parents=True)
        (place / "parts").write_text(" ".join(files.parts))
        listing, contents = read_archive(files)
        for path in filter(None, listing):
            draft.write(path, listing[path], contents[path])
        draft.adjust("", listing[""])
        draft.root.rename(place / "tree")
    return Mount(str(place / "tree" / files.file), files.target, read_only=True)


def remove_unused_copies(mounted: Collection[str]) -> None:
    """Remove the trees that no unit names any more, unless they hold one of these paths. Raises OSError."""
    for listing in (host.STATE / "project-files").glob("*/parts"):
        is_named = all(map(os.path.exists, listing.read_text().split()))
        if not is_named and not any(covers(str(listing.parent), path) for path in mounted):
            if (tree := listing.with_name("tree")).exists():
                tree.rename(listing.with_name("draft"))  # or half of it could pass for all
            shutil.rmtree(listing.parent)
