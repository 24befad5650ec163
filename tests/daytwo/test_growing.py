# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One machine becomes three by site.yml alone, behind a proxy and a VPN; addresses change, and a reboot is killed.

Part of make test-etcd, as root: three hosts with Debian's etcd, docker and fleet.
"""

import json
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.lab import DISTRIBUTION_ETCD, Lab, unchanged, words
from support.shared import shared
from support.wait import wait

HOSTS = ["dg-01", "dg-02", "dg-03"]
# nobody answers there
PROXIES = " ".join(f"{name}=http://127.0.0.1:9" for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"))
FOR_ALL_SERVICES = f"""mkdir -p /etc/systemd/system.conf.d
printf '[Manager]\\nDefaultEnvironment={PROXIES}\\n' >/etc/systemd/system.conf.d/proxy.conf
systemctl daemon-reexec"""
# as a VPN's client adds them: two in place of the default route, and one to the company's network
VPN = ("0.0.0.0/1", "128.0.0.0/1", "10.0.0.0/8")


def add_routes(lab: Lab, *networks: str) -> None:
    lab.on_all(" && ".join(f"ip route add {one} via {lab.gateway}" for one in networks))


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "etcdgrow", "dg-", packages="installed", variables=DISTRIBUTION_ETCD) as made:
        for host in HOSTS:
            made.on(host, FOR_ALL_SERVICES)
        add_routes(made, *VPN)
        made.play("site.yml", inventory=made.of_members(HOSTS[0]))
        made.etcdctl("put /marker there")
        yield made


def voters(lab: Lab) -> int:
    """How many members are up and have a vote."""
    return lab.etcdctl("member list").count(", started, ") - lab.etcdctl("member list").count(", true")


@pytest.fixture
def three_members(lab: Lab) -> None:
    if voters(lab) < 3:
        lab.play("site.yml")


@pytest.mark.fresh
def test_one_member_becomes_three(lab: Lab) -> None:
    """The first run is killed when the second member has no vote yet. The cluster keeps the ranges that were free."""
    add_routes(lab, "172.16.0.0/12")
    lab.killed("join | Promote the learner", "site.yml")
    assert voters(lab) == 1
    lab.play("site.yml")
    assert voters(lab) == 3
    assert lab.etcdctl("get --print-value-only /marker", HOSTS[2]).strip() == "there"
    assert unchanged(lab.play("site.yml"))
    chosen = {"container_range": "172.24.0.0/14", "service_range": "172.20.0.0/16"}
    assert json.loads((lab.folder / "pki/network.json").read_text()) == chosen
    for text in lab.on_all("cat /etc/flotilla/network.json").values():
        assert chosen.items() <= json.loads(text).items()


@pytest.mark.usefixtures("three_members")
def test_an_administrator_behind_the_proxy(lab: Lab) -> None:
    shown = lab.on(HOSTS[0], f"export {PROXIES}; . /etc/profile.d/flotilla-etcdctl.sh; etcdctl endpoint health 2>&1")
    assert shown.count("is healthy") == 3


def an_address_that_comes_late(lab: Lab) -> None:
    """As after a power cut, when a switch needs longer than the machine."""
    address = f"{lab.addresses[2]}/24"
    late = f"ip addr del {address} dev host0; systemctl restart etcd; sleep 15; ip addr add {address} dev host0"
    lab.on(HOSTS[2], f"systemd-run --quiet sh -c '{late}'")
    time.sleep(20)
    wait("etcd", 20, lambda: lab.on(HOSTS[2], "systemctl is-active etcd"))
    assert int(lab.on(HOSTS[2], "systemctl show --property NRestarts --value etcd")) > 5


def a_member_with_another_address(lab: Lab) -> None:
    before = lab.addresses[2]
    after = f"{before.rpartition('.')[0]}.77"
    lab.on(HOSTS[2], f"ip address add {after}/24 dev host0")
    moved = lab.folder / "moved.yml"
    reached = f'      ansible_host: "{before}"\n'
    moved.write_text(lab.inventory.read_text().replace(reached, f'{reached}      etcd_address: "{after}"\n'))
    lab.play("etcd_replace.yml", inventory=moved, etcd_replace_host=HOSTS[2])
    assert f"https://{after}:2380" in lab.etcdctl("member list")
    lab.play("site.yml", inventory=moved)
    assert voters(lab) == 3
    lab.inventory = moved


@pytest.mark.usefixtures("three_members")
def test_an_address_that_comes_late_and_then_changes(lab: Lab) -> None:
    an_address_that_comes_late(lab)
    a_member_with_another_address(lab)


@pytest.mark.usefixtures("three_members")
def test_a_reboot_that_was_killed(lab: Lab) -> None:
    """The machine is drained then. Who looks is told so, and the next run finishes it."""
    lab.killed("reboot_machine | Transfer etcd leadership", "reboot.yml", reboot_always=True)
    said = words(lab.play("status.yml", fails=True))
    assert f"{HOSTS[0]} was drained by the run" in said
    lab.play("reboot.yml")
    assert "draining" not in lab.play("status.yml")


@pytest.mark.usefixtures("three_members")
def test_fleet_follows_a_snapshot_that_is_far_behind(lab: Lab) -> None:
    """Debian's etcd cannot bump revisions, and the play accepts the registry before watches have noticed."""

    def nap_is(state: str) -> None:
        asked = "systemctl is-active nap || :"
        wait(f"nap is {state} everywhere", 180, lambda: set(lab.on_all(asked).values()) == {f"{state}\n"}, 1)

    lab.play("site.yml")
    lab.play("etcd_backup.yml", etcd_backup_fetch_to=str(lab.folder / "copies"))
    (snapshot,) = lab.folder.glob("copies/*.snapshot")
    lab.on(HOSTS[0], r"printf '[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n' >nap.service")
    lab.on(HOSTS[0], f"for number in $(seq 100); do fleetctl metadata {HOSTS[0]} n=$number; done; fleetctl start nap")
    nap_is("active")
    restore = {"etcd_restore_snapshot": str(snapshot), "etcd_confirm": "flotilla"}
    assert "nap.service would stop" in words(lab.play("etcd_restore.yml", fails=True, **restore))
    lab.play("etcd_restore.yml", fleet_accept_registry=True, **restore)
    nap_is("inactive")
    for host in HOSTS:
        lab.on(host, "fleetctl list-units")
    lab.on(HOSTS[0], "fleetctl start nap")
    nap_is("active")
