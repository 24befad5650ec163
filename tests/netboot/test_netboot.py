# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From bare metal to a member: a virtual machine with an empty disk is switched on. make test-netboot.

A local host is the cluster and the server; QEMU emulates the machine in software, on the host's bridge. Installs what
is missing of QEMU and iPXE, and takes everything away at the end.
"""

import json
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from localhosts import cluster, plan
from support import debian
from support.commands import ROOT, done
from support.lab import DISTRIBUTION_ETCD, Lab, words
from support.shared import shared
from support.wait import wait

FILES = Path("/var/cache/flotilla/netboot")
CLUSTER, SERVER = "nb", "nb-01"
PACKAGES = ("curl", "dnsmasq-base", "ipxe-qemu", "ovmf", "qemu-system-x86")
UEFI = Path("/usr/share/OVMF/OVMF_CODE.fd"), Path("/usr/share/OVMF/OVMF_VARS.fd")
PATIENCE = 1800.0  # a machine that is emulated beside other work takes many times as long
DISK_SIZE = 4 << 30
DATA = b"somebody's data".ljust(440, b"\0") + bytes(70) + b"\x55\xaa"


def run(*argv: str, timeout: float = 900, check: bool = True, **environment: str) -> str:
    return done(*argv, timeout=timeout, check=check, **{"LANG": "C.UTF-8", **environment})[0]


@dataclass(frozen=True)
class Machine:
    """A virtual machine: its name, what the inventory says of it, and its place in the bridge."""

    name: str
    mac: str
    address: str
    tap: str


@dataclass(frozen=True)
class BootServer:
    """The host that serves the installer, and the machines that it knows."""

    lab: Lab
    machines: tuple[Machine, ...]
    url: str

    def play(self, playbook: str, *arguments: str) -> str:
        return self.lab.play(playbook, more=["-i", str(self.lab.folder / "bare.json"), *arguments])

    def on(self, script: str, check: bool = True) -> str:
        return self.lab.on(SERVER, script, check=check)

    def changed(self, said: str) -> dict[str, int]:
        """How much a play has changed on each host."""
        return {host: int(number) for host, number in re.findall(r"(?m)^(\S+) +: ok=\d+ +changed=(\d+)", said)}

    def get(self, path: str) -> tuple[int, str]:
        """Status and body of what the server has, as a machine sees it."""
        said = run("curl", "--silent", "--max-time", "20", "--write-out", "\n%{http_code}", f"{self.url}/{path}")
        body, _newline, status = said.rpartition("\n")
        return int(status), body

    def key(self, machine: Machine) -> str:
        """Name of the machine's folder, which its script tells."""
        status, script = self.get(f"machines/{machine.mac.replace(':', '-')}.ipxe")
        assert status == 200
        found = re.search("keys/([0-9a-f]{32})/boot.ipxe", script)
        assert found, script
        return found[1]


def write_inventory(folder: Path, machines: tuple[Machine, ...], subnet: str, gateway: str) -> None:
    sums = dict(reversed(line.split()) for line in (FILES / "SHA256SUMS").read_text().splitlines())
    public = (cluster.directory(CLUSTER) / "id_ed25519.pub").read_text().strip()
    bare = {
        one.name: {
            "ansible_host": one.address,
            "netboot_disk": "/dev/vda",
            "cloud_config_description": {
                "ssh_authorized_keys": [public],
                "networks": [{"name": "lan0", "mac": one.mac, "addresses": ["$private_ipv4/24"], "gateway": gateway}],
            },
        }
        for one in machines
    }
    variables = {
        "cloud_config_member": True,
        "cloud_config_allow_secrets": True,
        "cloud_config_packages": [],  # the image has them
        "etcd_source": "distribution",
    }
    server: dict[str, object] = {"netboot_subnet": subnet, "netboot_kernel_arguments": ["console=ttyS0"]}
    for name, file in (("kernel", "vmlinuz"), ("initrd", "initrd.img"), ("image", "disk.img.gz")):
        server |= {f"netboot_{name}_url": str(FILES / file), f"netboot_{name}_sha256": sums[file]}
    whole = {
        # with users in etcd, a machine is listed only once a play has made the machine's own
        "machines": {"hosts": dict.fromkeys(bare), "vars": {"fleet_etcd_auth": False}},
        "bare": {"hosts": bare, "vars": variables},
        "netboot": {"hosts": {SERVER: None}, "vars": server},
    }
    (folder / "bare.json").write_text(json.dumps(whole))


