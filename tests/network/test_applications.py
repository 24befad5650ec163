# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Names, isolation and routes on three machines, of which the third has podman: ``make test-network``."""

import contextlib
import http.client
import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.commands import ROOT
from support.lab import Lab, words
from support.peers import PEER, Application, meanwhile, peer
from support.stranger import HOST4, HOST6, beside
from support.wait import wait

WEB = ["python3", "-IS", "-m", "http.server", "--directory", "/www", "8000"]
TUNNELS = "udp dport 51871"


@contextlib.contextmanager
def rule(lab: Lab, host: str, text: str) -> Iterator[None]:
    """Have a rule for what arrives at a host while the block runs."""
    lab.on(host, f"nft 'table inet test {{ chain in {{ type filter hook prerouting priority -500; {text}; }}; }}'")
    try:
        yield
    finally:
        lab.on(host, "nft delete table inet test", check=False)


def site(name: str, **more: object) -> dict[str, object]:
    """Return a service that serves its name by HTTP at port 8000."""
    script = f"mkdir /www; echo {name} >/www/index.html; exec {' '.join(WEB)}"
    return {**peer(name, **more), "command": ["sh", "-c", script], "expose": ["8000"]}  # type: ignore[arg-type]


def page(address: str, host: str, port: int = 80) -> str:
    with contextlib.closing(http.client.HTTPConnection(address, port, timeout=10)) as connection:
        connection.request("GET", "/", headers={"Host": host})
        answer = connection.getresponse()
        return answer.read().decode().strip() if answer.status == 200 else str(answer.status)


def test_every_name_answers_at_any_port_from_any_machine_and_keeps_its_address(shop: Application, lab: Lab) -> None:
    db = peer("db", (5432, 41234), hostname="pg", networks={"default": {"aliases": ["db.shop.example"]}})
    services = {"db": db, "one": peer("one"), "two": peer("two"), "three": peer("three")}
    shop.deploy(services, {"db": 2, "one": 1, "two": 2, "three": 3})
    places = ["db:5432", "pg:41234", "db.shop.example:5432", "shop-db-1:5432", "three:7000", "one:7000", "db:1"]
    for client in ("one", "two", "three"):
        for kind in ("tcp", "udp"):
            assert shop.ask(client, *places, kind=kind) == [*["db"] * 4, "three", "one", "-"], (client, kind)
    address = shop.resolve("one", "db")
    assert shop.resolve("three", "db") == address
    # no Python, no docker command and no row beside the containers
    listed = "ps -e -o unit:80=,comm= | awk '/^shop-/ {print $2}'"
    programs = {name for said in lab.on_all(listed).values() for name in said.split()}
    assert programs
    assert not {name for name in programs if name.startswith(("python", "docker"))}
    assert len(lab.fleetctl("list-units --no-legend").splitlines()) == 4

    shop.deploy({**services, "db": {**db, "environment": {"NAME": "new"}}}, {"db": 3, "one": 1, "two": 2, "three": 3})
    assert shop.host("db") == lab.hosts[2]
    assert shop.resolve("one", "db") == address
    wait("the moved service", 30, lambda: shop.ask("one", f"{address}:5432", kind="udp") == ["new"])
    assert shop.flotilla("run", "-T", "one", "python3", "-IS", PEER, "ask", "tcp", "db:5432").split()[-1] == "new"


