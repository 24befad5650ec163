# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Releases of etcd from 3.5 on, built from the Go modules, for tests and for the bundle.

Builds go into a cache outside the checkout, in the form of upstream's release archives. The modules of the pinned
version are locked in requirements/etcd, so that its programs always have the same bytes.
"""

import fcntl
import hashlib
import os
import platform
import shutil
import tarfile
import tempfile
from dataclasses import dataclass
from pathlib import Path

from ansible_collections.flotilla.cluster.plugins.module_utils._common import etcd_versions

from support import debian
from support.commands import ROOT
from support.go import LANGUAGE, go

CACHE = Path(os.environ.get("ETCD_BUILDS") or debian.CACHE / "etcd-builds")
LOCK = ROOT / "requirements/etcd"
PINNED = etcd_versions.minor_of(etcd_versions.DEFAULT)
"""The minor version that a new cluster gets."""
VERSIONS = etcd_versions.FLOORS
"""A build needs no checksum of upstream's archive, so it can be newer than what a new cluster downloads."""
PROGRAMS = {"etcd": "go.etcd.io/etcd/server/v3"} | {one: f"go.etcd.io/etcd/{one}/v3" for one in ("etcdctl", "etcdutl")}
"""The module of each program. The small main packages are etcd's own."""
FOR_MOLECULE = ROOT / "tests/output/etcd.tar.gz"
"""Where our scenarios find the pinned version; its SHA-256 is in the same path with .sha256 appended."""
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Build:
    """One version: its programs' folder, and the same as a release archive."""

    version: str
    folder: Path
    archive: Path
    sha256: str


def write_lock(folder: Path, version: str) -> None:
    """Write go.mod and go.sum with all modules that a version's programs need. Raises OSError."""
    folder.mkdir(exist_ok=True)
    for name in ("go.mod", "go.sum"):
        (folder / name).unlink(missing_ok=True)
    go(folder, "mod", "init", "flotilla.example/etcd")
    go(folder, "mod", "edit", f"-go={LANGUAGE}")
    go(folder, "get", *(f"{module}@v{version}" for module in PROGRAMS.values()))
    for architecture in _ARCHITECTURES.values():
        go(folder, "list", "-deps", *PROGRAMS.values(), architecture=architecture)


def _compile(version: str, folder: Path, architecture: str) -> None:
    """Build the three programs into a folder, and put etcd's licence beside them."""
    with tempfile.TemporaryDirectory() as name:
        source = LOCK if version == VERSIONS[PINNED] else Path(name)
        if source != LOCK:
            write_lock(source, version)
        if go(source, "list", "-m", "-f={{.Version}}", PROGRAMS["etcd"], modules="readonly") != f"v{version}":
            raise OSError(f"{LOCK}/go.mod is not that of etcd {version}: run 'make bundle-lock'")
        folder.mkdir(exist_ok=True)
        for program, module in PROGRAMS.items():
            options = ("-trimpath", "-ldflags=-s -w", "-o", str(folder / program))
            go(source, "build", *options, module, modules="readonly", architecture=architecture)
        server = go(source, "list", "-m", "-f={{.Dir}}", PROGRAMS["etcd"], modules="readonly")
        shutil.copyfile(Path(server, "LICENSE"), folder / "LICENSE")


def build(minor: str = PINNED, machine: str = platform.machine()) -> Build:
    """Return the build of a minor version for a machine as ``uname -m`` names it. Takes minutes the first time."""
    version = VERSIONS[minor]
    name = etcd_versions.archive_name(version, machine).removesuffix(".tar.gz")
    CACHE.mkdir(parents=True, exist_ok=True)
    folder, archive, summed = CACHE / name, CACHE / f"{name}.tar.gz", CACHE / f"{name}.sha256"
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not summed.exists():
            _compile(version, folder, _ARCHITECTURES.get(machine, machine))
            with tarfile.open(archive, "w:gz", compresslevel=1) as tar:
                tar.add(folder, name)
            summed.write_text(hashlib.sha256(archive.read_bytes()).hexdigest())
    return Build(version, folder, archive, summed.read_text())


def variables(minor: str = PINNED) -> dict[str, str]:
    """Return the variables with which role etcd installs that build."""
    made = build(minor)
    return {
        "etcd_source": "release",
        "etcd_release_version": made.version,
        "etcd_release_url": str(made.archive),
        "etcd_release_sha256": made.sha256,
    }


def preinstall(root: Path) -> None:
    """Put the pinned version into a host's file system as role etcd would, unless the host has a release."""
    made, releases = build(), root / "opt/flotilla/etcd"
    if not releases.exists():
        name = f"{made.version}-{made.sha256[:8]}"
        shutil.copytree(made.folder, releases / name)
        (releases / "current").symlink_to(name)


if __name__ == "__main__":
    FOR_MOLECULE.parent.mkdir(exist_ok=True)
    shutil.copyfile(build().archive, FOR_MOLECULE)
    Path(f"{FOR_MOLECULE}.sha256").write_text(build().sha256)
