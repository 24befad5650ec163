# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which address a container gets, and what the engine's words make of its lease."""

from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest
from network_views import SETTINGS

from flotilla.common.network import JOINING, READY, STARTING, STOPPING, UNHEALTHY, MachinePort
from flotilla.supervisor import containers
from flotilla.supervisor.engine import Engine
from flotilla.supervisor.inspection import LEASE_LABEL, Inspection, parse_inspection
from flotilla.supervisor.network import leases
from flotilla.supervisor.network.leases import Lease
from flotilla.supervisor.network.rules import BridgePort


def free(unit: str, *held: Lease, now: float = 10) -> str:
    return leases.free_address({one.key: one for one in held}, "10.68.0.0/29", unit, now)


def lease(number: int, unit: str = "", **more: Any) -> Lease:
    return Lease(f"10.68.0.{number}", "web", unit, **more)


def inspected(identity: str = "id", labels: dict[str, str] | None = None, **state: object) -> dict[str, Any]:
    return {"Id": identity, "Name": "/web-1.new", "Config": {"Hostname": "Web", "Labels": labels}, "State": state}


def test_a_replica_gets_its_address_again_unless_its_container_is_still_there() -> None:
    assert free("a") == "10.68.0.2"
    assert free("a", lease(2, "b"), lease(5, "a")) == "10.68.0.5"
    assert free("a", lease(2, "a", container="old")) == "10.68.0.3"
    assert free("", lease(2)) == "10.68.0.3"


def test_the_address_that_was_handed_out_first_goes_to_another_replica_last_of_all() -> None:
    used = [lease(number, container="id") for number in (2, 3, 4)]
    assert free("a", *used, lease(5, "b", since=2), lease(6, "c", since=1)) == "10.68.0.6"
    waiting = [*used, lease(5, container="id"), lease(6, "c", pending=True)]
    with pytest.raises(OSError, match="all 5 addresses"):
        free("a", *waiting)
    assert free("a", *waiting, now=leases.PENDING_SECONDS + 1) == "10.68.0.6"


@pytest.mark.parametrize(
    ("had", "known", "state"),
    [
        ({"pending": True}, inspected(Status="created"), JOINING),
        ({"pending": True}, inspected(Status="exited"), JOINING),  # a kept container, before its next start
        ({"pending": True}, inspected(Running=True, Pid=7), STARTING),
        ({"up": True, "pid": 7}, inspected(Running=True, Pid=7), READY),
        ({"up": True, "pid": 7}, inspected(Running=True, Pid=7, Health={"Status": "unhealthy"}), UNHEALTHY),
        ({"up": True, "pid": 7}, inspected(Paused=True, Pid=7), UNHEALTHY),
        ({"up": True, "pid": 7, "leaving": True}, inspected(Running=True, Pid=7), STOPPING),
        ({"up": True, "pid": 7, "leaving": True}, inspected("other", Running=True, Pid=7), STARTING),
        ({"up": True, "pid": 7}, inspected(Running=True, Pid=8), STARTING),
        ({"up": True, "pid": 7}, inspected(Pid=7, Status="exited"), ""),
    ],
)
def test_states(had: dict[str, Any], known: dict[str, Any], state: str) -> None:
    seen = containers.observe(lease(2, container="id", **had), parse_inspection(known))
    assert (seen.state, seen.names) == (state, ("web-1", "web"))


def test_the_ports_that_the_engine_has_published_are_read() -> None:
    places = [{"HostIp": "0.0.0.0", "HostPort": "32768"}, {"HostIp": "", "HostPort": "53"}]
    known = {**inspected(Running=True, Pid=7), "NetworkSettings": {"Ports": {"53/udp": places, "80/tcp": None}}}
    assert parse_inspection(known).published == (MachinePort("udp", 53, 32768, "0.0.0.0"), MachinePort("udp", 53, 53))


def test_a_container_that_has_not_started_is_joining_no_more(tmp_path: Path) -> None:
    known = containers.Containers(SETTINGS, cast("Engine", None), tmp_path, lambda: None, lambda: None)
    known.leases["10.68.0.2"] = lease(2, container="id", pending=True)
    known.end_joining("id")
    assert known.leases["10.68.0.2"].state == ""


def test_endpoints_are_those_that_can_have_connections() -> None:
    running = lease(2, pid=7)
    held = [running, lease(3), replace(running, key="host/1"), replace(running, key="none/1")]
    assert [one.address for one in leases.endpoints(held, "192.0.2.1")] == ["10.68.0.2", "192.0.2.1"]


@pytest.mark.parametrize(
    ("key", "unit", "is_taken"),
    [
        ("10.68.0.2", "", True),
        ("10.68.0.3", "", False),
        ("host/1", "", False),
        ("10.68.0.2 } accept", "", False),
        ("8.8.8.8", "", False),
        ("10.68.0.2", "../etc", False),
    ],
)
async def test_labels_that_an_image_has_brought(tmp_path: Path, key: str, unit: str, is_taken: bool) -> None:
    class OneContainer:
        async def inspect(self, _container: str) -> Inspection:
            attached = {"NetworkSettings": {"Networks": {"flotilla": {"IPAddress": "10.68.0.2"}}}}
            return parse_inspection(
                inspected(labels={LEASE_LABEL: key, "flotilla.unit": unit}, Running=True, Pid=7) | attached
            )

    known = containers.Containers(SETTINGS, cast("Engine", OneContainer()), tmp_path, lambda: None, lambda: None)
    await known.refresh("id")
    assert list(known.leases) == ([key] if is_taken else [])


async def test_the_ports_of_containers_are_known_at_once_after_a_restart(tmp_path: Path) -> None:
    def start() -> containers.Containers:
        return containers.Containers(SETTINGS, cast("Engine", None), tmp_path, lambda: None, lambda: None)

    before, port = start(), BridgePort(9, "02:42:0a:44:00:02", "10.68.0.2")
    before.leases[port.address], before.ports[port.address] = lease(2, container="id", pid=7), port
    before.save()
    assert start().ports == {port.address: port}


async def test_published_ports_are_known_after_a_restart_before_the_engine_answers(tmp_path: Path) -> None:
    class OneContainer:
        async def inspect(self, _container: str) -> Inspection:
            network = {"Networks": {"flotilla": {"IPAddress": "10.68.0.2"}}, "Ports": {"80/tcp": [{"HostPort": "81"}]}}
            running = inspected(labels={LEASE_LABEL: "10.68.0.2"}, Running=True, Pid=7)
            return parse_inspection({**running, "NetworkSettings": network})

    def start() -> containers.Containers:
        return containers.Containers(SETTINGS, cast("Engine", OneContainer()), tmp_path, lambda: None, lambda: None)

    before = start()
    await before.refresh("id")
    before.save()
    assert start().map_published() == {"10.68.0.2": (MachinePort("tcp", 80, 81),)}
