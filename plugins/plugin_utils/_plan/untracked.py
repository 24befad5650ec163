# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Decides how git is kept from secrets that tasks write on the controller, and that have to stay plain."""

from __future__ import annotations

import os

from ...module_utils._cloud.document import LAYOUT_NAMES
from .._gitignore import literal
from .hosts import Cluster, Controller, Hide, Host, Writing


def _documents(folder: str) -> Hide:
    """What hides the documents, images, keys and token of role cloud_config, anywhere below a folder."""
    names = sorted({name.partition("/")[0] for name in LAYOUT_NAMES})
    patterns = (*names, "*.iso*", ".flotilla.*", "/.pki/", "/.discovery-token*", "/.gitignore")
    # An HTTP server may have to pass through it; the folders of machines have their own mode.
    return Hide(folder, patterns, 0o777)


def plan_untracked(
    host: Host, cluster: Cluster, controller: Controller, token_file: str = "", directory: str = "", folder: str = ""
) -> Writing:
    """Decide about a discovery token, or about documents.

    :arg token_file: the path of the token
    :arg directory: cloud_config_directory
    :arg folder: cloud_config_folder, if the documents are written on the controller
    """
    if token_file:
        place, name = os.path.split(token_file)
        return Writing([], [Hide(place, (f"/{literal(name)}*", "/.gitignore"))])
    elsewhere = folder and not folder.startswith(f"{directory.rstrip('/')}/")
    places = [directory, *([os.path.dirname(folder.rstrip("/"))] if elsewhere else [])]
    return Writing([], [_documents(place) for place in places if controller.writable(f"{place}/.gitignore")])
