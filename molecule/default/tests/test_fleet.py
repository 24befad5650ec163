# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""fleet: every machine is in it, and a unit's container serves the network from one of them."""

import re
import urllib.request
from collections.abc import Iterator

import pytest
from support.cluster_access import SECONDS, Machine
from support.wait import wait

from flotilla.common.etcd_versions import floor_warning


def rows(machine: Machine, command: str) -> list[list[str]]:
    """The lines of a fleetctl listing, in columns."""
    return [line.split() for line in machine.host.check_output(f"fleetctl {command} --no-legend").splitlines()]


def test_every_machine_sees_all_machines(machines: list[Machine]) -> None:
    ids = {machine.host.file("/etc/machine-id").content_string.strip(): machine.address for machine in machines}
    assert len(ids) == 3
    for machine in machines:
        assert {row[0]: row[1] for row in rows(machine, "list-machines --full")} == ids, machine.name


def test_hello_is_active_on_one_machine(machines: list[Machine]) -> None:
    assert [row[2:] for row in rows(machines[0], "list-units") if row[0] == "hello.service"] == [["active", "running"]]


def test_container_answers_over_the_network(machines: list[Machine]) -> None:
    (placed,) = [row[1] for row in rows(machines[0], "list-units --full") if row[0] == "hello.service"]
    address = placed.partition("/")[2]
    expected = "Hello from " + next(machine.name for machine in machines if machine.address == address)
    url = f"http://{address}:8080/"
    code = f"import urllib.request as u; print(u.urlopen('{url}', timeout={SECONDS}).read().decode())"
    for machine in machines:
        if machine.address != address:
            assert machine.host.check_output("python3 -c %s", code).strip() == expected, machine.name
    with urllib.request.urlopen(url, timeout=SECONDS) as answer:
        assert answer.read().decode().strip() == expected


def test_container_runs_on_that_machine_alone(machines: list[Machine]) -> None:
    running = [machine.host.check_output("docker ps --quiet --filter name=^fleet-hello$") for machine in machines]
    assert len([container for container in running if container]) == 1


# The leader checks at intervals, and a unit must be down for a minute.
NOTICED_SECONDS = 240
FAILING = "/run/failing.service"


@pytest.fixture(scope="module")
def notice(machines: list[Machine]) -> Iterator[str]:
    """Yield words of the cluster's only notice. Debian's etcd is one; with the bundle's, a unit has to fail."""
    host = machines[0].host
    if floor_warning(host.check_output("etcd --version").split()[2]):
        yield " is older than "
        return
    host.check_output(f"printf '[Service]\\nExecStart=/bin/false\\n' >{FAILING} && fleetctl start --no-block {FAILING}")
    yield "failing.service"
    host.check_output("fleetctl destroy failing.service")


def test_a_login_shows_what_needs_attention(machines: list[Machine], notice: str) -> None:
    login = "(sleep 1; echo exit) | script --quiet --command 'login -f root' /dev/null"
    text = re.compile(rf"This cluster needs attention \(fleetctl notices\):\r\n\* .*{notice}")
    wait(
        "all logins show it",
        NOTICED_SECONDS,
        lambda: all(text.search(one.host.check_output(login)) for one in machines),
    )


def test_one_machine_has_told_it_once(machines: list[Machine], notice: str) -> None:
    journal = "journalctl --quiet --output=cat --identifier=notified"
    wait("the command has run", NOTICED_SECONDS, lambda: any(one.host.check_output(journal) for one in machines))
    told = [line for machine in machines for line in machine.host.check_output(journal).splitlines()]
    assert len([line for line in told if line.startswith("new: ") and notice in line]) == 1, told


def test_socket_is_for_the_group_fleet(machines: list[Machine]) -> None:
    for machine in machines:
        socket = machine.host.file("/run/fleet.sock")
        assert (socket.is_socket, socket.user, socket.group, socket.mode) == (True, "root", "fleet", 0o660)
