# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The example with Prometheus, as its comment says, on three machines: each alert by the fault that it is for."""

import json
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from compose import images
from support.commands import ROOT
from support.lab import Lab, unchanged
from support.shared import shared
from support.wait import wait

EXAMPLE = ROOT / "examples/monitoring"
VARIABLES = {
    "fleet_listen": "{{ ansible_host }}:49153",
    "pki_extra_certificates": [
        {
            "name": "prometheus",
            "authority": "fleet-api-ca",
            "common_name": "prometheus",
            "organizations": ["fleet:view"],
            "owner": "nobody",
            "group": "nogroup",
        }
    ],
}
BROKEN = "[Service]\nExecStart=/bin/sh -c 'sleep 1; exit 1'\n"
ENDING = """python3 - >/etc/flotilla/pki/ending.crt <<'EOF' && systemctl restart fleet
from datetime import datetime, timedelta
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

key, name, now = ec.generate_private_key(ec.SECP256R1()), x509.Name([]), datetime.utcnow()
made = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(360), now + timedelta(5))
print(made.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode())
EOF"""


def ask(lab: Lab, path: str, **arguments: str) -> Any:
    """What Prometheus answers by any machine that is there."""
    return json.loads(lab.get(9090, f"/api/v1/{path}?{urllib.parse.urlencode(arguments)}"))["data"]


def alert(lab: Lab, name: str, text: str) -> bool:
    """Whether somebody is told of this."""
    return any(
        one["labels"]["alertname"] == name and one["state"] == "firing" and text in one["annotations"]["summary"]
        for one in ask(lab, "alerts")["alerts"]
    )


@shared
def lab(folder: Path) -> Iterator[Lab]:
    """Three machines with Prometheus."""
    archive = images.archive()
    with Lab(folder, "monitoring", "m-", packages="installed") as made:
        made.play("site.yml", **VARIABLES)
        made.play(Path(images.__file__).with_name("images.yml"), archive=str(archive))
        made.play(EXAMPLE / "monitoring.yml", **VARIABLES)
        yield made


def test_all_machines_are_watched_and_the_dashboard_shows_them(lab: Lab) -> None:
    assert unchanged(lab.play(str(EXAMPLE / "monitoring.yml"), **VARIABLES))
    wait("all machines", 60, lambda: ask(lab, "query", query="sum(up)")["result"][0]["value"][1] == "3")
    for panel in json.loads((EXAMPLE / "dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            if panel["title"] == "What needs attention":
                ask(lab, "query", query=target["expr"])
            else:  # a rate needs two scrapes
                wait(panel["title"], 60, lambda query=target["expr"]: ask(lab, "query", query=query)["result"])


def test_a_failed_unit_is_told(lab: Lab) -> None:
    lab.on(lab.hosts[0], f"cat >broken.service <<'EOF'\n{BROKEN}EOF\nfleetctl start --no-block broken.service")
    wait("an alert", 150, lambda: alert(lab, "NeedsAttention", "unit broken.service has failed on"))
    lab.on(lab.hosts[0], "fleetctl destroy broken.service")
    wait("its end", 180, lambda: not alert(lab, "NeedsAttention", "broken.service"))


def test_a_certificate_near_its_end_is_told(lab: Lab) -> None:
    lab.on(lab.hosts[1], ENDING)
    wait(
        "an alert",
        150,
        lambda: alert(lab, "NeedsAttention", "the certificate /etc/flotilla/pki/ending.crt expires on"),
    )


@pytest.mark.destructive
def test_a_lost_machine_is_told(lab: Lab) -> None:
    """The hardest case: the machine on which Prometheus runs."""
    (lost,) = (host for host in lab.hosts if "prometheus@" in lab.on(host, "systemctl list-units --state=active"))
    lab.kill(lost)
    wait("an alert", 300, lambda: alert(lab, "MachineSilent", f"{lost} does not answer"))
