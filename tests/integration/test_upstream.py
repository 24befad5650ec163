# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The modules of fleet against upstream's fleet 1.0.0, whose place the collection's own then takes."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.tests.unit.plugins.conftest import run_module as run_module
from support import upstream
from support.fleet_modules import Run, life_of_a_unit, template_and_global

pytestmark = [
    pytest.mark.hosts,
    pytest.mark.root,
]

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = ROOT / "tools" / "hosts.py"
PLAYBOOK = Path(__file__).with_name("upstream.yml")
PATIENCE = 600


class Hosts:
    """Two machines, one of which keeps etcd."""

    def __init__(self, folder: Path) -> None:
        self.name = f"up-{os.getpid()}"
        self.folder = folder
        self.inventory = folder / "hosts.yml"
        self.socket = folder / "fleet.sock"
        self._forward: subprocess.Popen[bytes] | None = None

    def hosts(self, *arguments: str) -> str:
        command = [sys.executable, str(PROGRAM), *arguments]
        return subprocess.run(command, check=True, capture_output=True, text=True, timeout=PATIENCE).stdout

    def up(self) -> None:
        self.hosts("base")
        self.hosts(
            *("up", "--cluster", self.name, "--hosts", "2", "--packages=cached", f"--inventory={self.inventory}"),
        )
        (self.folder / "one.yml").write_text("keepers: {hosts: {core-01: }}\n", encoding="utf-8")
        self.ids = {self.on(host, "cat /etc/machine-id").strip(): host for host in ("core-01", "core-02")}

    def down(self) -> None:
        if self._forward is not None:
            self._forward.terminate()
            self._forward.wait(10)
        self.hosts("down", "--cluster", self.name, "--all")

    def on(self, host: str, command: str, check: bool = True) -> str:
        program = [sys.executable, str(PROGRAM), "ssh", "--cluster", self.name, host, command]
        done = subprocess.run(
            program, check=check, capture_output=True, text=True, timeout=PATIENCE, stdin=subprocess.DEVNULL
        )
        return done.stdout

    def play(self, playbook: Path = PLAYBOOK, **variables: str) -> None:
        """Run a playbook, which must succeed."""
        given = {"etcd_group": "keepers", **variables}
        command = [
            *(str(Path(sys.executable).parent / "ansible-playbook"), "-i", str(self.inventory)),
            *("-i", str(self.folder / "one.yml"), str(playbook)),
            *(item for key, value in given.items() for item in ("-e", f"{key}={value}")),
        ]
        settings = {
            **os.environ,
            "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"),
            "ANSIBLE_NOCOLOR": "1",
            "ANSIBLE_FORCE_COLOR": "0",
        }
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=PATIENCE, check=False, cwd=ROOT, env=settings
        )
        assert done.returncode == 0, (done.stdout + done.stderr)[-4000:]

    def endpoint(self) -> str:
        """The API of the first machine, brought here by ssh."""
        if self._forward is None:
            config = f"/var/lib/flotilla/hosts/{self.name}/ssh_config"
            link = ["ssh", "-F", config, "-N", "-L", f"{self.socket}:/run/fleet.sock", "core-01"]
            self._forward = subprocess.Popen(link, stdin=subprocess.DEVNULL)
            end = time.monotonic() + 20
            while not self.socket.exists() and time.monotonic() < end:
                time.sleep(0.05)
        return f"unix://{self.socket}"

    def running(self, unit: str) -> list[str]:
        script = f"systemctl is-active {unit}"
        return [host for host in self.ids.values() if self.on(host, script, check=False).strip() == "active"]


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hosts]:
    archive = upstream.archive()
    made = Hosts(tmp_path_factory.mktemp("up"))
    try:
        made.up()
        made.play(**upstream.VARIABLES)
        made.play(upstream.PLAYBOOK, upstream_archive=str(archive.path))
        yield made
    finally:
        made.down()


def test_the_modules_work_with_upstream(machines: Hosts, run_module: Run) -> None:
    shown = machines.on("core-02", "/opt/flotilla/fleet/fleetctl list-machines --full --no-legend")
    assert {line.split()[0] for line in shown.splitlines()} == set(machines.ids)
    found = run_module("fleet_machine_info", endpoint=machines.endpoint())["machines"]
    assert {machine["id"] for machine in found} == set(machines.ids)
    life_of_a_unit(run_module, machines.endpoint(), machines.running, machines.ids.__getitem__)
    template_and_global(run_module, machines.endpoint(), machines.running, list(machines.ids.values()))


def test_the_collections_own_fleet_takes_its_place_again(machines: Hosts, run_module: Run) -> None:
    unit = {"name": "stays", "content": "[Service]\nExecStart=/bin/sleep infinity\n[X-Fleet]\nGlobal=true\n"}
    result = run_module("fleet_unit", endpoint=machines.endpoint(), **unit)
    assert "msg" not in result, result["msg"]
    machines.play()
    assert "--enable-v2" not in machines.on("core-01", "systemctl cat etcd")
    assert "/opt/flotilla/fleet" not in machines.on(
        "core-01", "readlink /proc/$(systemctl show -p MainPID --value fleet)/exe"
    )
    end = time.monotonic() + 20
    while machines.running("stays.service") and time.monotonic() < end:
        time.sleep(0.2)
    assert machines.running("stays.service") == []
    assert run_module("fleet_unit_info", endpoint=machines.endpoint())["units"] == []
    life_of_a_unit(run_module, machines.endpoint(), machines.running, machines.ids.__getitem__)


def test_upstreams_fleetctl_works_with_the_collections_own_fleet(machines: Hosts) -> None:
    """With real systemds; ``status`` and ``journal`` it runs itself where the unit is."""
    unit = "[Service]\\nExecStart=/bin/sleep infinity\\n[X-Fleet]\\nMachineID=%s\\n"
    machines.on("core-01", f"printf '{unit}' $(cat /etc/machine-id) > old.service")
    ctl = "timeout 30 /opt/flotilla/fleet/fleetctl"
    machines.on("core-01", f"{ctl} start old.service")
    seen = {machines.on("core-01", "systemctl show -p InvocationID old")}
    for _time in range(3):
        machines.on("core-01", f"{ctl} restart old")
        seen.add(machines.on("core-01", "systemctl show -p InvocationID old"))
    assert len(seen) == 4
    assert "Active: active (running)" in machines.on("core-01", f"{ctl} status old")
    assert machines.on("core-01", f"{ctl} journal --lines=100 old").count("Started old.service") == 4
    assert machines.on("core-01", f"{ctl} stop old && {ctl} destroy old").endswith("Destroyed old.service\n")
