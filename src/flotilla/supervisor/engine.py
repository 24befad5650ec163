# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container engine, by docker's API, which podman has too."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import re
import socket
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, NamedTuple
from urllib.parse import quote

import aiohttp

from ..common.network import BRIDGE, ENGINE_NETWORK, GATEWAY_MODE, MESH, Peer
from ..messages.machine_calls import EngineVersion
from ..messages.machine_requests import Image
from ..messages.stream_calls import Command, Size
from ..messages.volumes import OWNER_LABEL
from ..runtime.docker_api import SOCKET, is_podman
from ..spec.container import Mount
from .inspection import JOINS_LABEL, LEASE_LABEL, Inspection, parse_inspection
from .network.system import succeeds

Json = dict[str, Any]

#: The newest version of docker's API that is spoken. 1.52 refuses a container's ``MacAddress``, which older ones need.
NEWEST_API = (1, 51)
SECONDS = 30.0
#: Seconds for a request that may copy an image's files into a volume, or remove many.
SLOW_SECONDS = 900.0
# Pauses before a read is repeated. podman 4.3.1 answers with status 500 if a container is removed while it is being
# inspected; its issues 10120 and 17341 report the same of lists of containers and of networks.
READ_RETRY_SECONDS = (0.1, 0.5)
_IMAGE_NAME = re.compile(r"\w[\w.:@-]*(/\w[\w.:@-]*)*", re.ASCII)
_FOLDER_MODE = 1 << 31  # of Go's os.FileMode
# "died" and "remove" are podman's words
_EVENTS = ["create", "start", "die", "died", "destroy", "remove", "pause", "unpause", "rename", "health_status"]
# Only podman has this word. Version 4.3 sends health_status before it has a check's result, and nothing once it has.
_COMMAND_ENDED = "exec_died"


class Event(NamedTuple):
    """A container has changed.

    :ivar container: its id
    :ivar command_ended_at: the Unix time at which a command in it, such as its health check, has ended; else 0
    """

    container: str
    command_ended_at: float = 0.0


def _parse_event(told: Json) -> Event:
    return Event(told["Actor"]["ID"], told["timeNano"] / 1e9 if told.get("Action") == _COMMAND_ENDED else 0.0)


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


class RefusalError(OSError):
    """The engine has answered with an error."""

    def __init__(self, status: int, text: str) -> None:
        with suppress(ValueError, LookupError, TypeError):  # the text is shown as it is
            text = str(json.loads(text)["message"])
        super().__init__(f"the container engine refuses: {text.strip()[:600] or f'status {status}'}")
        self.status = status


def _pick(answer: Any, key: str) -> str:
    if not isinstance(answer, dict) or answer.get(key) is None:
        raise OSError(f"the container engine's answer has no {key}")
    return str(answer[key])


def split_frames(data: bytes) -> tuple[list[tuple[int, bytes]], bytes]:
    """Return the whole frames of a container's output, each as its stream and its bytes, and the rest."""
    frames, at = [], 0
    # each has a head: its stream, three zeros, its length
    while len(data) >= (end := at + 8 + int.from_bytes(data[at + 4 : at + 8])):
        frames.append((data[at], data[at + 8 : end]))
        at = end
    return frames, data[at:]


class Attachment(NamedTuple):
    """The connection to the input and output of a command."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    def close(self) -> None:
        self.writer.transport.abort()


async def _hijack(path: str, body: Json | None) -> Attachment:
    """Send a request after whose answer the connection carries a command's streams; aiohttp has no way to do that."""
    attached, text = Attachment(*await asyncio.open_unix_connection(SOCKET)), json.dumps(body) if body else ""
    head = f"POST {path} HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
    try:
        attached.writer.write(
            f"{head}Content-Type: application/json\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode()
        )
        async with asyncio.timeout(SECONDS):
            status = int((await attached.reader.readuntil(b"\r\n\r\n")).split()[1])
            if status >= 400:
                raise RefusalError(status, (await attached.reader.read(4096)).decode(errors="replace"))
    except BaseException as error:
        attached.close()
        if isinstance(error, (EOFError, TimeoutError)):
            raise OSError("the container engine does not answer") from None
        raise
    return attached


