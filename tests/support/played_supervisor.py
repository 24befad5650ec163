# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The supervisor's replicas as a process in a folder, with a network that only takes notes."""

import asyncio
from multiprocessing import set_forkserver_preload
from multiprocessing.context import ForkServerProcess
from pathlib import Path

from flotilla.common.network import NetworkService, NetworkSettings
from flotilla.node import required_volumes
from flotilla.spec.container import ContainerConfig
from flotilla.store.model import Target, Unit
from flotilla.supervisor import calls, engine, host, logs, readiness, replica, replicas, resolve, update
from flotilla.supervisor.containers import Containers
from flotilla.supervisor.factory import Factory
from flotilla.supervisor.inspection import Inspection

ROOT: Path


def note(text: str) -> None:
    with (ROOT / "events").open("a") as events:
        events.write(f"{' '.join(text.split())}\n")


class Network:
    def __init__(self, containers: Containers) -> None:
        self._containers = containers

    async def await_service(self, service: str) -> list[str]:
        if service == "unknown":
            raise OSError("the network has no service unknown")
        return []

    async def join(self, service: str, unit: str, mode: str, key: str = "") -> ContainerConfig:
        return self._containers.join(NetworkService(service, 1), unit, mode, "198.18.1.0/24", key)

    async def set_up(self, container: str) -> None:
        note(f"up {container}")

    async def leave(self, container: str) -> None:
        note(f"leave {container}")
        while (ROOT / "busy").exists():  # noqa: ASYNC110 (the test is another process)
            await asyncio.sleep(0.01)

    def is_routed(self, service: str) -> bool:
        return service == "routed"

    def can_rejoin(self, container: Inspection) -> bool:
        return self._containers.find_lease(container.id) is not None


async def run_outside(*words: str, seconds: int = 0) -> str:
    """No registry has an image, and another machine has the one that is called elsewhere."""
    note(f"{words[1]} {words[-1]}")
    if words[1:] != ("fetch-image", "elsewhere:1"):
        raise OSError(f"{words[1]} failed")
    return "web:1\n"


async def read_placement(name: str) -> tuple[Unit | None, Target]:
    return Unit(name, (), "launched"), Target((ROOT / "machine").read_text())


async def main() -> None:
    client, settings = engine.Engine(), NetworkSettings("198.18.0.0/16", "198.19.0.0/16", 24, "192.0.2.1", 1, True)
    containers = Containers(settings, client, ROOT / "run", lambda: None, lambda: None)
    factory = Factory(client, containers, Network(containers), "here")
    await asyncio.gather(containers.follow(), replicas.Replicas(factory, "here", read_placement).run())


class Supervisor(ForkServerProcess):
    """It is forked from a process that has imported this module, which takes longer than most tests."""

    wait = ForkServerProcess.join

    def __init__(self, root: Path) -> None:
        super().__init__(target=_run, args=(root,))
        set_forkserver_preload(["__main__", __name__])
        self.start()


def _run(root: Path) -> None:
    global ROOT
    ROOT = root
    host.STATE, host.PROCESSES, host.ROOT, host.run_outside = ROOT / "run", ROOT / "proc", "", run_outside
    engine.SOCKET, replicas.UNITS, required_volumes.FOLDER = f"{ROOT}/engine", ROOT / "units", f"{ROOT}/required"
    resolve.UNLIMITED, resolve.DAEMON_SETTINGS, resolve.CLIENT_SETTINGS = str(ROOT), f"{ROOT}/daemon", f"{ROOT}/client"
    readiness.SETTLE = readiness.CHECK_SECONDS = readiness.CHECK_SECONDS_AT_UPDATE = replicas.SWEEP_SECONDS = 0.1
    readiness.LATE = readiness.SLOW = readiness.OTHER_PORTS = update.HANDOVER_SECONDS = update.SPARE_SECONDS = 0.3
    resolve.REPLICA_DEFAULTS = f"{ROOT}/defaults"
    logs.JOURNAL = str(ROOT / "journal")
    replica.HEARTBEAT = update.EXTEND_SECONDS = 0.1
    calls._send_as = lambda _pid, _address, text: note(text)  # only root may speak for another process
    asyncio.run(main())
