# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Follows this machine's containers by the engine's events: their state, health and address."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from weakref import WeakValueDictionary

from ..common import codec
from ..common.atomic_file import write_atomic
from ..common.network import JOINING, STARTING, STOPPING, UNHEALTHY, MachinePort, NetworkService, NetworkSettings
from ..runtime.docker_api import is_podman
from ..runtime.tasks import wait_at_most
from ..spec.container import ContainerConfig, Mount
from . import host
from .engine import Engine, Event, RefusalError
from .inspection import LEASE_LABEL, SERVICE_LABEL, UNIT_LABEL, Inspection
from .network import checks, leases, namespace, rules
from .network.leases import Lease, Leases
from .network.resolver import machine_settings

log = logging.getLogger(__name__)

#: Seconds for which a start waits for an engine that does not answer.
LISTING_SECONDS = 60.0
RETRY = 0.5
#: Pauses between looks for the result of a health check that has ended: podman stores it without an event.
RESULT_SECONDS = (0.1, 0.2, 0.4, 0.8, 1.6, 3.2)
#: Up to so many containers start or stop at once without waiting for each other.
FEW = 3


@lru_cache(256)  # all are saved whenever one has changed
def _encode_lease(lease: Lease) -> dict[str, object]:
    return codec.encode(lease)


def observe(lease: Lease, known: Inspection) -> Lease:
    """Return a lease with what the engine says of its container."""
    is_same_run = lease.container in ("", known.id) and lease.pid == known.pid
    # during an update the new container has a suffix, and afterwards the old one
    names = (known.name.removesuffix(".new"), known.hostname)
    return replace(
        lease,
        container=known.id,
        pending=lease.pending and not known.pid,
        names=tuple(dict.fromkeys(one.lower() for one in names if one)),
        pid=known.pid,
        unhealthy=known.is_paused or known.health == "unhealthy",
        paused=known.is_paused,
        up=lease.up and is_same_run,
        leaving=lease.leaving and is_same_run,
        published=known.published,
    )


