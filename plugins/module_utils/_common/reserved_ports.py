# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Ports of machines that the cluster uses for services. The firewall closes them, and no service may publish them."""

from __future__ import annotations

#: First and last host port at which machines receive images and volumes; node/transfer_ports.py hands them out.
#: They lie above the kernel's default range, from which the engine picks ports for anybody's containers.
REPLICA_PORTS = (62100, 62999)
#: At the first of them fleetd takes the streams of other machines, such as logs.
STREAM_PORT = REPLICA_PORTS[0]
#: What the process is called that listens at the cluster's ports during the preflight.
NETWORK_PROBE = "flotilla-probe"
#: Port of 127.0.0.1 at which Zincati asks fleetd whether its machine may reboot.
FLEET_LOCK_PORT = 61981
#: How the label of a floating address ends. It is none of the host's own, although the host has it for now.
FLOATING_LABEL = ":float"
#: Where keepalived advertises. VRRP's own group would mix it with the network's routers, which may have the same id.
VRRP_GROUP = "224.0.0.218"
