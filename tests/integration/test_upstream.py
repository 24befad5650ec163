# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The modules of fleet against upstream's fleet 1.0.0, whose place the collection's own then takes."""

import os
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.tests.unit.plugins.conftest import run_module as run_module
from support import upstream
from support.fleet_modules import Run, life_of_a_unit, template_and_global
from support.lab import DISTRIBUTION_ETCD, Lab
from support.shared import shared
from support.wait import wait

pytestmark = [
    pytest.mark.hosts,
    pytest.mark.root,
    pytest.mark.slow,
]

PLAYBOOK = Path(__file__).with_name("upstream.yml")


def play(lab: Lab, playbook: Path = PLAYBOOK, **variables: str) -> None:
    """Run a playbook for two machines, the first of which keeps etcd."""
    (lab.folder / "one.yml").write_text("keepers: {hosts: {core-01: }}\n", encoding="utf-8")
    lab.play(playbook, more=["-i", str(lab.folder / "one.yml")], etcd_group="keepers", **variables)


def hosts_by_id(lab: Lab) -> dict[str, str]:
    return {lab.machine_id(host): host for host in lab.hosts}


def running(lab: Lab, unit: str) -> list[str]:
    return [host for host, state in lab.on_all(f"systemctl is-active {unit} || :").items() if state == "active\n"]


@shared
def lab(folder: Path) -> Iterator[Lab]:
    """Two machines with upstream's fleet."""
    archive = upstream.archive()
    with Lab(folder, f"up-{os.getpid()}", "core-", 2, variables=DISTRIBUTION_ETCD) as made:
        play(made, **upstream.VARIABLES)
        play(made, upstream.PLAYBOOK, upstream_archive=str(archive.path))
        yield made


@pytest.fixture
def endpoint(lab: Lab, tmp_path: Path) -> Iterator[str]:
    """The API of the first machine, brought here by ssh."""
    socket = tmp_path / "fleet.sock"
    link = lab.ssh("core-01", "-N", "-L", f"{socket}:/run/fleet.sock")
    with subprocess.Popen(link, stdin=subprocess.DEVNULL) as forward:
        try:
            wait("the forwarded socket", 20, socket.exists)
            yield f"unix://{socket}"
        finally:
            forward.terminate()


@pytest.mark.fresh(read_only=True)
def test_the_modules_work_with_upstream(lab: Lab, endpoint: str, run_module: Run) -> None:
    shown = lab.on("core-02", "/opt/flotilla/fleet/fleetctl list-machines --full --no-legend")
    assert {line.split()[0] for line in shown.splitlines()} == set(hosts_by_id(lab))
    found = run_module("fleet_machine_info", endpoint=endpoint)["machines"]
    assert {machine["id"] for machine in found} == set(hosts_by_id(lab))
    life_of_a_unit(run_module, endpoint, partial(running, lab), hosts_by_id(lab).__getitem__)
    template_and_global(run_module, endpoint, partial(running, lab), lab.hosts)


def the_collections_own_fleet_takes_its_place_again(lab: Lab, endpoint: str, run_module: Run) -> None:
    unit = {"name": "stays", "content": "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n"}
    result = run_module("fleet_unit", endpoint=endpoint, **unit)
    assert "msg" not in result, result["msg"]
    play(lab)
    assert "--enable-v2" not in lab.on("core-01", "systemctl cat etcd")
    assert "/opt/flotilla/fleet" not in lab.on(
        "core-01", "readlink /proc/$(systemctl show -p MainPID --value fleet)/exe"
    )
    wait("the unit has stopped", 20, lambda: not running(lab, "stays.service"))
    assert run_module("fleet_unit_info", endpoint=endpoint)["units"] == []
    life_of_a_unit(run_module, endpoint, partial(running, lab), hosts_by_id(lab).__getitem__)


def upstreams_fleetctl_works_with_the_collections_own_fleet(lab: Lab) -> None:
    """With real systemds; ``status`` and ``journal`` it runs itself where the unit is."""
    unit = "[Service]\\nExecStart=/bin/sleep infinity\\n[X-Fleet]\\nMachineID=%s\\n"
    lab.on("core-01", f"printf '{unit}' $(cat /etc/machine-id) > old.service")
    ctl = "timeout 30 /opt/flotilla/fleet/fleetctl"
    lab.on("core-01", f"{ctl} start old.service")
    seen = {lab.on("core-01", "systemctl show -p InvocationID old")}
    for _time in range(3):
        lab.on("core-01", f"{ctl} restart old")
        seen.add(lab.on("core-01", "systemctl show -p InvocationID old"))
    assert len(seen) == 4
    assert "Active: active (running)" in lab.on("core-01", f"{ctl} status old")
    assert lab.on("core-01", f"{ctl} journal --lines=100 old").count("Started old.service") == 4
    assert lab.on("core-01", f"{ctl} stop old && {ctl} destroy old").endswith("Destroyed old.service\n")


@pytest.mark.destructive
def test_upstream_is_replaced(lab: Lab, endpoint: str, run_module: Run) -> None:
    the_collections_own_fleet_takes_its_place_again(lab, endpoint, run_module)
    upstreams_fleetctl_works_with_the_collections_own_fleet(lab)
