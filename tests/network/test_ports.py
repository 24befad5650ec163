# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Published ports, and the addresses from which services call, with real programs.

The three machines have the distribution's docker, docker of Debian's testing suite, and podman.
"""

import ftplib
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import docker_engines, peers
from support.commands import ROOT
from support.lab import Lab
from support.peers import PEER, Application, peer
from support.restored import restore, set_up_with_podman_on_the_third
from support.shared import shared
from support.sick_machines import free_address, requesting
from support.stranger import HOST4, HOST6, beside
from support.wait import wait

from flotilla.common.network import RELAY_ADDRESS

PROGRAM = [sys.executable, "-IS", str(ROOT / "tests/network/peer.py")]
BOTH = ["8080:7000", "8080:7000/udp"]
LEASE, POLICY = 5, "/usr/sbin/policy-rc.d"


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with restore(folder, set_up_with_podman_on_the_third) as made:
        docker_engines.install_docker(made, made.hosts[1], docker_engines.download_docker(folder / "docker"))
        made.on(made.hosts[1], "systemctl restart containerd docker")
        assert docker_engines.ask_engine(made, made.hosts[1])[0] >= 28
        peers.prepare(made)
        yield made


@pytest.fixture
def shop(lab: Lab, tmp_path: Path) -> Iterator[Application]:
    yield (made := Application(lab, tmp_path / "shop"))
    lab.revive()
    if "shop" in made.flotilla("ls").split():
        made.flotilla("down", "--volumes", "--yes")


def install(lab: Lab, *packages: str) -> None:
    """Install programs for containers, which have the hosts' /usr. Their own units do not start."""
    lab.on_all(f"install /dev/stdin {POLICY}", stdin="#!/bin/sh\nexit 101\n")
    lab.on_all(f"apt-get install --yes --quiet --no-install-recommends {' '.join(packages)}; rm {POLICY}")


def ask(*places: str, kind: str = "tcp", line: str = "who", seconds: int = 5) -> list[str]:
    """Return what each HOST:PORT answers this computer, which is outside the cluster."""
    environment = {**os.environ, "LINE": line, "SECONDS": str(seconds)}
    return subprocess.check_output([*PROGRAM, "ask", kind, *places], env=environment, text=True).split()


def everywhere(lab: Lab, port: int = 8080) -> list[str]:
    return [f"{address}:{port}" for address in lab.addresses]


@pytest.mark.parametrize("number", [1, 2, 3], ids=["docker", "docker-28", "podman"])
def test_a_service_sees_its_client_at_every_machine(shop: Application, lab: Lab, number: int) -> None:
    install(lab, "keepalived")
    floating = free_address(lab)
    ours = {"db": {"listen": [{"port": 8081, "mode": "tcp", "target": 7000}], "floating": {"address": floating}}}
    shop.deploy({"db": peer("db", ports=BOTH), "web": peer("web")}, {"db": number, "web": number}, ours=ours)
    for kind in ("tcp", "udp"):
        assert ask(*everywhere(lab), f"{floating}:8080", kind=kind) == [lab.gateway] * 4
        for host, address in zip(lab.hosts, lab.addresses, strict=True):
            assert (
                lab.on(host, f"LINE=who python3 {PEER} ask {kind} {' '.join(everywhere(lab))}").split() == [address] * 3
            )
        seen = shop.ask("web", *everywhere(lab), kind=kind, LINE="who")
        assert seen == [RELAY_ADDRESS if one == number else lab.addresses[number - 1] for one in (1, 2, 3)]
    assert ask(*everywhere(lab, 8081), line="big") == ["1048577"] * 3
    for host in lab.hosts:
        with beside(lambda command, host=host: lab.on(host, command)):  # type: ignore[misc]
            for kind in ("tcp", "udp"):
                said = lab.on(
                    host, f"LINE=who ip netns exec stranger python3 {PEER} ask {kind} {HOST4}:8080 {HOST6}:8080"
                )
                assert said.split() == ["203.0.113.2", RELAY_ADDRESS]
    # as Tailscale adds a subnet route
    other_table = "ip route add blackhole 10.64.0.0/13 table 52; ip rule add priority 5270 lookup 52"
    lab.on_all(other_table)
    assert ask(*everywhere(lab)) + shop.ask("web", "db:7000") == [*[lab.gateway] * 3, "db"]
    lab.on_all("ip rule delete priority 5270; ip route flush table 52")
    for script in ("nft flush ruleset", "ip link delete flotilla-ports", "systemctl restart flotilla-supervisor"):
        lab.on_all(script)
        wait(f"the ports after {script}", 20, lambda: ask(*everywhere(lab), seconds=1) == [lab.gateway] * 3)


def test_ufw_closes_a_port_until_it_is_allowed(shop: Application, lab: Lab) -> None:
    install(lab, "ufw")
    shop.deploy({"db": peer("db", ports=BOTH)}, {"db": 1})
    try:
        lab.on_all("for port in 22 2379 2380 2382 51871; do ufw allow $port; done; ufw --force enable")
        for kind in ("tcp", "udp"):
            assert ask(*everywhere(lab), kind=kind, seconds=2) == ["-"] * 3
            # only at the machine that the client asks, and only for that client
            lab.on(lab.hosts[1], f"ufw allow proto {kind} from {lab.gateway} to any port 8080")
            assert ask(*everywhere(lab), kind=kind, seconds=2) == ["-", lab.gateway, "-"]
            assert lab.on(lab.hosts[2], f"SECONDS=2 python3 {PEER} ask {kind} {lab.addresses[1]}:8080") == "-\n"
    finally:
        lab.on_all("ufw --force reset")


