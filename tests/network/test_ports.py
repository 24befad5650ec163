# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Published ports, and the addresses from which services call."""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
from support import docker_engines, peers
from support.commands import ROOT
from support.lab import Lab
from support.peers import PEER, Application, peer
from support.sick_machines import free_address, requesting
from support.stranger import HOST4, HOST6, beside
from support.wait import wait

from flotilla.common.network import RELAY_ADDRESS

PROGRAM = [sys.executable, "-IS", str(ROOT / "tests/network/peer.py")]
BOTH = ["8080:7000", "8080:7000/udp"]
LEASE = 5


def ask(*places: str, kind: str = "tcp", line: str = "who", seconds: int = 5) -> list[str]:
    """Return what each HOST:PORT answers this computer, which is outside the cluster."""
    environment = {**os.environ, "LINE": line, "SECONDS": str(seconds)}
    return subprocess.check_output([*PROGRAM, "ask", kind, *places], env=environment, text=True).split()


def everywhere(lab: Lab, port: int = 8080) -> list[str]:
    return [f"{address}:{port}" for address in lab.addresses]


def test_a_port_that_a_program_has_is_refused(shop: Application, lab: Lab) -> None:
    assert "port 51871/udp, which is taken" in shop.deploy({"db": peer("db", ports=["51871:7000/udp"])}, fails=True)
    assert "port 22 is taken" in shop.deploy({"db": peer("db", ports=["20-30:20-30"])}, fails=True)


def test_services_call_from_the_addresses_that_their_names_have(shop: Application) -> None:
    """Zabbix's agent and Redis Sentinel know their peers by those."""
    agents = {f"agent{number}": number for number in (1, 2, 3)}
    services = {"one": peer("one"), "many": peer("many", deploy={"replicas": 2, "endpoint_mode": "dnsrr"})}
    shop.deploy(services | {name: peer(name) for name in agents}, {"one": 1, **agents})

    def list_seen(service: str, replica: int = 1) -> set[str]:
        asked = f"env LINE=who python3 -IS {PEER} ask tcp {' '.join(f'{name}:7000' for name in agents)}"
        return set(shop.run(service, asked, replica=replica).split())

    look_up = "python3 -IS -c 'import socket; print(*socket.gethostbyname_ex(\"many\")[2])'"
    assert list_seen("one") == {shop.resolve("agent3", "one")}
    assert list_seen("many") | list_seen("many", 2) == set(shop.run("agent3", look_up).split())


def test_connections_are_delayed_while_a_service_with_a_volume_is_updated(shop: Application, lab: Lab) -> None:
    def deploy(name: str) -> None:
        command = ["sh", "-c", f"sleep 3; exec python3 -IS {PEER} serve 7000"]
        db = peer(name, command=command, ports=BOTH, volumes=["data:/data"])
        shop.deploy({"db": db, "web": peer("web")}, {"db": 1, "web": 2}, volumes={"data": {}})

    deploy("old")
    connect = "import socket; socket.create_connection((%r, %d), 60)"
    by_name = [*lab.ssh(lab.hosts[1]), f'docker exec shop-web-1 python3 -IS -c "{connect % ("db", 7000)}"']
    at_port = [sys.executable, "-IS", "-c", connect % (lab.addresses[2], 8080)]
    with (
        requesting(lambda: not subprocess.call(by_name)) as inner,
        requesting(lambda: not subprocess.call(at_port)) as outer,
    ):
        deploy("new")
        ended = time.monotonic()
        wait("connections after the update", 60, lambda: min(inner.answered[-1], outer.answered[-1]) > ended)
    assert (inner.failures, outer.failures, ask(*everywhere(lab), line="")) == ([], [], ["new"] * 3)
    assert min(inner.gap, outer.gap) > 3
    shop.flotilla("stop", "db")
    begun = time.monotonic()
    assert ask(*everywhere(lab), seconds=20) + shop.ask("web", "db:7000", SECONDS=20) == ["-"] * 4
    assert time.monotonic() - begun < 10


