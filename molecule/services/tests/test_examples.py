# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each example is deployed, found to work, unchanged by a second run, and removed."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.commands import EXAMPLES
from support.http_client import Client, page
from support.lab import Lab, changes
from support.wait import wait


def containers(lab: Lab) -> dict[str, str]:
    """All containers of each machine, also those that have ended."""
    return lab.on_all("docker ps --all --format '{{.Names}}' | sort")


def shows_a_page(lab: Lab) -> None:
    (machine,) = lab.active("greeting@1.service")
    assert page(lab.address(machine), 8090) == f"Hello from {machine}"


def shows_three_pages(lab: Lab) -> None:
    texts = {page(lab.address(machine), 8091) for machine in lab.hosts}
    copies = {f"Replica {number} on {lab.active(f'pages@{number}.service')[0]}" for number in (1, 2, 3)}
    assert texts == copies


def ships_lines(lab: Lab) -> None:
    assert len(lab.active("shipper.service")) == len(lab.hosts)
    for machine in lab.hosts:
        # the shipper passes on what is written after it has begun to look
        ship = f"echo a line of {machine} >>/var/log/dpkg.log; grep -q {machine} /var/lib/shipped/all"
        wait(
            "a line in the shipper's file",
            15,
            lambda here=machine, script=ship: lab.on(here, f"{script} && echo found"),
        )


def runs_again_and_again(lab: Lab) -> None:
    (machine,) = lab.active("cleanup.timer")

    def runs() -> int:
        return len(lab.on(machine, "cat /var/lib/cleanup/runs").splitlines())

    before = wait("the first run", 15, runs)
    wait("another run", 15, lambda: runs() > before)
    assert not any(lab.on(other, "ls /var/lib/cleanup/runs", check=False) for other in lab.hosts if other != machine)


def keeps_its_data(lab: Lab) -> None:
    (machine,) = lab.active("counter@1.service")
    starts = "docker run --rm --volume=counter:/data flotilla/busybox:1 wc -l /data/starts"
    before = int(lab.on(machine, starts).split()[0])
    lab.fleetctl("restart counter@1", machine)
    wait("one start more", 20, lambda: int(lab.on(machine, starts).split()[0]) == before + 1)
    assert lab.active("counter@1.service") == [machine]


def shows_its_version(lab: Lab) -> None:
    assert [page(lab.address(machine), 8092) for machine in lab.hosts] == ["Version 1"] * 3


def greets_from_each_machine(lab: Lab) -> None:
    assert len(lab.active("agent.service")) == len(lab.hosts)
    texts = {page(lab.address(machine), 8085) for machine in lab.hosts}
    copies = {f"Hello from replica {number} on {lab.active(f'web@{number}.service')[0]}" for number in (1, 2, 3)}
    assert texts == copies


def answers_everywhere(lab: Lab) -> None:
    texts = {f"Replica {number} on {lab.active(f'site@{number}.service')[0]}" for number in (1, 2, 3)}
    for machine in lab.hosts:
        found: set[str] = set()
        wait(
            f"all copies through {machine}",
            15,
            lambda here=machine, seen=found: seen.add(page(lab.address(here), 8088)) or seen == texts,
        )


def sells_what_its_database_has(lab: Lab) -> None:
    for machine in lab.hosts:
        wait(
            "its stock",
            15,
            lambda here=machine: page(lab.address(here), 8093, path="/cgi-bin/stock") == "The shop has apples",
        )


EXAMPLES_AND_WORDS = {
    "hello": (shows_a_page, ()),
    "replicated": (shows_three_pages, ()),
    "logs": (ships_lines, ()),
    "job": (runs_again_and_again, ("-e", "at='*:*:0/2'")),
    "stateful": (keeps_its_data, ()),
    "rolling": (shows_its_version, ()),
    "web": (greets_from_each_machine, ()),
    "proxy": (answers_everywhere, ()),
    "shop": (sells_what_its_database_has, ()),
}
USED_BELOW = ("shop", "rolling", "stateful", "proxy")


