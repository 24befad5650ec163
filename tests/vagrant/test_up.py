# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The walkthrough: vagrant up, and three machines are one cluster.

With a box made here; LXC: make test-vagrant, libvirt with machines that are emulated in software: make
test-vagrant-libvirt. Installs Debian's packages that are missing, and takes machines and networks away at the end.
"""

import json
import shutil
import ssl
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest
from localhosts import packages
from support import debian
from support.commands import ANSIBLE_PLAYBOOK, ROOT, done
from support.wait import wait

CACHE = Path("/var/cache/flotilla/vagrant")
NAMES = ("core-01", "core-02", "core-03")
DOCKER_PORT = 23750

pytestmark = pytest.mark.root


def run(*argv: str, cwd: Path = ROOT, timeout: float = 600, check: bool = True, **environment: str) -> str:
    return done(*argv, cwd=cwd, timeout=timeout, check=check, **{"LANG": "C.UTF-8", **environment})[0]


class Lxc:
    """Containers on a bridge of their own."""

    name = "lxc"
    prefix = "10.78.9"
    packages = ("libarchive-tools", "lxc", "sudo", "vagrant-lxc")
    timeout = 400.0
    _bridge = "flo-vagrant"
    settings = f'$lxc_bridge = "{_bridge}"\n'
    variables: tuple[str, ...] = ()

    def start(self) -> None:
        run("ip", "link", "add", self._bridge, "type", "bridge")
        run("ip", "address", "add", f"{self.prefix}.1/24", "dev", self._bridge)
        run("ip", "link", "set", self._bridge, "up")

    def stop(self) -> None:
        run("ip", "link", "delete", self._bridge, check=False)


class Libvirt:
    """Machines that QEMU emulates, under libvirt daemons that are started for them: nothing else here starts any."""

    name = "libvirt"
    prefix = "10.78.11"
    packages = (
        *("dnsmasq-base", "libvirt-clients", "libvirt-daemon-driver-qemu", "libvirt-daemon-system", "qemu-system-x86"),
        *("qemu-utils", "vagrant-libvirt"),
    )
    timeout = 1800.0
    # a kernel may have /dev/kvm and still run no guest to the end: QEMU emulates everywhere
    settings = '$libvirt_driver = "qemu"\n$vm_memory = 2048\n'
    variables: tuple[str, ...] = ("-e", f"@{ROOT}/vagrant/emulated.yml")
    # as root, who runs the test, and without what systemd would have to be there for
    _configuration = (
        'user = "root"\ngroup = "root"\nsecurity_driver = "none"\ncgroup_controllers = []\nnamespaces = []\n'
        "dynamic_ownership = 0\nremember_owner = 0\n"
    )
    _settings = Path("/etc/libvirt/qemu.conf")
    _daemons = ("virtlogd", "libvirtd")

    def __init__(self) -> None:
        self._running: list[subprocess.Popen[bytes]] = []
        self._before = b""
        self._networks: set[str] = set()

    def start(self) -> None:
        self._before = self._settings.read_bytes()
        self._settings.write_text(self._configuration)
        Path("/run/libvirt").mkdir(exist_ok=True)  # for the daemons' sockets and locks
        for daemon in self._daemons:
            self._running.append(subprocess.Popen([f"/usr/sbin/{daemon}"], stderr=subprocess.DEVNULL))
            time.sleep(1)
        wait("libvirtd", 30, lambda: self._virsh("uri").startswith("qemu:"))
        self._networks = set(self._virsh("net-list", "--all", "--name").split())

    def _virsh(self, *arguments: str) -> str:
        return run("virsh", "--connect", "qemu:///system", *arguments, check=False)

    def stop(self) -> None:
        for network in set(self._virsh("net-list", "--all", "--name").split()) - self._networks:
            self._virsh("net-destroy", network)
            self._virsh("net-undefine", network)
        box = "flotilla-debian-libvirt_vagrant_box_image"
        for volume in self._virsh("vol-list", "default").split():
            if volume.startswith(box):
                self._virsh("vol-delete", volume, "default")
        for daemon in reversed(self._running):
            daemon.terminate()
            daemon.wait(30)
        if self._before:
            self._settings.write_bytes(self._before)


@pytest.fixture(scope="module", params=[Lxc, Libvirt], ids=["lxc", "libvirt"])
def provider(request: pytest.FixtureRequest) -> Lxc | Libvirt:
    made: Lxc | Libvirt = request.param()
    return made


@pytest.fixture(scope="module")
def folder(provider: Lxc | Libvirt, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A copy of vagrant/ with settings, a box, and documents of three machines."""
    debian.install(*provider.packages)
    box = CACHE / f"flotilla-debian-{provider.name}.box"
    run(sys.executable, "tools/vagrant_box.py", str(box), "--provider", provider.name, timeout=1800)
    made = tmp_path_factory.mktemp("walkthrough") / "vagrant"
    ignored = shutil.ignore_patterns("config.rb", "user-data", "seeds", "boxes", ".vagrant")
    shutil.copytree(ROOT / "vagrant", made, ignore=ignored)
    (made / "boxes").mkdir()
    (made / "boxes" / box.name).symlink_to(box)
    settings = f'$address_prefix = "{provider.prefix}"\n$expose_docker_tcp = {DOCKER_PORT}\n'
    (made / "config.rb").write_text(settings + provider.settings)
    documents(made, provider)
    try:
        provider.start()
        yield made
    finally:
        vagrant(made, "destroy", "--force", check=False)
        provider.stop()


