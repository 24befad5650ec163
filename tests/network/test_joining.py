# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Machines behind NAT and firewalls join the network, or the preflight says why not: ``make test-network``."""

import json
from pathlib import Path

import yaml
from support import peers
from support.lab import Lab, unchanged, words
from support.peers import PEER, Application, peer
from support.wait import wait

OUTER = "203.0.113.12"
# As a router would do it for the second host: the others know it by its outer address alone.
NAT = """table ip nat-test {{
    chain out {{ type nat hook output priority -150; ip daddr {outer} dnat to {inner}; }}
    chain in {{ type nat hook input priority 100; ip saddr {inner} iif != lo snat to {outer}; }}
    chain direct {{ type filter hook output priority -250; ct state new ct original ip daddr {inner} {direct}; }}
}}"""
CLOSED = """table inet closed {
    chain in { type filter hook input priority -50; iifname host0 tcp dport != 22 ct state new drop;
        iifname host0 meta l4proto udp ct state new drop; }
}"""


def test_a_closed_port_is_refused_and_machines_behind_nat_join(tmp_path: Path) -> None:
    # without users of etcd, revoke.yml itself has to remove what a machine has left there
    variables = {"etcd_allow_even": True, "fleet_etcd_auth": False}
    with Lab(tmp_path, "joining", "jo-", 3, packages="installed", variables=variables) as lab:
        first, natted, closed = lab.hosts
        inner = lab.address(natted)
        for host in lab.hosts:
            direct = "accept" if host == natted else "drop"
            lab.on(host, "nft --file -", stdin=NAT.format(outer=OUTER, inner=inner, direct=direct))
        lab.on(closed, "nft --file -", stdin=CLOSED)
        inventory = lab.of_members(first, natted)
        (tmp_path / "host_vars").mkdir()
        outer = {"bootstrap_address": OUTER}
        (tmp_path / f"host_vars/{natted}.yml").write_text(json.dumps(outer))

        said = words(lab.play("site.yml", inventory=inventory, fails=True))
        assert f"{lab.address(closed)}, UDP port 51871: no answer" in said
        assert set(lab.on_all("ls /etc/flotilla /etc/fleet 2>/dev/null || :").values()) == {""}

        (tmp_path / f"host_vars/{closed}.yml").write_text("network_incoming: false\n")
        lab.play("site.yml", inventory=inventory)
        assert unchanged(lab.play("site.yml", inventory=inventory))
        peers.prepare(lab)
        shop, names = Application(lab, tmp_path / "shop"), ["one", "two", "three"]
        services = {name: peer(name, ports=[f"808{number}:7000"]) for number, name in enumerate(names, 1)}
        shop.deploy(services, {name: number for number, name in enumerate(names, 1)})
        for client in names:
            assert shop.ask(client, *(f"{name}:7000" for name in names)) == names
        # at the outer address, for a service on each machine: that of the client, the one behind NAT, the closed one
        asked = f"LINE=who python3 {PEER} ask tcp {OUTER}:8081 {OUTER}:8082 {OUTER}:8083"
        assert lab.on(first, asked).split() == [lab.address(first)] * 3

        # A revoked machine is out, though it still runs.
        shop.flotilla("down")
        lab.on(closed, "nft delete table inet closed")
        key = lab.on(closed, "wg show flotilla-mesh public-key").strip()
        assert key in lab.on(first, "wg show flotilla-mesh peers")
        inventory.write_text(_without(inventory.read_text(), closed))
        lab.play("revoke.yml", inventory=inventory)
        for host in (first, natted):
            wait("the peer to go", 30, lambda host=host: key not in lab.on(host, "wg show flotilla-mesh peers"))  # type: ignore[misc]

        lab.play("reset.yml", inventory=inventory, reset_confirm="flotilla")
        left = lab.on(first, "ip -brief link; nft list tables; iptables-save; ip route show table all; ls /var/lib")
        assert len(lab.on(first, "ip rule").splitlines()) == 3
        assert "flotilla" not in left


def _without(inventory: str, host: str) -> str:
    """Return the text of an inventory without a host."""

    def pruned(value: object) -> object:
        return {key: pruned(inner) for key, inner in value.items() if key != host} if isinstance(value, dict) else value

    return json.dumps(pruned(yaml.safe_load(inventory)))
