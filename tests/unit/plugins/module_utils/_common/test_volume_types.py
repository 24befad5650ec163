# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Modules decode these records with the Python of a managed host, which may be older than fleetd's."""

from __future__ import annotations

from ansible_collections.flotilla.cluster.plugins.module_utils._common import codec
from ansible_collections.flotilla.cluster.src.flotilla.messages.volumes import Volume, VolumeList, VolumeStatus


def test_a_list_of_volumes_is_decoded() -> None:
    listed = VolumeList((VolumeStatus(Volume("data", "machine")),))
    assert codec.decode(VolumeList, codec.encode(listed)) == listed