def test_clients_learn_that_a_machine_has_died_and_new_ones_avoid_it(shop: Application, lab: Lab) -> None:
    services = {"db": peer("db", ports=BOTH), "web": peer("web"), "api": peer("api", ports=["8081:7000"], scale=3)}
    shop.deploy(services, {"db": 2, "web": 1})  # tied to its machine, so it starts nowhere else
    commands = {
        "by name": [*lab.ssh(lab.hosts[0]), f"docker exec shop-web-1 python3 -IS {PEER} listen db:7000"],
        "at a port": [*PROGRAM, "listen", f"{lab.addresses[2]}:8080"],
    }
    clients = {how: subprocess.Popen(words, stdout=subprocess.PIPE, text=True) for how, words in commands.items()}
    assert [one.stdout and one.stdout.readline() for one in clients.values()] == ["open\n"] * 2
    lab.kill(lab.hosts[1])
    died = time.time()
    assert ask(*[f"{lab.addresses[0]}:8081"] * 6, line="", seconds=LEASE + 5) == ["api"] * 6
    print(f"all new connections were answered {time.time() - died:.1f} s after the power cut")
    seconds = {how: round(float(one.communicate()[0]) - died, 1) for how, one in clients.items()}
    print(f"waiting clients were told after {seconds} s")
    assert max(seconds.values()) < LEASE + 5


@pytest.mark.destructive
def test_services_see_their_clients_with_each_engine_and_after_damage(
    shop: Application, lab: Lab, tmp_path: Path
) -> None:
    """The machines have the distribution's docker, docker of Debian's testing suite, and podman."""
    docker_engines.install_docker(lab, lab.hosts[1], docker_engines.download_docker(tmp_path / "docker"))
    lab.on(lab.hosts[1], "systemctl restart containerd docker")
    assert docker_engines.ask_engine(lab, lab.hosts[1])[0] >= 28
    peers.install(lab, "keepalived")
    wait("machines that are ready", 90, lambda: lab.fleetctl("list-machines --fields=state").count("ready") == 3)
    floating, numbers = free_address(lab), (1, 2, 3)
    services = {f"db{one}": peer("db", ports=[f"808{one}:7000", f"808{one}:7000/udp"]) for one in numbers}
    services |= {f"web{one}": peer("web") for one in numbers}
    ours = {f"db{one}": {"listen": [{"port": 8090 + one, "mode": "tcp", "target": 7000}]} for one in numbers}
    ours["db1"] |= {"floating": {"address": floating}}
    shop.deploy(services, {name: int(name[-1]) for name in services}, ours=ours)

    def at(*addresses: str, base: int = 8080) -> list[str]:
        return [f"{address}:{base + one}" for one in numbers for address in addresses]

    places = at(*lab.addresses)
    for kind in ("tcp", "udp"):
        assert ask(*places, *at(floating), kind=kind) == [lab.gateway] * 12
        seen = lab.on_all(f"LINE=who python3 {PEER} ask {kind} {' '.join(places)}")
        assert [text.split() for text in seen.values()] == [[address] * 9 for address in lab.addresses]
        for number, host in enumerate(lab.hosts, 1):
            own = shop.ask(f"web{number}", *everywhere(lab, 8080 + number), kind=kind, host=host, LINE="who")
            assert own == [RELAY_ADDRESS if one == number else lab.address(host) for one in numbers]
    assert ask(*at(*lab.addresses, base=8090), line="big") == ["1048577"] * 9
    for host in lab.hosts:
        with beside(lambda command, host=host: lab.on(host, command)):  # type: ignore[misc]
            for kind in ("tcp", "udp"):
                asked = f"LINE=who ip netns exec stranger python3 {PEER} ask {kind} {' '.join(at(HOST4, HOST6))}"
                assert lab.on(host, asked).split() == ["203.0.113.2", RELAY_ADDRESS] * 3

    def answers() -> bool:
        by_name = shop.ask("web1", "db1:7000", "db2:7000", "db3:7000", host=lab.hosts[0], SECONDS=2)
        return ask(*places, seconds=2) + by_name == [lab.gateway] * 9 + ["db"] * 3

    # as Tailscale adds a subnet route
    lab.on_all("ip route add blackhole 10.64.0.0/13 table 52; ip rule add priority 5270 lookup 52")
    assert answers()
    lab.on_all("ip rule delete priority 5270; ip route flush table 52")
    restarts = ("! systemctl is-active docker || systemctl restart docker", "systemctl restart flotilla-supervisor")
    for script in (restarts[0], "nft flush ruleset", "ip link delete flotilla-ports", restarts[1]):
        lab.on_all(script)
        wait(f"answers after {script}", 20, answers)
        assert shop.ask("web1", f"{lab.addresses[0]}:2379", host=lab.hosts[0], SECONDS=1) == ["-"]