@pytest.mark.core
def test_applications_and_networks_are_kept_apart(shop: Application, other: Application, lab: Lab) -> None:
    services = {
        "web": peer("web", networks=["front", "back", "shared"], ports=["8080:7000"]),
        "db": peer("db", networks=["back"], hostname="db"),
        "cache": peer("cache", networks=["back"]),
        "admin": peer("admin", networks=["front"], ports=["127.0.0.1:8081:7000"]),
    }
    networks = {"front": {}, "back": {"internal": True}, "shared": {"name": "shared"}}
    shop.deploy(services, {"web": 1, "db": 1, "cache": 3, "admin": 3}, networks=networks)
    thief = peer("thief", cap_add=["NET_ADMIN"])
    others = {
        **dict.fromkeys(("one", "three"), thief),
        "db": peer("its-own-db"),
        "partner": peer("partner", networks=["shared"]),
        "user": peer("user"),
    }
    on = {"one": 1, "three": 3, "db": 2, "partner": 2, "user": 2}
    other.deploy(others, on, networks={"shared": {"external": True}}, ours={"user": {"uses": ["rows=shop-db"]}})

    own = {name: shop.resolve(name, name) for name in services}
    addresses = [*own.values(), *(shop.resolve("web" if name != "web" else "db", name) for name in services)]
    closed = [f"{address}:7000" for address in addresses]
    assert "-" not in shop.ask("web", *closed[:-4], *closed[-3:])
    gateways = [f"{address.rpartition('.')[0]}.1" for address in (own["web"], own["cache"])]
    private = [f"{address}:{port}" for address in (*lab.addresses, *gateways) for port in (2379, 2380, 2382, 8081)]
    for client in ("one", "three"):
        assert set(other.ask(client, *closed, *private, "web:7000", "shop-db:7000", SECONDS=2)) == {"-"}
        assert set(other.ask(client, *closed, kind="udp", SECONDS=2)) == {"-"}
        assert other.ask(client, "db:7000", f"{lab.addresses[1]}:8080") == ["its-own-db", "web"]
        # as nginx asks; docker's own resolver would answer with the db of shop
        assert other.run(client, "busybox nslookup -type=a db. 127.0.0.11").split()[-1] == other.resolve(client, "db")
    # with the address of a container that may
    count = "docker exec shop-db-1 grep ^Udp: /proc/net/snmp"
    before = lab.on(lab.hosts[0], count)
    other.ask("one", f"{own['db']}:7000", kind="udp", SOURCE=own["web"], SECONDS=1)
    assert lab.on(lab.hosts[0], count) == before

    assert other.ask("partner", "web:7000", "cache:7000", f"{own['db']}:7000") == ["web", "-", "-"]
    assert other.ask("user", "rows:7000", "web:7000") == ["db", "-"]
    assert shop.ask("db", f"{other.resolve('user', 'user')}:7000", f"{lab.addresses[1]}:8080", "web:7000") == [
        "-",
        "-",
        "web",
    ]
    assert shop.ask("admin", "web:7000", "db:7000", f"{own['db']}:7000") == ["web", "-", "-"]
    assert "shop_back, and shop-admin in shop_front" in shop.flotilla("network", "admin", "db", fails=True)

    for host in (lab.hosts[0], lab.hosts[2]):
        assert lab.on(host, f"python3 {PEER} ask tcp 127.0.0.1:8081") == "admin\n"
        with beside(lambda command, host=host: lab.on(host, command)) as stranger:  # type: ignore[misc]
            assert stranger.open_ports(HOST4) == stranger.open_ports(HOST6) == {22, 8080}
            inner = " ".join([*closed, "10.67.0.1:53", "10.67.0.1:61953", *(f"{one}:22" for one in gateways)])
            assert set(lab.on(host, f"SECONDS=2 ip netns exec stranger python3 {PEER} ask tcp {inner}").split()) == {
                "-"
            }


