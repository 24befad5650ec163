# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The bundles in dist/: the same bytes again, and programs that run in a root which has nothing but the C library."""

import json
import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

import bundle_packages
import pytest
from support import debian
from support.commands import ROOT
from support.lab import BUNDLES

from flotilla.common.etcd_versions import FLOORS
from flotilla.common.layout import BUNDLE

ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}
PYTHON = """
import aiohttp.web, ansible.release, ctypes
import dbus_fast.aio, dns.message, h2.connection, jinja2, lzma, requests, ssl, wsproto, yaml
from cryptography.hazmat.primitives.asymmetric import ec
ec.generate_private_key(ec.SECP256R1())
print(yaml.CSafeLoader.__name__, ssl.get_default_verify_paths().openssl_capath)
"""
#: What each program is asked, and a part of its answer.
ANSWERS = {
    "bin/bridge -V": "bridge utility",
    "bin/btrfs version": "btrfs-progs v6",
    "bin/busybox echo works": "works",
    "bin/conntrack --version": "conntrack v1",
    "bin/etcd --version": f"etcd Version: {FLOORS['3.6']}",
    "bin/etcdctl version": f"etcdctl version: {FLOORS['3.6']}",
    "bin/etcdutl version": f"etcdutl version: {FLOORS['3.6']}",
    "bin/haproxy -vv": "Running on OpenSSL",
    "bin/ip -V": "iproute2",
    "bin/keepalived --version": "Keepalived v2",
    "bin/lego --version": "lego version",
    "bin/mkfs.btrfs --version": "btrfs-progs v6",
    "bin/nft --version": "nftables v1",
    "bin/restic version": "restic 0.",
    "bin/rsync --version": "rsync  version 3",
    "bin/ss -V": "iproute2",
    "bin/wg --version": "wireguard-tools",
    "bin/wireguard-go --version": "wireguard-go",
    "bin/zstd --version": "Zstandard",
    "libexec/git --version": "git version 2",
    "libexec/git-remote-https": "usage",
}


@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_programs_need_nothing_but_glibc(architecture: str, tmp_path: Path) -> None:
    (libc,) = bundle_packages.fetch([one for one in bundle_packages.read_lock(architecture) if one.name == "libc6"], ())
    subprocess.run(["dpkg-deb", "--extract", libc, tmp_path], check=True)
    for folder in (BUNDLE, "/proc", "/dev"):
        (tmp_path / folder[1:]).mkdir(parents=True)
    subprocess.run(
        ["tar", "-xf", BUNDLES / f"flotilla-bundle-{architecture}.tar.gz", "-C", f"{tmp_path}{BUNDLE}"], check=True
    )
    emulator = []
    if (machine := ARCHITECTURES[architecture]) != platform.machine():
        shutil.copy(debian.unpack("qemu-user-static") / f"usr/bin/qemu-{machine}-static", tmp_path / "qemu")
        emulator = ["/qemu"]

    def said(program: str, *arguments: str) -> str:
        enter = 'mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && exec chroot "$0" "$@"'
        words = ["unshare", "--mount", "sh", "-c", enter, str(tmp_path), *emulator, f"{BUNDLE}/{program}", *arguments]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False)
        return done.stdout + done.stderr

    # nft opens a netlink socket first of all, of a kind that QEMU does not emulate
    answers = ANSWERS | ({"bin/nft --version": "Unable to initialize Netlink socket"} if emulator else {})
    assert {words: text for words, part in answers.items() if part not in (text := said(*words.split()))} == {}
    assert said("bin/python3", "-c", PYTHON) == "CSafeLoader /etc/ssl/certs\n"
    bundle = Path(f"{tmp_path}{BUNDLE}")
    versions = json.loads((bundle / "packages.json").read_text())
    assert [
        name for name, one in versions.items() if one != "0" and not (bundle / "licenses" / name).stat().st_size
    ] == []


def test_a_second_build_gives_the_same_bytes(tmp_path: Path) -> None:
    # etcd is built again, too; Go reuses only what it has compiled from the same sources
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "tests"), "ETCD_BUILDS": str(tmp_path / "etcd")}
    command = [sys.executable, str(ROOT / "tools/bundle.py"), f"--folder={tmp_path}"]
    subprocess.run(command, env=environment, check=True, umask=0o077)
    for manifest in (f"flotilla-bundle-{one}.json" for one in ARCHITECTURES):
        assert (tmp_path / manifest).read_text() == (BUNDLES / manifest).read_text()
