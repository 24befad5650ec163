# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What answers behind the real ufw, firewalld and nftables, on three machines of which the third has podman."""

import contextlib
import json
import re
import time
from collections.abc import Iterator

import pytest
from support import peers
from support.lab import Lab, words
from support.peers import IMAGE, PEER, Application, peer
from support.sick_machines import free_address
from support.stranger import HOST4, beside
from support.wait import wait

UFW = "ufw allow 22,2379,2380,2382/tcp; ufw allow 51871/udp; ufw --force enable"
FIREWALLD = "firewall-offline-cmd -q --add-port={2379,2380,2382}/tcp --add-port=51871/udp; systemctl start firewalld"
NO_FIREWALLD = "systemctl stop firewalld; rm -f /etc/firewalld/zones/public.xml"
WEB = {**peer("web"), "command": ["python3", "-IS", "-m", "http.server", "8000"], "expose": ["8000"]}
PORTS = (22, 80, 7000, 8080, 61953)
SITE = {"web": {"listen": [{"host": "shop.example"}]}}


@pytest.fixture(autouse=True)
def _firewalls(lab: Lab) -> None:
    if not lab.on(lab.hosts[0], "command -v firewalld || :"):
        peers.install(lab, "ufw", "firewalld", "keepalived")
        lab.on_all("systemctl disable firewalld; systemctl reload dbus; ufw logging off")


@contextlib.contextmanager
def changed(lab: Lab, hosts: list[str], change: str, undo: str) -> Iterator[None]:
    try:
        for host in hosts:
            lab.on(host, change)
        yield
    finally:
        for host in hosts:
            lab.on(host, undo)


def read_answers(shop: Application) -> list[bool | None]:
    """Return whether each address answers, after a deployment that changes nothing."""
    said = shop.flotilla("up", "--format=json")
    return [one["answers"] for one in json.JSONDecoder().raw_decode(said, said.index("{"))[0]["addresses"]]


def follow_advice(lab: Lab, said: str) -> None:
    for hosts, command in re.findall(r"warning: \w+ on (.*?) (?:is in the way|may close).* run there: (.*)", said):
        for host in hosts.split(", "):
            lab.on(host, command)


def test_each_kind_of_address_and_name_is_tried(shop: Application, lab: Lab) -> None:
    ports = ["8080:7000", "127.0.0.1:8081:7000", "8082:7001", "5353:7000/udp", "9000-9009:9000-9009"]
    inward = {**peer("inward"), "command": ["python3", "-IS", "-m", "http.server", "--bind=127.0.0.1", "8000"]}
    everybody = ["0.0.0.0/0", "::/0"]
    listen = [{"host": "shop.example", "allow": everybody}, {"host": "admin.example", "allow": ["192.0.2.0/24"]}]
    ours = {
        "web": {"listen": listen},
        "inward": {"listen": [{"host": "inward.example", "target": 8000}], "wait_for_ports": []},
    }
    services = {"db": peer("db", ports=ports), "web": WEB, "inward": inward}
    said, first = shop.deploy(services, {"db": 2, "web": 3, "inward": 1}, ours=ours), lab.addresses[0]
    assert f"shop-db answers at {first}:8080 (tried on all 3 machines)" in said
    assert "shop-db answers at 127.0.0.1:8081 (on each machine for itself; tried on 3 of 3)" in said
    assert f"shop-db does not answer at {first}:8082 (tried on all 3 machines): connection refused" in said
    assert f"shop-db answers at {first}:5353/udp" in said
    assert f"shop-db is published at {first}:9000-9009, unconfirmed" in said
    assert "shop-web answers at http://shop.example (tried on all 3 machines, without DNS)" in said
    assert "http://admin.example, unconfirmed: its guard turns the machines away with status 403" in said
    assert "shop-inward does not answer at http://inward.example" in said
    assert "firewall" not in said

    for client in ("web", "inward"):  # with podman, and with docker
        assert shop.flotilla("network", client, "db").split()[-2:] == ["7000", "yes"]
        assert "connection refused" in shop.flotilla("network", client, "db:7001", fails=True)
    assert "have shop-inward listen at 0.0.0.0:8000" in shop.flotilla("network", "db", "inward", fails=True)
    assert [link["containers"] for link in json.loads(shop.flotilla("network", "--format=json"))["links"]] == [True] * 6


