# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Creates the containers of replicas, or finds those that were kept, and starts them."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import logging
import os
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from ..node import required_volumes
from ..runtime.docker_api import is_podman
from ..spec import engines
from ..spec.container import ContainerConfig, Mount, merge_configs
from ..spec.replica import OneOff, ReplicaSpec
from . import anonymous_volumes, host, resolve, standby_mount, volume_parts
from .containers import FEW, Containers
from .create_request import Json, build_endpoint, build_request, changes_health_check, inherit_health_check
from .culprits import Culprits
from .engine import Engine, RefusalError
from .file_manager import FileManager
from .images import Images
from .inspection import (
    DIGEST_LABEL,
    JOINS_LABEL,
    LEASE_LABEL,
    NAME_LABEL,
    OWN_LABELS,
    REPLICA_SERVICE_LABEL,
    RUN_LABEL,
    UNIT_LABEL,
    Inspection,
)
from .logs import LogBudgets
from .network.leases import derive_mac
from .new_volumes import NewVolumes, pass_on_owners

log = logging.getLogger(__name__)
#: Seconds for which one request to create or start keeps others waiting.
TURN_SECONDS = 3.0


class Network(Protocol):
    """The machine's network, as containers need it."""

    async def await_service(self, service: str) -> list[str]:
        """Return when a service's containers can join, with their hosts if they have no resolver. Raises OSError."""

    async def join(self, service: str, unit: str, mode: str, key: str = "") -> ContainerConfig:
        """Admit a container that is about to start, under the lease that it has or a new one; return its settings."""

    async def set_up(self, container: str) -> None:
        """Send new connections to a container, in place of its unit's others."""

    async def leave(self, container: str) -> None:
        """Return when no machine sends new connections to a container, and it has answered its routes' requests."""

    def is_routed(self, service: str) -> bool:
        """Return whether routes or announcements lead to a service."""

    def can_rejoin(self, container: Inspection) -> bool:
        """Whether a stopped container's address is still its own."""


@dataclass(frozen=True)
class Wanted:
    """The container that a unit is to have now.

    :ivar spec: with specifiers, secrets and namespaces filled in
    :ivar digest: of all that decides whether a container may be kept
    """

    unit: str
    spec: ReplicaSpec
    digest: str

    def is_met_by(self, container: Inspection) -> bool:
        return container.labels.get(DIGEST_LABEL) == self.digest


def read_spec(path: str) -> ReplicaSpec:
    """Return the spec in a file of the cluster, whose group is its application. Raises OSError."""
    try:
        return ReplicaSpec.from_json(Path(path).read_text("utf-8")).belonging_to(Path(path).parent.name)
    except ValueError as error:
        raise OSError(f"cannot use the spec {path}: {error}") from None


def _judge_created(spec: ReplicaSpec, created: Inspection) -> str:
    """Return an error if a container lacks the health check that it is to have, else ""."""
    kind, *words = spec.config.health_test or [""]
    if kind == "CMD" and created.health_command != tuple(words):
        return "the container engine has changed the words of its health check: give it as one text (CMD-SHELL)"
    if spec.needs_health_check and not created.health_command:
        return (
            "its image has no health check to wait for: give the service one, or add HEALTHCHECK to the image (podman"
            " ignores it in images of the OCI format)"
        )
    return ""