@pytest.mark.parametrize("path", sorted(EXAMPLES.glob("*.yml")), ids=lambda path: path.stem)
def test_an_example_is_short(path: Path) -> None:
    assert len(path.read_text().splitlines()) < 40


@contextmanager
def deployed(lab: Lab, example: str) -> Iterator[None]:
    """Deploy an example, require that it works and that a second run changes nothing, and remove it after the block."""
    works, arguments = EXAMPLES_AND_WORDS[example]
    before, running = lab.unit_files(), containers(lab)
    assert changes(lab.play(EXAMPLES / f"{example}.yml", more=arguments)) >= 1
    try:
        works(lab)
        again = lab.play(EXAMPLES / f"{example}.yml", more=arguments)
        assert changes(again) == 0, again
        yield
    finally:
        removal = lab.play(EXAMPLES / f"{example}.yml", gone=True)
    assert changes(removal) >= 1
    assert lab.unit_files() == before
    assert containers(lab) == running


# Tests below deploy the others in the same way.
@pytest.mark.parametrize("example", [name for name in EXAMPLES_AND_WORDS if name not in USED_BELOW])
def test_an_example_comes_and_goes(lab: Lab, example: str) -> None:
    with deployed(lab, example):
        pass


def test_check_mode_tells_what_would_change_and_changes_nothing(lab: Lab) -> None:
    before = lab.unit_files()
    told = lab.play(EXAMPLES / "shop.yml", more=["--check", "--diff"])
    assert changes(told) >= 1
    assert "+ExecStart=" in told
    assert lab.unit_files() == before
    with deployed(lab, "shop"):
        assert changes(lab.play(EXAMPLES / "shop.yml", more=["--check"])) == 0


@pytest.fixture
def rolling(lab: Lab) -> Iterator[None]:
    with deployed(lab, "rolling"):
        yield


@pytest.fixture
def stateful(lab: Lab) -> Iterator[None]:
    with deployed(lab, "stateful"):
        yield


@pytest.mark.usefixtures("rolling")
def test_an_update_goes_from_copy_to_copy_and_back_when_it_fails(lab: Lab) -> None:
    addresses = lab.addresses

    told = lab.play(EXAMPLES / "rolling.yml", more=["--check", "--diff"], version="2")
    assert "Version 2" in told
    assert shown(addresses) == ["Version 1"] * 3
    with Asked(addresses, 8092) as asked:
        lab.play(EXAMPLES / "rolling.yml", version="2")
    assert shown(addresses) == ["Version 2"] * 3
    # never more than one of the three is away
    assert asked.most_down <= 1
    failed = lab.play(EXAMPLES / "rolling.yml", version="3", page="/missing", service_timeout=30, fails=True)
    assert "its journal ends with:" in failed
    assert " was rolled back: " in failed
    assert shown(addresses) == ["Version 2"] * 3
    assert changes(lab.play(EXAMPLES / "rolling.yml", version="2")) == 0


def shown(addresses: list[str]) -> list[str]:
    return [wait(f"an answer of {address}", 10, lambda here=address: page(here, 8092)) for address in addresses]


class Asked:
    """Asks addresses all the time, for how many of them were down at one time."""

    def __init__(self, addresses: list[str], port: int) -> None:
        self.most_down = 0
        self._addresses = addresses
        self._port = port
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._ask)

    def _ask(self) -> None:
        while not self._end.wait(0.1):
            self.most_down = max(self.most_down, len(self._addresses) - len(list(self._up())))

    def _up(self) -> Iterator[str]:
        for address in self._addresses:
            try:
                yield page(address, self._port, seconds=2)
            except OSError:
                continue

    def __enter__(self) -> Asked:
        self._thread.start()
        return self

    def __exit__(self, *_exception: object) -> None:
        self._end.set()
        self._thread.join()


