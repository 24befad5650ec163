# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs for tests from Debian's packages. What cannot be had raises an OSError that says how to get it."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache"))) / "flotilla"
_RELEASES = Path(__file__).resolve().parents[2] / "findings/debian.bash"


def _run(command: list[str], failure: str, cwd: Path | None = None) -> None:
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, text=True, timeout=1800, check=False)
    if done.returncode:
        raise OSError(f"{failure}: {done.stderr.strip()[-500:]}")


def install(*packages: str) -> None:
    """Install those of the packages that this machine does not have."""
    query = ["dpkg-query", "--show", "--showformat=${Package} ${db:Status-Status}\n", *packages]
    states = subprocess.run(query, capture_output=True, text=True, timeout=60, check=False).stdout.splitlines()
    missing = [package for package in packages if f"{package} installed" not in states]
    if missing:
        failure = f"packages are missing; as root, run: apt-get update && apt-get install {' '.join(missing)}"
        apt = ["apt-get", "-qq", "-y", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=300"]
        _run([*apt, "update"], failure)
        _run([*apt, "install", *missing], failure)


def unpack(*packages: str, suite: str = "") -> Path:
    """The root of packages that are unpacked into a cache, which needs no root and starts no service.

    :arg suite: a release of Debian other than that of this machine
    """
    root = CACHE / "packages" / suite / packages[0]
    if not root.exists():
        root.parent.mkdir(parents=True, exist_ok=True)
        names = " ".join(packages)
        own = f'apt-get -qq download {names}; for file in *.deb; do dpkg-deb --extract "$file" programs; done'
        script = f". {_RELEASES}; debian {suite} {names}" if suite else own
        with tempfile.TemporaryDirectory(dir=root.parent) as place:
            _run(["bash", "-ec", script], f"apt cannot download {names}; as root, run apt-get update", Path(place))
            try:
                Path(place, "programs").rename(root)
            except OSError:
                if not root.exists():  # else another process was faster
                    raise
    return root


def download(folder: Path, *packages: str, suite: str) -> None:
    """Download packages of another release of Debian into a folder."""
    names = " ".join(packages)
    _run(["bash", "-ec", f". {_RELEASES}; debian {suite} {names}"], f"apt cannot download {names} of {suite}", folder)


def program(name: str, package: str) -> Path:
    """A program from PATH, or else from its unpacked package."""
    found = shutil.which(name)
    return Path(found) if found else unpack(package) / "usr/bin" / name


def put_rsync(folder: Path, *, is_oldest: bool = False) -> None:
    """Write a script into a folder that runs the newest rsync that this machine can get, or Debian 12's oldest."""
    root = unpack("rsync=3.2.7", "libpopt0", suite="bookworm") if is_oldest else unpack("rsync", "libpopt0")
    libraries = next(root.rglob("libpopt.so.0")).parent
    (folder / "rsync").write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={libraries} exec {root}/usr/bin/rsync "$@"\n')
    (folder / "rsync").chmod(0o755)
