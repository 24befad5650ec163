# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A folder of Quadlets as people publish them, unchanged on three machines with Debian 13 that lose one.

A test continues with what the one before has left.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from daytwo.lab import Lab, unchanged
from support.deployed import wait

PHOTOS = Path(__file__).resolve().parent / "photos"
SHOP = Path(__file__).resolve().parents[2] / "examples/services/shop.yml"
CONTAINERS = len(list(PHOTOS.glob("*.container")))
CLUSTER = os.environ.get("QUADLETS_CLUSTER", "quadlets")
PODMAN = {
    "docker_engine": "podman",
    "docker_packages": [
        *("podman", "podman-docker", "iptables", "nftables", "aardvark-dns", "catatonit"),
        *("busybox-static", "runc"),
    ],
    # a host in a container has not all powers
    "docker_podman_settings": {"containers": {"pids_limit": 0}, "engine": {"runtime": "runc"}},
    "docker_podman_storage": {
        "driver": "overlay",
        "graphroot": "/var/lib/docker/podman",
        "runroot": "/run/containers/storage",
    },
}
POD = r"""
mkdir -p one && cd one
echo '[Pod]' > one.pod
cat > only.container << END
[Container]
Image=localhost/flotilla/busybox:1
Pod=one.pod
RunInit=true
Exec=sleep infinity
END
fleetctl start ./
"""
CONTAINER = "[Container]\nImage=localhost/flotilla/busybox:1\nRunInit=true\nVolume=rows.volume:/rows\n"
ONCE = "[Service]\nType=oneshot\n"
SLOW = "[Service]\nExecStartPre=sleep 5\n"
BUILD = f"{SLOW}[Build]\nImageTag=localhost/tool:1\nSetWorkingDirectory=/srv/tool\nFile=/srv/tool/%s\n"
BLOG = {
    "rows.volume": "[Volume]\n",
    "db.container": f"{CONTAINER}Exec=sleep infinity\n",
    "a-migration.container": f"[Unit]\nAfter=db.service\n{CONTAINER}Exec=touch /rows/migrated\n{ONCE}",
    "jobs/dump.container": f"{CONTAINER}Exec=touch /rows/dumped\n{ONCE}",
    "jobs/dump.timer": "[Timer]\nOnActiveSec=1d\n",
    "tool.build": BUILD % "first",
    "tool.container": "[Container]\nImage=tool.build\nRunInit=true\nExec=sleep infinity\n",
    "app.kube": "[Kube]\nYaml=app.yml\n",
    "app.yml": """\
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: "localhost/flotilla/busybox:1", command: [sleep, infinity]}]
""",
}
NEWER_KEY = r"""
mkdir -p new && cd new
fleetctl cat photos-server.container | sed 's/^Image=/Memory=64m\n&/' > photos-server.container
fleetctl start --replace photos-server.container 2>&1 || true
"""


class Machines(Lab):
    def page(self) -> str:
        """That of the application."""
        return self.get(2283, "/", 1)

    def where(self, host: str) -> dict[str, str]:
        """The address of each running container's machine, as ``host`` knows it."""
        rows = [line.split() for line in self.on(host, "fleetctl list-units --no-legend").splitlines()]
        return {row[0]: row[1].rpartition("/")[2] for row in rows if row[2:4] == ["active", "running"]}


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    cluster = Machines(tmp_path_factory.mktemp("quadlets"), CLUSTER, "p-")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOSTS_SUITE", "trixie")
        cluster.up()
        cluster.play("site.yml", **PODMAN)
        yield cluster
        cluster.down()


def test_a_folder_comes_up_on_one_machine_and_a_second_run_changes_nothing(machines: Machines) -> None:
    machines.play("quadlets.yml", quadlets=str(PHOTOS))
    where = machines.where(machines.hosts[0])
    assert (len(where), len(set(where.values()))) == (CONTAINERS, 1)
    assert wait("the application's page", 30, machines.page)
    assert unchanged(machines.play("quadlets.yml", quadlets=str(PHOTOS)))


def test_what_a_named_folder_has_no_more_goes_and_the_rest_runs_on(machines: Machines, tmp_path: Path) -> None:
    def running() -> set[str]:
        return {line for host in machines.hosts for line in machines.on(host, "podman ps --no-trunc -q").split()}

    before = running()
    folder = Path(shutil.copytree(PHOTOS, tmp_path / "photos"))
    machines.play("quadlets.yml", quadlets=str(folder), service_group="photos")
    assert running() == before
    (folder / "photos-backup.container").unlink()
    machines.play("quadlets.yml", quadlets=str(folder), service_group="photos")
    assert len(running() & before) == CONTAINERS - 1
    assert "photos-backup.container" not in machines.where(machines.hosts[0])
    machines.play("quadlets.yml", quadlets=str(PHOTOS), service_group="photos")