@pytest.mark.usefixtures("stateful")
def test_a_service_with_data_waits_for_its_machine(lab: Lab) -> None:
    (machine,) = lab.active("counter@1.service")
    others = lab.others(machine)
    lab.kill(machine)
    try:
        wait(
            "fleet without the machine",
            60,
            lambda: len(lab.fleetctl("list-machines --no-legend", others[0]).splitlines()) == 2,
        )
        time.sleep(5)
        assert lab.active("counter@1.service", others[0]) == []
        assert lab.machine_id(machine)[:8] in lab.fleetctl(
            "list-unit-files --no-legend --fields=unit,target,reason", others[0]
        )
    finally:
        lab.start(machine)
    wait("the service where it was", 60, lambda: lab.active("counter@1.service", others[0]) == [machine])
    lab.play(EXAMPLES / "stateful.yml", gone=True)
    lab.play(EXAMPLES / "stateful.yml")
    assert lab.active("counter@1.service") == [machine], "its data are there"
    assert changes(lab.play(EXAMPLES / "stateful.yml")) == 0


def announced(lab: Lab) -> int:
    return len(lab.fleetctl("list-announced --no-legend").splitlines())


@pytest.fixture(scope="class")
def proxy(lab: Lab) -> Iterator[None]:
    with deployed(lab, "proxy"):
        yield


@pytest.mark.usefixtures("proxy")
class TestProxy:
    def test_a_client_of_the_proxy_hardly_sees_that_a_machine_is_lost(self, lab: Lab) -> None:
        answers_everywhere(lab)
        asked, victim = lab.hosts[0], lab.hosts[1]
        try:
            with Client(lab.address(asked), 8088) as client:
                time.sleep(2)
                killed = time.monotonic()
                lab.kill(victim)
                wait("one copy less in what is announced", 30, lambda: announced(lab) == 2)
                seconds = time.monotonic() - killed
                time.sleep(3)
        finally:
            lab.start(victim)
        before = [text for begun, text in client.answers if begun < killed]
        after = [text for begun, text in client.answers if begun > killed + seconds]
        assert any(text.endswith(f"on {victim}") for text in before)
        assert after
        assert not any(text.endswith(f"on {victim}") for text in after)
        assert len(client.answers) > 40
        assert len(client.failures) <= 2, client.failures
        print(f"{len(client.answers)} answers, {len(client.failures)} failures, withdrawn after {seconds:.1f} s")
        wait("the copy announced again", 60, lambda: announced(lab) == 3)
        answers_everywhere(lab)

    def test_a_copy_that_turns_sick_or_is_stopped_is_asked_no_more(self, lab: Lab) -> None:
        wait("all copies announced", 30, lambda: announced(lab) == 3)
        (machine,) = lab.active("site@1.service")
        # the server lives on and answers with nothing but 404
        lab.on(machine, "docker exec site-1 rm /www/index.html")
        wait("one copy less, being sick", 20, lambda: announced(lab) == 2)
        lab.on(machine, "systemctl restart site@1.service")
        wait("all copies again", 30, lambda: announced(lab) == 3)
        begun = time.monotonic()
        lab.fleetctl("stop site@2")
        assert announced(lab) == 2
        assert time.monotonic() - begun < 15
        lab.fleetctl("start site@2")
        wait("all copies again", 30, lambda: announced(lab) == 3)

    def test_without_etcd_the_proxy_goes_on(self, lab: Lab) -> None:
        machine = lab.hosts[0]
        answers_everywhere(lab)  # another test may have just restarted one
        for member in lab.hosts[1:]:
            lab.on(member, "systemctl stop etcd")
        try:
            time.sleep(8)
            assert len({page(lab.address(machine), 8088) for _ in range(9)}) == 3
            lab.on(machine, "systemctl restart flotilla-supervisor flotilla-proxy")
            wait("all replicas", 30, lambda: len({page(lab.address(machine), 8088) for _ in range(9)}) == 3)
        finally:
            for member in lab.hosts[1:]:
                lab.on(member, "systemctl start etcd")
        wait("all copies announced", 30, lambda: announced(lab) == 3)
        answers_everywhere(lab)
