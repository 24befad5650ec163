# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hosts with HTTPS on every machine, with certificates of a real ACME authority, and with one's own."""

import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from support.commands import EXAMPLES
from support.lab import Lab, changes, words
from support.pebble import BLOCKED, Authority, authority
from support.wait import wait

LIFE = 150  # seconds: a certificate is renewed after 100
SITES = {"shop.example": "Shop", "docs.shop.example": "Documentation"}
HOSTS = "/etc/hosts"


@pytest.fixture(scope="module")
def pebble(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Authority]:
    """The authority, which all machines trust, with names of hosts that lead to them."""
    first = lab.hosts[0]
    with authority(lab.gateway, tmp_path_factory.mktemp("pebble"), LIFE) as one:
        one.lead_to(lab.address(first))
        names = f"shop.example docs.shop.example {BLOCKED} docs.{BLOCKED}"
        lines = "".join(f"{lab.address(machine)} {names}\n" for machine in lab.hosts)
        for machine in lab.hosts:
            lab.on(machine, f"cp {HOSTS} /root/hosts && cat >>{HOSTS}", stdin=lines)
            lab.on(machine, "cat >/root/pebble.pem", stdin=one.trusted.read_text())
        yield one
        if is_deployed(lab):
            lab.play(EXAMPLES / "https.yml", **variables(one, gone=True))
        for machine in lab.hosts:
            lab.on(machine, f"cp /root/hosts {HOSTS}")


def variables(pebble: Authority, domain: str = "shop.example", **more: object) -> dict[str, Any]:
    acme = {"email": "ops@shop.example", "directory_url": pebble.url, "ca_file": "/root/pebble.pem"}
    return {"domain": domain, "acme": acme, **more}


def is_deployed(lab: Lab) -> bool:
    return "entrance-acme.service" in lab.fleetctl("list-unit-files")


@pytest.fixture
def served(lab: Lab, pebble: Authority) -> None:
    """Both sites are served, with the authority's certificates."""
    if not is_deployed(lab):
        lab.play(EXAMPLES / "https.yml", **variables(pebble))
    wait("both sites on all machines", 60, lambda: is_served(lab, lab.hosts, pebble.roots))


