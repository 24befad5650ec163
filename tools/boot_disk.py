# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A disk that boots by itself, with BIOS or UEFI, made of an image that has a kernel."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from localhosts import image
from localhosts.plan import HostsError
from localhosts.system import run

_SECTOR = 512
_START = 2048  # sectors before the first partition, where BIOS finds GRUB
_UEFI = 16384  # sectors of the partition where UEFI finds it
_SPARE = 64 << 20  # free space, which the machine enlarges at its first boot
_MODULES = (
    "part_msdos",
    "ext2",
    "search",
    "search_label",
    "linux",
    "normal",
    "configfile",
    "serial",
    "echo",
    "test",
    "all_video",
)
# Firmware numbers disks as it likes.
_FIND = """\
search --no-floppy --label flotilla --set root
set prefix=($root)/boot/grub
"""
_GRUB = """\
serial --unit=0 --speed=115200
terminal_input serial console
terminal_output serial console
linux /boot/{kernel} root=LABEL=flotilla ro console=tty0 console=ttyS0,115200{arguments}
initrd /boot/{initrd}
boot
"""


def recipe_of(program: Path) -> str:
    """A hash of how disks are made, here and in a program that uses this."""
    return hashlib.sha256(Path(__file__).read_bytes() + program.read_bytes()).hexdigest()


@contextmanager
def mounted(layers: Sequence[str], work: Path) -> Iterator[Path]:
    """The files of an image, as ``work/root``; what is written to them is gone afterwards."""
    for part in ("upper", "work", "root"):
        (work / part).mkdir()
    root = work / "root"
    options = f"lowerdir={image.lower_of(layers)},upperdir={work / 'upper'},workdir={work / 'work'}"
    run("mount", "-t", "overlay", "overlay", "-o", options, str(root))
    try:
        yield root
    finally:
        run("umount", str(root))
        for part in ("upper", "work"):
            run("rm", "-rf", str(work / part))


def kernel_of(root: Path) -> tuple[Path, Path]:
    """Kernel and initramfs of a system."""
    kernel, initrd = (next((root / "boot").glob(pattern)) for pattern in ("vmlinuz-*", "initrd.img-*"))
    return kernel, initrd


def write(disk: Path, root: Path, arguments: str = "") -> None:
    """Write a disk whose first partition has a file system of the files in ``root``.

    It is the last one on the disk, so that it can be enlarged. ``arguments`` are further ones of the kernel. Raises
    HostsError.
    """
    kernel, initrd = kernel_of(root)
    (root / "boot/grub").mkdir(exist_ok=True)
    text = _GRUB.format(kernel=kernel.name, initrd=initrd.name, arguments=f" {arguments}" if arguments else "")
    (root / "boot/grub/grub.cfg").write_text(text)
    (root / "etc/hostname").write_text("localhost\n")
    used = int(run("du", "-s", "--block-size=1", "-x", str(root)).split()[0])
    size = -(-(used * 11 // 10 + _SPARE) // (1 << 20)) << 20
    partition = disk.with_name("partition")
    with partition.open("wb") as stream:
        stream.truncate(size)
    make = ["mke2fs", "-q", "-t", "ext4", "-L", "flotilla", "-E", "root_owner=0:0", "-d", str(root), str(partition)]
    run(*make, timeout=600)
    boot = Path("/usr/lib/grub/i386-pc/boot.img").read_bytes()
    loader = _loader(disk.parent, "i386-pc", "biosdisk").read_bytes()
    if len(loader) > (_START - 1) * _SECTOR:
        raise HostsError(f"GRUB has {len(loader)} bytes and does not fit before the partitions: leave out modules")
    begin = _START + _UEFI
    entries = _entry(0x83, begin, size // _SECTOR, boots=True) + _entry(0xEF, _START, _UEFI)
    with disk.open("wb") as stream:
        stream.write(boot[:440] + bytes(6) + entries + bytes(32) + b"\x55\xaa" + loader)
        stream.seek(_START * _SECTOR)
        stream.write(_uefi_partition(disk.parent).read_bytes())
    seek = begin * _SECTOR >> 20
    run(
        "dd",
        f"if={partition}",
        f"of={disk}",
        "bs=1M",
        f"seek={seek}",
        "conv=sparse,notrunc",
        "status=none",
        timeout=600,
    )
    with disk.open("r+b") as stream:
        stream.truncate(begin * _SECTOR + size)
    partition.unlink()


def _entry(kind: int, begin: int, sectors: int, boots: bool = False) -> bytes:
    """A partition in the table; addresses by cylinders are of no use to anybody."""
    kinds = bytes((0x80 * boots, 0xFE, 0xFF, 0xFF, kind, 0xFE, 0xFF, 0xFF))
    return kinds + begin.to_bytes(4, "little") + sectors.to_bytes(4, "little")


def _loader(work: Path, platform: str, *more: str) -> Path:
    """GRUB for one kind of firmware."""
    early, made = work / "early.cfg", work / f"{platform}.img"
    early.write_text(_FIND)
    run("grub-mkimage", "-O", platform, "-c", str(early), "-p", "/boot/grub", "-o", str(made), *_MODULES, *more)
    return made


def _uefi_partition(work: Path) -> Path:
    """A file system with nothing but GRUB, where UEFI looks on a disk of which it knows nothing."""
    made = work / "uefi.img"
    run("mkfs.vfat", "-F", "16", "-s", "1", "-C", str(made), str(_UEFI * _SECTOR // 1024))
    run("mmd", "-i", str(made), "::/EFI", "::/EFI/BOOT")
    run("mcopy", "-i", str(made), str(_loader(work, "x86_64-efi")), "::/EFI/BOOT/BOOTX64.EFI")
    return made