def test_ufw_is_named_with_the_commands_that_open_its_ports(shop: Application, lab: Lab) -> None:
    services = {"db": peer("db", ports=["8080:7000", "5353:7000/udp"]), "web": WEB}
    with changed(lab, lab.hosts[1:], UFW, "ufw --force reset"):
        said = shop.deploy(services, {"db": 2, "web": 3}, ours=dict(SITE))
        assert "connection timed out on node-02, node-03" in said
        assert (
            "ufw on node-02, node-03 is in the way of TCP port 8080. To open it, run there: ufw allow 8080/tcp" in said
        )
        assert read_answers(shop) == [False, None, False]
        # only at the machine that the client asks, and only for that client
        first, second, third = lab.hosts
        for kind, port in (("tcp", 8080), ("udp", 5353)):
            lab.on(second, f"ufw allow proto {kind} from {lab.address(first)} to any port {port}")
            asked = f"SECONDS=2 python3 {PEER} ask {kind} {lab.address(second)}:{port}"
            assert lab.on(first, f"{asked} {lab.address(third)}:{port}").split() == ["db", "-"]
            assert lab.on(third, asked).split() == ["-"]
        follow_advice(lab, said)
        assert read_answers(shop) == [True] * 3
        shop.flotilla("network", "web", "db")


def test_ufw_decides_for_the_ports_of_docker_and_podman(shop: Application, lab: Lab) -> None:
    with changed(lab, lab.hosts[1:], UFW, "ufw --force reset"):
        said = shop.deploy({"db": peer("db", ports=["8080:7000"], deploy={"mode": "global"})})
        assert "connection timed out on node-02, node-03" in said
        follow_advice(lab, said)
        assert read_answers(shop) == [True]


@pytest.mark.parametrize("number", [2, 3], ids=["docker", "podman"])
def test_the_network_works_with_firewalld_which_keeps_its_ports_closed(
    shop: Application, lab: Lab, number: int
) -> None:
    host, services = lab.hosts[number - 1], {"db": peer("db", ports=["8080:7000"]), "web": WEB}
    shop.deploy(services, {"db": number, "web": 1}, ours=dict(SITE))
    direct = f"{shop.resolve('web', 'tasks.db')}:7000"

    def is_connected() -> bool:
        return shop.ask("web", "db:7000", direct, SECONDS=1) == ["db", "db"]

    with changed(lab, [host], FIREWALLD, NO_FIREWALLD):
        restart = ["systemctl restart docker", "firewall-cmd --reload"] * (number == 2)
        for command in ("firewall-cmd --state", "firewall-cmd --reload", "systemctl restart firewalld", *restart):
            lab.on(host, command)
            # too soon for the supervisor's repair of each minute
            wait(f"a connection after {command}", 60 if "docker" in command else 10, is_connected)
        shop.flotilla("network", "db", "web")
        shop.flotilla("network")
        said = shop.up()
        assert f"firewalld on {host} is in the way of TCP port 8080" in said
        with beside(lambda command: lab.on(host, command)) as stranger:
            assert [port for port in PORTS if stranger.reaches(HOST4, port)] == [22]
            follow_advice(lab, said)
            assert [port for port in PORTS if stranger.reaches(HOST4, port)] == [22, 80, 8080]
        assert read_answers(shop) == [True, True]

        # a zone that the administrator has chosen stays
        lab.on(host, "firewall-cmd --zone=public --change-interface=flotilla-mesh")
        said = shop.flotilla("network", fails=True)
        assert f"containers of {host} do not answer" in said
        assert "have firewalld forward" in said


