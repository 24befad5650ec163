# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognises the folder in which site.yml keeps a cluster's keys. It may lie in a project, and never leaves with it."""

from __future__ import annotations

import os
from pathlib import Path

FOLDER = ".pki"
#: The file that says how to reach a cluster. git ignores it, so a new clone has only the others of ``_MARKS``.
SETTINGS = "fleetctl.conf"
#: What is beside an inventory and may hold keys or passwords.
OF_CLUSTER = (FOLDER, "inventory.yml", "group_vars", "host_vars")
_MARKS = (SETTINGS, "etcd-client-ca.crt", "etcd-users")


def list_clusters(path: str) -> list[str]:
    """Return the folder of each cluster if a path is that of their keys. Browsers have a ``.pki`` too."""
    if os.path.basename(path) != FOLDER or not os.path.isdir(path) or not os.access(path, os.R_OK):
        return []
    folders = (os.path.join(path, name) for name in sorted(os.listdir(path)))
    return [one for one in folders if any(os.path.exists(os.path.join(one, name)) for name in _MARKS)]


def is_held_back(path: str) -> bool:
    """Return whether a path belongs to a cluster whose keys lie beside it, or is a repository that may have them."""
    folder, name = os.path.split(path)
    if name == ".git":
        return any(list_clusters(str(one)) for one in Path(folder).rglob(FOLDER))
    return name in OF_CLUSTER and bool(list_clusters(os.path.join(folder, FOLDER)))