@shared
def server(folder: Path) -> Iterator[BootServer]:
    """A cluster of one host, which serves two machines that are off."""
    debian.install(*PACKAGES)
    run(sys.executable, "tools/netboot_image.py", str(FILES))
    taps = ("nb-tap1", "nb-tap2")
    with Lab(folder, CLUSTER, "nb-", 1, packages="installed", variables=DISTRIBUTION_ETCD) as hosts:
        known = cluster.load(CLUSTER)
        machines = tuple(
            Machine(f"nb-vm{number}", f"52:54:00:6e:62:{number:02x}", str(known.gateway + 100 + number), tap)
            for number, tap in enumerate(taps, 1)
        )
        write_inventory(folder, machines, str(known.subnet), str(known.gateway))
        try:
            for tap in taps:
                run("ip", "tuntap", "add", "dev", tap, "mode", "tap")
                run("ip", "link", "set", "dev", tap, "master", plan.bridge_name(CLUSTER), "up")
            made = BootServer(hosts, machines, f"http://{hosts.address(SERVER)}:8090")
            made.play("site.yml", "--limit", SERVER)
            made.play("netboot.yml")
            yield made
        finally:
            for tap in taps:
                run("ip", "link", "delete", "dev", tap, check=False)


class Power:
    """A machine that is switched on, with a disk in a file and a console in another.

    :arg content: what a new disk begins with; None keeps the disk that the machine has
    """

    def __init__(self, server: BootServer, machine: Machine, content: bytes | None = b"", uefi: bool = False) -> None:
        self.disk, self.log = server.lab.folder / f"{machine.name}.disk", server.lab.folder / f"{machine.name}.console"
        self.log.unlink(missing_ok=True)
        if content is not None:
            with self.disk.open("wb") as stream:
                stream.truncate(DISK_SIZE)
                stream.write(content)
        devices = [
            f"tap,id=net,ifname={machine.tap},script=no,downscript=no",
            # with UEFI it has no program of its own, as most that are no emulated ones: firmware fetches iPXE
            f"virtio-net-pci,netdev=net,mac={machine.mac},bootindex=1{',romfile=' * uefi}",
            f"if=none,id=disk,file={self.disk},format=raw,cache=unsafe",
            "virtio-blk-pci,drive=disk,bootindex=2",
            "virtio-rng-pci",
        ]
        kinds = ("-netdev", "-device", "-drive", "-device", "-device")
        # one plain processor: a second one spins, and newer features are slow to emulate
        argv = ["qemu-system-x86_64", "-machine", "pc,accel=tcg,graphics=off", "-cpu", "qemu64", "-m", "2048"]
        if uefi:
            variables = server.lab.folder / f"{machine.name}.variables"
            shutil.copy(UEFI[1], variables)
            argv += ["-drive", f"if=pflash,format=raw,readonly=on,file={UEFI[0]}"]
            argv += ["-drive", f"if=pflash,format=raw,file={variables}"]
            # it would ask in vain for minutes before it goes on to the disk
            argv += ["-fw_cfg", "name=opt/org.tianocore/IPv6PXESupport,string=n"]
        argv += ["-nodefaults", "-no-user-config", "-display", "none", "-serial", f"file:{self.log}"]
        argv += [word for pair in zip(kinds, devices, strict=True) for word in pair]
        self.begun = time.monotonic()
        # it ends with the tests, however they end
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *argv], stdin=subprocess.DEVNULL)

    def console(self) -> str:
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def seconds_until(self, what: str, is_so: Callable[[], bool]) -> float:
        """Wait, and return the seconds since power-on."""

        def ready() -> bool:
            if self.process.poll() is not None:
                pytest.fail(f"QEMU has ended: {self.console()[-3000:]}")
            return is_so()

        wait(f"{what} (see {self.log})", PATIENCE, ready, 1)
        return time.monotonic() - self.begun

    def off(self) -> None:
        self.process.kill()
        self.process.wait()


