# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The interface that leads to other machines: WireGuard, or VXLAN without encryption. It outlives this process."""

from __future__ import annotations

import asyncio
import json
import logging
import socket
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path

from ...common.atomic_file import write_atomic
from ...common.network import KEY_DIRECTORY, MESH, NetworkSettings, Peer
from .system import CommandError, ask_ip, run, succeeds, tell_ip

log = logging.getLogger(__name__)

#: Runs wireguard-go, where the kernel has no WireGuard.
TUNNEL_UNIT = "flotilla-tunnel.service"
#: Bytes that WireGuard adds to a packet over IPv6. VXLAN adds less.
OVERHEAD = 80
_VXLAN_ID = "4711"
_GO_SOCKET = Path(f"/run/wireguard/{MESH}.sock")


def derive_mac(peer: Peer) -> str:
    """Return a machine's address in the frames of VXLAN. It follows from its subnet, so nothing has to be asked."""
    return "02:46:" + IPv4Address(peer.gateway).packed.hex(":")


def _endpoint(peer: Peer) -> str:
    return f"[{peer.address}]:{peer.port}" if ":" in peer.address else f"{peer.address}:{peer.port}"


def _is_go_listening() -> bool:
    """Return whether wireguard-go takes connections at its control socket.

    ``wg show`` would delete a socket that does not listen yet (findings/wg-show-removes-socket.sh).
    """
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        return probe.connect_ex(str(_GO_SOCKET)) == 0


async def uplink_mtu() -> int:
    """Return the smallest MTU of the interfaces that have a default route, and at most 1500."""
    routes = [route for family in ("-4", "-6") for route in await ask_ip(family, "route")]
    names = {route["dev"] for route in routes if route.get("dst") == "default" and "dev" in route}
    return min([1500, *(int(Path(f"/sys/class/net/{name}/mtu").read_text("ascii")) for name in names)])


async def _list_addresses() -> list[str]:
    """Return the interface's IPv4 addresses as ADDRESS/LENGTH. A restored etcd may have changed the machine's."""
    links = await ask_ip("-4", "address", "show", "dev", MESH)
    return [f"{one['local']}/{one['prefixlen']}" for link in links for one in link.get("addr_info", ())]


async def set_destinations(link: str, wanted: Mapping[str, str]) -> None:
    """Have a VXLAN interface send the frames for each MAC address to this IP address. Raises OSError."""
    present = {one["mac"] for one in json.loads(await run("bridge", "-json", "fdb", "show", "dev", link) or "[]")}
    lines = [f"fdb del {mac} dev {link} self" for mac in present - wanted.keys()]
    lines += [f"fdb replace {mac} dev {link} dst {address} self permanent" for mac, address in wanted.items()]
    await run("bridge", "-batch", "-", text="".join(f"{line}\n" for line in lines))


