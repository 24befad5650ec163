# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The supervisor of a machine: it runs the containers of replicas, knows their health, and gives them their network.

It is a process of its own, flotilla-supervisor.service, so that a restart of fleetd interrupts no query for a name.
Containers belong to the engine, and run on while it restarts.
"""

from .. import runtime  # noqa: F401 (it has to come before aiohttp)
