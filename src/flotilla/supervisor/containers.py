# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Follows this machine's containers by the engine's events, and serves the program "container" that starts them."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.network import ENGINE_NETWORK, UNHEALTHY, NetworkService, NetworkSettings
from ..common.unit import records
from ..fleetd.docker_api import is_podman
from ..fleetd.model import encode_record
from .engine import LEASE_LABEL, SERVICE_LABEL, Engine, Json
from .network import checks, leases, rules
from .network.leases import Lease, Leases
from .network.resolver import machine_settings
from .network.system import run

log = logging.getLogger(__name__)

#: Before the name of a unit, the named pipe at which its main process waits for the end of its container.
WAITING = "/run/flotilla/waiting-"
RETRY = 0.5
_IN_NAMESPACE = "ip -json link && echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet && exec nft --file -"


def bridge_port(links: str, address: str) -> rules.BridgePort | None:
    """Return the machine's end of a container's link, from what ``ip -json link`` prints in its namespace."""
    outward = (link for link in json.loads(links) if "link_index" in link and link.get("link_type") == "ether")
    return next((rules.BridgePort(link["link_index"], link["address"], address) for link in outward), None)


def wake(unit: str) -> None:
    """Have a unit's main process look at its container."""
    # nobody waits there
    with suppress(OSError):
        pipe = os.open(WAITING + unit, os.O_WRONLY | os.O_NONBLOCK)
        try:
            os.write(pipe, b"\n")
        finally:
            os.close(pipe)


def is_alive(lease: Lease) -> bool:
    """Whether a container's first process is there, by the kernel alone. Another one may have got its number."""
    try:
        return bool(lease.pid) and lease.container in Path(f"/proc/{lease.pid}/cgroup").read_text("utf-8", "replace")
    except OSError:
        return False


def resolv_conf(resolver: str, service: NetworkService) -> str:
    """Return a container's /etc/resolv.conf. Of lines with one keyword, the last one counts."""
    search = [f"search {' '.join(domains)}"] if (domains := machine_settings("search")) else []
    return "".join(
        f"{line}\n" for line in (f"nameserver {resolver}", *search, "options ndots:0", *service.resolver_lines)
    )