class Mesh:
    """The interface of the machine with this id. Its private key is made here, and never leaves it."""

    def __init__(self, settings: NetworkSettings, machine: str) -> None:
        # by its name, a disk that is cloned for another machine gets a key of its own
        self._settings, self._key_file = settings, Path(KEY_DIRECTORY, f"{machine}.key")
        self._applied: dict[str, Peer] = {}
        """What WireGuard was told of each peer, by public key."""
        self.mtu = 1500 - OVERHEAD

    async def public_key(self) -> str:
        """Return the machine's public key, "" without encryption. Raises OSError."""
        if not self._settings.encryption:
            return ""
        # a power failure may have left an empty file
        if not self._key_file.exists() or not self._key_file.read_bytes().strip():
            write_atomic(self._key_file, await run("wg", "genkey"), 0o600)
        return (await run("wg", "pubkey", text=self._key_file.read_text("ascii"))).strip()

    async def _ensure_link(self) -> None:
        settings, info = self._settings, None
        # there is none yet
        with suppress(CommandError):
            info = (await ask_ip("-details", "link", "show", MESH))[0].get("linkinfo", {})
        kind, port = (info or {}).get("info_kind"), (info or {}).get("info_data", {}).get("port")
        if kind in ("wireguard", "tun") if settings.encryption else (kind, port) == ("vxlan", settings.port):
            return
        if info is not None:
            await remove_link()
        self._applied.clear()
        if not settings.encryption:
            local = ("local", "::") if ":" in settings.address else ()
            options = ("id", _VXLAN_ID, *local, "dstport", str(settings.port), "nolearning")
            await run("ip", "link", "add", MESH, "type", "vxlan", *options)
        elif not await succeeds("ip", "link", "add", MESH, "type", "wireguard"):
            log.info("the kernel has no WireGuard: wireguard-go takes its place")
            await run("systemctl", "start", TUNNEL_UNIT)
            async with asyncio.timeout(10):
                while not _is_go_listening():  # it has no way to tell that it is up
                    await asyncio.sleep(0.05)

    async def _set_wireguard(self, own: Peer, peers: Mapping[str, Peer]) -> None:
        """A peer is set only when its record changes: behind NAT it is at the address that its packets come from."""
        head, *rows = (line.split("\t") for line in (await run("wg", "show", MESH, "dump")).splitlines())
        present = {row[0]: row[3] for row in rows}
        wanted = {peer.public_key: peer for peer in peers.values() if peer.public_key}
        words = [] if head[1] == own.public_key else ["private-key", str(self._key_file)]
        words += [] if head[2] == str(own.port) else ["listen-port", str(own.port)]
        for key in present.keys() - wanted.keys():
            words += ["peer", key, "remove"]
        for key, peer in wanted.items():
            if present.get(key) != peer.subnet or self._applied.get(key, peer) != peer:
                words += ["peer", key, "endpoint", _endpoint(peer), "allowed-ips", peer.subnet]
        if words:
            await run("wg", "set", MESH, *words)
        self._applied = wanted

    async def _set_vxlan(self, own: Peer, peers: Mapping[str, Peer]) -> None:
        await run("ip", "link", "set", MESH, "address", derive_mac(own))
        await set_destinations(MESH, {derive_mac(peer): peer.address for peer in peers.values()})

    async def apply(self, own: Peer, peers: Mapping[str, Peer], mtus: Mapping[str, int]) -> None:
        """Have the interface, with a route to each other machine. Raises OSError.

        :param mtus: by machine id, where less than the interface's has been found
        """
        settings = self._settings
        await self._ensure_link()
        self.mtu = await uplink_mtu() - OVERHEAD
        await (self._set_wireguard if settings.encryption else self._set_vxlan)(own, peers)
        source = f"dev {MESH} src {own.gateway}"
        wanted = {settings.container_range: source, settings.service_range: source}
        lines = [f"link set {MESH} mtu {self.mtu} up", f"address replace {own.gateway}/32 dev {MESH}"]
        lines.append(f"route replace local {settings.resolver} dev lo")
        for machine, peer in peers.items():
            via = "" if settings.encryption else f"via {peer.gateway} onlink "
            wanted[peer.subnet] = f"{via}{source}" + (f" mtu {mtus[machine]}" if machine in mtus else "")
            if not settings.encryption:
                lines.append(f"neighbour replace {peer.gateway} lladdr {derive_mac(peer)} dev {MESH} nud permanent")
        lines += [f"route replace {network} {way}" for network, way in wanted.items()]
        present = await ask_ip("-4", "route", "show", "dev", MESH)
        lines += [f"route delete {route['dst']} dev {MESH}" for route in present if route["dst"] not in wanted]
        # last, as routes go with their source address
        lines += [f"address delete {one} dev {MESH}" for one in await _list_addresses() if one != f"{own.gateway}/32"]
        await tell_ip(lines)


async def remove_link() -> None:
    """Remove the interface, if it is there. Raises OSError."""
    if _GO_SOCKET.exists():
        await run("systemctl", "stop", TUNNEL_UNIT)
    if Path(f"/sys/class/net/{MESH}").exists():
        await run("ip", "link", "delete", MESH)
