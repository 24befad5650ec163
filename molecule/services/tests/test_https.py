# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hosts with HTTPS on every machine, with certificates of a real ACME authority, and with one's own."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from support.cluster_access import Machine
from support.deployed import EXAMPLES, Cluster, wait
from support.pebble import BLOCKED, Authority, authority

LIFE = 150  # seconds: a certificate is renewed after 100
SITES = {"shop.example": "Shop", "docs.shop.example": "Documentation"}
HOSTS = "/etc/hosts"


@pytest.fixture(scope="module")
def pebble(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Authority]:
    """The authority, which all machines trust, with names of hosts that lead to them."""
    first = cluster.machines[0]
    gateway = first.host.check_output("ip route show default").split()[2]
    with authority(gateway, tmp_path_factory.mktemp("pebble"), LIFE) as one:
        one.lead_to(first.address)
        names = f"shop.example docs.shop.example {BLOCKED} docs.{BLOCKED}"
        lines = "".join(f"{machine.address} {names}\n" for machine in cluster.machines)
        for machine in cluster.machines:
            machine.host.check_output("cp %s /root/hosts && printf %%s %s >>%s", HOSTS, lines, HOSTS)
            machine.host.check_output("printf %%s %s >/root/pebble.pem", one.trusted.read_text())
        yield one
        for machine in cluster.machines:
            machine.host.check_output("cp /root/hosts %s", HOSTS)


def words(pebble: Authority, domain: str = "shop.example", **more: object) -> list[str]:
    acme = {"email": "ops@shop.example", "directory_url": pebble.url, "ca_file": "/root/pebble.pem"}
    return ["-e", json.dumps({"domain": domain, "acme": acme, **more})]


