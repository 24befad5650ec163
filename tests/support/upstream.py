# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Upstream's fleet 1.0.0, built with Go into an archive of the shape of upstream's releases, for tests and benchmarks.

The archive stays in a cache outside the checkout: it is built once a machine, in two minutes.
"""

import hashlib
import shutil
import tarfile
import tempfile
from dataclasses import dataclass
from pathlib import Path

from support import debian
from support.go import go

SOURCE = Path(__file__).with_name("upstream_fleet")
PLAYBOOK = Path(__file__).with_suffix(".yml")
VARIABLES = {"etcd_enable_v2": "true", "etcd_source": "distribution", "fleet_etcd_auth": "false"}
"""What site.yml is given for hosts on which PLAYBOOK then runs upstream's fleet."""
CACHE = debian.CACHE / "upstream-fleet"
VERSION = "1.0.0"
NAME = f"fleet-v{VERSION}-linux-amd64"
_PACKAGES = {"fleetd": "github.com/coreos/fleet", "fleetctl": "github.com/coreos/fleet/fleetctl"}


@dataclass(frozen=True)
class Archive:
    """A release archive: its path and its SHA-256 in hexadecimal."""

    path: Path
    sha256: str

    def unpack(self, folder: Path) -> Path:
        """The folder with ``fleetd`` and ``fleetctl``, made below this one."""
        with tarfile.open(self.path) as tar:
            tar.extractall(folder, filter="data")
        return folder / NAME


def recipe(source: Path = SOURCE, name: str = NAME) -> str:
    """A name for what programs are built from: a folder, and what else decides."""
    digest = hashlib.sha256(name.encode())
    for path in sorted(source.rglob("*")):
        if path.is_file():
            digest.update(path.read_bytes())
    return digest.hexdigest()[:16]


def archive() -> Archive:
    """The archive, built now if it was not before."""
    path = CACHE / recipe() / f"{NAME}.tar.gz"
    if not path.exists():
        _build(path)
    return Archive(path, hashlib.sha256(path.read_bytes()).hexdigest())


def _build(path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=path.parent) as name:
        folder = Path(name)
        shutil.copytree(SOURCE, folder / "source")
        for program, package in _PACKAGES.items():
            version = f"-X github.com/coreos/fleet/version.Version={VERSION}"
            go(
                folder / "source",
                "build",
                "-trimpath",
                "-o",
                str(folder / NAME / program),
                "-ldflags",
                version,
                package,
            )
        made = folder / path.name
        with tarfile.open(made, "w:gz") as tar:
            tar.add(folder / NAME, NAME)
        made.replace(path)
