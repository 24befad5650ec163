# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What chance breaks: a seed gives a plan, always the same one, and each of its rounds is done to the hosts."""

import contextlib
import random
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass

from .breaks import bad_link, frozen, full_units_folder, set_clock
from .cluster import TTL, FaultCluster, Host

HOUR = 3600.0


@dataclass(frozen=True)
class Fault:
    """``kind`` is a key of :data:`FAULTS`, ``host`` a number, ``size`` from 0 to 1 how bad it is."""

    kind: str
    host: int
    size: float


@dataclass(frozen=True)
class Round:
    """Faults that are there together for some seconds."""

    faults: tuple[Fault, ...]
    seconds: float


def plan(seed: int, hosts: int, seconds: float) -> list[Round]:
    """Rounds whose faults take so long together. Most hit one machine, some two, and now and then all."""
    chance, rounds, left = random.Random(seed), [], seconds
    while left > 0:
        hit = chance.sample(range(hosts), min(hosts, chance.choice([1, 1, 1, 2, 2, hosts])))
        faults = tuple(Fault(chance.choice(sorted(FAULTS)), host, round(chance.random(), 3)) for host in hit)
        rounds.append(Round(faults, round(chance.uniform(0.3, 4) * TTL, 1)))
        left -= rounds[-1].seconds
    return rounds


@contextlib.contextmanager
def broken(cluster: FaultCluster, round_: Round) -> Iterator[None]:
    """The hosts with the faults of one round."""
    with contextlib.ExitStack() as stack:
        for fault in round_.faults:
            host = cluster.hosts[fault.host]
            cluster.note(f"{fault.kind} {host} ({fault.size})")
            stack.enter_context(FAULTS[fault.kind](cluster, host, fault.size))
        time.sleep(round_.seconds)
        yield


@contextlib.contextmanager
def _power(cluster: FaultCluster, host: Host, _size: float) -> Iterator[None]:
    cluster.kill(host)
    yield
    cluster.start(host)


@contextlib.contextmanager
def _cut(cluster: FaultCluster, host: Host, size: float) -> Iterator[None]:
    """From all others or from one of them, both ways or one."""
    others = cluster.others(host)
    peers = others if size < 0.5 else others[:1]
    cluster.cut(host, *peers, one_way=size > 0.75)
    yield
    cluster.heal()


@contextlib.contextmanager
def _freeze(cluster: FaultCluster, host: Host, _size: float) -> Iterator[None]:
    with frozen(host):
        cluster.cut(host)
        yield
        cluster.heal()


@contextlib.contextmanager
def _crash(host: Host, service: str) -> Iterator[None]:
    host.signal(service, signal.SIGKILL)
    yield


@contextlib.contextmanager
def _clock(host: Host, size: float) -> Iterator[None]:
    """From a day back to half a year ahead, and it stays so."""
    set_clock(host, -24 * HOUR * (1 - 2 * size) if size < 0.5 else 180 * 24 * HOUR * (2 * size - 1))
    yield


FAULTS: dict[str, Callable[[FaultCluster, Host, float], AbstractContextManager[None]]] = {
    "power cut": _power,
    "cut": _cut,
    "freeze": _freeze,
    "full disk": lambda _lab, host, _size: full_units_folder(host),
    "clock jump": lambda _lab, host, size: _clock(host, size),
    "crash of fleetd": lambda _lab, host, _size: _crash(host, "fleet"),
    "crash of etcd": lambda _lab, host, _size: _crash(host, "etcd"),
    "bad link": lambda _lab, host, size: bad_link(host, 0.5 * size, 0.2 * size),
}