def watch(server: BootServer, power: Power) -> None:
    """From power-on to the list of machines."""
    marks = [
        ("the installer runs", lambda: "flotilla: writing" in power.console()),
        ("installed", lambda: "the server knows" in power.console()),
        ("boots from its disk", lambda: power.console().count("Linux version") == 2),
        ("listed by fleet", lambda: len(server.lab.machines()) == 2),
    ]
    print()
    for what, is_so in marks:
        print(f"{power.seconds_until(what, is_so):6.1f} s after power-on: {what}")


@pytest.fixture
def member(server: BootServer) -> Iterator[Power]:
    """The first machine, which is one of the cluster's."""
    power = Power(server, server.machines[0])
    try:
        watch(server, power)
        yield power
    finally:
        power.off()


@pytest.mark.fresh(read_only=True)
def test_a_second_run_changes_nothing_and_check_mode_agrees(server: BootServer) -> None:
    assert set(server.changed(server.play("netboot.yml", "--check")).values()) == {0}
    assert set(server.changed(server.play("netboot.yml")).values()) == {0}


@pytest.mark.fresh(read_only=True)
def test_an_unknown_machine_boots_locally(server: BootServer) -> None:
    status, script = server.get("machines/52-54-00-00-00-99.ipxe")
    assert (status, script) == (
        200,
        "#!ipxe\n" + (ROOT / "roles/netboot/files/local.ipxe").read_text().rstrip("\n") + "\n",
    )


@pytest.mark.fresh(read_only=True)
def test_firmware_gets_ipxe(server: BootServer) -> None:
    for name in ("undionly.kpxe", "snponly.efi"):
        address = server.url.split("/")[2].split(":")[0]
        server.on(f"cd /run && busybox tftp -g -r {name} {address} && cmp {name} /usr/lib/ipxe/{name}")


@pytest.mark.fresh(read_only=True)
def test_documents_are_found_by_their_machine_alone(server: BootServer) -> None:
    assert server.get(f"keys/{server.key(server.machines[0])}/user-data")[0] == 200
    for path in ("", "keys/", "machines/", "keys/" + "0" * 32 + "/user-data", "../state/installed/", "installed/x"):
        assert server.get(path)[0] in (403, 404), path
    # a word about a machine that nobody knows
    put = [
        "curl",
        "--silent",
        "--request",
        "PUT",
        "--data",
        "x",
        "--output",
        "/dev/null",
        "--write-out",
        "%{http_code}",
    ]
    assert run(*put, f"{server.url}/installed/{'0' * 32}") == "404"
    assert server.on("find /var/lib/flotilla/netboot/state -type f") == ""
    assert (
        server.on("setpriv --reuid=nobody --clear-groups ls /var/lib/flotilla/netboot/http 2>&1 || :").count("denied")
        == 1
    )


def a_bare_machine_becomes_a_member(server: BootServer, member: Power) -> None:
    machine = server.machines[0]
    listed = server.on("fleetctl list-machines --no-legend")
    assert machine.address in listed
    assert len(listed.splitlines()) == 2
    # installed once, and then from its disk
    assert member.console().count("flotilla: writing") == 1
    assert member.console().count("Booting from the local disk") == 1


