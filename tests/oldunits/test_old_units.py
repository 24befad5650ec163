# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""58 units as they were written for CoreOS, started as they are on a member of etcd and a machine that is none.

Without ``fleet_coreos_compat``, with it, and after it was taken back. Images are stand-ins, see ``registry.py``.
"""

import base64
import io
import json
import tarfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import debian
from support.lab import DISTRIBUTION_ETCD, Lab, unchanged

from flotilla.cli.fleetctl.check import findings
from flotilla.common.unit.records import HAS_RUN

from .registry import registry

UNITS = Path(__file__).with_name("units")
LEAST = 45
STEADY = 7
"""Seconds between two looks; who runs in three of them runs."""
SETTLED = 240.0


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("oldunits"), "oldunits", "old-", count=2, variables=DISTRIBUTION_ETCD) as made:
        yield made


def name_of(path: Path) -> str:
    """The unit that is started of a file, the first instance of a template."""
    return path.name.replace("@.", "@1.")


def packed() -> str:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as archive:
        for path in sorted(UNITS.glob("*/*")):
            archive.add(path, path.name)
    return base64.b64encode(out.getvalue()).decode()


def start(lab: Lab) -> None:
    """All of them, beginning with those that prepare something for others."""
    first: list[str] = []
    then: list[str] = []
    for path in sorted(UNITS.glob("*/*")):
        (first if "RemainAfterExit" in path.read_text() else then).append(name_of(path))
    unpack = f"mkdir -p /root/units && cd /root/units && base64 -d <<<{packed()} | tar -xz"
    begin = f"fleetctl start --no-block {' '.join(first)}; sleep {STEADY}; fleetctl start --no-block {' '.join(then)}"
    lab.on(lab.hosts[0], f"{unpack} && {{ {begin}; }}")


def remove(lab: Lab) -> None:
    lab.on(lab.hosts[0], "fleetctl list-unit-files --no-legend --fields=unit | xargs fleetctl destroy --no-block")


def look(lab: Lab) -> dict[str, str]:
    """The state of each unit: "" when it runs or did what it had to, on each machine that has it."""
    said = lab.on(lab.hosts[0], "fleetctl list-units --format=json")
    found: dict[str, str] = {}
    for row in json.loads(said):
        well = row["active"] == "active" or row["reason"] == HAS_RUN
        found[row["unit"]] = found.get(row["unit"], "") or ("" if well else f"{row['active']} {row['sub']}")
    return found


def running(lab: Lab) -> set[str]:
    """Units that run and go on running, once nothing changes any more."""
    end, seen = time.monotonic() + SETTLED, [look(lab)]
    while seen[-3:] != [seen[-1]] * 3 and time.monotonic() < end:
        time.sleep(STEADY)
        seen.append(look(lab))
    return {name for name in seen[-1] if not any(states.get(name, "gone") for states in seen[-3:])}


def test_old_units(lab: Lab) -> None:
    package = debian.unpack("busybox-static")
    with registry(lab.gateway, next(package.glob("**/bin/busybox"))) as url:
        variables: dict[str, object] = {
            "docker_registry_mirrors": [url],
            "docker_daemon": {"insecure-registries": [url.removeprefix("http://")]},
            "fleet_metadata": {"role": "any"},
        }
        lab.play("site.yml", **variables)
        start(lab)
        without = running(lab)
        remove(lab)

        variables["fleet_coreos_compat"] = True
        lab.play("site.yml", **variables)
        assert unchanged(lab.play("site.yml", **variables))
        start(lab)
        provided = running(lab)
        remove(lab)
    print(f"of {len(list(UNITS.glob('*/*')))} old units {len(without)} run, with fleet_coreos_compat {len(provided)}")
    promised = {
        name_of(path)
        for path in UNITS.glob("*/*")
        if all(found.provided for found in findings(path.name, path.read_bytes()))
    }
    assert promised - provided == set()
    assert len(without) < LEAST <= len(provided)

    variables["fleet_coreos_compat"] = False
    lab.play("site.yml", **variables)
    assert unchanged(lab.play("site.yml", **variables))
    left = "cat /etc/environment; dpkg-divert --list '*etcdctl'; ls /usr/local/sbin /usr/local/lib/systemd/system"
    assert [lab.on(host, left).split() for host in lab.hosts] == [
        ["/usr/local/lib/systemd/system:", "/usr/local/sbin:"]
    ] * 2
    assert [lab.on(host, "id -nG core").split() for host in lab.hosts] == [["core"]] * 2
    states = "systemctl show --value --property=ActiveState etcd.service"
    assert [lab.on(host, states).strip() for host in lab.hosts] == ["active", "inactive"]
    assert "etcdctl version" in lab.on(lab.hosts[0], "/usr/bin/etcdctl version")
