# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""examples/project as a user has it: outside the clone, with its own virtual environment and the built collection."""

import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path

import boot_disk
import pytest
import yaml
from localhosts import cluster as clusters
from localhosts import image
from localhosts.system import Progress
from support import debian, docker_compose, go_programs
from support.commands import ROOT, done
from support.lab import OUTPUT, PROGRAMS, Lab
from support.wait import wait

ACTIONLINT = ("github.com/rhysd/actionlint", "1.7.12")
EXAMPLE = ROOT / "examples/project"
SCENARIO = "molecule/default/molecule.yml"
IMAGE = "localhost/flotilla-machine"
SOCKETS = {"docker": "/run/docker.sock", "podman": "/run/podman/podman.sock"}
# What podman needs on a local host, which has an overlay as its root and no CAP_SYS_RESOURCE.
PODMAN = r"""
set -e
mkdir -p /etc/containers
printf '%s\n' '[storage]' 'driver="overlay"' 'graphroot="/var/lib/docker/podman"' 'runroot="/run/containers/storage"' \
    >/etc/containers/storage.conf
printf '%s\n' '[containers]' pids_limit=0 'default_ulimits=["nofile=4096:4096", "nproc=4096:4096"]' \
    '[engine]' 'runtime="runc"' service_timeout=0 >/etc/containers/containers.conf
DEBIAN_FRONTEND=noninteractive apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install podman netavark
systemctl start podman.socket
"""


class Project:
    """A copy of the example with the collection installed, by the commands of its README."""

    def __init__(self, folder: Path, archive: Path) -> None:
        self.folder = folder / "project"
        with tarfile.open(archive) as built:
            members = [member for member in built if member.name.startswith("examples/project/")]
            built.extractall(folder, members, filter="data")
        (folder / "examples/project").rename(self.folder)
        (self.folder / "vendor").mkdir()
        shutil.copy(archive, self.folder / "vendor/flotilla-cluster.tar.gz")
        path = [self.folder / ".venv/bin", docker_compose.folder(), "/usr/sbin", "/usr/bin"]
        # Nothing of this process's environment, which leads to the clone.
        self.environment = {
            "PATH": os.pathsep.join(map(str, path)),
            "HOME": str(folder),
            "LANG": "C.UTF-8",
            "NO_COLOR": "1",
        }
        done(str(PROGRAMS / "uv"), "venv", "--python", sys.executable, ".venv", cwd=self.folder, timeout=300)
        self.install("-r", "requirements.txt", "--constraint", str(ROOT / "requirements/dev.txt"))
        self.run("ansible-galaxy", "collection", "install", "-r", "requirements.yml", "-p", "collections")

    def install(self, *arguments: str) -> None:
        """Install Python packages into its virtual environment."""
        options = ("--compile-bytecode", "--python", ".venv/bin/python")
        done(str(PROGRAMS / "uv"), "pip", "install", *options, *arguments, cwd=self.folder, timeout=900)

    def run(self, *command: str, log: str = "project") -> str:
        """The output of a command that must succeed. It is also written to tests/output/``log``.log as it comes."""
        OUTPUT.mkdir(exist_ok=True)
        path = OUTPUT / f"{log}.log"
        with path.open("w") as output:
            ended = subprocess.run(
                command,
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                timeout=3600,
                check=False,
            )
        said = path.read_text()
        assert ended.returncode == 0, f"{path}: {said[-6000:]}"
        return said

    def test(self, driver: str) -> str:
        """Run the scenario. Molecule succeeds when it finds no test, so the output is checked too."""
        said = self.run("molecule", "test", log=f"project-{driver}")
        assert "1 passed" in said
        assert str(ROOT) not in said
        return said


@pytest.fixture(scope="session")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("built")
    done(str(PROGRAMS / "ansible-galaxy"), "collection", "build", "--output-path", str(folder), timeout=900)
    return next(folder.iterdir())


@pytest.fixture
def project(tmp_path: Path, archive: Path) -> Project:
    return Project(tmp_path, archive)


