# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A pytest plugin for Molecule's testinfra verifier: the fixture ``cluster``. docs/molecule.md has examples.

It is not below plugins/, where Ansible allows no import of pytest or testinfra.

Methods that wait fail after 120 seconds, or after ``seconds=``.
"""

from __future__ import annotations

import dataclasses
import fnmatch
import functools
import ipaddress
import json
import os
import shlex
import time
import typing as t
import urllib.error
import urllib.request

import pytest
import testinfra
from testinfra.host import Host

from ..plugins.plugin_utils._localhosts.plan import HostsError
from ..plugins.plugin_utils._localhosts.system import Progress
from ..plugins.plugin_utils._molecule import machines as power
from ..plugins.plugin_utils._molecule.scenario import Scenario

T = t.TypeVar("T")

#: How long the methods of Cluster wait by default.
SECONDS = 120
_HTTP_SECONDS = 5
# The same request from inside a container, for python3 -c; its argument is the URL.
_GET = (
    "import sys, urllib.request as r; opener = r.build_opener(r.ProxyHandler({}));"
    f"sys.stdout.buffer.write(opener.open(sys.argv[1], timeout={_HTTP_SECONDS}).read())"
)


def wait(what: str, seconds: float, ready: t.Callable[[], T], pause: float | None = None) -> T:
    """Call ``ready`` until it returns something true, and return that.

    ``pause`` is the seconds between two calls. By default it is three times what the last call took, from 0.2 to 3, so
    that asking leaves the processor to the hosts that are waited for.

    An exception counts as "not yet", since what is waited for often refuses connections until it is there. After
    ``seconds`` this raises an AssertionError that names ``what`` and the last answer or exception. To end the wait
    at once, ``ready`` calls ``pytest.fail``.
    """
    end = time.monotonic() + seconds
    while True:
        last: object
        begun = time.monotonic()
        try:
            if answer := ready():
                return answer
            last = answer
        except Exception as error:
            last = error
        give_up_after(end, what, seconds, last)
        time.sleep(min(max(3 * (time.monotonic() - begun), 0.2), 3) if pause is None else pause)


def give_up_after(end: float, what: str, seconds: float, last: object) -> None:
    """Raise the AssertionError of ``wait`` if the monotonic clock is past ``end``."""
    if time.monotonic() <= end:
        return
    if isinstance(last, Exception):
        raise AssertionError(f"not within {seconds:g} s: {what}: {type(last).__name__}: {last}") from last
    raise AssertionError(f"not within {seconds:g} s: {what}; the last answer was {last!r}")


@functools.cache
def _opener() -> urllib.request.OpenerDirector:
    """Making one loads all certificate authorities, which takes many times as long as a request."""
    return urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(address: str, port: int, path: str = "/", seconds: float = _HTTP_SECONDS) -> str:
    """A page by HTTP, past any proxy. Raises OSError for an error status, or without an answer in ``seconds``."""
    try:
        with _opener().open(f"http://{address}:{port}{path}", timeout=seconds) as answer:
            return str(answer.read().decode())
    except urllib.error.HTTPError as refusal:
        refusal.close()
        raise


class Machine:
    """A test machine.

    :ivar name: its name in the inventory
    :ivar address: the IPv4 address at which the other machines reach it
    :ivar host: testinfra's object for it
    :ivar variables: its variables in the inventory, with templates as they are written
    """

    def __init__(self, host: Host) -> None:
        self.variables: t.Mapping[str, t.Any] = t.cast("t.Any", host.ansible).get_variables()
        self.name: str = self.variables["inventory_hostname"]
        self._power = power.machine_of(self.name, self.variables)
        self.address = self._power.address
        # Through the inventory, testinfra would start Ansible for each command in a podman container.
        direct = self._power.engine if isinstance(self._power, power.Container) else ""
        self.host: Host = testinfra.get_host(f"{direct}://{self.name}") if direct else host

    def __repr__(self) -> str:
        return self.name

    @functools.cached_property
    def id(self) -> str:
        """Its machine ID, under which fleet knows it."""
        return str(self.host.check_output("cat /etc/machine-id"))

    @property
    def is_running(self) -> bool:
        return self._power.is_running()

    def kill(self) -> None:
        """End it as a power failure does."""
        if self.is_running:
            self._power.kill(Progress())

    def start(self) -> None:
        """Start it with the disk and the address that it had. Returns when it takes commands."""
        if not self.is_running:
            power.start([self._power], Progress())

    def get(self, port: int, path: str = "/") -> str:
        """The page that it serves by HTTP. Raises OSError for an error status, or without an answer."""
        if isinstance(self._power, power.LocalHost):
            return get(self.address, port, path)
        # The controller may have no route to containers: on a Mac, or with a remote engine.
        done = self.host.run("python3 -c %s %s", _GET, f"http://{self.address}:{port}{path}")
        if done.rc:
            raise OSError(done.stderr.strip().rpartition("\n")[2])
        return str(done.stdout)


@dataclasses.dataclass(frozen=True)
class Unit:
    """A line of ``fleetctl list-units``. ``machine`` is None if the unit was last seen on a machine that is off."""

    name: str
    machine: Machine | None
    active: str
    sub: str


@functools.cache
def group(name: str) -> tuple[Machine, ...]:
    """The machines of a group of the running scenario's inventory, sorted by name."""
    inventory = str(Scenario.of(os.environ).inventory)
    return tuple(Machine(host) for host in testinfra.get_hosts([f"ansible://{name}"], ansible_inventory=inventory))


