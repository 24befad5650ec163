# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container engine, by docker's API, which podman has too."""

from __future__ import annotations

import asyncio
import json
import os
import socket
from collections.abc import AsyncIterator
from typing import Any

import aiohttp

from ..common.network import BRIDGE, ENGINE_NETWORK, GATEWAY_MODE, MESH, Peer
from ..fleetd.docker_api import SOCKET, is_podman
from .network.system import succeeds

Json = dict[str, Any]

#: Labels of a container that has joined: the key of its lease, and its service.
LEASE_LABEL, SERVICE_LABEL = "flotilla.lease", "flotilla.network-service"
SECONDS = 30.0
# Pauses before a read is repeated. podman 4.3.1 answers with status 500 if a container is removed while it is being
# inspected; its issues 10120 and 17341 report the same of lists of containers and of networks.
READ_RETRY_SECONDS = (0.1, 0.5)
# "died" and "remove" are podman's words
_EVENTS = ["start", "die", "died", "destroy", "remove", "pause", "unpause", "rename", "health_status"]


def _gateway_options(info: Json) -> dict[str, str]:
    """Return the options of the network that depend on docker's version. ``info`` is its answer to ``GET /info``."""
    # docker 28 drops what other machines send to a container's own address; the network's rules judge that
    major = str(info.get("ServerVersion")).partition(".")[0]
    return {GATEWAY_MODE: "nat-unprotected"} if major.isdigit() and int(major) >= 28 else {}


def _describe_outdated(info: Json) -> str:
    """Return the error for a network that an older docker has made; "" if kernel.py's rules make up for that."""
    if not str((info.get("FirewallBackend") or {}).get("Driver")).startswith("nftables"):
        return ""
    return (
        f"has docker {info['ServerVersion']} with firewall-backend nftables, which cuts its containers off from other"
        " machines, as an older docker has made their network: reboot it (reboot.yml), which makes that network anew"
    )


class Engine:
    """Every call raises OSError when the engine does not answer, or refuses."""

    def __init__(self) -> None:
        # a timeout of aiohttp 3.8, which Debian 12 has, leaves the task marked as cancelled
        no_limit = aiohttp.ClientTimeout(total=None)
        self._session = aiohttp.ClientSession(connector=aiohttp.UnixConnector(SOCKET), timeout=no_limit)

    async def close(self) -> None:
        await self._session.close()

    async def _exchange(self, method: str, path: str, body: Json | None, query: dict[str, str]) -> tuple[int, str]:
        """Send one request, and return the status and the text of the answer."""
        try:
            async with (
                asyncio.timeout(SECONDS),
                self._session.request(method, f"http://docker{path}", json=body, params=query) as response,
            ):
                # text() would guess the encoding
                return response.status, (await response.read()).decode(errors="replace")
        except (aiohttp.ClientError, TimeoutError) as error:
            raise OSError(f"the container engine does not answer: {str(error) or 'timed out'}") from None

    async def _ask(self, method: str, path: str, body: Json | None = None, **query: str) -> Any:
        """Return the answer; None if there is no such thing."""
        status, text = await self._exchange(method, path, body, query)
        for pause in READ_RETRY_SECONDS:
            if method == "GET" and status == 500:
                await asyncio.sleep(pause)
                status, text = await self._exchange(method, path, body, query)
        if status >= 400 and status != 404:
            raise OSError(f"the container engine refuses {method} {path}: {text.strip()[:300]}")
        return json.loads(text) if text and status != 404 else None

    async def ping(self, seconds: float) -> None:
        """Return when it has answered. It is asked every few seconds, and so without aiohttp."""
        loop = asyncio.get_running_loop()
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as connection:
            connection.connect(SOCKET)
            connection.send(b"HEAD /_ping HTTP/1.0\r\n\r\n")
            async with asyncio.timeout(seconds):
                if b" 200 " not in await loop.sock_recv(connection, 1024):
                    raise OSError("the container engine has hung up")

    async def root(self) -> str:
        """Return the folder with its images and volumes; "" while it does not answer."""
        try:
            return str((await self._ask("GET", "/info") or {}).get("DockerRootDir", ""))
        except OSError:
            return ""

    async def inspect(self, container: str) -> Json | None:
        """Return what the engine knows of a container, by id or name."""
        known: Json | None = await self._ask("GET", f"/containers/{container}/json")
        return known

    async def containers(self) -> list[str]:
        """Return the ids of all containers that have joined the network, running or not."""
        found = await self._ask("GET", "/containers/json", all="1", filters=json.dumps({"label": [LEASE_LABEL]}))
        return [one["Id"] for one in found or ()]

    async def events(self) -> AsyncIterator[str]:
        """Yield "" once events flow, and then the id of each container that has changed."""
        filters = json.dumps({"type": ["container"], "event": _EVENTS})
        try:
            async with self._session.get("http://docker/events", params={"filters": filters}) as response:
                response.raise_for_status()
                yield ""
                async for line in response.content:
                    if line.strip():
                        yield json.loads(line)["Actor"]["ID"]
        except (aiohttp.ClientError, ValueError) as error:
            raise OSError(f"the container engine does not answer: {error}") from None

    async def ensure_network(self, own: Peer, mtu: int) -> str:
        """Have the engine's network with the machine's subnet, as the engine's present version needs it.

        The machine may lose its address in the tunnels. Returns what is wrong and cannot be repaired while containers
        use the network, with the fix; else "".
        """
        known = await self._ask("GET", f"/networks/{ENGINE_NETWORK}")
        info = {} if is_podman() else await self._ask("GET", "/info")
        if known and [one.get("Subnet") for one in known["IPAM"]["Config"] or ()] == [own.subnet]:
            if (known.get("Options") or {}).get(GATEWAY_MODE) == _gateway_options(info).get(GATEWAY_MODE):
                return ""
            if known.get("Containers"):
                return _describe_outdated(info)
        if known:
            if (known.get("Labels") or {}).get("flotilla") is None:
                raise OSError(f"the container engine has a network {ENGINE_NETWORK} of somebody else: remove it")
            await self.remove_network()
        await (self._create_in_podman(own, mtu) if is_podman() else self._create_in_docker(own, mtu, info))
        return ""

    async def _create_in_docker(self, own: Peer, mtu: int, info: Json) -> None:
        options = {"com.docker.network.bridge.name": BRIDGE, "com.docker.network.driver.mtu": str(mtu)}
        options |= _gateway_options(info)
        ipam = {"Config": [{"Subnet": own.subnet, "Gateway": own.gateway}]}
        body = {"Name": ENGINE_NETWORK, "CheckDuplicate": True, "IPAM": ipam, "Options": options}
        await self._ask("POST", "/networks/create", {**body, "Labels": {"flotilla": ""}})

    async def _create_in_podman(self, own: Peer, mtu: int) -> None:
        """Only podman's own API leaves out its resolver, which would hide who asks."""
        await succeeds("ip", "-4", "address", "flush", "dev", MESH)  # it refuses a subnet that the machine is in
        body = {"name": ENGINE_NETWORK, "driver": "bridge", "network_interface": BRIDGE, "dns_enabled": False}
        subnets = [{"subnet": own.subnet, "gateway": own.gateway}]
        more = {"subnets": subnets, "options": {"mtu": str(mtu)}, "labels": {"flotilla": ""}}
        await self._ask("POST", "/v4.0.0/libpod/networks/create", {**body, **more})

    async def remove_network(self) -> None:
        if os.path.exists(SOCKET):
            await self._ask("DELETE", f"/networks/{ENGINE_NETWORK}")
