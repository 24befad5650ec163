# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A neighbour of a test host that is no part of the cluster: a network namespace there, with the host as its router."""

import contextlib
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass

#: The host's addresses on the link to the stranger.
HOST4, HOST6 = "203.0.113.1", "2001:db8:5::1"

_CONNECT = f"""set -e
ip netns add stranger
ip link add outside0 type veth peer name eth0 netns stranger
sysctl -qw net.ipv6.conf.outside0.disable_ipv6=0 net.ipv6.conf.outside0.accept_dad=0
ip address add {HOST4}/24 dev outside0
ip address add {HOST6}/64 dev outside0 nodad
ip link set outside0 up
ip -n stranger address add 203.0.113.2/24 dev eth0
ip -n stranger address add 2001:db8:5::2/64 dev eth0 nodad
ip -n stranger link set eth0 up
ip -n stranger route add default via {HOST4}
ip netns exec stranger ping -c 1 -w 20 {HOST6} >/dev/null
"""
_SCAN = """
import socket, sys
address, first, last = sys.argv[1:]
for port in range(int(first), int(last) + 1):
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as connection:
        connection.settimeout(3)
        if connection.connect_ex((address, port)) == 0:
            print(port)
"""


@dataclass(frozen=True)
class Stranger:
    """:ivar on_host: runs a shell command on the host, and returns its output"""

    on_host: Callable[[str], str]

    def open_ports(self, address: str, first: int = 1, last: int = 65535) -> set[int]:
        """The TCP ports from first to last at which an address accepts the stranger's connections."""
        said = self.on_host(f"ip netns exec stranger python3 -c {shlex.quote(_SCAN)} {address} {first} {last}")
        return set(map(int, said.split()))

    def reaches(self, address: str, port: int) -> bool:
        """Whether an address accepts the stranger's connection at a TCP port."""
        return bool(self.open_ports(address, port, port))


@contextlib.contextmanager
def beside(on_host: Callable[[str], str]) -> Iterator[Stranger]:
    """A stranger beside the host on which a function runs shell commands."""
    try:
        on_host(_CONNECT)
        yield Stranger(on_host)
    finally:
        on_host("ip link delete outside0; ip netns delete stranger")
