# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleetd: wires agent, leader loop and API together and lives until it is told to stop."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import gc
import json
import logging
import os
import re
import signal
import socket
import ssl
import subprocess
import threading
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any

from aiohttp import web

from .. import __version__
from .. import etcd as e
from ..common.config import Config, ConfigError, Login, load, logins
from ..common.network import ALL_ADDRESSES
from ..common.unit.faults import SYSTEMD, Health
from ..messages.volumes import POOL_FOLDER
from ..runtime.clock import now, trusted_until
from ..runtime.sd_notify import notify
from ..runtime.state_files import StateFiles
from ..runtime.tasks import cancel_and_wait
from ..store.files import Cipher, FileStore
from ..store.keys import Keys
from ..store.model import Machine
from ..store.presence import LeaseLost, Presence, booted
from ..store.services import LEASE_SECONDS, ServiceRegistry
from . import fence_command
from .access.expiry import KeyUses
from .access.removed_keys import keep_keys_removed
from .agent.agent import Agent
from .agent.job_runs import JobRuns
from .agent.log_streams import keep_resuming
from .agent.promises import Giver, Holder
from .api.app import make_app
from .api.registry import Registry
from .api.sockets import serve
from .api.this_machine import ThisMachine
from .cluster.cluster_guard import ClusterGuard, accept
from .cluster.remote_exec import Executor, ask_this_machine
from .data.status import list_data_notices
from .data.upkeep import VolumeUpkeep
from .exported_metrics import metrics_of
from .host import calendar, supervisor_client
from .host.systemd import ActiveState, Ended, Systemd, SystemdError
from .leader.alarms import Sender
from .leader.loop import LeaderLoop
from .leader.notifier import Notifier
from .maintenance import member
from .maintenance.defragmentation import Defragmenter
from .maintenance.health import HealthCheck, watch_replicas
from .maintenance.os_updates import OsUpdates
from .maintenance.reboot import Members, Rebooter, is_tied
from .maintenance.room import RoomCheck
from .maintenance.shutdown_drain import ShutdownDrain
from .maintenance.upgrade_turn import NoTurnError, give_turn, prepare
from .maintenance.waiting_updates import watch_updates
from .protection.operations import Operations
from .releases.images import ImageCopies
from .releases.recovery import Recovery
from .releases.rollout import Rollouts
from .releases.status_mask import StatusMask
from .releases.store import ReleaseStore
from .streams.peers import Identity, Peers
from .streams.server import StreamServer
from .tls import Certificates

log = logging.getLogger(__name__)

DRAIN_SECONDS = 240.0
#: How long the process may take to end. With TimeoutStartSec it fits into the time for which a restart keeps the
#: machine present: after that its units start elsewhere, and a fleetd that is ending stops none of them here.
EXIT_SECONDS = 7
WATCHDOG_LEAST = 3.0  # seconds for which fleetd may not answer systemd, at the least; else what its lease lasts
NO_SYSTEMD = {SYSTEMD: "has lost its connection to systemd: reboot it"}


def read_machine_id(path: Path = Path("/etc/machine-id")) -> str:
    try:
        text = path.read_text(encoding="ascii").strip()
    except (OSError, UnicodeDecodeError) as exc:
        raise ConfigError(f"cannot read {path}: {exc}") from None
    if not re.fullmatch(r"[0-9a-f]{32}", text) or set(text) == {"0"}:
        raise ConfigError(f"{path} holds {text!r}, not 32 hexadecimal digits: run systemd-machine-id-setup")
    return text


def default_address() -> str:
    """The IPv4 address from which this machine talks to the world, or ""; nothing is sent."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(("192.0.2.1", 9))
            return str(probe.getsockname()[0])
        except OSError:
            return ""


def api_clients(config: Config, tls: ssl.SSLContext | None) -> Callable[[Sequence[str]], e.Etcd]:
    """What makes clients that know these members of etcd alone, as the API's user."""
    user = logins(config)["api"]

    def connect(servers: Sequence[str]) -> e.Etcd:
        client = e.Etcd(servers, tls, config.etcd_request_timeout, user.name, user.password)
        client.probe = Keys(config.etcd_key_prefix).leader
        return client

    return connect


def name_api_address(config: Config, address: str) -> str:
    """Return ``HOST:PORT`` at which clients reach the API of the machine with this address; "" if it is closed."""
    if not config.listen:
        return ""
    host = address if config.listen[0] in ALL_ADDRESSES else config.listen[0]
    return f"{f'[{host}]' if ':' in host else host}:{config.listen[1]}"


