# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finds the program docker compose, or downloads Debian's build of it into the user's cache."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys

#: Debian 13's package, which also runs on Debian 12 and Ubuntu 22.04: its architecture and SHA-256 by ``uname -m``.
VERSION = "2.26.1-4"
PACKAGES = {
    "x86_64": ("amd64", "47681197cb2b1ab88206b42a1a92fc75f50d9530a6322d03494a473eed0408ea"),
    "aarch64": ("arm64", "bbafaa666f3e7fa00ad36f2a8bab889f1c791ca8743d674e7267a3d07203869c"),
}
#: Plain HTTP, as apt uses it, so that caching proxies work: the checksum is what is trusted.
POOL = "http://deb.debian.org/debian/pool/main/d/docker-compose"
_PROGRAM = "./usr/libexec/docker/cli-plugins/docker-compose"
_PLUGIN_FOLDERS = (
    "~/.docker",
    "/usr/local/lib/docker",
    "/usr/local/libexec/docker",
    "/usr/lib/docker",
    "/usr/libexec/docker",
)
_HINT = (
    "install docker compose 2 or later, as with 'brew install docker-compose', or docker's own docker-compose-plugin"
)
_SECONDS = 120


class ComposeError(Exception):
    """Why there is nothing to deploy, in one sentence."""


def is_current(version: str) -> bool:
    """Whether "version --short" is that of docker compose 2 or later. Some builds, as conda-forge's, only say "dev"."""
    return bool(version) and not re.match(r"v?[01]\.", version)


def _works(path: str) -> bool:
    """Version 1 is a Python script, as is podman-compose. Only scripts are asked: each call takes as long as a plan."""
    with open(path, "rb") as file:
        if file.read(2) != b"#!" and os.path.getsize(path) > 15_000_000:  # version 1 was also bundled, in 12 MB
            return True
    done = subprocess.run([path, "version", "--short"], capture_output=True, text=True, check=False, timeout=_SECONDS)
    return not done.returncode and is_current(done.stdout.strip())


def find_compose() -> list[str]:
    """Return the command of docker compose 2 or later, which is downloaded if there is none. Raises ComposeError."""
    plugins = [os.path.expanduser(f"{folder}/cli-plugins/docker-compose") for folder in _PLUGIN_FOLDERS]
    cached = os.path.join(
        os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), f"flotilla/docker-compose-{VERSION}"
    )
    for path in (shutil.which("docker-compose"), *plugins, cached):
        if path and os.access(path, os.R_OK | os.X_OK) and _works(path):
            return [path]
    download(cached)
    return [cached]


def _ar_member(archive: bytes, prefix: bytes) -> bytes:
    """Return the member of an ar archive whose name begins so; see deb(5)."""
    position = 8
    while True:
        header, start = archive[position : position + 60], position + 60
        size = int(header[48:58])
        if header.startswith(prefix):
            return archive[start : start + size]
        position = start + size + size % 2


def download(path: str) -> None:
    """Write the program of Debian's package to a path, if the package has its checksum. Raises ComposeError."""
    # these take longer to load than a deployment that changes nothing takes to plan
    import hashlib
    import http.client
    import io
    import tarfile
    import urllib.request
    from pathlib import Path

    from ..common.atomic_file import write_atomic

    if sys.platform != "linux" or os.uname().machine not in PACKAGES:
        raise ComposeError(f"docker compose reads the file, and this computer has none: {_HINT}")
    architecture, checksum = PACKAGES[os.uname().machine]
    url = f"{POOL}/docker-compose_{VERSION}_{architecture}.deb"
    print(f"Downloading docker compose, which reads the file, to {path}", file=sys.stderr)
    try:
        with urllib.request.urlopen(url, timeout=_SECONDS) as answer:
            package = answer.read()
        if (found := hashlib.sha256(package).hexdigest()) != checksum:
            raise ComposeError(f"{url} has the SHA-256 {found}, not {checksum}: {_HINT}")
        with tarfile.open(fileobj=io.BytesIO(_ar_member(package, b"data.tar"))) as files:
            program = files.extractfile(_PROGRAM)
            assert program is not None
            os.makedirs(os.path.dirname(path), exist_ok=True)
            write_atomic(Path(path), program.read(), 0o755)
    except (OSError, http.client.HTTPException) as error:
        raise ComposeError(f"cannot download docker compose from {url} ({error}): {_HINT}") from None
