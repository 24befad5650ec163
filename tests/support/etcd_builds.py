# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""etcd of every minor version for tests: 3.4 from Debian's package, later ones built from the Go modules.

Builds go into a cache outside the checkout, in the form of upstream's release archives.
"""

from __future__ import annotations

import fcntl
import hashlib
import platform
import shutil
import tarfile
from dataclasses import dataclass
from pathlib import Path

from support import debian
from support.go import go

CACHE = debian.CACHE / "etcd-builds"
# newest of each minor version when this was written
VERSIONS = {"3.5": "3.5.35", "3.6": "3.6.16", "3.7": "3.7.3"}
PROGRAMS = {"etcd": "server", "etcdctl": "etcdctl", "etcdutl": "etcdutl"}
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Build:
    """One version: its programs' folder, and the same as a release archive."""

    version: str
    folder: Path
    archive: Path
    sha256: str


def _compile(version: str, folder: Path) -> None:
    """Builds the three programs. The small main packages are etcd's own, one in each module."""
    source = folder.with_name(f"{folder.name}.src")
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir(parents=True)
    go(source, "mod", "init", "flotilla.example/etcd")
    modules = [f"go.etcd.io/etcd/{module}/v3" for module in PROGRAMS.values()]
    go(source, "get", *(f"{module}@v{version}" for module in modules))
    folder.mkdir(exist_ok=True)
    for program, module in PROGRAMS.items():
        target = str(folder / program)
        go(source, "build", "-trimpath", "-ldflags=-s -w", "-o", target, f"go.etcd.io/etcd/{module}/v3")
    shutil.rmtree(source)


def build(minor: str) -> Build:
    """The newest version of a minor one. Takes about a minute the first time."""
    version = VERSIONS[minor]
    architecture = _ARCHITECTURES.get(platform.machine(), platform.machine())
    name = f"etcd-v{version}-linux-{architecture}"
    CACHE.mkdir(parents=True, exist_ok=True)
    folder, archive, summed = CACHE / name, CACHE / f"{name}.tar.gz", CACHE / f"{name}.sha256"
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not summed.exists():
            if not all((folder / program).exists() for program in PROGRAMS):
                _compile(version, folder)
            with tarfile.open(archive, "w:gz", compresslevel=1) as tar:
                tar.add(folder, name)
            summed.write_text(hashlib.sha256(archive.read_bytes()).hexdigest())
    return Build(version, folder, archive, summed.read_text())


def variables(minor: str) -> dict[str, str]:
    """The variables with which role etcd installs that build."""
    made = build(minor)
    return {
        "etcd_source": "release",
        "etcd_release_version": made.version,
        "etcd_release_url": str(made.archive),
        "etcd_release_sha256": made.sha256,
    }
