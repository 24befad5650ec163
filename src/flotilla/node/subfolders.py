# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Mounts of a folder inside a volume, which docker has only since version 26.

Other containers write to the volume, so the folder is opened without following a link. The supervisor mounts what was
opened below ``MOUNTS``, which they cannot change.
"""

from __future__ import annotations

import contextlib
import os

from ..common.layout import RUNTIME

MOUNTS = f"{RUNTIME}/subfolders"
_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW


def open_below(root: str, folder: str) -> int:
    """Return a descriptor of a folder below another one. Missing ones are made, for the owner of the one above.

    Raises OSError if a part of it is a link or a file.
    """
    descriptor = os.open(root, os.O_RDONLY | os.O_DIRECTORY)  # which is a link for a volume in the pool
    for part in folder.split("/"):
        parent = descriptor
        try:
            if part == "..":
                raise OSError("it leads out of the volume")
            with contextlib.suppress(FileExistsError):  # then it is opened as it is
                os.mkdir(part, 0o755, dir_fd=parent)
                os.chown(part, os.fstat(parent).st_uid, os.fstat(parent).st_gid, dir_fd=parent, follow_symlinks=False)
            descriptor = os.open(part, _FLAGS, dir_fd=parent)
        except OSError as error:
            raise OSError(f"{folder} is no folder of the volume, and no link is followed there: {error}") from None
        finally:
            os.close(parent)
    return descriptor
