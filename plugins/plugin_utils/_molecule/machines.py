# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Test machines whose power can be cut: local hosts, and containers of Molecule's docker and podman drivers."""

from __future__ import annotations

import dataclasses
import ipaddress
import json
import os
import typing as t
from pathlib import Path

from .._localhosts import cluster, guest, render
from .._localhosts.plan import HostsError
from .._localhosts.system import Progress, run
from .scenario import ADDRESS_VARIABLE, Values

ENGINES = ("docker", "podman")
BOOT_SECONDS = 120


def require_root() -> None:
    """Raise HostsError for any user but root."""
    if os.geteuid() != 0:
        raise HostsError(
            'only root can manage local hosts: run the command as root, for example sudo env "PATH=$PATH" molecule'
            " test, or use Molecule's docker driver (docs/molecule.md)"
        )


@dataclasses.dataclass(frozen=True)
class LocalHost:
    """A systemd-nspawn host of a cluster on this machine."""

    name: str
    address: str
    cluster: str

    def is_running(self) -> bool:
        return guest.is_running(guest.Place(self.cluster, self.name))

    def kill(self, progress: Progress) -> None:
        require_root()
        cluster.kill_host(self.cluster, self.name, progress)


@dataclasses.dataclass(frozen=True)
class Container:
    """A container with systemd as its first process. ``engine`` is docker or podman."""

    name: str
    address: str
    engine: str

    def inspect(self) -> Values:
        """What the engine knows of it. Raises HostsError if it does not exist."""
        return t.cast("Values", json.loads(run(self.engine, "container", "inspect", self.name))[0])

    def networks(self) -> dict[str, str]:
        """Its IPv4 address by network; "" while it is off."""
        networks = self.inspect()["NetworkSettings"].get("Networks") or {}
        return {name: network.get("IPAddress", "") for name, network in networks.items()}

    def shell(self, script: str, timeout: float = 60) -> str:
        """Run a script in it as root and return the output. Raises HostsError if it fails."""
        return run(
            self.engine, "exec", "--user=0", "--interactive", self.name, "sh", "-eu", text=script, timeout=timeout
        )

    def is_running(self) -> bool:
        return bool(self.inspect()["State"]["Running"])

    def kill(self, progress: Progress) -> None:
        run(self.engine, "kill", self.name)
        run(self.engine, "wait", self.name)
        progress.say(f"killed {self.name}")

    def start(self, progress: Progress) -> None:
        """Start it with the address that it had, which its certificates and etcd's member list contain."""
        networks = list(self.networks())
        if self.engine == "podman" and len(networks) == 1:
            # podman hands out a new address at every start, docker the lowest free one
            run("podman", "network", "disconnect", networks[0], self.name)
            run("podman", "network", "connect", f"--ip={self.address}", networks[0], self.name)
        run(self.engine, "start", self.name)
        if self.address not in (now := self.networks().values()):
            raise HostsError(
                f"container {self.name} came back with the address {', '.join(now)} instead of {self.address}:"
                " give each platform a fixed address in molecule.yml (docker: ipv4_address in networks; podman: ip)"
            )
        self.wait_for_boot()
        progress.say(f"started {self.name}")

    def wait_for_boot(self) -> None:
        """Wait until systemd takes requests. The end of the boot may need other machines, so it is not awaited."""
        self.shell("until systemctl is-active --quiet basic.target 2>/dev/null; do sleep 0.2; done", BOOT_SECONDS)


Machine = LocalHost | Container


def machine_of(name: str, variables: Values) -> Machine:
    """The test machine behind a host of the inventory. Raises HostsError for any other host."""
    if local := variables.get(render.CLUSTER_VARIABLE):
        return LocalHost(name, str(variables["ansible_host"]), str(local))
    engine = str(variables.get("ansible_connection", "")).rpartition(".")[2]
    if engine in ENGINES and variables.get(ADDRESS_VARIABLE):
        return Container(name, str(variables[ADDRESS_VARIABLE]), engine)
    raise HostsError(
        f"{name} is not a test machine: only local hosts, and containers that the playbook"
        " flotilla.cluster.molecule.prepare has prepared, can be used here (docs/molecule.md)"
    )


def start(machines: t.Sequence[Machine], progress: Progress, files: Path | None = None) -> None:
    """Switch on machines that are off, and return when they take commands.

    :arg files: a folder with a folder for each local host, which is copied to its disk before its first boot
    """
    local = [machine for machine in machines if isinstance(machine, LocalHost)]
    containers = [machine for machine in machines if isinstance(machine, Container)]
    if files and containers:
        raise HostsError(f"files can be given to local hosts only, and {containers[0].name} is a container")
    for name in sorted({host.cluster for host in local}):
        require_root()
        cluster.start_hosts(name, [host.name for host in local if host.cluster == name], BOOT_SECONDS, progress, files)
    # in the order in which docker hands out addresses
    for container in sorted(containers, key=lambda one: ipaddress.ip_address(one.address)):
        container.start(progress)
