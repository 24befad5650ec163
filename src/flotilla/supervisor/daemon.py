# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""flotilla-supervisor.service: wires the parts together, and answers requests at its control socket.

A request and its answer are one line of JSON each. ``action`` is ``report``, ``engine``, ``outdated``, ``resources``,
``firewall``, ``figures``, ``call``, ``create``, ``release`` or ``fence``. To ``health`` there is a line at each change,
for as long as it is read; after ``stream`` come the messages of streams.py. Units use calls.py.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import json
import logging
import os
import signal
import socket
import sys
import time
from collections.abc import Awaitable, Sequence
from contextlib import closing, suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .. import etcd as e
from ..common import codec
from ..common.config import Config, ConfigError, load
from ..common.network import (
    PROXY_DOWN,
    SETTINGS_FILE,
    Endpoints,
    Link,
    NetworkReport,
    NetworkService,
    NetworkSettings,
    Peer,
)
from ..common.unit.faults import HEALTH_HEARTBEAT, NETWORK, Health
from ..messages.figures import ReadFigures
from ..messages.machine_calls import decode_request
from ..runtime.link import Link as StreamLink
from ..runtime.link import MachineCall
from ..runtime.sd_notify import notify
from ..runtime.tasks import wait_at_most
from ..spec.container import ContainerConfig
from ..spec.replica import OneOff
from ..store.files import Cipher, FileStore
from ..store.model import Target, Unit
from . import diagnosis, draining, resources
from .containers import Containers
from .disk_guard import remove_reserves
from .engine import Engine
from .engine_network import EngineNetwork
from .factory import Factory
from .figures import Meter
from .guards import guard_machine
from .guests import Guests, list_routed_ports
from .images import prune_images
from .inspection import Inspection
from .network import announcer, checks, floating, haproxy, kernel, leases, mesh, port_links, probe, proxy
from .network.awaited import AwaitedReplicas, read_placement
from .network.connections import Connections
from .network.forwarder import Forwarder
from .network.gateway_unit import GatewayUnit
from .network.holding import HeldQueries
from .network.registry import Registry
from .network.resolver import Resolver
from .network.rules import BridgePort
from .network.silence import Silence
from .network.system import Job, ThreadPerCall
from .network.view import View
from .new_volumes import NewVolumes
from .pool_repair import PoolRepair
from .readiness import list_open_ports
from .replicas import Replicas
from .streams import Streams
from .vitals import Vitals

log = logging.getLogger("flotilla.supervisor")

FLEET_CONF = Path("/etc/fleet/fleet.conf")
#: Has the peers, by which the tunnels come up at boot without etcd.
LASTING = Path("/var/lib/flotilla/network")
RUNTIME = Path(haproxy.DIRECTORY)
#: Seconds between two probes of the other machines.
PROBE_SECONDS = 10.0
#: Seconds between two repairs of what was changed without an event, as in legacy iptables.
REPAIR_SECONDS = 60.0
#: Seconds that a unit waits for its news to be in etcd, and that a start waits for etcd. Neither needs a quorum.
ETCD_SECONDS = 2.0
#: Seconds for which a container waits for the network of a machine that has just booted or joined.
JOIN_SECONDS = 60.0
#: Seconds between two records of this machine's containers while many change. Each one is work for all machines.
PUBLISH_INTERVAL = 1.5
_FIRST_PASSED_FD = 3


async def _within(seconds: float, *works: Awaitable[object]) -> None:
    await wait_at_most(seconds, asyncio.gather(*works))  # what takes longer goes on by itself


def _etcd_hosts(config: Config) -> tuple[str, ...]:
    hosts = []
    for url in config.etcd_servers:
        # a member that is given by name is guarded by its own firewall alone
        with suppress(ValueError):
            hosts.append(str(ip_address(urlsplit(url).hostname or "")))
    return tuple(hosts)


