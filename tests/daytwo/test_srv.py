# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Members that find each other by the SRV records of a domain.

Part of make test-etcd, as root: three members of etcd, one of which also answers for the domain.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.etcd import ETCD_ONLY
from support.lab import Lab, unchanged, words
from support.shared import shared

DOMAIN = "cluster.test"


def form(lab: Lab, *, fails: bool = False, domain: str = DOMAIN) -> str:
    return lab.play(
        ETCD_ONLY,
        fails=fails,
        etcd_bootstrap="srv",
        etcd_discovery_srv=domain,
        etcd_ready_timeout=20 if fails else 60,
        pki_names=["{{ inventory_hostname }}", "{{ inventory_hostname }}." + DOMAIN],
    )


def serve(lab: Lab, *, services: bool) -> None:
    """Answer for the names of the hosts, and for the services of the domain."""
    records = [f"--host-record={host}.{DOMAIN},{lab.address(host)}" for host in lab.hosts]
    if services:
        records += [f"--srv-host=_etcd-server-ssl._tcp.{DOMAIN},{host}.{DOMAIN},2380" for host in lab.hosts]
    lab.on(
        lab.hosts[0],
        "systemctl stop names 2>/dev/null;"
        " systemd-run --quiet --unit=names dnsmasq --keep-in-foreground --no-resolv"
        f" --no-hosts --bind-interfaces --listen-address={lab.addresses[0]} --local=/test/ {' '.join(records)}",
    )


@shared
def lab(folder: Path) -> Iterator[Lab]:
    with Lab(folder, "etcdsrv", "ds-", packages="installed") as made:
        made.on(made.hosts[0], "apt-get -qq install -y --no-install-recommends dnsmasq-base >/dev/null")
        made.on_all(f"rm -f /etc/resolv.conf; echo nameserver {made.addresses[0]} >/etc/resolv.conf")
        serve(made, services=True)
        yield made


@pytest.mark.fresh
def test_a_domain_without_records_forms_no_cluster(lab: Lab) -> None:
    said = words(form(lab, fails=True, domain="nothing." + DOMAIN))
    assert "etcd.service" in said
    assert "nothing." + DOMAIN in said


def the_records_name_the_members(lab: Lab) -> None:
    form(lab)
    listed = lab.etcdctl("member list")
    assert listed.count("started") == 3
    assert all(f"https://{host}.{DOMAIN}:2380" in listed for host in lab.hosts)


def a_cluster_that_is_formed_needs_no_service_records(lab: Lab) -> None:
    serve(lab, services=False)
    for host in lab.hosts[1:]:
        lab.on(host, "systemctl restart etcd")
    assert unchanged(form(lab))


def test_records_are_needed_until_the_cluster_is_formed(lab: Lab) -> None:
    the_records_name_the_members(lab)
    a_cluster_that_is_formed_needs_no_service_records(lab)
