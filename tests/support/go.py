# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The Go compiler, for tests that build programs which Debian does not have."""

import os
import shutil
import subprocess
from pathlib import Path

from support import debian

# Exact, so that the bundle always has the same bytes. Any Go since 1.21 fetches it as a module, and verifies it.
TOOLCHAIN = "go1.27.5"
LANGUAGE = TOOLCHAIN.removeprefix("go").rpartition(".")[0]


def _launcher() -> str:
    """The Go of this machine if it can fetch another one, which that of Debian 12 cannot; else that of Debian 13."""
    found = shutil.which("go")
    if found and subprocess.run([found, "env", "GOTOOLCHAIN"], capture_output=True, check=False).stdout.strip():
        return found
    return str(debian.unpack("golang-1.24-go", "golang-1.24-src", suite="trixie") / "usr/lib/go-1.24/bin/go")


def go(directory: Path, *arguments: str, modules: str = "mod", architecture: str = "") -> str:
    """Run go in a directory and return what it prints. Raises OSError with its output.

    :arg modules: the value of its option -mod
    :arg architecture: to build for, as Go names it; by default that of this machine
    """
    settings = {"CGO_ENABLED": "0", "GOTOOLCHAIN": TOOLCHAIN, "GOFLAGS": f"-buildvcs=false -mod={modules}"}
    settings |= {"GOARCH": architecture, "GOAMD64": "v1", "GOARM64": "v8.0"}
    done = subprocess.run(
        ["nice", _launcher(), *arguments],
        cwd=directory,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        timeout=1500,
        check=False,
    )
    if done.returncode:
        raise OSError(f"go {' '.join(arguments)} failed (it needs a Go module proxy): {done.stderr.strip()[-2000:]}")
    return done.stdout.strip()
