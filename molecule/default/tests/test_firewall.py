# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With no variable set, a host outside the cluster reaches ssh and what was published, and nothing else."""

from collections.abc import Iterator

import pytest
from support.cluster_access import Machine
from support.stranger import HOST4, HOST6, Stranger, beside
from support.wait import wait

IMAGE = "flotilla/busybox:1"
# PRIVATE is in the range that only the cluster reaches, and 50001 in the kernel's ephemeral range.
PRIVATE = 62500
START = (
    f"docker run --detach --name=private --publish={PRIVATE}:5432 --publish=50001:5432 {IMAGE} httpd -f -p 5432 -h /etc"
)


@pytest.fixture(scope="module")
def private_port(machines: list[Machine]) -> Iterator[int]:
    """The port of the first machine at which only the cluster reaches a container there."""
    host = machines[0].host
    try:
        host.check_output(START)
        yield PRIVATE
    finally:
        host.run("docker rm --force private")


@pytest.fixture(scope="module")
def stranger(machines: list[Machine], private_port: int) -> Iterator[Stranger]:
    with beside(machines[0].host.check_output) as made:
        yield made


@pytest.mark.parametrize("address", [HOST4, HOST6])
def test_a_stranger_reaches_ssh_and_what_was_published(
    machines: list[Machine], stranger: Stranger, address: str
) -> None:
    hello = {8080} if machines[0].host.check_output("docker ps --quiet --filter name=^fleet-hello$") else set()
    assert stranger.open_ports(address) == {22, 50001, *hello}


def test_a_stranger_reaches_neither_etcd_nor_a_container_at_its_own_address(
    machines: list[Machine], stranger: Stranger
) -> None:
    assert stranger.open_ports(machines[0].address, 2379, 2382) == set()
    own = machines[0].host.check_output("docker exec private hostname -i")
    assert not stranger.reaches(own, 5432)


def test_containers_reach_replicas_and_not_etcd(machines: list[Machine], private_port: int) -> None:
    ports = f"{private_port} 2379 2380 2382"
    script = f"for port in {ports}; do if nc -w 3 {machines[0].address} $port -e true; then echo $port; fi; done"
    for machine in machines[:2]:
        assert machine.host.check_output(f"docker run --rm {IMAGE} sh -c %s", script) == str(private_port)


def test_the_rules_come_back_when_they_are_deleted(
    machines: list[Machine], stranger: Stranger, private_port: int
) -> None:
    """As by "flush ruleset" in Debian's nftables.conf."""
    # A unit that keeps restarting would load them again, too.
    assert machines[1].host.check_output("systemctl show --value --property=NRestarts flotilla-firewall") == "0"
    machines[0].host.check_output("nft delete table inet flotilla")
    wait("the rules", 30, lambda: not stranger.reaches(HOST4, private_port))