def test_other_firewalls_are_told_apart(shop: Application, lab: Lab) -> None:
    chain = "nft 'table inet test {{ chain in {{ type filter hook {} priority 0; tcp dport 8080 drop; }}; }}'"
    rule = "INPUT -p tcp --dport 8080 -j DROP"
    opened = "INPUT -p tcp --dport 8080 -j ACCEPT"
    with (
        changed(lab, lab.hosts[:1], chain.format("input"), "nft delete table inet test"),
        changed(lab, lab.hosts[1:2], f"iptables -A {rule}", f"iptables -D {rule}; iptables -D {opened} || :"),
        # to the host this is what a hoster's firewall is
        changed(lab, lab.hosts[2:], chain.format("prerouting"), "nft delete table inet test"),
    ):
        said = shop.deploy({"db": peer("db", ports=["8080:7000"])})
        assert "no firewall was found on node-03: open TCP port 8080 in your hoster's firewall" in said
        follow_advice(lab, said)
        assert "connection timed out on node-03\n" in shop.up()
        service = {"name": "shop-db", "image": IMAGE, "command": peer("db")["command"], "volumes": ["/usr:/usr:ro"]}
        proxy = {"name": "front", "listen": [{"service": "shop-db", "port": 8080, "mode": "tcp"}]}
        variables = {"service_list": [{**service, "announce": 7000}], "service_proxies": [proxy]}
        (playbook := shop.folder / "shop.yml").write_text(
            json.dumps([{"hosts": lab.hosts[0], "gather_facts": False, "roles": ["flotilla.cluster.service"]}])
        )
        played = words(lab.play(str(playbook), service_application="shop", **variables))
        assert "shop-db does not answer at" in played
        assert "no firewall was found on node-03" in played


def test_a_broken_path_to_containers_is_told_and_cuts_no_machine_off(shop: Application, lab: Lab) -> None:
    deaf = peer("deaf", sysctls={"net.ipv4.icmp_echo_ignore_all": "1"})
    services, on = {"web": peer("web"), "db": peer("db"), "deaf": deaf}, {"web": 1, "db": 2, "deaf": 3}
    shop.deploy(services, on)
    shop.flotilla("network")
    dropping = "nft 'table inet test { chain on { type filter hook forward priority 0; policy drop; }; }'"
    with changed(lab, lab.hosts[:2], dropping, "nft delete table inet test"):
        assert "containers of node-02 do not answer node-01, node-03" in shop.flotilla("network", fails=True)
        assert "connection timed out on node-01" in shop.flotilla("network", "web", "db", fails=True)
        said = shop.deploy({**services, "db": peer("new")}, on, fails=True)
        assert "is deployed, but has failed: the containers of node-01 do not answer" in said
        time.sleep(25)  # a probe, and the time for which a fault has to last
        assert lab.fleetctl("list-machines --no-legend --fields=state").split() == ["ready"] * 3
    assert shop.ask("web", "db:7000") == ["new"]


def test_vrrp_passes_ufw_and_firewalld_and_two_holders_are_a_notice(shop: Application, lab: Lab) -> None:
    address = free_address(lab)
    said = shop.deploy({"web": WEB}, ours={"web": {"listen": [{"port": 80}], "floating": {"address": address}}})
    assert f"shop-web answers at http://{address}:80" in said

    def list_holders() -> list[str]:
        return [host for host, text in lab.on_all(f"ip address show to {address}/32").items() if text]

    for change, undo in ((UFW, "ufw --force reset"), (FIREWALLD, NO_FIREWALLD)):
        with changed(lab, lab.hosts, change, undo):
            lab.on_all("systemctl restart flotilla-supervisor")  # or it takes until its repair of each minute
            time.sleep(3)  # a machine that hears no other one has taken the address by now
            wait("one holder", 20, lambda: len(list_holders()) == 1)
    block = "nft 'table inet own { chain input { type filter hook input priority 0; ip protocol 112 drop; }; }'"
    with changed(lab, lab.hosts, block, "nft delete table inet own"):
        wait(
            "the notice",
            150,
            lambda: f"3 machines have the floating address {address}" in lab.fleetctl("notices", check=False),
            pause=3,
        )
    wait("one holder", 20, lambda: len(list_holders()) == 1)