def curl(lab: Lab, machine: str, url: str, trusted: Path, *more: str) -> str:
    """What a machine answers under a name of a host."""
    host = url.split("/")[2]
    to = [word for port in (80, 443) for word in ("--resolve", f"{host}:{port}:{lab.address(machine)}")]
    done = subprocess.run(
        ["curl", "-sS", "--max-time", "5", "--cacert", str(trusted), *to, *more, url],
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def is_served(lab: Lab, machines: list[str], trusted: Path) -> bool:
    pages = [
        (curl(lab, machine, f"https://{host}/", trusted), text) for machine in machines for host, text in SITES.items()
    ]
    return all(seen == text for seen, text in pages)


def serial(lab: Lab, machine: str) -> str:
    """What tells the certificate that a machine serves from others."""
    shown = f"openssl s_client -connect {lab.address(machine)}:443 -servername shop.example </dev/null 2>/dev/null"
    done = subprocess.run(f"{shown} | openssl x509 -noout -serial", shell=True, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def main_processes(lab: Lab) -> list[str]:
    return [lab.on(machine, "systemctl show -P MainPID flotilla-proxy.service") for machine in lab.hosts]


def test_two_hosts_on_one_port_of_every_machine(lab: Lab, pebble: Authority) -> None:
    lab.play(EXAMPLES / "https.yml", **variables(pebble))
    wait("both sites on all machines", 10, lambda: is_served(lab, lab.hosts, pebble.roots))
    for machine in lab.hosts:
        shown = ["-o", "/dev/null", "-w", "%{http_code} %{redirect_url}"]
        assert curl(lab, machine, "http://docs.shop.example/a?b=c", pebble.roots, *shown) == (
            "308 https://docs.shop.example/a?b=c"
        )
        assert curl(lab, machine, "https://shop.example/", pebble.roots, *shown[:3], "%{http_version}") == "2"
    assert changes(lab.play(EXAMPLES / "https.yml", **variables(pebble))) == 0


@pytest.mark.usefixtures("served")
def test_what_gets_no_certificate_changes_nothing(lab: Lab, pebble: Authority) -> None:
    """Hosts have no address, or the authority refuses them."""
    before, processes = lab.unit_files(), main_processes(lab)
    failed = lab.play(EXAMPLES / "https.yml", fails=True, **variables(pebble, "typo.example"))
    assert "docs.typo.example has no address in DNS: point its DNS records" in words(failed)
    assert "rolled back" not in failed
    failed = lab.play(EXAMPLES / "https.yml", fails=True, **variables(pebble, BLOCKED))
    said = words(failed)
    assert f"no certificate for {BLOCKED}: rejectedIdentifier :: " in said, said[-3000:]
    assert ": use another authority (directory_url), or a certificate of your own" in said
    assert " was rolled back: " in failed
    assert lab.unit_files() == before
    assert main_processes(lab) == processes
    wait("both sites on all machines", 10, lambda: is_served(lab, lab.hosts, pebble.roots))


@pytest.mark.usefixtures("served")
def test_certificates_outlive_the_machine_that_obtained_them(lab: Lab, pebble: Authority) -> None:
    (lost,) = lab.active("entrance-acme.service")
    left = lab.others(lost)
    pebble.lead_to(lab.address(left[0]))
    lab.kill(lost)
    try:
        # a renewal may be on its way to the proxies
        wait("the same certificate", 15, lambda: serial(lab, left[0]) == serial(lab, left[1]))
        before = serial(lab, left[0])
        wait("the unit elsewhere", 60, lambda: set(lab.active("entrance-acme.service", left[0])) & set(left))
        wait("new certificates", LIFE, lambda: before not in [serial(lab, one) for one in left])
        assert is_served(lab, left, pebble.roots)
    finally:
        lab.start(lost)
    wait("the certificate on the machine that is back", 60, lambda: serial(lab, lost) == serial(lab, left[0]))


@pytest.mark.usefixtures("served")
def test_another_authority_is_asked_at_once(lab: Lab, pebble: Authority) -> None:
    """The same one under another URL stands for it."""
    machine = lab.hosts[0]
    lab.play(EXAMPLES / "https.yml", **variables(replace(pebble, url=f"{pebble.url}?other")))
    first_lines = "head -qn1 /run/flotilla-network/certificates/https-tls/*"
    wait("new ones", 5, lambda: lab.on(machine, first_lines).count(f"{pebble.url}?other") == len(SITES))
    wait("both sites on all machines", 10, lambda: is_served(lab, lab.hosts, pebble.roots))


def own(folder: Path) -> dict[str, str]:
    """A certificate for all sites, which is in the folder, too."""
    key, certificate = folder / "key", folder / "certificate"
    make = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -keyout {key} -out {certificate}".split()
    names = ",".join(f"DNS:{host}" for host in (*SITES, "new.shop.example"))
    subprocess.run([*make, "-addext", f"subjectAltName={names}"], check=True, capture_output=True)
    return {"certificate": certificate.read_text(), "key": key.read_text()}


@pytest.mark.usefixtures("served")
def test_a_deployment_that_fails_leaves_the_certificates(lab: Lab, pebble: Authority, tmp_path: Path) -> None:
    broken, files = tmp_path / "broken.yml", lab.fleetctl("list-files")
    text = (EXAMPLES / "https.yml").read_text().replace("trap 'exit 0' TERM", "exit 1", 1)
    broken.write_text(text.replace('"docs.{{ domain }}"', "new.shop.example"))
    tls = own(tmp_path)
    failed = lab.play(broken, fails=True, **variables(pebble, tls=tls))
    assert " was rolled back: " in failed
    assert "role service" not in lab.on(lab.hosts[0], "head -qn1 /run/flotilla-network/certificates/https-tls/*")
    wait("the files of the failed release to go", 30, lambda: lab.fleetctl("list-files") == files)
    wait("both sites on all machines", 10, lambda: is_served(lab, lab.hosts, pebble.roots))


def a_certificate_of_ones_own_replaces_them_without_a_restart(lab: Lab, pebble: Authority, tmp_path: Path) -> None:
    tls, certificate, processes = own(tmp_path), tmp_path / "certificate", main_processes(lab)
    played = lab.play(EXAMPLES / "https.yml", more=["-vvv"], **variables(pebble, tls=tls))
    assert tls["key"].splitlines()[1] not in played
    wait("both sites on all machines", 10, lambda: is_served(lab, lab.hosts, certificate))
    assert main_processes(lab) == processes


def the_authority_takes_over_again_and_a_host_that_goes_takes_its_key_along(
    lab: Lab, pebble: Authority, tmp_path: Path
) -> None:
    fewer = tmp_path / "fewer.yml"
    fewer.write_text((EXAMPLES / "https.yml").read_text().partition("              - {service: docs")[0])
    lab.play(fewer, **variables(pebble))
    for one in lab.hosts:
        wait("the authority's", 10, lambda one=one: curl(lab, one, "https://shop.example/", pebble.roots) == "Shop")
        assert lab.on(one, "ls /run/flotilla-network/certificates/https-tls").strip() == "shop.example.pem"
    lab.play(EXAMPLES / "https.yml", **variables(pebble, gone=True))
    assert "https-tls/shop.example.pem" in lab.fleetctl("list-files"), "the authority's stays until it expires"
    wait("no key on machines", 30, lambda: not any(lab.on_all("ls /run/flotilla-network/certificates").values()))


@pytest.mark.usefixtures("served")
def test_own_certificates_come_and_go(lab: Lab, pebble: Authority, tmp_path: Path) -> None:
    a_certificate_of_ones_own_replaces_them_without_a_restart(lab, pebble, tmp_path)
    the_authority_takes_over_again_and_a_host_that_goes_takes_its_key_along(lab, pebble, tmp_path)