def test_a_file_that_vault_has_encrypted_is_the_same_file(machines: Machines, tmp_path: Path) -> None:
    folder = Path(shutil.copytree(PHOTOS, tmp_path / "my photos"))
    (tmp_path / "password").write_text("word")
    vault = [f"--vault-password-file={tmp_path}/password"]
    program = Path(sys.executable).with_name("ansible-vault")
    subprocess.run([program, "encrypt", *vault, folder / "photos.env"], check=True, capture_output=True, input=b"")
    assert unchanged(machines.play("quadlets.yml", more=vault, quadlets=str(folder), service_group="photos"))


def test_all_of_it_runs_again_when_its_machine_dies(machines: Machines) -> None:
    lost = machines.addresses.index(machines.where(machines.hosts[0])["photos-server.container"])
    witness = machines.hosts[lost - 1]
    machines.tool("kill", "--cluster", machines.cluster, machines.hosts[lost])
    begun = time.monotonic()
    wait("the application's page", 60, machines.page)
    wait("all containers", 30, lambda: len(machines.where(witness)) == CONTAINERS)
    # hosts have the monotonic clock of this machine
    place = machines.hosts[machines.addresses.index(machines.where(witness)["photos-server.container"])]
    moments = machines.on(place, "systemctl show -P ActiveEnterTimestampMonotonic 'photos-*'").split()
    print(f"all {CONTAINERS} containers run elsewhere after {max(map(int, moments)) / 1e6 - begun:.1f} s")
    machines.tool("start", "--cluster", machines.cluster, machines.hosts[lost])


def test_what_podman_refuses_stops_nothing(machines: Machines) -> None:
    host = machines.hosts[0]
    said = machines.on(host, NEWER_KEY)
    assert "refuses it: photos-server.container line" in said
    assert "unsupported key 'Memory'" in said
    assert machines.page()


def test_the_only_container_of_a_pod_is_restarted(machines: Machines) -> None:
    host = machines.hosts[0]
    machines.on(host, POD)
    machines.on(host, "fleetctl restart only.container")
    assert {"one.pod", "only.container"} <= set(machines.where(host))
    machines.on(host, "fleetctl destroy one/")


def test_jobs_builds_and_pods_of_kubernetes(machines: Machines, tmp_path: Path) -> None:
    host = machines.hosts[0]
    (tmp_path / "jobs").mkdir()
    for name, text in BLOG.items():
        (tmp_path / name).write_text(text)
    for one in machines.hosts:
        recipe = "printf 'FROM localhost/flotilla/busybox:1\\nENV V=%s\\n' $v >/srv/tool/$v"
        machines.on(one, f"mkdir /srv/tool; for v in first second; do {recipe}; done")

    def place(unit: str) -> str:
        return machines.hosts[machines.addresses.index(machines.where(host)[unit])]

    def inside(unit: str, command: str) -> str:
        return machines.on(place(unit), f"fleetctl exec {unit} -- {command}").strip()

    machines.play("quadlets.yml", quadlets=str(tmp_path))
    assert inside("db.container", "ls /rows") == "migrated"
    assert inside("app.kube", "hostname") == "app"

    before = place("db.container")
    machines.on(host, f"timeout 120 fleetctl drain {before} && fleetctl undrain {before}")
    assert place("db.container") != before
    machines.on(place("db.container"), "systemctl is-active dump.timer && systemctl start dump.service")
    assert inside("db.container", "ls /rows") == "dumped"

    (tmp_path / "tool.build").write_text(BUILD % "second")
    machines.play("quadlets.yml", quadlets=str(tmp_path))
    assert "V=second" in inside("tool.container", "env")
    (tmp_path / "tool.build").write_text(BUILD % "none")
    assert "tool-build.service" in machines.play("quadlets.yml", quadlets=str(tmp_path), fails=True)
    machines.play("quadlets.yml", quadlets=str(tmp_path), quadlets_state="absent")


def test_role_service_deploys_to_machines_with_podman(machines: Machines) -> None:
    """With a name, a password, a volume and a proxy; and an update."""
    for version in ("1", "2"):
        machines.play(str(SHOP), version=version)
        assert machines.get(8093, "/") == f"Shop {version}\n"
        assert machines.get(8093, "/cgi-bin/stock").strip() == "The shop has apples"
    assert unchanged(machines.play(str(SHOP), version="2"))
    machines.play(str(SHOP), gone=True)


def test_the_folder_is_removed_and_volumes_stay(machines: Machines) -> None:
    machines.play("quadlets.yml", quadlets=str(PHOTOS), quadlets_state="absent")
    for host in machines.hosts:
        wait(f"no container on {host}", 60, lambda host=host: not machines.on(host, "podman ps --quiet").strip())
    assert not machines.on(machines.hosts[0], "fleetctl list-unit-files --no-legend").strip()
    assert any("photos-uploads" in machines.on(host, "podman volume ls --quiet") for host in machines.hosts)
