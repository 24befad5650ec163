# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The network's rules as text, and what the kernel makes of them in a network namespace of their own."""

import os
import struct
import subprocess
import sys
from dataclasses import replace

import pytest
from network_views import API, DB, PEERS, SETTINGS, WEB, replica, view
from support import debian

from flotilla.common.network import UNHEALTHY
from flotilla.supervisor.network import kernel, rules
from flotilla.supervisor.network.view import View

PORTS = [rules.BridgePort(9, "02:42:0a:44:00:02", WEB.address)]


def chain(seen: View, name: str) -> list[str]:
    return list(rules.build_tables(seen, PORTS)[0].chains[name])


def in_namespace(*words: str, text: str = "") -> str:
    debian.install("nftables")
    environment = {"PATH": f"{os.environ['PATH']}:/usr/sbin", "PYTHONPATH": os.pathsep.join(sys.path)}
    done = subprocess.run(
        ["unshare", "--net", *words],
        input=text,
        env=environment,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_only_services_that_are_used_here_are_translated_and_only_to_healthy_replicas() -> None:
    seen = view(WEB, API, replica("api", "10.68.2.2", number=2), replica("api", "10.68.2.3", UNHEALTHY, 3))
    assert chain(seen, "services") == [
        "ip daddr 10.67.1.1 dnat ip to numgen inc mod 2 map { 0 : 10.68.1.2, 1 : 10.68.2.2 }",
        "ip daddr 10.67.1.0 dnat ip to numgen inc mod 1 map { 0 : 10.68.0.2 }",
    ]


def test_a_container_reaches_its_networks_and_no_other_container_and_no_private_port() -> None:
    assert chain(view(etcd_hosts=("192.0.2.9",)), "from_container") == [
        "ip saddr != { 10.68.0.2, 10.68.0.3, 10.68.0.4 } drop",
        "ip daddr 10.67.0.0/16 goto refuse",
        "ip daddr { 10.68.0.1, 10.68.1.1, 10.68.2.1 } tcp dport { 2379, 2380 } goto refuse",
        "ip saddr { 10.68.0.4 } ip daddr { 10.68.0.4, 10.68.1.2 } accept",
        "ip saddr { 10.68.0.3 } ip daddr { 10.68.0.3, 10.68.1.2 } accept",
        "ip saddr { 10.68.0.2 } ip daddr { 10.68.0.2, 10.68.1.2 } accept",
        "ip saddr { 10.68.0.3 } goto refuse",
        "ip saddr { 10.68.0.2, 10.68.0.3, 10.68.0.4 }"
        " ct original ip daddr { 100.100.100.200, 168.63.129.16, 169.254.0.0/16, 192.0.0.192 } goto refuse",
        'ct status dnat ct original ip daddr != 10.67.0.0/16 oifname "flotilla0" accept',
        "ip daddr 10.68.0.0/14 goto refuse",
        'oifname "flotilla0" drop',
        "ip daddr { 192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.9 } tcp dport { 2379, 2380 } goto refuse",
    ]


@pytest.mark.parametrize(("name", "gateway"), [("from_container", "10.68.1.1"), ("input", "10.68.0.1")])
def test_an_internal_service_reaches_one_in_a_machines_network_but_no_private_port(name: str, gateway: str) -> None:
    seen = view(DB, replica("api", gateway))
    lines = chain(seen, name)
    allowed = lines.index(f"ip saddr {{ 10.68.0.3 }} ip daddr {{ {', '.join(sorted([gateway, DB.address]))} }} accept")
    private = next(number for number, line in enumerate(lines) if "tcp dport { 2379, 2380 }" in line)
    assert private < allowed < lines.index("ip saddr { 10.68.0.3 } goto refuse")
    assert list(seen.local) == [DB.address]


@pytest.mark.parametrize("name", ["from_container", "input"])
def test_a_container_of_an_unknown_service_is_closed_in(name: str) -> None:
    assert "ip saddr { 10.68.0.2, 10.68.0.3 } goto refuse" in chain(view(WEB, DB, applications={}), name)


def test_a_port_at_loopback_is_judged_before_any_published_port() -> None:
    lines = chain(view(), "forward")
    assert lines.index("ct original ip daddr 127.0.0.0/8 drop") < lines.index('iifname "flotilla0" goto from_container')


PLAIN = replace(SETTINGS, encryption=False, address="2001:db8::1", private_ports=())
TEXTS = {
    "usual": rules.render(rules.build_tables(view(), PORTS)),
    "empty": rules.render(rules.build_tables(View(SETTINGS, "a"), [])),
    "plain": rules.render(rules.build_tables(view(WEB, replica("api", PEERS["b"].address), settings=PLAIN), PORTS)),
    "container": rules.container_ruleset(SETTINGS.resolver),
}


@pytest.mark.root
@pytest.mark.parametrize("name", TEXTS)
def test_the_kernel_takes_the_rules_and_then_takes_them_again(name: str) -> None:
    in_namespace("nft", "--file", "-", text=TEXTS[name] * 2)


# The events of a load are read only when all are there, as on a busy machine.
WATCH = """
import asyncio, subprocess, sys
from flotilla.supervisor.network import kernel

async def main():
    found, task = [], asyncio.create_task(kernel.watch(lambda: found.append(1)))
    for text in ("", sys.stdin.read(), "flush ruleset"):
        subprocess.run(["nft", "--file", "-"], input=text, text=True, check=True)
        await asyncio.sleep(1 if text else 0.1)
        print(bool(found))

asyncio.run(main())
"""


@pytest.mark.root
def test_a_flush_is_damage_and_a_load_of_many_rules_is_none() -> None:
    many = "".join(f"add rule inet {rules.TABLE} refuse tcp dport {port} drop\n" for port in range(1, 2000))
    assert in_namespace(sys.executable, "-c", WATCH, text=TEXTS["usual"] + many).split() == ["False", "False", "True"]


def message(kind: int, body: bytes) -> bytes:
    return struct.pack("=IHHII", 16 + len(body), kind, 0, 0, 0) + body + bytes(-len(body) % 4)


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (message(0x0A02, b"flotilla-network\0"), True),
        (message(0x0A06, b"odd") + message(0x0A02, b""), True),
        (message(17, b"flotilla-mesh\0"), True),
        (message(17, b"veth1\0"), False),
        (message(16, b"flotilla-mesh\0"), False),
        (message(0x0A08, b"filter\0FORWARD\0flotilla-mesh\0"), True),
        (message(0x0A08, b"filter\0DOCKER\0docker0\0"), False),
        (message(0x0A08, b"flotilla-network\0forward\0flotilla0\0"), False),  # as each load does
        (bytes(40), False),
    ],
    ids=range(9),
)
def test_what_is_damage(data: bytes, expected: bool) -> None:
    assert kernel.is_damage(data) is expected