def test_connections_go_to_healthy_replicas_and_a_crash_is_noticed(shop: Application, lab: Lab) -> None:
    check = {"test": ["CMD", "test", "!", "-e", "/tmp/sick"], "interval": "1s", "retries": 1}
    api = peer("api", healthcheck=check, scale=3, tmpfs=["/tmp"])
    api["command"] = ["sh", "-c", f"echo began; NAME=$$(hostname) exec python3 -IS {PEER} serve 7000"]
    shop.deploy({"api": api, "client": peer("client")}, ours={"api": {"restart_unhealthy": False}})

    def answering() -> set[str]:
        return set(shop.ask("client", *["api:7000"] * 12))

    names = [shop.run("api", "hostname", replica=number) for number in (1, 2, 3)]
    assert answering() == set(names)
    for number in (1, 2):
        shop.run("api", "touch /tmp/sick", replica=number)
    wait("one replica", 30, lambda: answering() == {names[2]})
    shop.run("api", "touch /tmp/sick", replica=3)
    wait("no replica", 30, lambda: answering() == {"-"})
    assert "has no healthy replica (unhealthy)" in shop.flotilla("network", "client", "api", fails=True)

    hosts = [shop.host("api", number) for number in (1, 2, 3)]
    for number, host in enumerate(hosts, 1):
        lab.on(host, f"docker kill shop-api-{number}")
    wait("all three again", 90, lambda: answering() == set(names))
    logs = shop.flotilla("logs", "api")
    assert (logs.count("began"), logs.count("ended with 137")) == (6, 3), logs


def test_a_replica_that_restarts_and_its_neighbour_reach_each_other_at_once(shop: Application, lab: Lab) -> None:
    shop.deploy({"db": peer("db"), "web": peer("web")}, {"db": 3, "web": 3})  # podman chooses MAC addresses at random
    assert (shop.ask("web", "db:7000"), shop.ask("db", "web:7000")) == (["db"], ["web"])
    shop.flotilla("restart", "web")
    # The machine speaks first, as its proxy may. Else the container would send a broadcast, which db would hear.
    address = "$(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' shop-web-1)"
    lab.on(lab.hosts[2], f"ip neighbour flush to {address}; ping -c 1 -W 5 {address}")
    assert shop.ask("web", "db:7000") == ["db"]


def test_a_capture_has_no_marker_unless_encryption_is_left_out(shop: Application, lab: Lab) -> None:
    services = {"db": peer("db", ports=["8080:7000"]), "web": peer("web"), "agent": peer("agent", network_mode="host")}
    shop.deploy(services, {"db": 3, "web": 1, "agent": 2}, ours={"web": {"uses": ["agent=shop-agent"]}})
    # ssh encrypts the word on its way to the host
    through_proxy = f"LINE=marker-7 python3 {PEER} ask tcp 127.0.0.1:8080"

    def markers() -> int:
        with meanwhile(lab, lab.hosts[0], "", "capture host0 marker-7") as counts:
            assert shop.ask("web", "db:7000", LINE="marker-7") + shop.ask("web", "db:7000", LINE="big") == [
                "db",
                "1048577",
            ]
            assert lab.on(lab.hosts[0], through_proxy) == "db\n"
            for kind in ("tcp", "udp"):
                assert shop.ask("web", "agent:7000", "agent:2379", kind=kind, LINE="marker-7") == ["agent", "-"]
        assert int(counts[1]) > 10
        return int(counts[0])

    assert markers() == 0
    try:
        lab.play("site.yml", network_encryption=False)
        assert markers() >= 4
        assert "plain" in shop.flotilla("network")
    finally:
        lab.play("site.yml")
    assert markers() == 0


def test_traefik_finds_services_by_their_labels(
    shop: Application, other: Application, lab: Lab, tmp_path: Path
) -> None:
    assert shutil.which("micromamba"), "this test gets traefik from conda-forge: install micromamba"
    subprocess.run(
        ["micromamba", "create", "-qy", "-p", tmp_path / "conda", "-c", "conda-forge", "traefik"], check=True
    )
    for host in lab.hosts:
        with (tmp_path / "conda/bin/traefik").open("rb") as program:
            subprocess.run([*lab.ssh(host), "install /dev/stdin /usr/local/bin/traefik"], stdin=program, check=True)
    rule_for = '--providers.docker.defaultRule=Host(`{{ index .Labels "com.docker.compose.service" }}.example`)'
    traefik = {
        **peer("", volumes=["/var/run/docker.sock:/var/run/docker.sock:ro"], ports=["80:80"], networks=["proxy"]),
        "command": ["/usr/local/bin/traefik", "--providers.docker", rule_for, "--entrypoints.web.address=:80"],
    }
    labels = ["traefik.http.services.web.loadbalancer.server.port=8000"]
    services = {"proxy": traefik, "web": site("web", labels=labels, networks=["proxy"], scale=2)}
    shop.deploy(services, networks={"proxy": {"name": "proxy"}})
    blog = site("blog", expose=[8000], networks=["proxy"])
    other.deploy({"blog": blog}, networks={"proxy": {"external": True}})
    for name in ("web", "blog"):
        wait(name, 60, lambda name=name: {page(address, f"{name}.example") for address in lab.addresses} == {name})  # type: ignore[misc]
    lab.on_all("rm /usr/local/bin/traefik")


