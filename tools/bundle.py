# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Build the bundle for hosts without a package manager: ``make bundle``. docs/immutable.md says how it is used.

It has Debian 12's programs with all their libraries but the C library, which is the host's: that knows the host's users
and resolver. etcd is the pinned release, built with Go. The same locks give the same bytes. ``--lock`` pins the newest
packages of this machine's archives, and etcd's modules.
"""

import argparse
import dataclasses
import functools
import gzip
import hashlib
import json
import os
import platform
import shutil
import sys
import tarfile
import tempfile
import zipfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from ansible_collections.flotilla.cluster.plugins.module_utils._common.layout import BUNDLE, BUNDLE_PYTHON, Layout
from ansible_collections.flotilla.cluster.plugins.plugin_utils import _bundle
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.from_git import ANSIBLE, ANSIBLE_REQUIREMENT
from bundle_packages import CACHE, Package, fetch, read_lock, write_lock
from localhosts.plan import HostsError
from localhosts.system import run, status_of
from support import etcd_builds

PYTHON = "python3.11"
#: The programs that are taken from each package.
PROGRAMS = {
    "btrfs-progs": ("btrfs", "mkfs.btrfs"),
    "busybox-static": ("busybox",),
    "conntrack": ("conntrack",),
    "git": ("git", "git-remote-http"),
    "haproxy": ("haproxy",),
    "iproute2": ("bridge", "ip", "ss"),
    "keepalived": ("keepalived",),
    "lego": ("lego",),
    "nftables": ("nft",),
    f"{PYTHON}-minimal": (PYTHON,),
    "restic": ("restic",),
    "rsync": ("rsync",),
    "wireguard-go": ("wireguard-go",),
    "wireguard-tools": ("wg",),
    "zstd": ("zstd",),
}
LIBRARIES = (
    "aiohttp",
    "cryptography",
    "dbus-fast",
    "dnspython",
    "h2",
    "jinja2",
    "netaddr",
    "packaging",
    "requests",
    "resolvelib",
    "wsproto",
    "yaml",
)
WANTED = (*PROGRAMS, *(f"python3-{name}" for name in LIBRARIES), "patchelf")
#: What roles ask for, and any host with docker and sshd has.
OF_THE_HOST = ("ca-certificates", "iptables", "openssh-client")
#: What roles ask for, and the release of etcd stands for.
ETCD = etcd_builds.VERSIONS[etcd_builds.PINNED]
OF_ETCD = ("etcd-client", "etcd-server")
_LEFT_OUT = shutil.ignore_patterns(
    "test",
    "idlelib",
    "lib2to3",
    "ensurepip",
    "pydoc_data",
    "turtledemo",
    "nis.*",
    "_dbm.*",
    "_test*",
    "sitecustomize.py",
    "_sysconfigdata__linux_*",
)
_SCRIPTS = {
    "git": f'#!/bin/sh\nGIT_EXEC_PATH={BUNDLE}/libexec GIT_TEMPLATE_DIR= exec {BUNDLE}/libexec/git "$@"\n',
    "ansible-playbook": f"#!{BUNDLE_PYTHON}\nfrom ansible.cli.playbook import main\n\nmain()\n",
}
_SITE = f"""\
# So that Ansible's modules find the bundle's programs, and fleetctl.
import os

