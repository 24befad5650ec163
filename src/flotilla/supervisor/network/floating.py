# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tells which floating addresses this machine has, so that the leader notices two holders of one."""

from __future__ import annotations

import array
import fcntl
import socket
import struct

from ...common.reserved_ports import FLOATING_LABEL

# see netdevice(7): each entry is a label and a sockaddr_in, in a union that is as large as struct ifmap
_SIOCGIFCONF, _ENTRY_BYTES, _MOST_ADDRESSES = 0x8912, struct.calcsize("16sLLHBBB0L"), 1024


def list_held() -> tuple[str, ...]:
    """Return the IPv4 addresses that have the label of a floating one. Raises OSError."""
    entries = array.array("B", bytes(_ENTRY_BYTES * _MOST_ADDRESSES))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        request = struct.pack("iP", len(entries), entries.buffer_info()[0])
        size, _pointer = struct.unpack("iP", fcntl.ioctl(any_socket, _SIOCGIFCONF, request))
    found = (struct.unpack_from("16s4x4s", entries, at) for at in range(0, size, _ENTRY_BYTES))
    label = FLOATING_LABEL.encode()
    return tuple(sorted(socket.inet_ntoa(address) for name, address in found if name.rstrip(b"\0").endswith(label)))