def curl(machine: Machine, url: str, trusted: Path, *more: str) -> str:
    """What a machine answers under a name of a host."""
    host = url.split("/")[2]
    to = [word for port in (80, 443) for word in ("--resolve", f"{host}:{port}:{machine.address}")]
    done = subprocess.run(
        ["curl", "-sS", "--max-time", "5", "--cacert", str(trusted), *to, *more, url],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def is_served(machines: list[Machine], trusted: Path) -> bool:
    pages = [(curl(machine, f"https://{host}/", trusted), page) for machine in machines for host, page in SITES.items()]
    return all(seen == page for seen, page in pages)


def serial(machine: Machine) -> str:
    """What tells the certificate that a machine serves from others."""
    shown = f"openssl s_client -connect {machine.address}:443 -servername shop.example </dev/null 2>/dev/null"
    done = subprocess.run(f"{shown} | openssl x509 -noout -serial", shell=True, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def main_processes(cluster: Cluster) -> list[str]:
    return [machine.host.check_output("systemctl show -P MainPID entrance.service") for machine in cluster.machines]


def test_two_hosts_on_one_port_of_every_machine(cluster: Cluster, pebble: Authority) -> None:
    cluster.play("https", *words(pebble))
    wait("both sites on all machines", 10, lambda: is_served(cluster.machines, pebble.roots))
    for machine in cluster.machines:
        shown = ["-o", "/dev/null", "-w", "%{http_code} %{redirect_url}"]
        assert curl(machine, "http://docs.shop.example/a?b=c", pebble.roots, *shown) == (
            "308 https://docs.shop.example/a?b=c"
        )
        assert curl(machine, "https://shop.example/", pebble.roots, *shown[:3], "%{http_version}") == "2"
    assert cluster.play("https", *words(pebble)).changed == 0


def test_what_gets_no_certificate_changes_nothing(cluster: Cluster, pebble: Authority) -> None:
    """Continues with what the first test has left. Hosts have no address, or the authority refuses them."""
    before, processes = cluster.unit_files(), main_processes(cluster)
    failed = cluster.play("https", *words(pebble, "typo.example"), "fails")
    assert "docs.typo.example has no address in DNS: point its DNS records" in " ".join(failed.output.split())
    assert "Submit the units" not in failed.output
    failed = cluster.play("https", *words(pebble, BLOCKED), "fails")
    assert failed.code != 0
    said = " ".join(failed.output.split())
    assert f"no certificate for {BLOCKED}: rejectedIdentifier :: " in said
    assert ": use another authority (directory_url), or a certificate of your own" in said
    assert "The units were rolled back." in failed.output
    assert cluster.unit_files() == before
    assert main_processes(cluster) == processes
    wait("both sites on all machines", 10, lambda: is_served(cluster.machines, pebble.roots))


def test_certificates_outlive_the_machine_that_obtained_them(cluster: Cluster, pebble: Authority) -> None:
    """Continues with what the tests before have left."""
    (lost,) = cluster.active("entrance-acme.service")
    left = [machine for machine in cluster.machines if machine is not lost]
    pebble.lead_to(left[0].address)
    cluster.hosts("kill", lost.name)
    try:
        before = serial(left[0])
        assert before == serial(left[1])
        wait("the unit elsewhere", 60, lambda: set(cluster.active("entrance-acme.service", left[0])) & set(left))
        wait("new certificates", LIFE, lambda: before not in map(serial, left))
        assert is_served(left, pebble.roots)
    finally:
        cluster.hosts("start", lost.name)
    wait("the certificate on the machine that is back", 60, lambda: serial(lost) == serial(left[0]))


def test_another_authority_is_asked_at_once(cluster: Cluster, pebble: Authority) -> None:
    """Continues with what the tests before have left. The same one under another URL stands for it."""
    machine = cluster.machines[0]
    cluster.play("https", *words(replace(pebble, url=f"{pebble.url}?other")))
    first_lines = "head -qn1 /run/fleet/files/https-tls/*"
    wait("new ones", 5, lambda: machine.host.check_output(first_lines).count(f"{pebble.url}?other") == len(SITES))
    wait("both sites on all machines", 10, lambda: is_served(cluster.machines, pebble.roots))


def own(folder: Path) -> dict[str, str]:
    """A certificate for all sites, which is in the folder, too."""
    key, certificate = folder / "key", folder / "certificate"
    make = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -keyout {key} -out {certificate}".split()
    names = ",".join(f"DNS:{host}" for host in (*SITES, "new.shop.example"))
    subprocess.run([*make, "-addext", f"subjectAltName={names}"], check=True, capture_output=True)
    return {"certificate": certificate.read_text(), "key": key.read_text()}


def test_a_deployment_that_fails_leaves_the_certificates(cluster: Cluster, pebble: Authority, tmp_path: Path) -> None:
    """Continues with what the tests before have left."""
    broken, files = tmp_path / "broken.yml", cluster.ctl("list-files")
    text = (EXAMPLES / "https.yml").read_text().replace("trap 'exit 0' TERM", "exit 1", 1)
    broken.write_text(text.replace('"docs.{{ domain }}"', "new.shop.example"))
    tls = own(tmp_path)
    failed = cluster.play(str(broken.with_suffix("")), *words(pebble, tls=tls), "fails")
    assert "The units were rolled back." in failed.output
    assert "role service" not in cluster.machines[0].host.check_output("head -qn1 /run/fleet/files/https-tls/*")
    assert cluster.ctl("list-files") == files
    wait("both sites on all machines", 10, lambda: is_served(cluster.machines, pebble.roots))


def test_a_certificate_of_ones_own_replaces_them_without_a_restart(
    cluster: Cluster, pebble: Authority, tmp_path: Path
) -> None:
    """Continues with what the tests before have left."""
    tls, certificate, processes = own(tmp_path), tmp_path / "certificate", main_processes(cluster)
    played = cluster.play("https", *words(pebble, tls=tls), "-vvv")
    assert tls["key"].splitlines()[1] not in played.output
    wait("both sites on all machines", 10, lambda: is_served(cluster.machines, certificate))
    assert main_processes(cluster) == processes


def test_the_authority_takes_over_again_and_a_host_that_goes_takes_its_key_along(
    cluster: Cluster, pebble: Authority, tmp_path: Path
) -> None:
    """Continues with what the tests before have left."""
    fewer = tmp_path / "fewer.yml"
    fewer.write_text((EXAMPLES / "https.yml").read_text().partition("              - {service: docs")[0])
    cluster.play(str(fewer.with_suffix("")), *words(pebble))
    for one in cluster.machines:
        wait("the authority's", 10, lambda one=one: curl(one, "https://shop.example/", pebble.roots) == "Shop")
        assert one.host.check_output("ls /run/fleet/files/https-tls") == "shop.example.pem"
    cluster.play("https", *words(pebble, gone=True))
    assert "https-tls" not in cluster.ctl("list-files")