os.environ["PATH"] = "{Layout(below_opt=True, has_bundle=True).search_path("%s")}" % os.environ.get("PATH", os.defpath)
"""


class Tree:
    """Unpacked packages, each in a folder of its own, and which of them have given files to the bundle."""

    def __init__(self, folder: Path, packages: Sequence[Package], archives: Sequence[str]) -> None:
        self.folder, self.packages, self.used = folder, {one.name: one for one in packages}, set[str]()
        folder.mkdir()
        for one, path in zip(packages, fetch(packages, archives), strict=True):
            run("dpkg-deb", "--extract", str(path), str(folder / one.name))

    def find(self, pattern: str) -> list[Path]:
        return sorted([*self.folder.glob(f"*/{pattern}"), *self.folder.glob(f"*/usr/{pattern}")])

    def package_of(self, path: Path) -> str:
        return path.relative_to(self.folder).parts[0]

    def take(self, path: Path, target: Path) -> None:
        self.used.add(self.package_of(path))
        target.parent.mkdir(parents=True, exist_ok=True)
        if path.is_dir():
            shutil.copytree(
                path, target, ignore=_LEFT_OUT, dirs_exist_ok=True, ignore_dangling_symlinks=True, symlinks=True
            )
        else:
            shutil.copy(path, target)


def _take_programs(tree: Tree, made: Path) -> None:
    for package, names in PROGRAMS.items():
        for name in names:
            found = (one for place in ("bin", "sbin", "lib/git-core") for one in tree.find(f"{place}/{name}"))
            path = next(one for one in found if tree.package_of(one) == package and one.exists())
            tree.take(path, made / ("libexec" if package == "git" else "bin") / name)
    (made / "libexec/git-remote-https").symlink_to("git-remote-http")
    (made / "libexec/git-upload-pack").symlink_to("git")  # for a repository in a folder
    (made / "bin/python3").symlink_to(PYTHON)
    for name, text in _SCRIPTS.items():
        (made / "bin" / name).write_text(text)
        (made / "bin" / name).chmod(0o755)


def _take_python(tree: Tree, made: Path) -> None:
    for place in (f"lib/{PYTHON}", "lib/python3/dist-packages"):
        for path in tree.find(place):
            tree.take(path, made / place)
    for link in [
        one for one in (made / "lib").rglob("*") if one.is_symlink() and not one.resolve().is_relative_to(made)
    ]:
        link.unlink()
    (made / f"lib/{PYTHON}/sitecustomize.py").write_text(_SITE)
    (requirement := CACHE / "ansible.txt").write_text(ANSIBLE_REQUIREMENT)
    options = ("--quiet", "--no-deps", "--require-hashes", "--only-binary=:all:", f"--python-version={PYTHON[6:]}")
    run(
        sys.executable,
        "-m",
        "pip",
        "download",
        *options,
        f"--dest={CACHE}",
        f"--requirement={requirement}",
        timeout=600,
    )
    with zipfile.ZipFile(CACHE / f"ansible_core-{ANSIBLE}-py3-none-any.whl") as wheel:
        wheel.extractall(
            made / "lib/python3/dist-packages", [one for one in wheel.namelist() if not one.startswith("ansible_test/")]
        )


def _is_dynamic(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF" and path.name != "busybox"


def _take_libraries(tree: Tree, made: Path, patchelf: str) -> None:
    """Take what the programs load, and have them look for it in lib/ first."""
    known = {path.name: path for path in tree.find("lib/*-linux-gnu/*.so*")}
    (legacy,) = tree.find("lib/*/ossl-modules/legacy.so")  # cryptography does not start without it
    tree.take(legacy, made / "lib" / legacy.name)
    waiting = [one for one in sorted(made.rglob("*")) if one.is_file() and not one.is_symlink() and _is_dynamic(one)]
    for path in waiting:
        needed = [
            name
            for name in run(patchelf, "--print-needed", str(path)).split()
            if tree.package_of(known[name]) != "libc6"
        ]
        for name in (name for name in needed if not (made / "lib" / name).exists()):
            tree.take(known[name], made / "lib" / name)
            waiting.append(made / "lib" / name)
        # DT_RPATH of a program also counts for all that it loads
        if needed and path.parent.name in ("bin", "libexec"):
            run(patchelf, "--force-rpath", "--set-rpath", "$ORIGIN/../lib", str(path))
        elif run(patchelf, "--print-rpath", str(path)).strip():
            run(patchelf, "--remove-rpath", str(path))
    _replace_paths(made / "lib/libcrypto.so.3", f"/usr/lib/{legacy.parent.parent.name}/ossl-modules")


def _replace_paths(library: Path, modules: str) -> None:
    """OpenSSL has Debian's folders built in, which other systems lack."""
    content = library.read_bytes()
    paths = {
        modules: f"{BUNDLE}/lib",
        "/usr/lib/ssl/certs": "/etc/ssl/certs",
        "/usr/lib/ssl/cert.pem": "/etc/ssl/cert.pem",
    }
    for old, new in ((f"\0{old}\0".encode(), f"\0{new}\0".encode()) for old, new in paths.items()):
        if old not in content:
            raise HostsError(f"{library.name} no longer has the path {old!r}: adapt tools/bundle.py")
        content = content.replace(old, new.ljust(len(old), b"\0"))
    library.write_bytes(content)


def _take_etcd(made: Path, architecture: str) -> None:
    """Take the programs of etcd, which need no library, and its licence."""
    try:
        built = etcd_builds.build(machine=architecture).folder
    except OSError as error:
        raise HostsError(f"cannot build etcd {ETCD}: {error}") from None
    for name in etcd_builds.PROGRAMS:
        shutil.copy(built / name, made / "bin" / name)
    (made / "licenses").mkdir()
    for name in OF_ETCD:
        shutil.copy(built / "LICENSE", made / "licenses" / name)
    shutil.copy(etcd_builds.LOCK / "go.mod", made / "licenses/etcd-modules")


def _describe(tree: Tree, made: Path, architecture: str) -> dict[str, str]:
    """Write the list of contents and the licences, and return the versions of the packages."""
    used = [tree.packages[name] for name in sorted(tree.used)]
    notes = {path.parent.name: path for path in tree.find("share/doc/*/copyright")}
    for one in used:
        # packages of one source share the file
        same = (
            other.name for other in (one, *tree.packages.values()) if other.source == one.source and other.name in notes
        )
        shutil.copy(notes[next(same)], made / "licenses" / one.name)
    shutil.copytree(tree.folder / "base-files/usr/share/common-licenses", made / "licenses/common-licenses")
    shutil.copy(
        next(made.glob("lib/python3/dist-packages/ansible_core-*/licenses/COPYING")), made / "licenses/ansible-core"
    )
    lines = [f"{one.name} {one.version}, of Debian's source package {one.source}" for one in used]
    head = (
        "The licence of each is in licenses/NAME. Programs have got a search path, and libcrypto other default folders."
    )
    lines += [f"ansible-core {ANSIBLE}, of PyPI", f"etcd {ETCD}, built from the Go modules in licenses/etcd-modules"]
    (made / "CONTENTS").write_text("\n".join([head, "", *lines, ""]))
    versions = dict.fromkeys(OF_THE_HOST, "0") | dict.fromkeys(OF_ETCD, ETCD) | {one.name: one.version for one in used}
    (made / "packages.json").write_text(json.dumps(versions, indent=1, sort_keys=True) + "\n")
    (made / "architecture").write_text(f"{architecture}\n")
    return versions


