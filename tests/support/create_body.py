# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the supervisor asks an engine to create for a spec."""

from typing import Any
from unittest import mock

from flotilla.spec.container import ContainerConfig
from flotilla.spec.replica import ReplicaSpec
from flotilla.supervisor import host
from flotilla.supervisor.factory import Factory
from flotilla.supervisor.inspection import LEASE_LABEL


async def create_body(spec: ReplicaSpec, **joined: Any) -> dict[str, Any]:
    """Return the request's body; ``joined`` are the settings that the machine's network gives the container."""
    network = mock.AsyncMock()
    network.join.return_value = ContainerConfig(labels={LEASE_LABEL: "10.68.0.2"}, **joined)
    with mock.patch.object(host, "ROOT", "/nonexistent"):  # a machine without files of units
        return await Factory(mock.AsyncMock(), mock.AsyncMock(), network, "machine")._build_body(spec, spec.image, "")