def it_is_what_the_inventory_says(server: BootServer, member: Power) -> None:
    """As the installer had it: one address, on an interface of that name."""
    machine = server.machines[0]
    folder = cluster.directory(CLUSTER)
    ssh = ["ssh", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "ConnectTimeout=60",
           "-o", "LogLevel=ERROR", "-i", str(folder / "id_ed25519"), f"core@{machine.address}"]  # fmt: skip
    script = "hostname; ip -o -4 address show dev lan0; ip route; df --output=size / | tail -1; cat /proc/cmdline"
    said = run(*ssh, script, check=False)
    assert said.splitlines()[0] == machine.name
    assert f"{machine.address}/24" in said
    assert "default via" in said
    assert "flotilla." not in said
    assert int(said.splitlines()[-2]) > DISK_SIZE / 1024 * 0.8


def nobody_gets_the_documents_of_an_installed_machine(server: BootServer, member: Power) -> None:
    key = server.key(server.machines[0])
    for name in ("user-data", "orders", "boot.ipxe"):
        assert server.get(f"keys/{key}/{name}")[0] == 404
    assert key in server.on("ls /var/lib/flotilla/netboot/state/installed")
    said = server.play("netboot.yml")
    assert server.changed(said) == {SERVER: 1, **{one.name: 0 for one in server.machines}}
    assert "1 of 2 machines are installed; waiting: nb-vm2" in words(said)
    assert key not in server.on("ls /var/lib/flotilla/netboot/http/keys")
    assert set(server.changed(server.play("netboot.yml")).values()) == {0}


def it_boots_from_its_disk_with_uefi_too(server: BootServer, member: Power) -> None:
    """The firmware has no part in writing a disk, which takes minutes here."""
    member.off()
    power = Power(server, server.machines[0], None, uefi=True)
    try:
        power.seconds_until("the installed kernel", lambda: "root=LABEL=flotilla" in power.console())
    finally:
        power.off()
    assert power.console().count("Booting from the local disk") == 1


@pytest.mark.fresh
def test_the_first_machine_is_installed(server: BootServer, member: Power) -> None:
    a_bare_machine_becomes_a_member(server, member)
    it_is_what_the_inventory_says(server, member)
    nobody_gets_the_documents_of_an_installed_machine(server, member)
    it_boots_from_its_disk_with_uefi_too(server, member)


@pytest.fixture
def another_server(server: BootServer, tmp_path: Path) -> Iterator[None]:
    """The network has a DHCP server of its own, which knows nothing of all this."""
    known = cluster.load(CLUSTER)
    addresses = f"{known.gateway + 200},{known.gateway + 210},1h"
    argv = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--port=0", "--bind-interfaces", "--user=root"]
    argv += [f"--interface={plan.bridge_name(CLUSTER)}", f"--dhcp-range={addresses}"]
    dhcp = subprocess.Popen([*argv, f"--dhcp-leasefile={tmp_path}/leases"], stderr=subprocess.DEVNULL)
    yield
    dhcp.terminate()
    dhcp.wait(30)
    server.play("netboot.yml")


@pytest.mark.parametrize("uefi", [False, True], ids=["bios", "uefi"])
@pytest.mark.usefixtures("another_server")
def test_beside_another_dhcp_server_a_disk_with_data_is_left_alone(server: BootServer, uefi: bool) -> None:
    machine = server.machines[1]
    server.play("netboot.yml", "-e", "netboot_dhcp=proxy")
    report = f"/var/lib/flotilla/netboot/state/failed/{server.key(machine)}"
    server.on(f"rm -f {report}")
    power = Power(server, machine, DATA, uefi=uefi)
    try:
        power.seconds_until("refused", lambda: "/dev/vda is not empty" in power.console())
        told = wait("the machine's report", 60, lambda: server.on(f"cat {report}"), 1)
    finally:
        power.off()
    assert "/dev/vda is not empty and stays as it is" in told
    with power.disk.open("rb") as stream:
        assert stream.read(512) == DATA
        assert not stream.read(1 << 20).strip(b"\0")
    assert "failed, see /var/lib/flotilla/netboot/state/failed: nb-vm2" in words(server.play("netboot.yml"))
