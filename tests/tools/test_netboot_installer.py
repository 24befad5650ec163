# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the installer of role netboot does, its functions run by a shell with files in place of disks and a server."""

import bz2
import gzip
import hashlib
import lzma
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

INSTALLER = Path(__file__).resolve().parents[2] / "roles/netboot/files/installer.sh"
MIB = 1 << 20

#: Programs of an initramfs that change a machine, or that a test has no right to use.
STAND_INS = """
ip() { echo "ip $*"; }
modprobe() { echo "modprobe $*"; }
ipconfig() { echo "ipconfig $*"; }
blockdev() { stat -L -c %s "$2"; }
fetch() { cat "$1"; }
sync() { :; }
say() { echo "$*"; }
"""


def shell(folder: Path, script: str) -> subprocess.CompletedProcess[str]:
    text = INSTALLER.read_text().replace("/run/", f"{folder}/").replace("/sys/", f"{folder}/sys/")
    whole = f"{text}\n{STAND_INS}\n{script}\n"
    return subprocess.run(["sh", "-c", whole], capture_output=True, text=True, timeout=60, check=False)


def test_nothing_happens_by_itself(tmp_path: Path) -> None:
    done = subprocess.run(["sh", str(INSTALLER)], capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


@pytest.mark.parametrize(
    ("step", "said"),
    [
        ("name,eth9,lan0", ["ip link set dev eth9 down", "ip link set dev eth9 name lan0"]),
        ("name,lan0,lan0", []),
        ("vlan,storage,bond0,20", ["modprobe 8021q", "ip link set dev bond0 up",
                                   "ip link add link bond0 name storage type vlan id 20"]),
        ("mtu,lan0,9000", ["ip link set dev lan0 mtu 9000"]),
        ("up,lan0", ["ip link set dev lan0 up"]),
        ("address,lan0,192.0.2.11/24", ["ip address add 192.0.2.11/24 dev lan0"]),
        ("route,lan0,0.0.0.0/0,192.0.2.1", ["ip route add 0.0.0.0/0 via 192.0.2.1 dev lan0"]),
        ("route,lan0,192.0.2.1/32", ["ip route add 192.0.2.1/32 dev lan0"]),
        ("dhcp,lan0", ["ipconfig -t 60 -c dhcp -d lan0"]),
        ("frobnicate,lan0", ["does not know how to 'frobnicate'"]),
    ],
)  # fmt: skip
def test_a_step_of_the_network(tmp_path: Path, step: str, said: list[str]) -> None:
    assert shell(tmp_path, f"step '{step}'").stdout.splitlines() == said


def make_files(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def test_interfaces_swap_their_names(tmp_path: Path) -> None:
    """The kernel counts in the order of its finds, and the inventory in another."""
    net = {"eth0": "52:54:00:00:00:02", "eth1": "52:54:00:00:00:01"}
    for number, (name, mac) in enumerate(net.items(), 2):
        make_files(tmp_path / "sys/class/net" / name, {"address": f"{mac}\n", "ifindex": f"{number}\n", "device": ""})
    renames = f"""
    ip() {{ [ "$5" != name ] || {{ [ ! -e {tmp_path}/sys/class/net/$6 ] && mv {tmp_path}/sys/class/net/$4 {tmp_path}/sys/class/net/$6; }}; }}
    step name,52:54:00:00:00:01,eth0; step name,52:54:00:00:00:02,eth1
    """  # noqa: E501
    assert shell(tmp_path, renames).returncode == 0
    found = {one.name: (one / "address").read_text().strip() for one in (tmp_path / "sys/class/net").iterdir()}
    assert found == {"eth0": "52:54:00:00:00:01", "eth1": "52:54:00:00:00:02"}


def test_a_disk_that_cannot_be_read_is_not_empty(tmp_path: Path) -> None:
    (tmp_path / "disk").write_bytes(bytes(8 * MIB))
    broken = 'dd() { case "$*" in *skip*) command dd "$@" ;; *) return 1 ;; esac; }'
    assert shell(tmp_path, f"is_empty {tmp_path}/disk").returncode == 0
    assert shell(tmp_path, f"{broken}\nis_empty {tmp_path}/disk").returncode == 1
    assert shell(tmp_path, f"blockdev() {{ return 1; }}\nis_empty {tmp_path}/disk").returncode == 1


@pytest.mark.parametrize(
    ("disks", "lasting"),
    [
        ({"sda": 9, "sr0": 9, "fd0": 9, "mmcblk0boot0": 9, "sdb": 0}, True),  # an empty reader of cards
        ({"sda": 9, "sdb": 9}, False),
        ({"sda": 9, "nvme0n1": 9}, False),
    ],
)
def test_a_name_of_the_kernel_lasts_when_there_is_one_disk(
    tmp_path: Path, disks: dict[str, int], lasting: bool
) -> None:
    make_files(tmp_path / "sys/block", {f"{name}/size": f"{size}\n" for name, size in disks.items()})
    make_files(tmp_path / "sys/block", {f"{name}/device": "" for name in disks} | {"loop0/size": "9\n"})
    assert (shell(tmp_path, "is_lasting /dev/sda").returncode == 0) is lasting
    assert shell(tmp_path, "is_lasting /dev/disk/by-id/ata-1").returncode == 0


@pytest.mark.parametrize(
    ("written", "empty"),
    [
        ({}, True),
        ({510: b"\x55\xaa"}, False),  # a partition table
        ({1080: b"\x53\xef"}, False),  # ext4
        ({65536: b"_BHRfS_M"}, False),  # btrfs
        ({8 * MIB - 65536: b"RAID"}, False),
        ({8 * MIB - 512: b"EFI PART"}, False),  # the copy of a partition table
        ({8 * MIB + 4096 - 512: b"EFI PART"}, False),  # on a disk that is no whole number of mebibytes
        ({4 * MIB: b"data in the middle"}, True),
    ],
)
def test_a_disk_is_empty_when_nothing_can_be_lost(tmp_path: Path, written: dict[int, bytes], empty: bool) -> None:
    disk = tmp_path / "disk"
    with disk.open("wb") as stream:
        stream.truncate(8 * MIB + 4096)
        for at, data in written.items():
            stream.seek(at)
            stream.write(data)
    assert (shell(tmp_path, f"is_empty {disk}").returncode == 0) is empty


CONTENT = bytes(range(256)) * 4096
PACKERS: dict[str, Callable[[bytes], bytes]] = {
    "gzip": gzip.compress,
    "xz": lzma.compress,
    "bzip2": bz2.compress,
    "none": bytes,
}


def write(folder: Path, image: bytes, unpack: str, digest: str, disk: str = "") -> subprocess.CompletedProcess[str]:
    (folder / "image").write_bytes(image)
    script = f"image={folder}/image sha256={digest} unpack={unpack} disk={disk or folder / 'disk'}; write_image"
    return shell(folder, f"{script} || {{ cat {folder}/failed; exit 1; }}")


@pytest.mark.parametrize("unpack", PACKERS)
def test_an_image_goes_to_the_disk_as_it_is(tmp_path: Path, unpack: str) -> None:
    packed = PACKERS[unpack](CONTENT)
    done = write(tmp_path, packed, unpack, hashlib.sha256(packed).hexdigest())
    assert done.returncode == 0, done.stdout + done.stderr
    assert (tmp_path / "disk").read_bytes() == CONTENT


def test_an_image_that_is_another_is_refused(tmp_path: Path) -> None:
    done = write(tmp_path, CONTENT, "none", "0" * 64)
    assert done.returncode == 1
    assert f"the image has the SHA-256 {hashlib.sha256(CONTENT).hexdigest()} in place of 000" in done.stdout


def test_an_image_that_ends_early_is_refused(tmp_path: Path) -> None:
    packed = gzip.compress(CONTENT)
    done = write(tmp_path, packed[:-100], "gzip", hashlib.sha256(packed).hexdigest())
    assert done.returncode == 1
    assert "cannot unpack" in done.stdout
    assert "SHA-256" in done.stdout


def test_a_disk_stays_empty_until_all_of_the_image_is_there(tmp_path: Path) -> None:
    """A machine that loses power before finds a disk that it may write."""
    disk = tmp_path / "disk"
    disk.write_bytes(bytes(8 * MIB))
    image = CONTENT * 4
    cut = "put() { case $1 in seek=1) dd $1 of=$disk bs=1048576 conv=notrunc 2>/dev/null ;; *) exit 9 ;; esac; }"
    (tmp_path / "image").write_bytes(image)
    sha = hashlib.sha256(image).hexdigest()
    script = f"{cut}\nimage={tmp_path}/image sha256={sha} unpack=none disk={disk}; write_image"
    assert shell(tmp_path, script).returncode == 9
    assert disk.read_bytes() == bytes(MIB) + image[MIB:] + bytes(4 * MIB)
    assert shell(tmp_path, f"is_empty {disk}").returncode == 0


def test_a_disk_that_is_too_small_is_told(tmp_path: Path) -> None:
    packed = gzip.compress(CONTENT)
    done = write(tmp_path, packed, "gzip", hashlib.sha256(packed).hexdigest(), disk="/dev/full")
    assert done.returncode == 1
    assert "cannot write it to /dev/full" in done.stdout
    assert "SHA-256" not in done.stdout


def test_the_server_gets_a_request_that_it_understands(tmp_path: Path) -> None:
    script = f"""
    nc() {{ echo "$*" > {tmp_path}/called; cat > {tmp_path}/sent; printf 'HTTP/1.1 201 Created\\r\\n'; }}
    url=http://192.0.2.2:8090 key=0123
    report failed 'there is no disk'
    """
    assert shell(tmp_path, script).returncode == 0
    assert (tmp_path / "called").read_text() == "-w 10 192.0.2.2 8090\n"
    head, body = (tmp_path / "sent").read_bytes().split(b"\r\n\r\n")
    assert head == b"PUT /failed/0123 HTTP/1.0\r\nHost: 192.0.2.2:8090\r\nContent-Length: 16"
    assert body == b"there is no disk"
    refused = script.replace("201 Created", "404 Not Found")
    assert shell(tmp_path, refused).returncode == 1


ORDERS = """\
disk {disk}
wipe {wipe}
image {image}
sha256 {sha}
unpack none
label flotilla
seed /seed
machine core-01 1
"""


def attempt(folder: Path, wipe: str, more: str = "") -> subprocess.CompletedProcess[str]:
    """One attempt at a disk that somebody uses."""
    disk, image = folder / "disk", folder / "image"
    disk.write_bytes(IN_USE)
    image.write_bytes(CONTENT)
    sha = hashlib.sha256(CONTENT).hexdigest()
    (folder / "orders-there").write_text(ORDERS.format(disk=disk, wipe=wipe, image=image, sha=sha))
    script = f"""
    is_there() {{ test -f "$1"; }}
    fetch() {{ case "$1" in */orders) cat {folder}/orders-there ;; *) cat "$1" ;; esac; }}
    is_done() {{ return 1; }}
    report() {{ echo "told $1: $2"; }}
    write_documents() {{ echo documents; }}
    url=http://192.0.2.2:8090 key=0123
    {more}
    (attempt)
    """
    return shell(folder, script)


@pytest.mark.parametrize(("ends", "attempts"), [("3", 10), ("1", 99)])
def test_who_gets_no_orders_boots_again(tmp_path: Path, ends: str, attempts: int) -> None:
    """A corrected network or a new generation is in the script that iPXE gets."""
    script = f"""
    wait_for_udev() {{ :; }}
    attempt() {{ echo attempt; exit {ends}; }}
    tries=0
    sleep() {{ tries=$((tries + 1)); [ $tries -lt 99 ] || exit; }}
    reboot() {{ echo reboot; exit; }}
    mountroot
    """
    said = shell(tmp_path, script).stdout.splitlines()
    assert said == ["attempt"] * attempts + ["reboot"] * (ends == "3")


def test_no_orders_are_told_apart_from_a_failure(tmp_path: Path) -> None:
    script = "fetch() { return 1; }\nurl=http://192.0.2.2:8090 key=0123; (attempt)"
    assert shell(tmp_path, script).returncode == 3


def test_an_installation_is_known_by_its_server_and_by_its_machine(tmp_path: Path) -> None:
    """netboot_wipe stays in inventories: another MAC address or secret must not make use of it."""
    (tmp_path / "installed").mkdir()
    (tmp_path / "orders").write_text("")
    mounted = "mount_labelled() { :; }; umount() { :; }; label=a seed=/ url=u"
    assert shell(tmp_path, f"{mounted} key=0123 machine='core-01 1'; write_documents").returncode == 0
    assert shell(tmp_path, f"{mounted} key=0123; is_done").returncode == 0
    done = shell(tmp_path, f"{mounted} key=4567; is_done || echo $earlier")
    assert (done.stdout, done.stderr) == ("core-01 1\n", "")
    (tmp_path / "installed/.flotilla-installed").unlink()
    done = shell(tmp_path, f"{mounted} key=0123; is_done || echo none$earlier")
    assert (done.stdout, done.stderr) == ("none\n", "")


IN_USE = b"somebody's data".ljust(4 * MIB - 4096, b"\0") + b"the end of a RAID".ljust(4096 + 512, b"\0")


def test_a_disk_in_use_is_written_when_that_is_wanted(tmp_path: Path) -> None:
    done = attempt(tmp_path, "yes")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "documents" in done.stdout
    # nothing of before turns up behind the image
    assert (tmp_path / "disk").read_bytes() == CONTENT + bytes(len(IN_USE) - len(CONTENT))


@pytest.mark.parametrize(
    ("wipe", "more", "said"),
    [
        ("no", "", "is not empty and stays as it is; to destroy"),
        ("yes", "count_disks() { echo 2; }", "is not empty and stays as it is: the machine has several disks"),
        ("yes", "is_done() { earlier='core-01 1'; return 1; }", "has this generation of the machine"),
        ("yes", "is_partition() { true; }", "is a partition; correct netboot_disk"),
    ],
)
def test_a_disk_in_use_stays_as_it_is(tmp_path: Path, wipe: str, more: str, said: str) -> None:
    done = attempt(tmp_path, wipe, more)
    assert done.returncode == 1
    assert f"told failed: {tmp_path}/disk {said}" in done.stdout
    assert (tmp_path / "disk").read_bytes() == IN_USE
