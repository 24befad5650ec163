# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""``node pool-new-volumes``: puts the volumes that the supervisor has just created into the pool."""

from __future__ import annotations

from collections.abc import Sequence

from ..client.session import Session
from ..messages.errors import CtlError, UsageError
from . import pool
from .programs import output, run
from .storage import Storage


def _mount_once(image: str, user: str, mounts: Sequence[str]) -> None:
    """Have podman give volumes their owner and the image's files. It does that once, and would follow no link."""
    options = ("--network=none", "--pull=never", "--no-healthcheck", *([f"--user={user}"] if user else []))
    container = output("podman", "create", *options, *(f"--volume={one}" for one in mounts), image, "true").strip()
    run("podman", "init", container)  # it runs nothing, and looks for the command only after the volumes are done
    output("podman", "rm", "--force", "--time=0", "--volumes", container)


def pool_new_volumes(_session: Session, arguments: list[str]) -> int:
    """Each volume is ``NAME``, or ``NAME:TARGET[:nocopy]`` if the engine itself mounts it in a container."""
    if len(arguments) < 4:
        raise UsageError("give an application, an image, a user and volumes")
    application, image, user, *volumes = arguments
    if not pool.can_take(0):
        raise CtlError(f"{pool.POOL} cannot be mounted, or has no room")
    if (mounts := [one for one in volumes if ":" in one]) and "podman" in output("docker", "--version"):
        _mount_once(image, user, mounts)
    try:
        for storage in map(Storage, sorted({one.partition(":")[0] for one in volumes})):
            storage.require_unmounted()
            storage.join_pool(application)
    except OSError as error:
        raise CtlError(str(error)) from None
    return 0
