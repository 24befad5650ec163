# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The program lego, which speaks ACME: the machine's own, or one of a release archive whose checksum is known."""

from __future__ import annotations

import hashlib
import io
import shutil
import tarfile
import time
import urllib.request
from http.client import HTTPException
from pathlib import Path

from ..common.atomic_file import write_atomic
from ..messages.errors import CtlError
from ..messages.lego_version import OTHER_LEGO, version_error
from .programs import run

DOWNLOADS = Path("/var/lib/flotilla/lego")
SECONDS = 300.0
LARGEST = 200 << 20


def version_refusal(name: str = "lego") -> str:
    """Return why the lego of this name or path has a version that cannot be used, or "". Raises OSError."""
    return version_error(run(path, "--version").stdout) if (path := shutil.which(name)) else ""


def provider_refusal(name: str) -> str:
    """Return why the machine's lego cannot use a DNS provider, or ""."""
    if not (program := shutil.which("lego")) or version_refusal():
        return ""  # that is told by itself
    done = run(program, "dnshelp", f"--code={name}")
    if done.returncode or ("Credentials" not in done.stdout + done.stderr and "Code:" not in done.stdout):
        return f"lego knows no DNS provider \"{name}\": see 'lego dnshelp', or {OTHER_LEGO}"
    # Debian's help lists the providers that its build leaves out; Go names each package that a program has
    if name != "manual" and f"/providers/dns/{name.replace('-', '')}.".encode() not in Path(program).read_bytes():
        return f'lego was built without the DNS provider "{name}": {OTHER_LEGO}'
    return ""


def _download(url: str) -> bytes:
    data, end = bytearray(), time.monotonic() + SECONDS
    try:
        with urllib.request.urlopen(url, timeout=30) as response:
            while part := response.read1(1 << 20):
                data += part
                if len(data) > LARGEST or time.monotonic() > end:
                    raise OSError(f"it has more than {LARGEST >> 20} MiB, or takes more than {SECONDS:g} s")
    except (OSError, ValueError, HTTPException) as error:
        raise CtlError(f"cannot download {url} ({error}): correct acme.lego_url") from None
    return bytes(data)


def program(url: str, sha256: str) -> str:
    """Return the path of a lego that can be used: that of an archive, else the machine's. Raises CtlError."""
    path = _unpack(url, sha256) if url else "lego"
    try:
        refusal = version_refusal(path)
    except OSError as error:
        refusal = f"lego does not run ({error.strerror}): give an archive for the machines' architecture"
    if refusal:
        raise CtlError(refusal)
    return path


def _unpack(url: str, sha256: str) -> str:
    """Return the path of an archive's lego, which is downloaded once. Raises CtlError."""
    if (path := DOWNLOADS / sha256).exists():
        return str(path)
    if (found := hashlib.sha256(data := _download(url)).hexdigest()) != sha256:
        raise CtlError(f"{url} has the checksum {found}, not {sha256}: compare acme.lego_sha256 with its release's")
    try:
        with tarfile.open(fileobj=io.BytesIO(data)) as archive:
            content = file.read() if (file := archive.extractfile("lego")) else b""
    except (tarfile.TarError, KeyError):
        content = b""
    if not content:
        raise CtlError(f"{url} is no archive with a file lego: give that of a release, for the machines' architecture")
    DOWNLOADS.mkdir(parents=True, exist_ok=True)
    write_atomic(path, content, 0o755)
    return str(path)