def _compile(made: Path, native: Path) -> None:
    """Bytecode is the same for all architectures. Services cannot write it, and would compile at each start."""
    options = ("-q", "--invalidation-mode=unchecked-hash", f"-s{made}", f"-p{BUNDLE}")
    command = [str(native / "bin/python3"), "-BS", "-m", "compileall", *options, "-f", str(made / "lib")]
    run("env", "--ignore-environment", "PYTHONHASHSEED=0", *command, timeout=600)


def _entries(made: Path) -> Iterator[tuple[Path, tarfile.TarInfo]]:
    for path in sorted(made.rglob("*")):
        entry = tarfile.TarInfo(str(path.relative_to(made)))
        entry.mode = 0o755 if path.is_dir() or os.access(path, os.X_OK) else 0o644
        if path.is_symlink():
            entry.type, entry.linkname = tarfile.SYMTYPE, str(path.readlink())
        elif path.is_dir():
            entry.type = tarfile.DIRTYPE
        else:
            entry.size = path.stat().st_size
        yield path, entry


def _pack(made: Path, target: Path, architecture: str, packages: Mapping[str, str]) -> None:
    entries, draft = list(_entries(made)), target.with_suffix(".part")
    with (
        draft.open("wb") as file,
        gzip.GzipFile("", "wb", 6, file, mtime=0) as packed,
        tarfile.open(fileobj=packed, mode="w|") as archive,
    ):
        for path, entry in entries:
            with open(path if entry.isfile() else os.devnull, "rb") as content:
                archive.addfile(entry, content)
    unpacked = sum(-(-entry.size // 4096) * 4096 for _path, entry in entries)
    sha256 = hashlib.sha256(draft.read_bytes()).hexdigest()
    manifest = _bundle.Manifest(architecture, sha256, draft.stat().st_size, unpacked, packages)
    draft.replace(target)
    Path(_bundle.manifest_path(str(target))).write_text(json.dumps(dataclasses.asdict(manifest), indent=1) + "\n")
    shutil.copy(made / "CONTENTS", str(target).replace(".tar.gz", ".txt"))
    print(f"{target}: {manifest.size >> 20} MiB, version {manifest.version}")


def build(folder: Path, architectures: Iterable[str], archives: Sequence[str]) -> None:
    """Write the archive, the manifest and the list of contents for each architecture. Raises HostsError."""
    folder.mkdir(parents=True, exist_ok=True)
    native, wanted = platform.machine(), list(architectures)
    with tempfile.TemporaryDirectory(prefix="bundle-") as name:
        work = Path(name).resolve()
        for architecture in dict.fromkeys([native, *wanted]):
            tree, made = (
                Tree(work / f"{architecture}-packages", read_lock(_bundle.ARCHITECTURES[architecture]), archives),
                work / architecture,
            )
            _take_programs(tree, made)
            _take_python(tree, made)
            _take_libraries(tree, made, str(work / f"{native}-packages/patchelf/usr/bin/patchelf"))
            _take_etcd(made, architecture)
            versions = _describe(tree, made, architecture)
            if architecture in wanted:
                _compile(made, work / native)
                _pack(made, folder / _bundle.archive_name(architecture), architecture, versions)


def main() -> int:
    kernel_names = {debian: kernel for kernel, debian in _bundle.ARCHITECTURES.items()}
    parser = argparse.ArgumentParser(prog="bundle.py", description=__doc__)
    parser.add_argument("--folder", type=Path, default=Path("dist"), help="for the results (dist)")
    parser.add_argument("--architecture", action="append", choices=kernel_names, help="the default is both")
    parser.add_argument(
        "--archive",
        action="append",
        default=[],
        metavar="URL",
        help="a Debian archive to try first, such as a snapshot",
    )
    parser.add_argument("--lock", action="store_true", help="pin the newest packages, and build nothing")
    options = parser.parse_args()
    chosen = options.architecture or list(kernel_names)
    if options.lock:
        etcd_builds.write_lock(etcd_builds.LOCK, ETCD)
        return max(status_of(parser.prog, functools.partial(write_lock, one, WANTED)) for one in chosen)
    return status_of(parser.prog, lambda: build(options.folder, map(kernel_names.__getitem__, chosen), options.archive))


if __name__ == "__main__":
    sys.exit(main())