@pytest.fixture(params=SOCKETS)
def engine(request: pytest.FixtureRequest, tmp_path: Path, project: Project) -> Iterator[str]:
    """docker or podman on a local host, with the image IMAGE. The project's environment leads to it."""
    name = str(request.param)
    socket = tmp_path / "sock"
    # The docker of Debian 12 asks for every capability for a privileged container, also those that its host lacks.
    suite = "trixie" if name == "docker" else None
    with Lab(tmp_path, f"pr{name}", "engine-", 1, packages="installed", suite=suite) as lab:
        (host,) = lab.hosts
        lab.on(host, PODMAN if name == "podman" else "systemctl start docker.service")
        import_image(lab, name, tmp_path)
        if name == "podman":
            debian.install("podman")
            project.environment["CONTAINER_HOST"] = f"unix://{socket}"
        else:
            client = next(filter(Path.exists, (image.root_of(key) / "usr/bin/docker" for key in layers())))
            (project.folder / ".venv/bin/docker").symlink_to(client)
            project.environment["DOCKER_HOST"] = f"unix://{socket}"
        with subprocess.Popen(lab.ssh(host, "-N", "-L", f"{socket}:{SOCKETS[name]}")) as tunnel:
            try:
                wait("the engine's socket is forwarded", 60, socket.exists)
                yield name
            finally:
                tunnel.terminate()


def layers() -> tuple[str, ...]:
    return clusters.ensure_image("installed", None, False, Progress())


def import_image(lab: Lab, engine: str, folder: Path) -> None:
    """Make IMAGE of the local hosts' files, with the flaws of public images: a machine ID, and no D-Bus."""
    (folder / "image").mkdir()
    with boot_disk.mounted(layers(), folder / "image") as root:
        (root / "etc/machine-id").write_text("0123456789abcdef0123456789abcdef\n")
        done("chroot", str(root), "dpkg", "--purge", "dbus", "dbus-daemon", timeout=300)
        # They would change the kernel of the machine that runs the tests.
        for unit in ("systemd-sysctl", "systemd-binfmt"):
            (root / f"etc/systemd/system/{unit}.service").symlink_to("/dev/null")
        pack = f"tar -C {root} --exclude='./var/cache/apt/*' --exclude='./usr/share/doc/*' -c . | \"$@\""
        ssh = lab.ssh(lab.hosts[0])
        done("bash", "-o", "pipefail", "-c", pack, "pack", *ssh, f"{engine} import - {IMAGE}", timeout=1800)


def test_the_scenario_on_local_hosts(project: Project) -> None:
    (name,) = set(re.findall(r"mol-[0-9a-f]{12}", project.test("local")))
    assert name not in clusters.names()


def test_the_scenario_with_a_container_driver(project: Project, engine: str) -> None:
    project.install("--no-deps", "--require-hashes", "-r", str(Path(__file__).with_name("drivers.txt")))
    bundled = next(PROGRAMS.parent.glob("lib/*/site-packages/ansible_collections"))
    for collection in ("ansible/posix", "community/docker", "community/library_inventory_filtering_v1", "containers"):
        shutil.copytree(bundled / collection, project.folder / "collections/ansible_collections" / collection)
    blocks = re.findall(r"^```yaml\n(driver:.*?)^```", (ROOT / "docs/molecule.md").read_text(), re.M | re.S)
    documented = yaml.safe_load(blocks[0])
    scenario = yaml.safe_load((EXAMPLE / SCENARIO).read_text())
    scenario["driver"] = {"name": engine}
    scenario["platforms"] = [{**platform, "image": IMAGE} for platform in documented["platforms"]]
    converge = scenario["ansible"]["playbooks"]["converge"]
    scenario["ansible"]["playbooks"] = {"converge": converge, **documented["ansible"]["playbooks"]}
    (project.folder / SCENARIO).write_text(yaml.safe_dump(scenario))
    project.test(engine)


def test_the_inventory_and_its_vault(project: Project, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("example")
    vault = f"--vault-password-file={tmp_path / 'password'}"
    # Ansible masks the value itself
    said = project.run(
        "ansible", "etcd", vault, "-m", "debug", "-a", "msg={{ 'replace this password' in shop_password }}"
    )
    assert said.count('"msg": true') == 3


def test_actionlint_accepts_the_workflow() -> None:
    actionlint = go_programs.build(*ACTIONLINT, ["actionlint"]) / "actionlint"
    workflows = sorted(EXAMPLE.glob(".github/workflows/*.yml"))
    done(str(actionlint), f"-shellcheck={PROGRAMS / 'shellcheck'}", *map(str, workflows), timeout=300)