class Containers:
    """``changed`` is called after each change of ``leases``, ``on_engine`` whenever the engine is there again."""

    def __init__(
        self,
        settings: NetworkSettings,
        engine: Engine,
        directory: Path,
        changed: Callable[[], None],
        on_engine: Callable[[], None],
    ) -> None:
        self._settings, self._engine, self._directory = settings, engine, directory
        self._changed, self._on_engine = changed, on_engine
        self._file, self._ports_file = directory / "leases.json", directory / "ports.json"
        self.leases: dict[str, Lease] = {}
        self.ports: dict[str, rules.BridgePort] = {}
        """Of the containers that run, by the keys of their leases."""
        self.is_known = asyncio.Event()
        """Set once the engine was asked for all containers, whether it has answered or not."""
        self._started: asyncio.Queue[Lease] = asyncio.Queue()
        self._attached: dict[str, int] = {}
        """By the keys of leases, the processes whose namespaces were or will be entered."""
        self._looking = asyncio.Lock()
        # there is none after a reboot
        with suppress(OSError, ValueError):
            self.leases = {one.key: one for one in codec.decode(Leases, json.loads(self._file.read_bytes())).leases}
            # else the first rules after a restart would judge no container's frames
            ports = (rules.BridgePort(*fields) for fields in json.loads(self._ports_file.read_bytes()))
            self.ports = {port.address: port for port in ports if port.address in self.leases}

    def save(self) -> None:
        """Keep the leases and ports for the next start of this process. Raises OSError."""
        write_atomic(self._file, encode_record(Leases(tuple(self.leases.values()))), 0o600)
        write_atomic(self._ports_file, json.dumps([*self.ports.values()]), 0o600)

    def _set(self, lease: Lease) -> None:
        before = self.leases.get(lease.key)
        self.leases[lease.key] = lease
        if not lease.has_address and not (lease.container or lease.pending):
            del self.leases[lease.key]
        if not lease.pid or (before and before.pid != lease.pid):
            self.ports.pop(lease.key, None)
            self._attached.pop(lease.key, None)
        if lease.pid and lease.has_address and self._attached.get(lease.key) != lease.pid:
            self._attached[lease.key] = lease.pid
            self._started.put_nowait(lease)
        if lease.unit and not (lease.pid or lease.pending):
            wake(lease.unit)
        if lease != before:
            self._mark(lease.unit)
            self._changed()

    def _mark(self, unit: str) -> None:
        """fleetd tells people of a replica that stays unhealthy."""
        path = Path(records.UNHEALTHY + unit)
        if unit and any(one.unit == unit and one.state == UNHEALTHY for one in self.leases.values()):
            path.touch()
        elif unit:
            path.unlink(missing_ok=True)

    async def attach(self) -> None:
        """Find the bridge port of each container that starts, and give it the rules for 127.0.0.11, for ever.

        The kernel is asked in its namespace: what it has at /sys is its own to choose.
        """
        text = rules.container_ruleset(self._settings.resolver)
        while True:
            lease = await self._started.get()
            if self._attached.get(lease.key) != lease.pid:
                continue
            try:
                links = await run("nsenter", f"--net=/proc/{lease.pid}/ns/net", "sh", "-c", _IN_NAMESPACE, text=text)
            except OSError as error:
                if os.path.exists(f"/proc/{lease.pid}"):
                    log.warning("cannot set up the namespace of %s's container: %s", lease.unit or lease.service, error)
                    self._attached.pop(lease.key, None)  # for another try at its next event
                continue
            if self._attached.get(lease.key) == lease.pid and (port := bridge_port(links, lease.key)):
                self.ports[lease.key] = port
                self._changed()
                with suppress(OSError):  # the next start finds the port again, a moment later
                    self.save()

    def _is_genuine(self, new: Lease, known: Json) -> bool:
        """Whether a container's labels are those of a lease. An image can bring any labels."""
        if "/" in new.unit:
            return False
        if not (checks.is_address(new.key) and checks.is_within(new.key, self._settings.container_range)):
            return new.key in self.leases
        attached = ((known.get("NetworkSettings") or {}).get("Networks") or {}).get(ENGINE_NETWORK) or {}
        return not known["State"].get("Running") or attached.get("IPAddress") == new.key

    async def look(self, container: str) -> Lease | None:
        """Take what the engine says of a container, by id or name, and return its lease. Raises OSError."""
        async with self._looking:  # an older answer must not overwrite a newer one
            known = await self._engine.inspect(container)
            if known is None:
                for lease in [one for one in self.leases.values() if one.container == container]:
                    self._set(Lease(lease.key, lease.service, lease.unit, lease.since))
                return None
            labels = known["Config"].get("Labels") or {}
            if (key := labels.get(LEASE_LABEL)) is None:
                return None
            new = Lease(key, labels.get(SERVICE_LABEL, ""), labels.get("flotilla.unit", ""), time.monotonic())
            if not self._is_genuine(new, known):
                return None
            held = self.leases.get(key, new)
            is_other = held.service != new.service or held.container not in ("", known["Id"])
            if is_other and (held.pid or held.pending) and not known["State"].get("Running"):
                return None  # a leftover of before a reboot, whose address is another container's now
            self._set(leases.observed(new if held.service != new.service else held, known))
            return self.leases[key]

    async def follow(self) -> None:
        """Keep the leases in line with the engine, for ever. While it is away its containers run on."""
        said = ""
        while True:
            try:
                async for container in self._engine.events():
                    if container:
                        await self.look(container)
                        continue
                    self._on_engine()
                    for one in {*await self._engine.containers(), *(one.container for one in self.leases.values())} - {
                        ""
                    }:
                        await self.look(one)
                    for path in Path(WAITING).parent.glob(f"{Path(WAITING).name}*"):
                        if not any(WAITING + one.unit == str(path) and one.pid for one in self.leases.values()):
                            wake(str(path).removeprefix(WAITING))
                    self.is_known.set()
                    said = ""
            except OSError as error:
                if str(error) != said:
                    log.warning("%s", error)
                said = str(error)
            self.is_known.set()
            await asyncio.sleep(RETRY)

    async def join(self, service: NetworkService, unit: str, mode: str, subnet: str) -> list[str]:
        """Hand out a lease for a container that is about to be made; returns its options. Raises OSError.

        :param mode: bridge, host, or none for a container in any other network
        """
        for lease in [one for one in self.leases.values() if unit and one.unit == unit]:
            if lease.container:
                await self.look(lease.container)  # its removal may be on the way
            elif lease.pending:
                self._set(replace(lease, pending=False))
        now = time.monotonic()
        key = (
            leases.free_address(self.leases, subnet, unit, now) if mode == "bridge" else f"{mode}/{os.urandom(6).hex()}"
        )
        self._set(Lease(key, service.name, unit, now, pending=True))
        self.save()
        options = [f"--label={LEASE_LABEL}={key}", f"--label={SERVICE_LABEL}={service.name}"]
        if mode != "bridge":
            return options
        options += [f"--network={ENGINE_NETWORK}", f"--ip={key}", f"--dns={self._settings.resolver}"]
        options.append(f"--mac-address={leases.derive_mac(key)}")  # a service's own comes later, and counts
        if is_podman():
            return options
        # docker's own file leads to its resolver, which answers for the containers of all applications
        path = self._directory / f"resolv-{key}.conf"
        write_atomic(path, resolv_conf(self._settings.resolver, service))
        return [*options, f"--volume={path}:/etc/resolv.conf"]

    async def set_up(self, container: str) -> None:
        """Note that a container is up. It takes over from the others of its unit. Raises OSError."""
        if lease := await self.look(container):
            self._set(replace(lease, up=True, leaving=False))
            for other in [one for one in self.leases.values() if one.unit == lease.unit and one.key != lease.key]:
                self._set(replace(other, leaving=bool(other.pid)))
            self.save()

    def note_ended(self) -> None:
        """Ask the kernel which containers have ended, as no events tell while the engine does not answer."""
        for lease in [one for one in self.leases.values() if one.pid and not is_alive(one)]:
            self._set(replace(lease, pid=0))

    def running(self, name: str) -> list[Lease]:
        """Return the running containers of a name, without asking the engine."""
        self.note_ended()
        return [one for one in self.leases.values() if one.pid and one.names[:1] == (name.lower(),)]

    def set_leaving_without_engine(self, name: str) -> Lease | None:
        """As :meth:`set_leaving`, for all running containers of a name."""
        found = self.running(name)
        for lease in found:
            self._set(replace(lease, leaving=True))
        return next(iter(found), None)

    @property
    def unhealthy(self) -> tuple[str, ...]:
        """The units whose containers fail their health checks."""
        return tuple(sorted({one.unit for one in self.leases.values() if one.state == UNHEALTHY and not one.paused}))

    async def set_leaving(self, container: str) -> Lease | None:
        """Note that a container is about to be stopped; returns its lease as it was. Raises OSError."""
        if lease := await self.look(container):
            self._set(replace(lease, leaving=True))
            self.save()
        return lease