class Supervisor:
    """The supervisor of the machine with this id."""

    def __init__(self, settings: NetworkSettings, machine: str) -> None:
        self._settings, self._machine = settings, machine
        config = load(FLEET_CONF)[0]
        self._registry = Registry(lambda: load(FLEET_CONF)[0], machine, self._on_change, self._on_file)
        self._awaited = AwaitedReplicas(self._registry, machine, RUNTIME / "awaited.json", self._on_change)
        self._engine = Engine()
        self._containers = Containers(settings, self._engine, RUNTIME, self._on_change, self._on_engine)
        self._factory = Factory(self._engine, self._containers, self, machine, NewVolumes(self._engine, self._registry))
        self._replicas = Replicas(self._factory, machine, self._read_placement)
        self._meter = Meter(LASTING / "figures.json", self._containers.leases.values, lambda: self._proxy.backends)
        self._containers.on_restart = self._meter.count_restart
        self._streams = Streams(self._factory, self._meter)
        self._mesh = mesh.Mesh(settings, machine)
        self._kernel, self._proxy = kernel.Kernel(settings), proxy.Proxy()
        self._forwarder, self._connections = Forwarder(), Connections()
        self._silence = Silence(self.view, self._on_change)
        self._boot_id = Path("/proc/sys/kernel/random/boot_id").read_text("ascii").strip()
        self._gateway_unit = GatewayUnit(RUNTIME, lambda: load(FLEET_CONF)[0])
        self._announcer = announcer.Announcer(config.socket)
        self._known = View(settings, machine, metadata=config.metadata, etcd_hosts=_etcd_hosts(config))
        self._is_stale = True
        self._network = EngineNetwork(self._engine, lambda: self._own, self._has_containers, self._repair_after_engine)
        repair = PoolRepair(self._containers, self._replicas.list_services).attempt
        self._vitals = Vitals(self._engine, lambda: self._network.problem, self._is_cut_off, repair, self._on_vitals)
        self._health_changed = asyncio.Event()
        self._own = Peer(socket.gethostname(), "", settings.address, settings.port)
        self._links: dict[str, Link] = {}
        self._tunnels: object = None
        """What the interface was last set to."""
        self._certificate_groups: set[str] | None = None
        self._register = Job("join the cluster's network", self._do_register)
        self._publish = Job("tell other machines of its containers", self._do_publish, PUBLISH_INTERVAL)
        self._tunnel = Job("set up the tunnels", self._do_tunnel)
        self._bridge = self._network.job
        self._probe = Job("probe the other machines", self._do_probe)
        self._prepare = Job("let the network's packets through", self._kernel.prepare)
        self._rules = Job("load the network's rules", lambda: self._kernel.load(self.view(), self._ports()), 0.25)
        self._forward = Job("forward published ports", self._do_forward)
        self._cleanup = Job("end stale connections", self._do_cleanup)
        self._certificates = Job("fetch certificates", self._do_certificates)
        self._routes = Job("run its proxy", self._do_routes)
        self._gateway = Job("run its gateway to etcd", lambda: self._gateway_unit.apply(self.view().etcd_users))
        steps = draining.Steps(self.view, self._tell_others, (self._rules, self._forward, self._routes))
        self._guests = Guests(self._containers, self.view, self._on_change)
        self._drains = draining.Drains(self._registry, self._containers, self._awaited, self._guests, steps)
        self._local_jobs = (self._prepare, self._rules, self._forward, self._cleanup, self._routes, self._gateway)
        self._jobs: tuple[Job, ...] = (
            self._register,
            self._publish,
            self._tunnel,
            self._bridge,
            self._probe,
            self._certificates,
        )
        self._jobs += self._local_jobs

    def view(self) -> View:
        """Return what is known now."""
        if self._is_stale:
            self._is_stale, old = False, self._known
            peers = {self._machine: self._own} if self._own.subnet else {}
            address = self._own.gateway if peers else self._settings.address
            endpoints = {self._machine: leases.endpoints(self._containers.leases.values(), address)}
            own = View(
                self._settings,
                self._machine,
                peers,
                applications=old.applications,
                endpoints=endpoints,
                metadata=old.metadata,
                etcd_hosts=old.etcd_hosts,
                silent=self._silence.machines,
            )
            known = self._registry.complete(own)
            self._known = self._awaited.complete(self._guests.delay(known, self._awaited.list_current(known)))
        return self._known

    def _ports(self) -> list[BridgePort]:
        return sorted(self._containers.ports.values())

    def _others(self) -> dict[str, Peer]:
        return {machine: peer for machine, peer in self.view().peers.items() if machine != self._machine}

    def _is_cut_off(self) -> bool:
        """Whether none of the machines that etcd has as present answers."""
        view = self.view()
        links = [link for machine, link in self._links.items() if machine in view.present]
        if is_silent := bool(links) and not any(link.mtu for link in links):
            self._probe.kick()
        return is_silent and self._machine in view.present and self._registry.is_current.is_set()

    # what starts work

    def _on_change(self) -> None:
        self._is_stale = True
        changed, self._health_changed = self._health_changed, asyncio.Event()
        changed.set()
        self._drains.note_change()
        for job in (self._register, self._publish, self._tunnel, self._bridge, self._rules, self._forward):
            job.kick()
        for work in (self._cleanup, self._routes, self._gateway, self._silence):
            work.kick()

    async def _await_change(self) -> None:
        await self._health_changed.wait()

    def _on_vitals(self) -> None:
        self._containers.note_engine(self._vitals.has_no_engine)
        self._on_change()

    def _on_file(self, name: str) -> None:
        if not name or name.partition("/")[0] in (self._certificate_groups or ()):
            self._certificates.kick()

    def _on_engine(self) -> None:
        self._network.forget()
        self._prepare.kick()

    def _repair(self) -> None:
        self._tunnels = None
        self._kernel.forget()
        self._forwarder.forget()
        self._proxy.forget()
        self._gateway_unit.forget()
        self._prepare.kick()
        self._on_change()

    async def _tick(self) -> None:
        while True:
            for _round in range(int(REPAIR_SECONDS / PROBE_SECONDS)):
                await asyncio.sleep(PROBE_SECONDS)
                self._containers.note_engine(self._vitals.has_no_engine)
                self._probe.kick()
                self._gateway.kick()  # its certificate or password may have been replaced
                self._save()
            self._repair()

    async def _watch_proxy(self) -> None:
        """Tell keepalived whether this machine can hold a floating address, once one has made the file for that."""
        path, failures = Path(PROXY_DOWN), 1
        while True:
            await asyncio.sleep(1.0 if path.exists() else 2.0)
            if path.exists():
                view = self.view()
                failures = 0 if await self._proxy.is_serving() else failures + 1
                # if the others are cut off too, no machine would have the address
                is_alone = NETWORK in self._vitals.faults and bool(view.present - view.cut_off - {self._machine})
                if path.read_text("ascii") != (text := f"{int(failures > 1 or is_alone)}\n"):
                    path.write_text(text, "ascii")

    def _save(self) -> None:
        try:
            self._registry.save(RUNTIME / "records.json")
        except OSError as error:
            log.warning("cannot keep what is known for a restart: %s", error)

    # the work

    async def _do_register(self) -> None:
        if self._registry.is_current.is_set():
            own = await self._registry.register(self._settings, self._own)
            if own != self._own:
                self._own = own
                self._on_change()

    async def _do_publish(self) -> bool:
        self._announcer.set(announcer.queries(self.view()))
        if self._registry.is_current.is_set() and self._containers.is_known.is_set():
            own = self.view().endpoints[self._machine]
            return await self._registry.publish(Endpoints(own, self._boot_id, self._awaited.own))
        return False

    async def _do_tunnel(self) -> None:
        if not (own := self._own).subnet:
            return
        others = self._others()
        mtus = {machine: link.mtu for machine, link in self._links.items() if 0 < link.mtu < self._mesh.mtu}
        if (own, others, mtus) != self._tunnels:
            self._tunnels = own, others, mtus  # before the call, so that damage during it is not forgotten
            try:
                await self._mesh.apply(own, others, mtus)
            except BaseException:
                self._tunnels = None
                raise
            if others.keys() != self._links.keys():
                self._probe.kick()
            self._registry.save(LASTING / "peers.json", self._registry.keys.peer())

    def _has_containers(self) -> bool:
        return any(one.pid and one.has_address for one in self._containers.leases.values())

    async def _repair_after_engine(self) -> None:
        self._tunnels = None  # it may have taken the interface's address away
        await self._tunnel.done()
        self._prepare.kick()  # and have put new rules ahead of ours

    async def _do_probe(self) -> None:
        links = await probe.measure(self._others(), self._mesh.mtu)
        for machine, link in links.items():
            if link.mtu != self._links.get(machine, Link("", "", -1)).mtu:
                log.info("%s %s", link.name, f"answers packets of {link.mtu} bytes" if link.mtu else "does not answer")
        self._links = links
        self._tunnel.kick()
        self._forward.kick()

    async def _do_forward(self) -> None:
        view, mtu = self.view(), min([self._mesh.mtu, *(link.mtu for link in self._links.values() if link.mtu)])
        routes = (route for _application, route in self._proxy.select(view)[0])
        await self._forwarder.apply(view, routes, self._containers.map_published(), mtu)

    async def _do_cleanup(self) -> None:
        view = self.view()
        await asyncio.gather(self._rules.done(), self._forward.done())  # else a connection could get the same replica
        await self._connections.end_stale(view)

    async def _do_certificates(self) -> None:
        groups = proxy.certificate_groups(self.view())
        if groups:
            self._registry.watches_files.set()
        store = FileStore(self._registry.etcd(), self._registry.keys, Cipher()) if groups else None
        proxy.store_certificates(groups, await store.read(f"{group}/" for group in groups) if store else ())
        self._certificate_groups = groups
        self._routes.kick()

    async def _do_routes(self) -> None:
        if proxy.certificate_groups(self.view()) != self._certificate_groups and self._registry.is_current.is_set():
            await self._certificates.done()
        await self._proxy.apply(self.view())

    # the network, as factory.Network describes it

    async def await_service(self, service: str) -> list[str]:
        await _within(JOIN_SECONDS, self._await_joinable(service))
        if why := self._why_not_joinable(service):
            raise OSError(why)
        services = self.view().services
        uses = services[service].uses if service and services[service].host_network else {}
        numbers = {alias: services[other].number for alias, other in uses.items() if other in services}
        return [f"{alias}:{self._settings.service_address(number)}" for alias, number in numbers.items()]

    async def _await_joinable(self, service: str) -> None:
        await self._network.check()
        while self._why_not_joinable(service):
            # the release stores a service before its units, so this machine may only be late
            with suppress(e.EtcdError):
                await self._registry.read()
            await self._bridge.done()
            if self._why_not_joinable(service):
                await asyncio.sleep(0.2)

    async def join(self, service: str, unit: str, mode: str, key: str = "") -> ContainerConfig:
        known = self.view().services.get(service) or NetworkService(service, 0)
        config = self._containers.join(known, unit, mode, self._own.subnet, key)
        if error := await self._rules.done(self._containers.is_calm) or self._prepare.error:
            raise OSError(f"this machine {error}")
        if known.etcd and (error := await self._gateway.done()):
            raise OSError(f"this machine {error}")
        return config

    def can_rejoin(self, container: Inspection) -> bool:
        lease = self._containers.find_lease(container.id)
        return lease is not None and (not lease.has_address or checks.is_within(lease.key, self._own.subnet))

    def is_routed(self, service: str) -> bool:
        return service in self.view().published or bool(list_routed_ports(self.view(), service))

    async def set_up(self, container: str) -> None:
        lease = self._containers.find_lease(container)
        self._containers.set_up(container, await list_open_ports(lease.pid) if lease and lease.pid else ())
        await self._tell_others()

    def _why_not_joinable(self, service: str) -> str:
        if not self._own.subnet or self._network.subnet != self._own.subnet:
            return f"this machine {self._register.error or self._bridge.error or 'has not joined the network yet'}"
        # a container of no service, as that of the preflight, reaches the resolver alone
        return (
            "" if service in ("", *self.view().services) else f"the network has no service {service}: deploy it again"
        )

    async def _tell_others(self) -> None:
        is_urgent = self._containers.is_calm
        await _within(ETCD_SECONDS, *(job.done(is_urgent) for job in (self._rules, self._forward, self._publish)))

    async def leave(self, container: str) -> None:
        await self._drains.leave(container)

    # requests

    async def _read_placement(self, name: str) -> tuple[Unit | None, Target]:
        found = await read_placement(self._registry, name)
        return found.unit, found.target

    async def _tell_health(self, writer: asyncio.StreamWriter) -> None:
        told, due = None, 0.0
        while True:
            changed, faults = self._health_changed, self._vitals.faults
            health = Health(
                faults,
                self._vitals.recovering,
                self._containers.unhealthy,
                self._containers.paused,
                self._factory.files.written,
                floating.list_held(),
                self._factory.culprits.warnings,
                self._factory.culprits.units,
                self._vitals.engine_root,
            )
            if health != told or time.monotonic() >= due:
                told, due = health, time.monotonic() + HEALTH_HEARTBEAT
                writer.write(json.dumps(codec.encode(health)).encode() + b"\n")
                await writer.drain()
            await _within(due - time.monotonic(), changed.wait())

    async def report(self) -> NetworkReport:
        """Apply what etcd holds now, and return how the network is."""
        errors = []
        try:
            await self._registry.read()
        except e.EtcdError as error:
            errors.append(f"cannot read the network from etcd: {error}")
        await self._register.done()
        await asyncio.gather(
            *(job.done(is_urgent=True) for job in (self._tunnel, self._bridge, self._certificates, self._rules))
        )
        await asyncio.gather(self._routes.done(is_urgent=True), self._forward.done(is_urgent=True))
        view = self.view()
        present = {machine: peer for machine, peer in self._others().items() if machine in view.present}
        if doubtful := {one: peer for one, peer in present.items() if not self._links.get(one, Link("", "")).mtu}:
            self._links |= await probe.measure(doubtful, self._mesh.mtu)
        errors = errors or [job.error for job in self._jobs if job.error]
        report = NetworkReport(
            tuple(filter(None, (*errors, self._network.outdated))),
            {application: tuple(dict.fromkeys(texts)) for application, texts in self._proxy.errors.items()},
            self._own.subnet,
            self._settings.service_range,
            self._settings.encryption,
            tuple(self._links[machine] for machine in sorted(present) if machine in self._links),
            view.endpoints[self._machine],
        )
        return await probe.try_containers(report, view)

    async def _answer(self, request: dict[str, Any]) -> dict[str, Any]:
        action = request["action"]
        if action == "report":
            return codec.encode(await self.report())
        if action == "resources":
            return codec.encode(await resources.list_resources(self._engine))
        if action == "firewall":
            return {"has_firewall": await kernel.has_foreign_firewall()}
        if action == "figures":
            return codec.encode(self._meter.describe(ReadFigures()))
        if action == "call":
            wanted, held = decode_request(request["request"]), list(self._containers.leases.values())
            return codec.encode(await diagnosis.answer(wanted, self.view(), held, self._engine))
        return await self._answer_about_replicas(action, request)

    async def _answer_about_replicas(self, action: str, request: dict[str, Any]) -> dict[str, Any]:
        if action == "create":
            return {"container": await self._factory.create_one_off(codec.decode(OneOff, request["one_off"]))}
        if action == "outdated":
            return {"units": await self._replicas.list_outdated()}
        if action == "release":
            await self._replicas.release(request["unit"])
        elif action == "fence":
            self._drains.fence(request["unit"])
        elif action != "engine":
            raise ValueError(f"the supervisor does not know the request {action}: run site.yml")
        return {"engine_fault": self._vitals.has_no_engine}

    async def _serve_request(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            if (request := json.loads(await reader.readline()))["action"] == "health":
                await self._tell_health(writer)
            if request["action"] == "stream":
                with closing(StreamLink(reader, writer)) as link:
                    return await self._streams.serve(link, codec.decode(MachineCall, request["call"]))
            answer = await self._answer(request)
        except (OSError, ValueError, KeyError, TypeError) as error:
            answer = {"error": str(error)}
        writer.write(json.dumps(answer).encode() + b"\n")
        return writer.close()

    async def _serve(self, sockets: Sequence[socket.socket]) -> None:
        """Begin once it is known what runs; until then systemd holds queries and requests."""
        await _within(ETCD_SECONDS, self._registry.is_current.wait(), self._containers.is_known.wait())
        self._repair()
        held = HeldQueries(self.view, self._await_change, self._routes.done)
        resolver = Resolver(self.view, held)
        works: list[Awaitable[object]] = [job.run() for job in (*self._local_jobs, self._drains.job)]
        for one in sockets:
            if one.family == socket.AF_UNIX:
                works.append(
                    (await asyncio.start_unix_server(self._serve_request, sock=one, limit=2**20)).serve_forever()
                )
            elif one.type == socket.SOCK_STREAM:
                works.append(resolver.serve_tcp(one))
            else:
                works.append(resolver.serve_udp(one))
        await asyncio.gather(*works)

    async def run(self, sockets: Sequence[socket.socket]) -> None:
        """Work until SIGTERM. Containers, tunnels, rules and the proxy stay as they are then."""
        stop = asyncio.Event()
        asyncio.get_running_loop().set_default_executor(ThreadPerCall())
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        for path in (LASTING / "peers.json", RUNTIME / "records.json"):
            self._registry.restore(path)
        had = self._registry.peers(self._settings).get(self._machine, self._own).subnet
        self._own = Peer(self._own.name, had, self._own.address, self._own.port, await self._mesh.public_key())
        works = [job.run() for job in self._jobs if job not in self._local_jobs]
        works += [self._registry.run(), self._containers.follow(), self._containers.attach()]
        works += [kernel.watch(self._repair), self._tick(), self._serve(sockets), self._silence.run()]
        works += [self._vitals.run(), self._watch_proxy(), self._replicas.run(), prune_images(self._engine)]
        works += [self._factory.files.watch(self._on_change), self._guests.job.run(), self._streams.run()]
        works += [self._meter.run(), self._network.watch()]
        works += [guard_machine(self._factory, self._vitals, self._on_change, self._await_change)]
        tasks = [asyncio.ensure_future(work) for work in (*works, stop.wait())]
        self._on_change()
        await _within(ETCD_SECONDS, self._tunnel.done())
        notify("READY=1")
        done, _pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        self._save()
        self._meter.save()
        done.pop().result()
        # Closing the servers would remove systemd's socket, and nothing else has to be undone.
        os._exit(0)


def passed_sockets() -> list[socket.socket]:
    """Return the sockets that systemd hands over (flotilla-supervisor.socket)."""
    count = int(os.environ.get("LISTEN_FDS", "0"))
    sockets = [socket.socket(fileno=_FIRST_PASSED_FD + index) for index in range(count)]
    for one in sockets:
        one.setblocking(False)
        one.set_inheritable(False)
    return sockets


async def _remove(settings: NetworkSettings) -> None:
    await mesh.remove_link()
    await port_links.remove()
    await kernel.remove(settings)
    engine = Engine()
    try:
        await remove_reserves(engine)
        await engine.remove_stopped_replicas()
        await engine.remove_network()
    except OSError as error:  # the engine may be broken, and a machine has to be able to leave all the same
        log.warning("the engine keeps its network: %s", error)
    finally:
        await engine.close()


async def _run(settings: NetworkSettings) -> None:
    await Supervisor(settings, Path("/etc/machine-id").read_text("ascii").strip()).run(passed_sockets())


def main(argv: Sequence[str] | None = None) -> int:
    """Run the service, and return its exit status."""
    parser = argparse.ArgumentParser(prog="supervisor", description="The supervisor of a machine.")
    parser.add_argument("--remove", action="store_true", help="remove the containers, links and rules that it has made")
    options = parser.parse_args(argv)
    gc.collect()
    gc.freeze()  # what is imported stays: looking through it at each collection is a waste
    logging.basicConfig(level=logging.INFO, format="%(levelname)s: %(message)s", stream=sys.stderr)
    try:
        settings = codec.decode(NetworkSettings, json.loads(Path(SETTINGS_FILE).read_bytes()))
        asyncio.run(_remove(settings) if options.remove else _run(settings))
    except (OSError, ValueError, ConfigError) as error:
        print(f"supervisor: {error}", file=sys.stderr)
        return 1
    return 0
