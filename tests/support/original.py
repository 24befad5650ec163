# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""CoreOS's own agent and validator (coreos-cloudinit 1.14.0), built with Go from its packages, for tests.

The program stays in a cache outside the checkout: it is built once a machine, in seconds. What it does is told in
C(original_cloudinit/main.go).
"""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from support import debian
from support.go import go
from support.upstream import recipe

SOURCE = Path(__file__).with_name("original_cloudinit")
CACHE = debian.CACHE / "original-cloudinit"


def program() -> Path:
    """The program, built now if it was not before."""
    made = CACHE / recipe(SOURCE, "") / "original"
    if made.exists():
        return made
    made.parent.mkdir(parents=True, exist_ok=True)
    draft = made.with_name(f"original.{os.getpid()}")
    go(SOURCE, "build", "-trimpath", "-o", str(draft), ".", modules="readonly")
    draft.replace(made)
    return made


def run(original: Path, *arguments: str | Path, **environment: str) -> Any:
    """What the program says."""
    done = subprocess.run(
        [original, *arguments],
        env={"PATH": "/bin", **environment},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)