def test_applications_share_a_port_and_a_bad_route_stops_no_other(
    shop: Application, other: Application, lab: Lab
) -> None:
    for one in (shop, other):
        listen = [{"host": f"{one.name}.example"}, {"port": 8081 + (one is shop)}]
        one.deploy({"web": site(one.name)}, ours={"web": {"listen": listen, "wait_for_ports": [8000]}})

    def pages() -> set[tuple[str, ...]]:
        return {tuple(page(address, f"{name}.example") for name in ("shop", "other", "x")) for address in lab.addresses}

    assert pages() == {("shop", "other", "404")}
    assert set(lab.on_all("pgrep -c haproxy").values()) == {"2\n"}

    # a program takes a port of one application while the proxy is down
    takes = f"systemd-run --quiet --collect --unit=taker python3 {PEER} serve 8081"
    lab.on(
        lab.hosts[0],
        f"systemctl stop flotilla-supervisor flotilla-proxy; {takes}; sleep 2; systemctl start flotilla-supervisor",
    )
    try:
        assert "node-01 cannot listen at port 8081" in shop.flotilla("network", fails=True)
        assert pages() == {("shop", "other", "404")}
    finally:
        lab.on(lab.hosts[0], "systemctl stop taker")
    shop.flotilla("network")
    assert page(lab.addresses[0], "any", 8081) == "other"


def test_connections_last_through_gaps_restarts_and_the_loss_of_quorum(shop: Application, lab: Lab) -> None:
    shop.deploy({"db": peer("db", ports=["8080:7000"]), "web": peer("web")}, {"db": 2, "web": 1})
    first, second, _third = lab.hosts

    def answers() -> bool:
        by_proxy = lab.on(first, f"python3 {PEER} ask tcp 127.0.0.1:8080").split()
        return shop.ask("web", "db:7000", host=first) + by_proxy == ["db", "db"]

    with (
        meanwhile(lab, first, "docker exec shop-web-1", "hold db:7000") as by_name,
        meanwhile(lab, first, "", "hold 127.0.0.1:8080") as by_proxy,
    ):
        with rule(lab, first, f"ip saddr {lab.address(second)} drop"):
            time.sleep(3)
        wait("answers after the gap", 30, answers)
        for unit in ("fleet", "flotilla-supervisor"):
            lab.on_all(f"systemctl restart {unit}")
            assert answers(), unit
        lab.on(second, "systemctl kill --signal=KILL flotilla-tunnel")
        wait("a new tunnel", 60, answers)
        lab.on_all("systemctl stop --no-block etcd")
        try:
            time.sleep(12)  # all leases have ended
            lab.on_all("systemctl restart flotilla-supervisor")
            assert answers()
        finally:
            lab.on_all("systemctl start --no-block etcd")
        lab.revive()
    assert (by_name, by_proxy) == (["held"], ["held"])