class Factory:
    """All methods raise OSError, with a sentence for the unit's status."""

    def __init__(
        self, engine: Engine, containers: Containers, network: Network, machine: str, volumes: NewVolumes | None = None
    ) -> None:
        self._volumes = volumes
        self.engine, self.containers, self.network, self._machine = engine, containers, network, machine
        self._images, self._mounting = Images(engine), asyncio.Lock()
        self.files = FileManager(engine, containers)
        self.culprits = Culprits()
        self.log_budgets = LogBudgets(self.culprits)
        self._turns = asyncio.Semaphore(max(os.cpu_count() or 1, FEW))

    @contextlib.asynccontextmanager
    async def take_turn(self) -> AsyncIterator[None]:
        """Let as many requests through as there are processors, or a few: with more, each takes more of their time."""
        await self._turns.acquire()
        with contextlib.ExitStack() as turn:
            turn.callback(self._turns.release)
            turn.callback(asyncio.get_running_loop().call_later(TURN_SECONDS, turn.close).cancel)
            yield

    async def resolve(self, spec: ReplicaSpec, unit: str) -> Wanted:
        """Return what a spec means for a unit on this machine, once the network knows its service."""
        hosts = ContainerConfig(extra_hosts=await self.network.await_service(spec.service))
        await self.containers.await_listing()
        spec = await asyncio.to_thread(resolve.resolve_texts, spec, unit, self._machine)
        spec = replace(spec, config=merge_configs(hosts, spec.config, self._share_namespaces(spec)))
        sources = [one.source for one in spec.config.volumes]
        if sources and (refusal := await asyncio.to_thread(required_volumes.find_refusal, unit, sources, host.locate)):
            raise OSError(refusal)
        if engines.list_engine_dependent(spec.config):  # the machine may have joined after the release's preflight
            engine = await self.engine.identify()
            if ignored := engines.list_ignored(spec.config, engine):
                raise OSError(f"{engine.name} {engine.version} ignores {ignored[0]}: remove it, or use another machine")
        return Wanted(unit, spec, hashlib.sha256(spec.to_json().encode()).hexdigest())

    async def deliver_again(self, path: str, unit: str) -> Sequence[str]:
        """Put back the project files of the spec at a path, and return lines for the unit's log."""
        spec = read_spec(path)
        if not any(one.volume for one in spec.project_files):
            return ()
        spec = await asyncio.to_thread(resolve.resolve_texts, spec, unit, self._machine)
        return await self.files.deliver(spec, may_go_back=True)

    def _share_namespaces(self, spec: ReplicaSpec) -> ContainerConfig:
        if not spec.namespaces:
            return ContainerConfig()
        running = (one for one in self.containers.list_of(spec.namespace_unit) if one.pid)
        if not (owner := min(running, key=lambda one: len(one.name), default=None)):
            raise OSError(f"{spec.namespace_unit}, whose namespace it shares, does not run: start that")
        network, pid, ipc = (
            f"container:{owner.id}" if k in spec.namespaces else None for k in ("network", "pid", "ipc")
        )
        return ContainerConfig(network_mode=network, pid=pid, ipc=ipc, labels={JOINS_LABEL: owner.id})

    async def provide(self, wanted: Wanted) -> Inspection:
        """Return a stopped unit's container, ready to start: the one that it has if that fits, else a new one."""
        spec = wanted.spec
        found = [await self.containers.refresh(one.id) for one in self.containers.list_of(wanted.unit)]
        own = sorted(filter(None, found), key=lambda one: len(one.name))
        fitting = [one for one in own if wanted.is_met_by(one) and self.network.can_rejoin(one)]
        kept = next((one for one in fitting if not standby_mount.is_needed_by(one)), None)
        if kept is None or spec.is_job:
            image = await self._images.provide(spec)  # without it the old container is still of use
            if spec.is_job or not any(map(anonymous_volumes.has_content, own)):
                for one in own:
                    await self.remove(one)
                return await self._create_replica(wanted, image, "")
            kept = await self._create_replica(wanted, image, ".new")
        for one in (one for one in own if one is not kept):
            if not (one.pid or kept.pid):
                await asyncio.to_thread(anonymous_volumes.hand_on, one, kept)
            await self.remove_leftover(one)
        await self.rename(kept, kept.labels[NAME_LABEL])
        await self._provide_mounts(spec)
        await self.network.join(spec.service, wanted.unit, spec.network_mode, kept.labels[LEASE_LABEL])
        return kept

    async def create_successor(self, wanted: Wanted) -> Inspection:
        """Create a unit's next container, under a temporary name."""
        return await self._create_replica(wanted, await self._images.provide(wanted.spec), ".new")

    async def _choose_name(self, wanted: Wanted) -> str:
        """Return its container_name, unless another container has that, as in a second copy of an application."""
        name = wanted.spec.config.container_name
        holder = await self.engine.inspect(name) if name else None
        # the engine also takes a name such as "db" for the beginning of an id
        is_taken = holder and holder.name == name and holder.unit != wanted.unit
        return name if name and not is_taken else wanted.spec.name

    async def _create_replica(self, wanted: Wanted, image: str, suffix: str) -> Inspection:
        spec, name = wanted.spec, await self._choose_name(wanted)
        labels = {UNIT_LABEL: wanted.unit, NAME_LABEL: name, DIGEST_LABEL: wanted.digest}
        own = ContainerConfig(labels={**labels, REPLICA_SERVICE_LABEL: spec.service})
        config = merge_configs(spec.config, own, resolve.choose_logging(spec.config, spec.name, wanted.unit))
        if changes_health_check(config) and is_podman():
            config = inherit_health_check(config, await self.engine.read_health_check(image))
        body = await self._build_body(replace(spec, config=config), image, wanted.unit)
        created = await self._create(name + suffix, body, config.platform)
        kind, *words = config.health_test or [""]
        if kind == "CMD" and created.health_command != tuple(words):
            # podman joins the words with blanks, and reads the result as JSON if it can (see findings/)
            await self.remove(created)
            body = await self._build_body(replace(spec, config=config), image, wanted.unit)
            body["Healthcheck"]["Test"] = [json.dumps(words)]
            created = await self._create(name + suffix, body, config.platform)
        if problem := _judge_created(spec, created):
            await self.remove(created)
            raise OSError(problem)
        return created

    async def _provide_mounts(self, spec: ReplicaSpec) -> list[Mount]:
        of_project = await self.files.provide_mounts(spec)
        return [*await resolve.provide_mounts(spec, self.engine, self._mounting), *of_project]

    async def _build_body(self, spec: ReplicaSpec, image: str, unit: str) -> Json:
        async with self._volumes.place(spec, image, unit) if self._volumes else contextlib.nullcontext():
            mounts = await self._provide_mounts(spec)
        mounts += standby_mount.provide(spec.application, unit)
        if any(one.volume and one.file for one in spec.project_files):
            mounts = volume_parts.name_file_volumes(spec, mounts, await self.engine.identify())
        own = await asyncio.to_thread(resolve.apply_client_settings, spec.config)
        joined = await self.network.join(spec.service, unit, spec.network_mode)
        of_network = (replace(one, read_only=one.read_only or bool(own.read_only)) for one in joined.volumes)
        by_target = {one.target: resolve.relabel(one) for one in (*of_network, *mounts)}
        config = replace(
            merge_configs(joined, own),
            # an image can bring any labels, and only a label of the container replaces one
            labels={**dict.fromkeys(OWN_LABELS, ""), **own.labels, **joined.labels, "flotilla": ""},
            volumes=list(by_target.values()),
            dns=joined.dns or own.dns,  # the cluster's resolver asks the service's servers
        )
        address = joined.labels[LEASE_LABEL] if spec.network_mode == "bridge" else ""
        return build_request(config, image, address, is_podman()) | {"StopTimeout": spec.stop_timeout}

    async def _create(self, name: str, body: Json, platform: str | None) -> Inspection:
        async with self.take_turn():
            try:
                container = await self.engine.create(name, body, platform)
            except RefusalError:
                if not (holder := await self.engine.inspect(name)) or holder.name != name:
                    raise
                if not holder.unit or holder.pid:
                    whose = f"of {holder.unit}" if holder.unit else "that no unit has made"
                    raise OSError(f"{name} is the name of a container {whose}: rename or remove it") from None
                await self.remove(holder)
                container = await self.engine.create(name, body, platform)
        if not (created := await self.containers.refresh(container)):
            raise OSError(f"the container {name} was removed before it could start")
        if not is_podman() and any(one.volume for one in created.mounts):
            await asyncio.to_thread(pass_on_owners, created.mounts)
        return created

    async def create_one_off(self, one_off: OneOff) -> str:
        """Create a container like a replica's, which takes input; returns its id.

        The engine removes it when it ends, unless it has ``RUN_LABEL``: podman could lose its exit status then.
        """
        spec = (await self.resolve(one_off.spec, one_off.unit)).spec
        labels = {key: value for key, value in spec.config.labels.items() if not key.startswith("com.docker.compose.")}
        config = replace(
            merge_configs(spec.config, one_off.changes),
            command=one_off.changes.command or (spec.config.command if one_off.changes.entrypoint is None else ()),
            labels={**labels, **one_off.changes.labels},
            ports=(),
            hostname=None,  # others would find it under the replica's name
            mac_address=None,
            health_test=("NONE",),
            stdin_open=True,
        )
        body = await self._build_body(replace(spec, config=config), await self._images.provide(spec), "")
        body |= dict.fromkeys(("AttachStdin", "AttachStdout", "AttachStderr", "StdinOnce"), True)
        body["HostConfig"]["AutoRemove"] = RUN_LABEL not in config.labels
        created = await self._create(f"{spec.name}-run-{os.urandom(6).hex()}", body, config.platform)
        try:
            await self.files.deliver(spec, may_go_back=True)
        except OSError:
            await self.remove(created)
            raise
        return created.id

    async def start(self, container: Inspection) -> None:
        """Start a container, also one whose network has been made anew since it last ran."""
        try:
            await self.engine.start(container.id)
        except RefusalError as error:
            address = container.labels[LEASE_LABEL]
            if error.status != 404 or "network" not in str(error) or "/" in address:
                raise
            await self.engine.reconnect(container.id, build_endpoint(address, derive_mac(address)))
            await self.engine.start(container.id)

    async def rename(self, container: Inspection, name: str) -> None:
        if container.name != name:
            await self.engine.rename(container.id, name)
            await self.containers.refresh(container.id)

    async def remove(self, container: Inspection) -> None:
        """Remove a stopped container with its anonymous volumes, after those that have shared its namespaces."""
        for guest in [one for one in self.containers.known.values() if one.labels.get(JOINS_LABEL) == container.id]:
            if guest.unit and not guest.pid:
                await self.remove(guest)
        await self.engine.remove(container.id)
        await self.containers.refresh(container.id)

    async def remove_leftover(self, container: Inspection) -> None:
        """Remove a stopped container that is in nobody's way. A refusal is only logged."""
        try:
            await self.remove(container)
        except RefusalError as error:
            log.warning("cannot remove the container %s: %s", container.name, error)
