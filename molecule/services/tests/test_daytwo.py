# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines drained, reported on and rebooted while services run on them."""

import threading
import time
from collections.abc import Iterator
from contextlib import suppress

import pytest
from support.commands import EXAMPLES
from support.http_client import page
from support.lab import Lab, changes
from support.wait import wait

UNIT = "greeting@1.service"


@pytest.fixture(scope="module", autouse=True)
def greeting(lab: Lab) -> Iterator[None]:
    lab.play(EXAMPLES / "hello.yml")
    yield
    lab.play(EXAMPLES / "hello.yml", gone=True)


def place_of(lab: Lab, asked: str) -> str:
    (machine,) = wait("the service active", 60, lambda: lab.active(UNIT, asked))
    return machine


def test_a_drained_machine_gets_nothing_until_it_is_used_again(lab: Lab) -> None:
    machine = place_of(lab, lab.hosts[0])
    with Watcher(lab.addresses) as watcher:
        lab.play("drain.yml", drain_hosts=machine)
    assert (watcher.answers > 0, watcher.missed) == (True, 0), "the one replica was away"
    other = place_of(lab, machine)
    assert other != machine
    assert wait("an answer from there", 15, lambda: page(lab.address(other), 8090)) == f"Hello from {other}"
    assert f"{lab.machine_id(machine)[:8]}...\t" in lab.fleetctl("list-machines --no-legend")
    states = lab.fleetctl("list-machines --no-legend --fields=ip,state").split()
    assert states[states.index(lab.address(machine)) + 1] == "draining"
    assert changes(lab.play("drain.yml", drain_hosts=machine)) == 0
    lab.play("undrain.yml", drain_hosts=machine)
    states = lab.fleetctl("list-machines --no-legend --fields=ip,state").split()
    assert states[states.index(lab.address(machine)) + 1] == "ready"
    # what runs stays where it is
    assert place_of(lab, machine) == other


def test_the_report_tells_of_machines_and_units(lab: Lab) -> None:
    told = lab.play("status.yml")
    for text in (UNIT, *(text for machine in lab.hosts for text in (machine, lab.machine_id(machine)[:8]))):
        assert text in told


class Watcher:
    """Asks all machines for the page, and notes how often and for how long none had it."""

    def __init__(self, addresses: list[str]) -> None:
        self.longest = 0.0
        self.answers = self.missed = 0
        self._addresses = addresses
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._watch)

    def _is_there(self) -> bool:
        for address in self._addresses:
            with suppress(OSError):
                page(address, 8090, seconds=1)
                return True
        return False

    def _watch(self) -> None:
        seen = time.monotonic()
        while not self._end.wait(0.2):
            # The machine where it starts may keep us waiting, until it has left the one that is asked next.
            if self._is_there() or self._is_there():
                self.answers += 1
                seen = time.monotonic()
            else:
                self.missed += 1
            self.longest = max(self.longest, time.monotonic() - seen)

    def __enter__(self) -> Watcher:
        self._thread.start()
        return self

    def __exit__(self, *_exception: object) -> None:
        self._end.set()
        self._thread.join()


def boots(lab: Lab) -> list[str]:
    return [lab.on(machine, "cat /proc/sys/kernel/random/boot_id") for machine in lab.hosts]


def test_machines_reboot_one_at_a_time_and_the_service_goes_on(lab: Lab) -> None:
    before = boots(lab)
    assert changes(lab.play("reboot.yml")) == 0
    assert boots(lab) == before
    machine = lab.hosts[1]
    lab.on(machine, "touch /run/reboot-required")
    lab.play("reboot.yml")
    after = boots(lab)
    assert [old != new for old, new in zip(before, after, strict=True)] == [False, True, False]
    with Watcher(lab.addresses) as watcher:
        lab.play("reboot.yml", reboot_always=True)
    assert all(old != new for old, new in zip(after, boots(lab), strict=True))
    assert watcher.answers > 20
    print(f"{watcher.answers} answers, away for {watcher.longest:.1f} s at most")
    # moved before its machine goes, not lost with it: what it takes to stop a container and to start another
    assert watcher.longest < 30
    assert "draining" not in lab.fleetctl("list-machines --no-legend --fields=ip,state")
    place_of(lab, lab.hosts[0])