def check(config: Config) -> None:
    """Raise what a fleetd that starts with these settings would raise because of a file that they name."""
    logins(config)
    Certificates(config)


def read_own_cgroup() -> str:
    return Path("/proc/self/cgroup").read_text(encoding="utf-8")


def own_unit(cgroup: str) -> str:
    """The systemd unit that a process with this /proc/self/cgroup belongs to, or ""."""
    services = re.findall(r"/([^/\n]+\.service)", cgroup)
    return services[-1] if services else ""


def view_of(agent: Agent) -> dict[str, e.Json]:
    """What is known of each unit here or assigned, for people to read."""
    wanted = agent.assignments.wanted
    return {
        name: {
            "assigned": wanted[name].desired if name in wanted else None,
            "held": vars(agent.local[name]) if name in agent.local else None,
            "systemd": vars(agent.states[name]) if name in agent.states else None,
            "error": agent.errors.get(name),
        }
        for name in sorted({*wanted, *agent.local})
    }


def limit_exit() -> None:
    """End this process with status 1 after ``EXIT_SECONDS``, whatever task or thread it still waits for."""

    def end() -> None:
        log.error("fleetd has not ended within %d s, and gives up what it waits for", EXIT_SECONDS)
        os._exit(1)

    timer = threading.Timer(EXIT_SECONDS, end)
    timer.daemon = True
    timer.start()