def documents(folder: Path, provider: Lxc | Libvirt) -> None:
    """What the machines read at their first boot, written before there is any."""
    play = ["-i", str(folder / "inventory.vagrant.yml"), str(folder / "documents.yml"), *provider.variables]
    # the box has the packages, and there is no internet
    play += ["-e", '{"cloud_config_packages": [], "etcd_source": "distribution"}']
    run(*ANSIBLE_PLAYBOOK, *play, **environment(folder), VAGRANT_DEFAULT_PROVIDER=provider.name)


def environment(folder: Path) -> dict[str, str]:
    return {"ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "VAGRANT_HOME": str(folder / ".home")}


def vagrant(folder: Path, *arguments: str, check: bool = True, timeout: float = 600) -> str:
    return run("vagrant", *arguments, cwd=folder, check=check, timeout=timeout, **environment(folder))


@dataclass(frozen=True)
class Up:
    """Machines that are one cluster: their folder, their addresses, and the seconds that it took."""

    folder: Path
    prefix: str
    seconds: float

    def ssh(self, name: str, script: str) -> str:
        return vagrant(self.folder, "ssh", name, "-c", script)


@pytest.fixture(scope="module")
def up(provider: Lxc | Libvirt, folder: Path) -> Up:
    """The machines, as soon as three of them are listed."""
    begun = time.monotonic()
    vagrant(folder, "up", "--provision", "--provider", provider.name, timeout=provider.timeout)
    # asked from inside: each start of Vagrant takes seconds from machines that are emulated on the same processors
    listed = (
        f"for try in $(seq {provider.timeout // 5:.0f}); do fleetctl list-machines --no-legend > /tmp/listed;"
        f" test $(grep -c '{provider.prefix}' /tmp/listed) = {len(NAMES)} && break; sleep 1; done; cat /tmp/listed"
    )
    machines = vagrant(folder, "ssh", "core-01", "-c", listed, timeout=provider.timeout)
    assert machines.count(provider.prefix) == len(NAMES), machines
    return Up(folder, provider.prefix, time.monotonic() - begun)


def test_three_machines_are_one_cluster(up: Up, record_property: pytest.RecordProperty) -> None:
    record_property("seconds", up.seconds)
    print(f"\n{up.seconds:.1f} s from vagrant up to three machines listed")


def test_the_network_connects_them(up: Up, provider: Lxc | Libvirt) -> None:
    """A virtual machine has Debian's kernel, and so its WireGuard. Other local hosts have wireguard-go."""
    links = "until flotilla network >/tmp/links || [ $SECONDS -gt 180 ]; do sleep 3; done; cat /tmp/links"
    seen = up.ssh("core-01", f"{links}; ip -details link show flotilla-mesh")
    assert seen.split().count("encrypted") == 6, seen
    assert provider.name != "libvirt" or "wireguard" in seen.split(), seen


def test_vagrants_own_key_is_gone(up: Up) -> None:
    keys = up.ssh("core-02", "cat ~/.ssh/authorized_keys")
    assert "ssh-rsa" in keys
    assert packages.VAGRANT_KEY.split()[1] not in keys


def test_the_inventory_has_them(up: Up) -> None:
    program = str(Path(sys.executable).with_name("ansible-inventory"))
    inventory = str(up.folder / "inventory.vagrant.yml")
    listed = json.loads(run(program, "-i", inventory, "--list", **environment(up.folder)))
    assert set(listed["machines"]["hosts"]) == set(listed["etcd"]["hosts"]) == set(NAMES)
    first = listed["_meta"]["hostvars"]["core-01"]
    # where other machines reach it: with libvirt Vagrant has a network of its own
    address = first.get("bootstrap_address", first["ansible_host"])
    assert address["__ansible_unsafe"] == f"{up.prefix}.101"


def test_a_unit_runs(up: Up) -> None:
    script = (
        "printf '[Service]\\nExecStart=/bin/sleep infinity\\n[X-Fleet]\\nGlobal=true\\n' > /tmp/all.service;"
        " fleetctl start --no-block /tmp/all.service;"
        " for try in $(seq 60); do fleetctl list-units --no-legend > /tmp/seen;"
        " test $(grep -c running /tmp/seen) = 3 && break; sleep 0.5; done; cat /tmp/seen"
    )
    seen = up.ssh("core-03", script)
    assert seen.count("running") == len(NAMES), seen


def test_vagrants_user_reaches_docker(up: Up) -> None:
    """As docker's own client does by ssh."""
    assert up.ssh("core-01", "docker version --format '{{.Server.Os}}'").strip() == "linux"


def test_docker_has_a_port_for_who_has_a_certificate(up: Up) -> None:
    files = up.folder / "seeds/.pki/core-01"
    context = ssl.create_default_context(cafile=str(files / "docker-ca.crt"))
    place = f"{up.prefix}.101:2376" if up.prefix == Lxc.prefix else f"127.0.0.1:{DOCKER_PORT}"
    address = f"https://{place}/version"
    with pytest.raises(OSError, match="certificate"):
        urllib.request.urlopen(address, context=context, timeout=60).read()
    context.load_cert_chain(files / "docker-client.crt", files / "docker-client.key")
    with urllib.request.urlopen(address, context=context, timeout=60) as answer:
        assert json.load(answer)["Os"] == "linux"


def handed_over(up: Up, system: str, documents: Mapping[str, str]) -> str:
    """What a machine says to these documents when it is of this system."""
    given = "/tmp/flotilla-documents"
    wrote = " ".join(f"printf '{text}' > {given}/{name};" for name, text in documents.items())
    script = (ROOT / "vagrant/lib/documents.sh").read_text()
    pretend = f"echo ID={system} > /run/system; mount --bind /run/system /etc/os-release"
    return up.ssh(
        "core-02",
        f"mkdir -p {given}; {wrote} cat > /tmp/documents.sh <<'OVER'\n{script}OVER\n"
        f"sudo unshare --mount sh -c '{pretend}; sh /tmp/documents.sh 2>&1'; echo ended with $?; test ! -e {given}",
    )


def test_documents_that_a_machine_does_not_read_are_refused(up: Up) -> None:
    said = handed_over(up, "debian", {"user-data": "#cloud-config\\ncoreos: {}\\n"})
    assert "has the section 'coreos', which only Flatcar reads" in said
    assert "ended with 1" in said
    said = handed_over(up, "flatcar", {"user-data": "#cloud-config\\n", "meta-data": "instance-id: i-1\\n"})
    assert "take $update_channel out of config.rb" in said
    assert "ended with 1" in said


def test_flatcar_gets_its_document_where_it_looks(up: Up) -> None:
    assert "ended with 0" in handed_over(up, "flatcar", {"user-data": "#cloud-config\\ncoreos: {}\\n"})
    found = up.ssh("core-02", "sudo cat /var/lib/flatcar-vagrant/vagrantfile-user-data")
    assert found == "#cloud-config\ncoreos: {}\n"


def test_the_provider_knows_every_setting(provider: Lxc | Libvirt, tmp_path: Path) -> None:
    """Only a provider's own plugin can say that, and it says it of one that is wrong."""
    debian.install(*provider.packages)
    ignored = shutil.ignore_patterns("config.rb", "user-data", "seeds", "boxes", ".vagrant")
    copy, name = Path(shutil.copytree(ROOT / "vagrant", tmp_path / "vagrant", ignore=ignored)), provider.name
    settings = {"VAGRANT_HOME": str(copy / ".home"), "VAGRANT_DEFAULT_PROVIDER": name, "LANG": "C.UTF-8"}
    done("vagrant", "validate", cwd=copy, timeout=120, **settings)
    text, block = (copy / "Vagrantfile").read_text(), f"provider :{name} do |{name}, override|\n"
    assert block in text
    (copy / "Vagrantfile").write_text(text.replace(block, f"{block}        {name}.no_such_setting = 1\n"))
    with pytest.raises(AssertionError, match="no_such_setting"):
        done("vagrant", "validate", cwd=copy, timeout=120, **settings)
