# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The example with Prometheus, as its comment says, on three machines: each alert by the fault that it is for."""

from __future__ import annotations

import json
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from compose import images
from daytwo.lab import ROOT, Lab, unchanged
from support.deployed import wait

EXAMPLE = ROOT / "examples/monitoring"
VARIABLES = {
    "fleet_listen": "{{ ansible_host }}:49153",
    "pki_extra_certificates": [
        {
            "name": "prometheus",
            "authority": "fleet-api-ca",
            "common_name": "prometheus",
            "organizations": ["fleet:viewer"],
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


class Machines(Lab):
    """Three machines with Prometheus."""

    packages = "installed"

    def ask(self, path: str, **arguments: str) -> Any:
        """What Prometheus answers by any machine that is there."""
        return json.loads(self.get(9090, f"/api/v1/{path}?{urllib.parse.urlencode(arguments)}"))["data"]

    def alert(self, name: str, text: str) -> bool:
        """Whether somebody is told of this."""
        return any(
            one["labels"]["alertname"] == name and one["state"] == "firing" and text in one["annotations"]["summary"]
            for one in self.ask("alerts")["alerts"]
        )


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    lab = Machines(tmp_path_factory.mktemp("monitoring"), "monitoring", "m-")
    archive = images.archive()
    lab.up()
    try:
        lab.play("site.yml", **VARIABLES)
        lab.play(str(Path(images.__file__).with_name("images.yml")), archive=str(archive))
        lab.play(str(EXAMPLE / "monitoring.yml"), **VARIABLES)
        yield lab
    finally:
        lab.down()


def test_all_machines_are_watched_and_the_dashboard_shows_them(machines: Machines) -> None:
    assert unchanged(machines.play(str(EXAMPLE / "monitoring.yml"), **VARIABLES))
    wait("all machines", 60, lambda: machines.ask("query", query="sum(up)")["result"][0]["value"][1] == "3")
    for panel in json.loads((EXAMPLE / "dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            result = machines.ask("query", query=target["expr"])["result"]
            assert result or panel["title"] == "What needs attention", panel["title"]


def test_a_failed_unit_is_told(machines: Machines) -> None:
    machines.on(
        machines.hosts[0], f"cat >broken.service <<'EOF'\n{BROKEN}EOF\nfleetctl start --no-block broken.service"
    )
    wait("an alert", 150, lambda: machines.alert("NeedsAttention", "unit broken.service has failed on"))
    machines.on(machines.hosts[0], "fleetctl destroy broken.service")
    wait("its end", 180, lambda: not machines.alert("NeedsAttention", "broken.service"))


def test_a_certificate_near_its_end_is_told(machines: Machines) -> None:
    machines.on(machines.hosts[1], ENDING)
    wait(
        "an alert",
        150,
        lambda: machines.alert("NeedsAttention", "the certificate /etc/flotilla/pki/ending.crt expires on"),
    )


def test_a_lost_machine_is_told(machines: Machines) -> None:
    """Wherever Prometheus ran."""
    lost = machines.hosts[2]
    machines.tool("kill", "--cluster", machines.cluster, lost)
    wait("an alert", 300, lambda: machines.alert("MachineSilent", f"{lost} does not answer"))