def test_a_replica_that_restarts_without_quorum_is_reached_and_tunnels_come_up_at_boot(
    shop: Application, lab: Lab
) -> None:
    shop.deploy({"db": peer("db", restart="always"), "web": peer("web")}, {"db": 2, "web": 1})
    first, second, third = lab.hosts
    gateway = lab.on(third, "ip -4 -brief address show flotilla-mesh").split()[2].partition("/")[0]
    started = "docker inspect --format '{{.State.StartedAt}}' shop-db-1"
    before = lab.on(second, started)
    try:
        for host in (first, second):
            lab.on(host, "systemctl stop etcd")
        lab.kill(third)
        lab.on(second, "docker kill shop-db-1")
        wait("another start", 60, lambda: lab.on(second, started) != before)
        wait("its answer", 30, lambda: shop.ask("web", "db:7000", host=first) == ["db"])
        lab.start(third)
        wait("the tunnel", 60, lambda: lab.on(first, f"ping -c 1 -W 1 {gateway}"))
    finally:
        for host in (first, second):
            lab.on(host, "systemctl start --no-block etcd")


def test_the_mtu_is_found_and_machines_may_be_far_apart(shop: Application, lab: Lab) -> None:
    shop.deploy({"db": peer("db", ports=["8080:7000"]), "web": peer("web")}, {"db": 2, "web": 1})
    first = lab.hosts[0]

    def links() -> list[dict[str, float]]:
        found = json.loads(lab.on(first, "flotilla network --format=json", check=False))["links"]
        return [link for link in found if {link["from"], link["to"]} == set(lab.hosts[:2])]

    # a link that drops large packets, and says nothing
    with (
        rule(lab, first, f"ip saddr {lab.address(lab.hosts[1])} {TUNNELS} ip length > 1300 drop"),
        rule(lab, lab.hosts[1], f"ip saddr {lab.address(first)} {TUNNELS} ip length > 1300 drop"),
    ):
        wait("a smaller MTU", 60, lambda: [link["mtu"] for link in links()] == [1200, 1200])
        assert shop.ask("web", "db:7000", LINE="big", SECONDS=20) == ["1048577"]

    lab.on(first, "cat >/root/link.py", stdin=(ROOT / "tests/faults/link.py").read_text())
    lab.on(first, "systemd-run --quiet --collect --unit=far python3 /root/link.py 0 0.3")
    late = "PREROUTING --table raw -p udp --dport 51871 -j NFQUEUE --queue-num 1 --queue-bypass"
    try:
        lab.on(first, f"iptables --insert {late}")
        wait("a long way", 60, lambda: all(link["milliseconds"] >= 300 for link in links()))
        assert shop.ask("web", "db:7000") == ["db"]
        assert lab.on(first, f"python3 {PEER} ask tcp {'127.0.0.1:8080 ' * 5}").split() == ["db"] * 5
    finally:
        lab.on(first, f"systemctl stop far; iptables --delete {late}")

    with rule(lab, first, f"ip saddr {lab.address(lab.hosts[1])} {TUNNELS} drop"):
        wait("a link that is down", 60, lambda: not any(link["mtu"] for link in links()))
        assert "node-01 does not reach node-02" in shop.flotilla("network", "web", "db", fails=True)
        assert "node-01 does not reach node-02" in words(lab.play("status.yml", fails=True))
    wait("the link", 60, lambda: all(link["mtu"] for link in links()))


def test_a_name_leads_to_the_replica_that_takes_over_from_a_dead_machine(
    shop: Application, other: Application, lab: Lab
) -> None:
    services = {"db": peer("db"), "cache": peer("cache")}
    shop.deploy(services)
    lost = shop.host("db")
    assert shop.host("cache") == lost
    number = lab.hosts.index(lab.others(lost)[0]) + 1
    other.deploy({"client": peer("client")}, {"client": number}, ours={"client": {"uses": ["db=shop-db"]}})
    host = other.host("client")
    address = other.resolve("client", "db")
    with meanwhile(lab, host, "docker exec other-client-1", "hold db:7000") as held:
        lab.kill(lost)
        wait("the new replica", 90, lambda: other.ask("client", "db:7000", host=host, SECONDS=1) == ["db"])
    assert held == ["lost"]  # and not after the two minutes of its timeout
    wait("both on one machine", 60, lambda: shop.host("cache") == shop.host("db") != lost)
    # Redis Sentinel knows a server again by the address that it calls from
    assert shop.ask("db", "cache:7000", LINE="who") == [address]