class Cluster:
    """The machines that run fleet: those of the group ``name``, by default that of the variable fleet_group."""

    def __init__(self, name: str = "") -> None:
        name = name or next((one.variables.get("fleet_group", "") for one in group("all")), "") or "machines"
        self.machines = list(group(name))
        if not self.machines:
            raise HostsError(f"the scenario has no host in the group {name}: run 'molecule converge' first")

    @property
    def running(self) -> list[Machine]:
        """The machines that are on."""
        return [machine for machine in self.machines if machine.is_running]

    def fleetctl(self, *arguments: str) -> str:
        """The output of fleetctl on the first machine that is on. Raises AssertionError if it fails."""
        return str(self._first().host.check_output(shlex.join(["fleetctl", *arguments])))

    def units(self) -> list[Unit]:
        """The state of each unit on each machine that has it."""
        by_id = {machine.id: machine for machine in self.running}
        rows = json.loads(self.fleetctl("list-units", "--format=json", "--fields=unit,machine,active,sub"))
        return [Unit(row["unit"], by_id.get(row["machine"]), row["active"], row["sub"]) for row in rows]

    def wait_for_unit(self, pattern: str, count: int = 1, seconds: float = SECONDS) -> list[Machine]:
        """Wait until at least ``count`` units that match a shell pattern are active on machines that are on.

        Returns the machine of each of them.
        """

        def machines() -> list[Machine]:
            units = self.units()
            matching = [unit for unit in units if fnmatch.fnmatchcase(unit.name, pattern)]
            found = [unit.machine for unit in matching if unit.machine and unit.active == "active"]
            if len(found) < count:
                raise AssertionError(f"fleet has {units}")
            return found

        return wait(f"{count} of {pattern} active", seconds, machines, pause=1)

    def wait_for_machines(self, seconds: float = SECONDS) -> None:
        """Wait until fleet lists exactly the machines that are on."""

        def agrees() -> bool:
            rows = json.loads(self.fleetctl("list-machines", "--format=json", "--fields=machine"))
            return {row["machine"] for row in rows} == {machine.id for machine in self.running}

        wait(f"fleet lists {self.running}", seconds, agrees, pause=1)

    def get(self, port: int, path: str = "/", seconds: float = SECONDS) -> str:
        """Wait until the first machine that is on serves a page by HTTP, and return the page."""
        # in a list, as an empty page is an answer too
        return wait(f"a page at port {port}, path {path}", seconds, lambda: [self._first().get(port, path)])[0]

    def _first(self) -> Machine:
        for machine in self.machines:
            if machine.is_running:
                return machine
        raise AssertionError(f"all of {self.machines} are off")


@pytest.fixture
def cluster() -> t.Iterator[Cluster]:
    """The scenario's cluster. Machines that the test leaves off are started again, so that tests need no order."""
    try:
        found = Cluster()
    except HostsError as error:
        pytest.fail(str(error), pytrace=False)
    before = found.running
    yield found
    if killed := [machine for machine in before if not machine.is_running]:
        # in the order in which docker hands out addresses
        for machine in sorted(killed, key=lambda one: ipaddress.ip_address(one.address)):
            machine.start()
        found.wait_for_machines()
