# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs the module flotilla.cluster.volume_info, whose file has its documentation."""

from __future__ import annotations

import typing as t

from ..plugin_utils._application import ClusterAction, Values

# isort: split
from ...src.flotilla.client.applications import Cluster
from ...src.flotilla.deploy.volumes import describe
from ...src.flotilla.messages.volumes import VolumeList


class ActionModule(ClusterAction):
    """The action that DOCUMENTATION of the module describes."""

    def act(self, cluster: Cluster, asked: Values) -> dict[str, t.Any]:
        listing = cluster.take_inventory() if asked["refresh"] else VolumeList(tuple(cluster.volume_statuses()))
        own = (one for one in listing.volumes if asked["application"] in (None, one.volume.application))
        return {"changed": False, "volumes": [*map(describe, own)], "failures": list(listing.failures)}