class Daemon:
    """One fleetd. ``path`` is where its configuration was read."""

    def __init__(self, config: Config, path: Path) -> None:
        self.config = config
        self.path = path
        self.keys = keys = Keys(config.etcd_key_prefix)
        self.state_files = state_files = StateFiles(Path(config.state_directory))
        address = config.public_ip or default_address()
        users = logins(config)
        self.certificates = Certificates(config)
        self.etcd = e.Etcd(
            e.nearest_first(config.etcd_servers, address),
            self.certificates.etcd,
            config.etcd_request_timeout,
            users["machine"].name,
            users["machine"].password,
        )
        self.etcd.probe = keys.leader
        identity = Identity(state_files.directory)
        self.machine = Machine(
            read_machine_id(),
            address,
            dict(config.metadata),
            Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip(),
            version=__version__,
            memory=os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES"),
            cpus=float(os.cpu_count() or 1),
            booted=booted(),
            time_zone=calendar.read_zone(),
            name=socket.gethostname(),
            stream_certificate=identity.certificate,
            api_address=name_api_address(config, address),
        )
        self.registry = Registry(self._etcd_as(users["api"]), keys)
        self.systemd = Systemd(
            self._on_state, self._on_reloaded, self._on_systemd_lost, self._on_job, user=config.systemd_user
        )
        self._systemd_lost = asyncio.Event()
        units = Path(config.units_directory)
        self.agent = Agent(self.machine.id, self.etcd, keys, self.systemd, units, state_files, config.fence_grace)
        leader_etcd = self._etcd_as(users.get("engine", Login()))
        self.leader = LeaderLoop(leader_etcd, keys, self.machine.id, config.engine_ttl, state_files, config.fence_grace)
        self.cluster_guard = ClusterGuard(self.etcd, state_files, config.etcd_key_prefix, accepted=self.leader.hold)
        self.presence = Presence(
            self.etcd, keys, self.machine, config.machine_ttl, state_files, self.agent.on_lease, self.agent.mend
        )
        self.leader.presence = self.presence
        self.files = FileStore(self.registry.etcd, keys, Cipher())
        self.systemd.mask = StatusMask(self.files, self.agent.assignments.wanted.get).apply
        self.leader.leader_jobs.append(Rollouts(self.leader, ReleaseStore(self.files), self.registry).run)
        self.leader.leader_jobs.append(Recovery(self.leader, ReleaseStore(self.files), self.registry).run)
        self.leader.leader_jobs.append(ImageCopies(self.leader, self.registry.etcd, keys).run)
        self.leader.leader_jobs.append(VolumeUpkeep(self.leader, self.registry.etcd, self.registry.ask).run)
        self.leader.leader_jobs.append(Operations(self.leader, ReleaseStore(self.files), self.registry.ask).run)
        self.executor = Executor(self.etcd, keys, self.machine.id, self.agent.local.services)
        streams = StreamServer(self.agent.local.services)
        self.registry.peers = self.peers = Peers(self.registry.etcd, keys, self.machine.id, identity, streams.serve)
        self.leader.is_silent = self.peers.is_silent if config.partition_grace is None else None
        # Without users site.yml removes no lost machine's records, and one with promisers would refuse every restore.
        ttl, certificate = config.machine_ttl, identity.certificate if users["machine"].name else ""
        self.holder = Holder(self.agent, state_files, certificate, ttl, self.peers.ask_promise)
        self.peers.giver = self.giver = Giver(self.agent, state_files, ttl)
        self.executor.read_promise, self.leader.promises.ask = self.giver.count_left, self.registry.ask
        self.presence.list_running = self.agent.fence.list_spared
        self.executor.mask = self.systemd.mask
        self.executor.before_restart = self.agent.volumes.refusal
        self.executor.after_restart = self.agent.publish_now
        tell = (self.presence.tell_warnings, self.presence.tell_certificates_end)
        self.health = HealthCheck(config, self.etcd, lambda: self.leader.leading, *tell)
        self._room = RoomCheck(lambda warnings: self.presence.tell_warnings(warnings, "room"))
        self._unhealthy: tuple[str, ...] = ()
        login = Path(config.state_directory).parent / "motd"
        sender = Sender(
            config.notify_command, self.machine.name, state_files.open_lasting("alarms"), config.etcd_member
        )
        expiring = KeyUses(self.registry.etcd, keys).list_notices
        self.notifier = Notifier(
            self.leader,
            self.presence,
            self.health.look,
            login,
            sender,
            config.heartbeat_url,
            list_expiring=expiring,
            judge_data=list_data_notices,
        )
        self.job_runs = JobRuns(self.agent)
        self.services = ServiceRegistry(
            self.etcd, keys, self.machine.id, address, min(LEASE_SECONDS, config.machine_ttl)
        )
        self.services.lapsed_at = self.presence.lapsed_at
        self.shutdown_drain = ShutdownDrain(self.agent, self.presence, self.registry, state_files)
        self._stop = asyncio.Event()
        self._reloading: asyncio.Future[None] | None = None

    def _etcd_as(self, user: Login) -> e.Etcd:
        """The client for a part with a user of its own."""
        return self.etcd.as_user(user.name, user.password) if user.name else self.etcd

    def _rebooter(self, updates: OsUpdates | None) -> Rebooter:
        assigned = self.agent.assignments
        return Rebooter(
            self.config.reboot_window,
            self.machine,
            self.registry.etcd,
            self.keys,
            Members(self.config.etcd_servers, api_clients(self.config, self.certificates.etcd)),
            self.systemd,
            self.state_files,
            count_units=lambda: len(self.agent.local),
            tell=lambda warnings: self.presence.tell_warnings(warnings, about="reboot"),
            before_drain=self.registry.volumes.switch_over,
            updates=updates,
            has_tied_units=lambda: not assigned.known or any(map(is_tied, assigned.wanted.values())),
            list_runs=self.job_runs.list_running,
        )

    def _on_state(self, name: str, state: ActiveState) -> None:
        self.agent.on_state(name, state)
        self.job_runs.on_state(name)

    def _on_reloaded(self) -> None:
        self.agent.on_reloaded()

    def _on_job(self, name: str, ended: Ended) -> None:
        self.agent.on_job(name, ended)

    def _on_health(self, health: Health) -> None:
        self.presence.tell_faults(health.faults, "vitals")
        self.presence.tell_recovering(health.recovering)
        self.presence.tell_written(health.written)
        self.presence.tell_floating(health.floating)
        self.presence.tell_time_zone(calendar.read_zone())  # nothing signals a change, and this call recurs
        self.executor.faults = {kind: text for kind, text in health.faults.items() if kind not in health.recovering}
        self._unhealthy = (*health.unhealthy, *health.paused)
        self.agent.stops.note_faults(bool(self.executor.faults))
        self.agent.attempts.note_faults(bool(self.executor.faults))
        self.agent.failures.on_unhealthy(health.unhealthy)
        self.agent.failures.on_culprits(health.culprits)
        self.presence.tell_warnings(health.warnings, "culprits")
        self._room.engine_root = health.engine_root

    def _on_systemd_lost(self) -> None:
        self.agent.systemd_is_up(False)
        self.presence.tell_faults(NO_SYSTEMD, SYSTEMD)
        self._systemd_lost.set()

    async def run(self, on_ending: Callable[[], None] = lambda: None) -> None:
        """Work until a signal says to stop. ``on_ending`` is called as soon as nothing looks after the units."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._stop.set)
        loop.add_signal_handler(signal.SIGHUP, self._on_hangup)
        loop.add_signal_handler(signal.SIGUSR2, self._on_new_certificates)
        loop.add_signal_handler(signal.SIGUSR1, lambda: print(json.dumps(view_of(self.agent)), flush=True))
        runner = await self._serve()
        jobs: list[Awaitable[Any]] = [
            self._keep_systemd(),
            self._feed_watchdog(),
            self.cluster_guard.run(),
            keep_keys_removed(self.registry.etcd, self.keys, self.state_files.open_lasting("access")),
            self.presence.run(),
            *self.agent.jobs(),
            self.services.run(),
            self.health.run(),
            self._room.run(),
            watch_replicas(
                lambda warnings: self.presence.tell_warnings(warnings, "replicas"),
                lambda: self._unhealthy,
                self.agent.wanted,
                self.state_files,
            ),
            supervisor_client.follow_health(self._on_health),
            self.notifier.follow(),
            self.notifier.run(),
            self.notifier.beat(),
            self.job_runs.run(),
            self.executor.run(),
            self.peers.run(),
            self.holder.follow_standbys(),
            self.holder.keep_asking(),
            self.giver.follow_askers(),
            keep_resuming(self.agent.fence, self.config.machine_ttl, ask_this_machine),
            self.agent.quadlets.follow(self.presence.tell_podman),
        ]
        updates = OsUpdates.of_service(self.state_files) if self.config.self_updating else None
        jobs.append(self._rebooter(updates).run())
        if updates:
            jobs.append(updates.run(lambda warnings: self.presence.tell_warnings(warnings, about="update")))
        jobs.append(watch_updates(self.state_files, lambda warnings: self.presence.tell_warnings(warnings, "packages")))
        if self.config.etcd_upkeep:
            jobs.append(Defragmenter(Path(self.config.etcd_upkeep), self.certificates.etcd, self.machine).run())
        if not self.config.disable_engine:
            jobs.append(self.leader.run())
        tasks = [asyncio.ensure_future(job) for job in jobs]
        notify("READY=1")
        stopping = asyncio.ensure_future(self._stop.wait())
        done, _pending = await asyncio.wait([*tasks, stopping], return_when=asyncio.FIRST_COMPLETED)
        try:
            for task in done - {stopping}:
                task.result()
            await self._shut_down()
        finally:
            on_ending()
            notify("STOPPING=1")
            await cancel_and_wait(*tasks)
            self.cluster_guard.save()
            await runner.cleanup()
            await self.systemd.close()
            await self.etcd.close()

    def _on_hangup(self) -> None:
        self._reloading = asyncio.ensure_future(self.reload())

    def _on_new_certificates(self) -> None:
        try:
            if self.certificates.renew():
                log.info("using the new certificates")
                return
        except OSError as exc:
            log.warning("cannot use the new certificates yet: %s", exc)
            return
        self._on_hangup()

    async def reload(self) -> None:
        """Take the settings and certificates of now, by a restart, which touches no unit; bad ones change nothing."""
        log.info("Reloading configuration from %s", self.path)
        try:
            check(load(self.path)[0])
            if os.environ.get("SYSTEMD_EXEC_PID") != str(os.getpid()):
                raise ConfigError("systemd did not start this fleetd and cannot restart it")
            await self.systemd.restart(own_unit(read_own_cgroup()))
        except (ConfigError, OSError, SystemdError) as exc:
            log.error("cannot reload, going on as before: %s", exc)

    async def _keep_systemd(self) -> None:
        """Hold a D-Bus connection; while there is none the agent does nothing."""
        delay = 0.2
        while True:
            self._systemd_lost.clear()
            try:
                await self.systemd.connect()
                await self.agent.refresh()
            except SystemdError as exc:
                log.warning("%s; trying again", exc)
                self.presence.tell_faults(NO_SYSTEMD, SYSTEMD)
                await self.systemd.close()
                await asyncio.sleep(delay)
                delay = min(delay * 2, 5.0)
                continue
            delay = 0.2
            self.agent.systemd_is_up(True)
            self.presence.tell_faults({}, SYSTEMD)
            await self._systemd_lost.wait()
            log.warning("lost the connection to systemd; units are left as they are until it is back")

    async def _feed_watchdog(self) -> None:
        """Tell systemd that this process still turns; one that does not is killed, and its fenced units are stopped.

        It is given the time that its lease lasts, after which it would stop them itself: one that is only slow, on a
        machine that is busy or was paused, loses nothing by it.
        """
        seconds = max(WATCHDOG_LEAST, self.config.machine_ttl)
        notify(f"WATCHDOG_USEC={int(seconds * 1e6)}")
        while True:
            notify("WATCHDOG=1")
            await asyncio.sleep(seconds / 6)

    async def _serve(self) -> web.AppRunner:
        app = make_app(
            self.registry,
            self.machine.id,
            token_limit=self.config.token_limit,
            metrics=metrics_of(self.leader, self.agent, self.presence, self.etcd, self.notifier),
            services=self.services,
            notices=lambda: self.notifier.notices,
            files=self.files,
            here=ThisMachine(self.job_runs, self.notifier),
            authority=self.config.listen_cafile,
        )
        return await serve(app, self.config, self.certificates.listen)

    async def _fence_later(self) -> None:
        """Have systemd fence when the lease ends, if units run on promises."""
        if self.agent.fence.held.promisers:
            # There is no watchdog from here until the next fleetd is ready, and perhaps no etcd for a longer lease.
            seconds, command = trusted_until(self.state_files) - now(), fence_command.make_command(str(self.path))
            with contextlib.suppress(OSError, subprocess.TimeoutExpired):  # systemd would start no fleetd either
                await asyncio.to_thread(fence_command.fence_later, seconds, command)

    async def _shut_down(self) -> None:
        """``systemctl stop`` drains the machine, as upstream did; a restart leaves everything running."""
        await self._fence_later()
        drain = await self._is_final_stop()
        if drain:
            await self.notifier.announce_shutdown()
        await self.shutdown_drain.run()
        if drain and self._gives_last_copy():
            await self.registry.volumes.hand_over(self.machine.id)
        if await self.notifier.hand_over() and not drain:
            await self._fence_later()  # the lease may have been renewed beyond the first one's moment
        with contextlib.suppress(e.EtcdError):  # the lease ends by itself
            await self.leader.resign()
        if not drain:
            log.info("stopping without touching any unit")
            with contextlib.suppress(e.EtcdError, LeaseLost):  # the next fleetd registers anew
                await self.presence.outlast_restart()
            return
        log.info("draining: stopping all units of this machine")
        if not await self.agent.drain(DRAIN_SECONDS):
            # it does not withdraw, which would let other machines start them at once
            raise TimeoutError(
                f"some units did not stop in {DRAIN_SECONDS:.0f} s: {', '.join(sorted(self.agent.local))}"
            )
        with contextlib.suppress(e.EtcdError):  # the lease ends by itself
            await self.presence.withdraw()

    def _gives_last_copy(self) -> bool:
        """Whether it may have volumes with a standby. reset.yml writes the record when the whole cluster goes."""
        return os.path.isdir(POOL_FOLDER) and not self.state_files.read("keep-volumes")

    async def _is_final_stop(self) -> bool:
        """Whether systemd is to stop this service for good: its queued job tells stop from restart."""
        unit = own_unit(read_own_cgroup())
        if not unit or not self.systemd.connected:
            return False
        try:
            return await self.systemd.queued_job_type(unit) == "stop"
        except SystemdError as exc:
            log.warning("cannot tell a stop from a restart, leaving all units as they are: %s", exc)
            return False


async def _without_units(config: Config, turn: str | None) -> None:
    """Take or give the turn for updates; with neither, look after a member of etcd."""
    machine = Machine(read_machine_id(), config.public_ip or default_address(), name=socket.gethostname())
    certificates = Certificates(config)
    members = Members(config.etcd_servers, api_clients(config, certificates.etcd))
    if turn is None:
        await member.run(config, machine, members, certificates)
    else:
        client = members.connect(members.urls)
        try:
            await (prepare if turn == "take" else give_turn)(client, machine, members)
        finally:
            await client.close()


def run(config: Config, options: argparse.Namespace) -> int:
    """Do what the command line asks for, and return the exit status. Raises ConfigError and OSError."""
    if options.accept_registry:
        accept(StateFiles(Path(config.state_directory)))
    elif options.upgrade_turn or options.member:
        try:
            asyncio.run(_without_units(config, options.upgrade_turn))
        except NoTurnError as error:
            log.warning("%s", error)
            return os.EX_TEMPFAIL  # the only status for which apt-daily-upgrade.service installs nothing
    else:
        gc.collect()
        gc.freeze()  # what is imported stays: looking through it at each collection is a waste
        asyncio.run(Daemon(config, Path(options.config)).run(limit_exit))
    return 0
