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

#: The packages of Debian 13 and of its testing suite, which also run on Debian 12 and Ubuntu 22.04. The newer one only
#: reads what an older one rejects, as Debian removes it when it has a successor.
VERSION, NEWER_VERSION = "2.26.1-4", "2.40.3-3"
#: Debian's architectures by ``uname -m``.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
CHECKSUMS = {
    (VERSION, "amd64"): "47681197cb2b1ab88206b42a1a92fc75f50d9530a6322d03494a473eed0408ea",
    (VERSION, "arm64"): "bbafaa666f3e7fa00ad36f2a8bab889f1c791ca8743d674e7267a3d07203869c",
    (NEWER_VERSION, "amd64"): "e7603d5e6df0f8404f7b03da478022b87d7b50644cffe68884b071e5cfc17fd3",
    (NEWER_VERSION, "arm64"): "a7c33f38d80c4fad61d426fd47e0b7f1e81ad4a643e4e4cee3401e6f8638d359",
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
_SECONDS = 30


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
    return is_current(_ask_version(path))


def _ask_version(path: str) -> str:
    done = subprocess.run([path, "version", "--short"], capture_output=True, text=True, check=False, timeout=_SECONDS)
    return "" if done.returncode else done.stdout.strip()


def _provide(version: str) -> list[str]:
    """Return the command of one of Debian's packages, which is downloaded the first time. Raises ComposeError."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    if not os.access(path := f"{cache}/flotilla/docker-compose-{version}", os.X_OK):
        download(version, path)
    return [path]


def find_compose() -> list[str]:
    """Return the command of docker compose 2 or later, which is downloaded if there is none. Raises ComposeError."""
    plugins = [os.path.expanduser(f"{folder}/cli-plugins/docker-compose") for folder in _PLUGIN_FOLDERS]
    for path in (shutil.which("docker-compose"), *plugins):
        if path and os.access(path, os.R_OK | os.X_OK) and _works(path):
            return [path]
    return _provide(VERSION)


def find_newer_compose(path: str) -> list[str] | None:
    """Return the command of a newer docker compose than this program, after a download; None if there is none."""
    theirs, ours = ([*map(int, re.findall(r"\d+", text)[:2])] for text in (_ask_version(path), NEWER_VERSION))
    try:
        return _provide(NEWER_VERSION) if theirs and theirs < ours else None
    except ComposeError:  # the caller reports what the older one has said
        return None


def _ar_member(archive: bytes, prefix: bytes) -> bytes:
    """Return the member of an ar archive whose name begins so; see deb(5)."""
    position = 8
    while True:
        header, start = archive[position : position + 60], position + 60
        size = int(header[48:58])
        if header.startswith(prefix):
            return archive[start : start + size]
        position = start + size + size % 2


def download(version: str, path: str) -> None:
    """Write the program of Debian's package to a path, if the package has its checksum. Raises ComposeError."""
    # these take longer to load than a deployment that changes nothing takes to plan
    import hashlib
    import http.client
    import io
    import tarfile
    import urllib.request
    from pathlib import Path

    from ..common.atomic_file import write_atomic

    if sys.platform != "linux" or os.uname().machine not in ARCHITECTURES:
        raise ComposeError(f"docker compose reads the file, and this computer has none: {_HINT}")
    architecture = ARCHITECTURES[os.uname().machine]
    checksum = CHECKSUMS[version, architecture]
    url = f"{POOL}/docker-compose_{version}_{architecture}.deb"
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