def is_alive(pid: int, container: str) -> bool:
    """Whether a container's first process is there, by the kernel alone. Another one may have got its number."""
    try:
        return bool(pid) and container in (host.PROCESSES / f"{pid}/cgroup").read_text("utf-8", "replace")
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
        self.known: dict[str, Inspection] = {}
        """The containers that have joined the network, running or not, by id."""
        self.is_listed = asyncio.Event()
        """Set once ``known`` is complete."""
        self.damaged: set[str] = set()
        """The ids of those that the engine has refused to describe."""
        self.has_no_engine = False
        self.may_start = asyncio.Event()
        """Clear while the pool is mounted anew."""
        self.may_start.set()
        self.on_running: Callable[[str], None] = lambda _unit: None
        """Is called with the unit of each container that is seen to have started."""
        self.on_restart: Callable[[str], None] = lambda _service: None
        """Is called with the service of each one that has run before."""
        self._looking: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._changes: WeakValueDictionary[str, asyncio.Event] = WeakValueDictionary()
        self._results: dict[str, asyncio.Task[None]] = {}
        """By the ids of containers, the tasks that wait for the results of their health checks."""
        # there is none after a reboot
        with suppress(OSError, ValueError):
            self.leases = {one.key: one for one in codec.decode(Leases, json.loads(self._file.read_bytes())).leases}
            # else the first rules after a restart would judge no container's frames
            ports = (rules.BridgePort(*fields) for fields in json.loads(self._ports_file.read_bytes()))
            self.ports = {port.address: port for port in ports if port.address in self.leases}

    def save(self) -> None:
        """Keep the leases and ports for the next start of this process. Raises OSError."""
        write_atomic(self._file, json.dumps({"leases": [*map(_encode_lease, self.leases.values())]}), 0o600)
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
        if lease != before:
            self._changed()

    def list_of(self, unit: str) -> list[Inspection]:
        """Return the containers of a unit."""
        return [one for one in self.known.values() if one.labels.get(UNIT_LABEL) == unit and one.unit]

    def map_published(self) -> dict[str, tuple[MachinePort, ...]]:
        """Map the address of each container that runs to the ports that the engine has published for it."""
        return {lease.key: lease.published for lease in self.leases.values() if lease.pid and lease.published}

    def wake(self, *units: str) -> None:
        """End :meth:`await_change` for these units."""
        for unit in units:
            if event := self._changes.pop(unit, None):
                event.set()

    async def await_change(self, unit: str, seconds: float | None = None) -> None:
        """Return when a container of a unit may have changed, or after so many seconds."""
        # the caller looks again either way
        await wait_at_most(seconds, self._changes.setdefault(unit, asyncio.Event()).wait())

    async def await_listing(self) -> None:
        """Return once it is known which containers there are. Raises OSError if the engine does not tell."""
        try:
            async with asyncio.timeout(LISTING_SECONDS):
                await self.is_listed.wait()
        except TimeoutError:
            raise OSError("the container engine does not answer: see 'systemctl status docker'") from None

    async def attach(self) -> None:
        """Find the bridge port of each container that starts, and give it the rules for 127.0.0.11, for ever."""
        text = rules.container_ruleset(self._settings.resolver)
        while True:
            lease = await self._started.get()
            if self._attached.get(lease.key) != lease.pid:
                continue
            try:
                port = await namespace.set_up(f"/proc/{lease.pid}/ns/net", lease.key, text)
            except OSError as error:
                if os.path.exists(f"/proc/{lease.pid}"):
                    log.warning("cannot set up the namespace of %s's container: %s", lease.unit or lease.service, error)
                    self._attached.pop(lease.key, None)  # for another try at its next event
                continue
            if self._attached.get(lease.key) == lease.pid and port:
                self.ports[lease.key] = port
                self._changed()
                with suppress(OSError):  # the next start finds the port again, a moment later
                    self.save()

    def _is_genuine(self, new: Lease, known: Inspection) -> bool:
        """Whether a container's labels are those of a lease. An image can bring any labels."""
        if "/" in new.unit:
            return False
        if not (checks.is_address(new.key) and checks.is_within(new.key, self._settings.container_range)):
            return new.key in self.leases or (not new.has_address and bool(known.unit))
        return not known.pid or known.address == new.key

    async def refresh(self, container: str) -> Inspection | None:
        """Take and return what the engine says of a container, by id; None if it is gone. Raises OSError."""
        async with self._looking.setdefault(container, asyncio.Lock()):  # an older answer must not replace a newer one
            known = await self._engine.inspect(container)
        self.damaged.discard(container)
        before = self.known.pop(container, None)
        if known is None:
            if lease := self.find_lease(container):
                self._set(Lease(lease.key, lease.service, lease.unit, lease.since))
        elif LEASE_LABEL in known.labels:
            self.known[container] = known
            self._observe(known)
            if known.unit and known.pid and not (before and before.pid == known.pid):
                self.on_running(known.unit)
            if known.unit and before and before.has_run and known.started_at != before.started_at:
                self.on_restart(known.labels.get(SERVICE_LABEL, ""))
        self.wake(*(one.labels.get(UNIT_LABEL, "") for one in (before, known) if one))
        return known

    def _observe(self, known: Inspection) -> None:
        labels = known.labels
        new = Lease(labels[LEASE_LABEL], labels.get(SERVICE_LABEL, ""), labels.get(UNIT_LABEL, ""), time.monotonic())
        held = self.leases.get(new.key, new)
        is_other = held.service != new.service or held.container not in ("", known.id)
        # a stopped container does not take an address that another one has
        if self._is_genuine(new, known) and (known.pid or not (is_other and (held.container or held.pending))):
            self._set(observe(held if (held.service, held.unit) == (new.service, new.unit) else new, known))

    def find_lease(self, container: str) -> Lease | None:
        return next((one for one in self.leases.values() if one.container == container), None)

    async def _refresh_if_readable(self, container: str) -> None:
        try:
            await self.refresh(container)
        except RefusalError as error:  # one that a power cut has damaged must not hide all others
            log.warning("cannot inspect the container %s: %s", container[:12], error)
            self.damaged.add(container)

    async def retry_damaged(self) -> None:
        """Ask again for the containers that the engine has refused to describe: an exit may have been missed."""
        for container in list(self.damaged):
            with suppress(OSError):  # it has been logged
                await self.refresh(container)

    async def _list_all(self) -> None:
        had = {*self.known, *(one.container for one in self.leases.values())} - {""}
        for container in had.union(await self._engine.containers()):
            await self._refresh_if_readable(container)
        self.is_listed.set()
        self.wake(*list(self._changes))

    async def _await_result(self, container: str, ended_at: float) -> None:
        """Refresh a container until the engine has the result of a health check that has ended at this Unix time."""
        for pause in RESULT_SECONDS:
            await asyncio.sleep(pause)
            known = self.known.get(container)
            if not (known and known.pid and known.health and known.checked_at < ended_at):
                break
            with suppress(OSError):  # `follow` logs that the engine is away, and lists all once it is back
                await self._refresh_if_readable(container)
        del self._results[container]

    async def _take(self, event: Event) -> None:
        """Learn what an event has changed. Raises OSError."""
        if not event.command_ended_at:
            await self._refresh_if_readable(event.container)
            return
        if earlier := self._results.get(event.container):
            earlier.cancel()
        self._results[event.container] = asyncio.create_task(self._await_result(*event))

    async def follow(self) -> None:
        """Keep the leases in line with the engine, for ever. While it is away its containers run on."""
        said = ""
        while True:
            try:
                async for event in self._engine.events():
                    if event:
                        await self._take(event)
                        continue
                    self._on_engine()
                    await self._list_all()
                    self.is_known.set()
                    said = ""
            except OSError as error:
                if str(error) != said:
                    log.warning("%s", error)
                said = str(error)
            self.is_known.set()
            await asyncio.sleep(RETRY)

    def join(self, service: NetworkService, unit: str, mode: str, subnet: str, key: str = "") -> ContainerConfig:
        """Hand out a lease for a container that is about to start, and return its settings. Raises OSError.

        :param mode: bridge, host, or none for a container in any other network
        :param key: of the lease that a kept container has
        """
        for lease in [one for one in self.leases.values() if unit and one.unit == unit and one.pending]:
            self._set(replace(lease, pending=False))
        now, container = time.monotonic(), self.leases[key].container if key in self.leases else ""
        if mode == "bridge":
            key = key or leases.free_address(self.leases, subnet, unit, now)
        key = key or f"{mode}/{os.urandom(6).hex()}"
        self._set(Lease(key, service.name, unit, now, pending=True, container=container))
        self.save()
        config = ContainerConfig(labels={LEASE_LABEL: key, SERVICE_LABEL: service.name})
        if mode != "bridge":
            return config
        config = replace(config, dns=[self._settings.resolver], mac_address=leases.derive_mac(key))
        if is_podman():
            return config
        # docker's own file leads to its resolver, which answers for the containers of all applications
        path = self._directory / f"resolv-{key}.conf"
        if path.is_dir():  # docker makes a folder for a container that is started by hand after a boot
            path.rmdir()
        write_atomic(path, resolv_conf(self._settings.resolver, service))
        return replace(config, volumes=[Mount(str(path), "/etc/resolv.conf")])

    def end_joining(self, container: str) -> None:
        """Note that a container's start is over, whether it runs or not."""
        if lease := self.find_lease(container):
            self._set(replace(lease, pending=False))

    def set_up(self, container: str, ports: tuple[int, ...] = ()) -> None:
        """Note that a container is up at these ports, in place of its unit's others. Raises OSError."""
        if lease := self.find_lease(container):
            self._set(replace(lease, up=True, leaving=False, ports=ports))
            for other in [one for one in self.leases.values() if one.unit == lease.unit and one.key != lease.key]:
                self._set(replace(other, leaving=bool(other.pid)))
            self.save()

    def set_leaving(self, container: str, owner: str = "") -> None:
        """Note that a container is about to be stopped, and in which other container's network it listens."""
        if (lease := self.find_lease(container)) and not lease.leaving:
            self._set(replace(lease, leaving=True, owner=owner))
            with suppress(OSError):  # a full /run must not keep it from being stopped
                self.save()

    def note_engine(self, has_none: bool) -> None:
        """Note whether the engine has a fault. No events tell then which containers end, so the kernel is asked."""
        self.has_no_engine = has_none
        if has_none:
            for lease in [one for one in self.leases.values() if one.pid and not is_alive(one.pid, one.container)]:
                self._set(replace(lease, pid=0))
            self.wake(*list(self._changes))

    @property
    def is_calm(self) -> bool:
        """Whether so few containers start or stop that there is no use in waiting for more news of them."""
        return sum(one.state in (JOINING, STARTING, STOPPING) for one in self.leases.values()) <= FEW

    @property
    def unhealthy(self) -> tuple[str, ...]:
        """The units whose containers fail their health checks."""
        return tuple(sorted({one.unit for one in self.leases.values() if one.state == UNHEALTHY and not one.paused}))

    @property
    def paused(self) -> tuple[str, ...]:
        """The units whose containers are paused."""
        return tuple(sorted({one.unit for one in self.leases.values() if one.state == UNHEALTHY and one.paused}))
