# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What git knows of a checkout."""

import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


def git(*arguments: str | Path) -> str:
    """Return the output of git. Raises CalledProcessError when it fails."""
    return subprocess.run(["git", *arguments], check=True, capture_output=True, text=True).stdout


def project_files(root: Path) -> list[str]:
    """Return the files that git tracks or would track if they were added, relative to ``root``."""
    paths = git("-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    # a tracked file that was just deleted is still listed
    return sorted({path for path in paths if path and os.path.lexists(root / path)})
