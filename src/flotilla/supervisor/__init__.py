# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The supervisor of a machine: it runs the containers of replicas, knows their health, and gives them their network.

It is a process of its own, flotilla-supervisor.service, so that a restart of fleetd interrupts no query for a name.
Containers belong to the engine, and run on while it restarts.

It uses docker's API, which podman has too; only pulls use the ``docker`` command, which knows the machine's logins. A
unit's main process is a shell, in whose name the supervisor tells systemd that the replica is up.

A fence needs neither the supervisor nor the engine: a container's id is written down before it starts, and the unit's
last command kills its control group. A stopped container stays until etcd has its unit elsewhere, or not at all.
"""

from .. import runtime  # noqa: F401 (it has to come before aiohttp)