def test_passive_ftp_works_with_two_replicas(shop: Application, lab: Lab) -> None:
    install(lab, "python3-pyftpdlib")
    command = f"python3 -m pyftpdlib --port 2121 --directory /etc --range 30000-30499 --nat-address {lab.addresses[1]}"
    shop.deploy({"ftp": peer("", command=command, ports=["2121:2121", "30000-30499:30000-30499"], scale=2)})
    for _session in range(20):
        with ftplib.FTP(timeout=10) as client:
            client.connect(lab.addresses[1], 2121)
            client.login()
            assert "passwd" in client.nlst()


def test_a_port_that_a_program_has_is_refused(shop: Application, lab: Lab) -> None:
    assert "port 51871/udp, which is taken" in shop.deploy({"db": peer("db", ports=["51871:7000/udp"])}, fails=True)
    assert "port 22 is taken" in shop.deploy({"db": peer("db", ports=["20-30:20-30"])}, fails=True)


ZABBIX_GET = """import socket
one = socket.create_connection(("agent", 10050), 9)
one.sendall(b"ZBXD\\1" + (10).to_bytes(8, "little") + b"agent.ping")
print(one.makefile("rb").read()[13:].decode() or "refused")"""


@pytest.mark.parametrize("deploy", [{}, {"replicas": 2, "endpoint_mode": "dnsrr"}], ids=["one", "dnsrr"])
def test_zabbixs_agent_admits_its_server_by_name(shop: Application, lab: Lab, deploy: dict[str, object]) -> None:
    install(lab, "zabbix-agent")
    settings = "Server=server AllowRoot=1 LogType=console PidFile=/tmp/pid StartAgents=1"
    script = f"printf '%s\\n' {settings} >/tmp/conf; exec zabbix_agentd --foreground --config /tmp/conf"
    agent = peer("", command=["sh", "-c", script], depends_on=["server"])
    services = {"agent": agent, "server": peer("server", deploy=deploy), "other": peer("other")}
    for number in (1, 2, 3):
        on = {"agent": number} | ({} if deploy else {"server": 1})
        shop.deploy(services, on, ours={"agent": {"wait_for_ports": [10050]}})
        for replica in range(1, 3 if deploy else 2):
            assert shop.run("server", f"python3 -IS -c '{ZABBIX_GET}'", replica=replica) == "1"
        assert shop.run("other", f"python3 -IS -c '{ZABBIX_GET}' 2>/dev/null || echo refused") == "refused"


def test_redis_sentinel_knows_each_server_once_through_two_failovers(shop: Application, lab: Lab) -> None:
    install(lab, "redis-server")
    lab.on_all("systemctl disable redis-server")

    def sentinel(number: int) -> dict[str, object]:
        lines = ["resolve-hostnames yes", f"myid {str(number) * 40}", "monitor main one 6379 2"]
        lines += ["down-after-milliseconds main 2000", "failover-timeout main 5000"]
        script = (
            f"printf 'sentinel %s\\n' {' '.join(map(repr, lines))} >/tmp/conf; exec redis-server /tmp/conf --sentinel"
        )
        return peer("", command=["sh", "-c", script], depends_on=["one", "two"])

    server = "redis-server --protected-mode no --dir /tmp"
    services = {"one": peer("", command=server), "two": peer("", command=f"{server} --replicaof one 6379")}
    watchers = {f"watch{number}": number for number in (1, 2, 3)}
    ours = {"two": {"constraints": {"conflicts": ["shop-one@*"]}}}
    shop.deploy(services | {name: sentinel(number) for name, number in watchers.items()}, watchers, ours=ours)
    addresses = {name: shop.resolve("watch1", name) for name in services}

    def redis(watcher: str, arguments: str) -> object:
        return json.loads(shop.run(watcher, f"redis-cli --json {arguments}", lab.hosts[watchers[watcher] - 1]))

    def is_settled(primary: str, other: str) -> bool:
        for watcher in watchers:
            replicas = redis(watcher, "-p 26379 sentinel replicas main")
            assert isinstance(replicas, list)
            assert [(one["ip"], one["flags"], one["master-link-status"]) for one in replicas] == [
                (addresses[other], "slave", "ok")
            ]
            assert redis(watcher, "-p 26379 sentinel get-master-addr-by-name main") == [addresses[primary], "6379"]
            assert str(redis(watcher, "-p 26379 sentinel ckquorum main")).startswith("OK 3 usable")
        return True

    wait("a primary with one replica", 60, lambda: is_settled("one", "two"), pause=2)
    for count, (old, new) in enumerate((("one", "two"), ("two", "one")), 1):
        assert redis("watch1", f"-h {old} incr orders") == count
        wait("the copy", 10, lambda count=count, new=new: redis("watch1", f"-h {new} get orders") == str(count))  # type: ignore[misc]
        lab.kill(lost := shop.host(old))
        wait("the server on another machine", 90, lambda old=old, lost=lost: shop.host(old) != lost)  # type: ignore[misc]
        lab.revive()
        wait("the failover", 120, lambda old=old, new=new: is_settled(new, old), pause=2)  # type: ignore[misc]
        assert redis("watch1", f"-h {new} get orders") == str(count)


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
    assert (inner.failed, outer.failed, ask(*everywhere(lab), line="")) == (0, 0, ["new"] * 3)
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
