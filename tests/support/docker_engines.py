# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gives local hosts the docker of Debian's testing suite, and containerd's image store."""

import json
import subprocess
from pathlib import Path

from support import debian
from support.lab import Lab

#: It moves, so what uses it stays out of CI.
TESTING = "forky"
CONTAINERD_STORE = {"features": {"containerd-snapshotter": True}}
# A local host's / is an overlay, on which containerd's own cannot lie. Only /var/lib/docker is a real folder.
MOVE_CONTAINERD = """
systemctl stop docker.socket docker containerd
mkdir -p /var/lib/docker/of-containerd; rm -rf /var/lib/containerd; ln -s docker/of-containerd /var/lib/containerd
"""
APT = "DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io"


def download_docker(folder: Path) -> Path:
    """Download docker and containerd of the testing suite, which run on Debian 12 too, and return a tar of them."""
    folder.mkdir()
    debian.download(folder, "docker.io", "docker-cli", "containerd", "tini-static", suite=TESTING)
    subprocess.run(["sh", "-c", "tar -cf packages.tar ./*.deb"], cwd=folder, check=True, timeout=600)
    return folder / "packages.tar"


def install_docker(lab: Lab, host: str, packages: Path) -> None:
    """Install the result of ``download_docker`` on a host. Its dockerd goes on running."""
    script = f"mkdir /var/tmp/docker && cd /var/tmp/docker && tar -x && {APT} install ./*.deb </dev/null >&2"
    with packages.open("rb") as stream:
        subprocess.run([*lab.ssh(host), script], stdin=stream, check=True, timeout=900)


def ask_engine(lab: Lab, host: str) -> tuple[int, str]:
    """Return the major version of a host's dockerd, and its storage driver: overlayfs in containerd's store."""
    info = json.loads(lab.on(host, "docker info --format '{{json .}}'"))
    return int(info["ServerVersion"].partition(".")[0]), info["Driver"]
