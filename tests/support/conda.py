# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs of conda-forge, of which Debian has only one version or none."""

import shutil
import subprocess
from pathlib import Path

from localhosts.system import Progress, locked

#: Servers run as nobody, who cannot read the cache in root's home.
PREFIXES = Path("/var/cache/flotilla-conda")


def install(package: str) -> Path:
    """Return the folder with the programs of a package, such as ``postgresql=18``. It needs root."""
    prefix = PREFIXES / package.replace("=", "-")
    PREFIXES.mkdir(exist_ok=True)
    with locked(PREFIXES / ".lock", Progress(), package, 1800):
        if not (prefix / "complete").exists():
            if not shutil.which("micromamba"):
                raise OSError(f"{package} comes from conda-forge: install micromamba")
            shutil.rmtree(prefix, ignore_errors=True)
            words = ["micromamba", "create", "--quiet", "--yes", f"--prefix={prefix}", "-c", "conda-forge", package]
            subprocess.run(words, check=True, timeout=1800)
            (prefix / "complete").touch()
    return prefix / "bin"