def has_stamps(container: Inspection) -> bool:
    """Return whether each frame of its output begins with its time. podman tells that only in whole seconds."""
    return not (container.has_terminal or is_podman())


class Engine:
    """Every call raises OSError when the engine does not answer, or refuses."""

    def __init__(self) -> None:
        # a timeout of aiohttp 3.8, which Debian 12 has, leaves the task marked as cancelled
        no_limit = aiohttp.ClientTimeout(total=None)
        connector = aiohttp.UnixConnector(SOCKET, limit=0)
        self._version: str | None = None
        self._session = aiohttp.ClientSession(
            connector=connector, timeout=no_limit, cookie_jar=aiohttp.DummyCookieJar()
        )

    async def close(self) -> None:
        await self._session.close()

    async def _add_version(self, path: str) -> str:
        """Return a path with the newest version of the API that both sides speak. podman's are taken as they are."""
        if self._version is None:
            self._version = "" if is_podman() else await self._negotiate()
        return self._version + path

    async def _negotiate(self) -> str:
        try:
            async with asyncio.timeout(SECONDS), self._session.head("http://docker/_ping") as response:
                response.raise_for_status()
                theirs = re.fullmatch(r"(\d+)\.(\d+)", response.headers.get("Api-Version", ""))
        except (aiohttp.ClientError, TimeoutError) as error:
            raise OSError(f"the container engine does not answer: {str(error) or 'timed out'}") from None
        return "/v{}.{}".format(*min(NEWEST_API, (int(theirs[1]), int(theirs[2])))) if theirs else ""

    @asynccontextmanager
    async def _open(
        self,
        method: str,
        path: str,
        body: Json | None,
        query: dict[str, str],
        seconds: float | None,
        data: AsyncIterator[bytes] | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send one request, and give its answer to be read within so many seconds."""
        url = f"http://docker{await self._add_version(path)}"
        try:
            async with (
                asyncio.timeout(seconds),
                self._session.request(method, url, json=body, data=data, params=query) as response,
            ):
                if response.status >= 400:
                    raise RefusalError(response.status, (await response.read()).decode(errors="replace"))
                yield response
        except (aiohttp.ClientError, TimeoutError) as error:
            raise OSError(f"the container engine does not answer: {str(error) or 'timed out'}") from None

    async def _exchange(self, method: str, path: str, body: Json | None, query: dict[str, str], seconds: float) -> Any:
        async with self._open(method, path, body, query, seconds) as response:
            text = await response.read()
        try:
            return json.loads(text) if text.strip() else None
        except ValueError:
            raise OSError(f"the container engine's answer to {method} {path} is not JSON") from None

    async def _ask(self, method: str, path: str, body: Json | None = None, **query: str) -> Any:
        """Return the answer; None if there is no such thing."""
        pauses = list(READ_RETRY_SECONDS if method == "GET" else ())
        while True:
            try:
                return await self._exchange(method, path, body, query, SLOW_SECONDS if method == "DELETE" else SECONDS)
            except RefusalError as error:
                if error.status == 404:
                    return None
                if error.status != 500 or not pauses:
                    raise
            await asyncio.sleep(pauses.pop(0))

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

    async def inspect(self, container: str) -> Inspection | None:
        """Return what the engine knows of a container, by id or name."""
        known = await self._ask("GET", f"/containers/{quote(container, safe='')}/json")
        return None if known is None else parse_inspection(known)

    async def find_image(self, name: str, platform: str | None = None) -> str:
        """Return the id of an image; "" if the machine has none of this name for a platform such as linux/arm64."""
        if (known := await self._ask("GET", f"/images/{quote(name)}/json")) is None:
            return ""
        wanted = (platform or "").replace("x86_64", "amd64").replace("aarch64", "arm64").split("/")[1:2]
        return _pick(known, "Id") if not wanted or wanted == [_pick(known, "Architecture")] else ""

    async def inspect_images(self, names: Sequence[str]) -> dict[str, Image]:
        """Return those of these images that the machine has, by name, as ``docker image inspect`` describes them."""
        if is_podman():
            raise OSError("podman's API leaves out of an image what its command tells")
        if odd := [name for name in names if not _IMAGE_NAME.fullmatch(name)]:
            raise OSError(f"{odd[0]!r} cannot be part of a path")
        answers = {name: await self._ask("GET", f"/images/{quote(name)}/json") for name in names}
        return {name: Image.from_inspection(one) for name, one in answers.items() if one is not None}

    async def identify(self) -> EngineVersion:
        """Return which engine it is."""
        return EngineVersion(
            "podman" if is_podman() else "docker", _pick(await self._ask("GET", "/version"), "Version")
        )

    async def read_health_check(self, image: str) -> Json:
        """Return an image's own health check, which is empty if it has none. Only podman answers this request."""
        known = await self._ask("GET", f"/v4.0.0/libpod/images/{quote(image)}/json")
        return dict(known.get("Healthcheck") or {}) if isinstance(known, dict) else {}

    async def provide_volume(self, mount: Mount, owner: str = "") -> str:
        """Create the volume of a mount unless it exists, and return its folder. ``owner`` is its application."""
        # for a missing one podman would inspect another whose name begins with this
        listed = await self._ask("GET", "/volumes", filters=json.dumps({"name": [mount.source]}))
        known = next((one for one in (listed or {}).get("Volumes") or () if one["Name"] == mount.source), None)
        options = dict(one.partition("=")[::2] for one in mount.options)
        labels = {OWNER_LABEL: owner} if owner else {}
        body = {"Name": mount.source, "Driver": mount.driver, "DriverOpts": options, "Labels": labels}
        return _pick(known or await self._exchange("POST", "/volumes/create", body, {}, SECONDS), "Mountpoint")

    async def remove_volume(self, name: str) -> None:
        """Remove a volume. The engine refuses that while a container has it."""
        await self._ask("DELETE", f"/volumes/{name}")

    async def create(self, name: str, body: Json, platform: str | None) -> str:
        """Create a container, and return its id."""
        query = {"name": name, **({"platform": platform} if platform else {})}
        return _pick(await self._exchange("POST", "/containers/create", body, query, SLOW_SECONDS), "Id")

    async def start(self, container: str) -> None:
        await self._exchange("POST", f"/containers/{container}/start", None, {}, SLOW_SECONDS)

    async def stop(self, container: str, grace: int) -> None:
        """Send a container its stop signal, and SIGKILL after so many seconds; returns when it has ended."""
        await self._exchange("POST", f"/containers/{container}/stop", None, {"t": str(grace)}, grace + SECONDS)

    async def rename(self, container: str, name: str) -> None:
        await self._ask("POST", f"/containers/{container}/rename", name=name)

    async def remove(self, container: str) -> None:
        """Remove a stopped container with its anonymous volumes, if it is there."""
        await self._ask("DELETE", f"/containers/{container}", v="1")

    async def reconnect(self, container: str, endpoint: Json) -> None:
        """Connect a stopped container to the cluster's network, in place of an earlier one of that name."""
        path = f"/networks/{ENGINE_NETWORK}"
        await self._ask("POST", f"{path}/disconnect", {"Container": container, "Force": True})
        await self._ask("POST", f"{path}/connect", {"Container": container, "EndpointConfig": endpoint})

    async def execute(self, container: str, command: Sequence[str], seconds: float) -> int:
        """Run a command in a container, and return its exit status."""
        created = await self._ask("POST", f"/containers/{container}/exec", {"Cmd": command, "AttachStdout": True})
        path = f"/exec/{_pick(created, 'Id')}"
        async with self._open("POST", f"{path}/start", {"Detach": False}, {}, seconds) as response:
            while await response.content.readany():
                pass
        ended = await self._ask("GET", f"{path}/json")
        return int(_pick(ended, "ExitCode")) or int(bool(ended.get("Running")))

    async def create_exec(self, container: str, command: Command) -> str:
        """Prepare a command with input and output in a running container, and return its id."""
        variables = [name if value is None else f"{name}={value}" for name, value in command.environment.items()]
        body: Json = dict.fromkeys(("AttachStdin", "AttachStdout", "AttachStderr"), True)
        body |= {"Cmd": command.words, "Env": variables, "User": command.user, "WorkingDir": command.workdir}
        if size := command.terminal:
            body |= {"Tty": True, "ConsoleSize": [size.rows, size.columns]}
        return _pick(await self._exchange("POST", f"/containers/{container}/exec", body, {}, SECONDS), "Id")

    async def start_exec(self, name: str, has_terminal: bool) -> Attachment:
        return await _hijack(await self._add_version(f"/exec/{name}/start"), {"Detach": False, "Tty": has_terminal})

    async def find_exec_process(self, name: str) -> int:
        """Return the number of a command's process on this machine; 0 unless it runs."""
        known = await self._ask("GET", f"/exec/{name}/json") or {}
        return int(known.get("Pid") or 0) if known.get("Running") else 0

    async def await_exec(self, name: str) -> int:
        """Return the exit status of a command whose output has ended. The engine has no request that waits for it."""
        pause = 0.002
        while (known := await self._ask("GET", f"/exec/{name}/json")) and known.get("Running"):
            await asyncio.sleep(pause := min(2 * pause, 1.0))
        if not known:
            raise OSError("the container was removed while the command ran")
        return int(_pick(known, "ExitCode"))

    async def attach(self, container: str) -> Attachment:
        """Connect to a container before it starts."""
        path = await self._add_version(f"/containers/{container}/attach?stream=1&stdin=1&stdout=1&stderr=1")
        return await _hijack(path, None)

    async def resize(self, path: str, size: Size) -> None:
        """Set the size of a terminal; ``path`` is ``/containers/ID`` or ``/exec/ID``."""
        await self._ask("POST", f"{path}/resize", h=str(size.rows), w=str(size.columns))

    async def kill(self, container: str, number: int) -> None:
        """Send a signal to a container's first process."""
        await self._ask("POST", f"/containers/{container}/kill", signal=str(int(number)))

    async def wait(self, container: str) -> int:
        """Return a container's exit status when it has ended."""
        async with self._open("POST", f"/containers/{container}/wait", None, {}, None) as response:
            return int(_pick(json.loads(await response.read()), "StatusCode"))

    async def is_folder(self, container: str, path: str) -> bool:
        """Whether a path of a container leads to a folder, also by a link."""
        query = {"path": f"{path.rstrip('/')}/."}
        try:
            async with self._open("HEAD", f"/containers/{container}/archive", None, query, SECONDS) as response:
                told = response.headers.get("X-Docker-Container-Path-Stat", "")
        except RefusalError:  # there is no such path, or it is a file
            return False
        return bool(json.loads(base64.urlsafe_b64decode(told))["mode"] & _FOLDER_MODE)

    @asynccontextmanager
    async def read_archive(self, container: str, path: str) -> AsyncIterator[Callable[[int], Awaitable[bytes]]]:
        """Give the function that reads a file or folder of a container as a tar archive."""
        async with self._open("GET", f"/containers/{container}/archive", None, {"path": path}, None) as response:
            yield response.content.read

    async def write_archive(self, container: str, path: str, archive: AsyncIterator[bytes]) -> None:
        """Unpack a tar archive into a folder of a container. It never replaces a folder with a file, or the reverse."""
        query = {"path": path, "noOverwriteDirNonDir": "true"}
        async with self._open("PUT", f"/containers/{container}/archive", None, query, None, archive) as response:
            await response.read()

    async def follow_output(
        self, container: Inspection, since: float, tail: str = "all"
    ) -> AsyncGenerator[list[tuple[int, bytes]], None]:
        """Yield frames of what a container has written since a moment (seconds since the epoch), until it ends.

        :param tail: the most lines of the past
        """
        query, rest = {"follow": "1", "stdout": "1", "stderr": "1", "since": f"{since:.9f}", "tail": tail}, b""
        if has_stamps(container):
            query["timestamps"] = "1"
        async with self._open("GET", f"/containers/{container.id}/logs", None, query, None) as response:
            while data := await response.content.read(8192):
                frames, rest = ([(1, data)], b"") if container.has_terminal else split_frames(rest + data)
                yield frames

    async def containers(self) -> list[str]:
        """Return the ids of all containers that have joined the network, running or not."""
        found = await self._ask("GET", "/containers/json", all="1", filters=json.dumps({"label": [LEASE_LABEL]}))
        return [_pick(one, "Id") for one in found or ()]

    async def describe_containers(self, is_wanted: Callable[[Json], bool]) -> list[Json]:
        """Return the inspections of containers, whoever has made them; ``is_wanted`` gets each entry of their list."""
        if not isinstance(listed := await self._ask("GET", "/containers/json", all="1"), list):
            raise OSError("the container engine does not list its containers")
        found = []
        for one in filter(is_wanted, listed):
            with suppress(RefusalError):  # one that a power cut has damaged must not hide all others
                found.append(await self._ask("GET", f"/containers/{_pick(one, 'Id')}/json"))
        return list(filter(None, found))

    async def list_volumes(self) -> dict[str, str]:
        """Map the name of each volume to the application that it was made for, or to ""."""
        if not isinstance(listed := await self._ask("GET", "/volumes"), dict) or "Volumes" not in listed:
            raise OSError("the container engine does not list its volumes")
        return {_pick(one, "Name"): (one.get("Labels") or {}).get(OWNER_LABEL, "") for one in listed["Volumes"] or ()}

    async def events(self) -> AsyncIterator[Event | None]:
        """Yield None once events flow, and then each of them. Raises OSError."""
        filters = json.dumps({"type": ["container"], "event": [*_EVENTS, _COMMAND_ENDED]})
        self._version = None  # events end when the engine does, and the next one may be another version
        url = f"http://docker{await self._add_version('/events')}"
        try:
            async with self._session.get(url, params={"filters": filters}) as response:
                response.raise_for_status()
                yield None
                async for line in response.content:
                    if line.strip():
                        yield _parse_event(json.loads(line))
        except (aiohttp.ClientError, ValueError, LookupError, TypeError) as error:
            raise OSError(f"the container engine does not answer: {error}") from None

    async def has_network(self) -> bool:
        """Whether the engine has the network that :meth:`ensure_network` makes, and not another of its name."""
        known = await self._ask("GET", f"/networks/{ENGINE_NETWORK}")
        return "flotilla" in ((known or {}).get("Labels") or {})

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
            if is_podman():  # it keeps a network that a stopped container is in; their addresses are void anyway
                await self.remove_stopped_replicas()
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

    async def remove_stopped_replicas(self) -> None:
        """Remove the containers that are kept for the next start of their units."""
        found = [await self.inspect(one) for one in await self.containers()] if os.path.exists(SOCKET) else []
        for one in sorted(filter(None, found), key=lambda one: JOINS_LABEL not in one.labels):
            if one.unit and not one.pid:
                await self.remove(one.id)

    async def remove_network(self) -> None:
        if os.path.exists(SOCKET):
            await self._ask("DELETE", f"/networks/{ENGINE_NETWORK}")
