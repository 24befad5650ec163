# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives the containers' bridge a lasting MAC address.

podman's netavark 1.4 gives it none. Unless udev does, the kernel takes the lowest one of its ports, which changes as
containers come and go. The others then send to the old one, and reach no name and no route until their ARP entry fails.
"""

from __future__ import annotations

import logging
import socket
from pathlib import Path

from ...common.network import BRIDGE
from .system import ask_ip, run

log = logging.getLogger(__name__)

_ARP_NOTIFY = Path(f"/proc/sys/net/ipv4/conf/{BRIDGE}/arp_notify")


class Bridge:
    """The engine's bridge, which podman makes for its first container and removes with its last."""

    def __init__(self) -> None:
        self._pinned = 0
        """The index of the interface whose address was last pinned."""

    async def pin_address(self) -> None:
        """Have the bridge keep its present address, if it is there and new."""
        try:
            index = socket.if_nametoindex(BRIDGE)
        except OSError:
            return
        if index == self._pinned:
            return
        try:
            _ARP_NOTIFY.write_text("1", "ascii")  # tells the containers that have learned an earlier address
            address = (await ask_ip("link", "show", BRIDGE))[0]["address"]
            await run("ip", "link", "set", BRIDGE, "address", address)
        except OSError as error:  # it may just be removed, which must keep no container from starting
            log.warning("cannot pin the address of %s, and tries again at the next change: %s", BRIDGE, error)
        else:
            self._pinned = index
