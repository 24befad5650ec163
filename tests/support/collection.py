# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection as its users get it: built and installed by ansible-galaxy, with an Ansible of their own."""

import re
import sys
import tempfile
from pathlib import Path

from support import debian
from support.commands import ROOT, done


def install(collections: Path, source: Path = ROOT) -> Path:
    """Build the collection in ``source`` and install it below ``collections``, in place of any that is there.

    Returns the folder of the installed collection.
    """
    galaxy = (str(Path(sys.executable).with_name("ansible-galaxy")), "collection")
    with tempfile.TemporaryDirectory() as built:
        done(*galaxy, "build", "--output-path", built, str(source), timeout=300)
        (archive,) = Path(built).iterdir()
        done(*galaxy, "install", "--force", "--collections-path", str(collections), str(archive), timeout=300)
    return collections / "ansible_collections/flotilla/cluster"


def create_debian_venv(folder: Path, *packages: str) -> None:
    """Make a virtual environment of Debian's Python with these packages and those that a controller needs.

    The versions are the lock's, but for ansible-core, whose newest release needs a newer Python.
    """
    debian.install("python3")
    uv = str(Path(sys.executable).with_name("uv"))
    done(uv, "venv", "--quiet", "--python=/usr/bin/python3", str(folder), timeout=300)
    pins = re.findall(r"^(?!ansible-core==)\w[^\\\n]+", (ROOT / "requirements/dev.txt").read_text(), re.MULTILINE)
    (folder / "constraints.txt").write_text("\n".join(pins))
    # copies, as links into uv's cache would change their owner there too
    options = ("--quiet", "--python=bin/python", "--link-mode=copy", "--constraint=constraints.txt")
    needed = f"--requirement={ROOT / 'meta/ee-requirements.txt'}"
    done(uv, "pip", "install", *options, needed, *packages, cwd=folder, timeout=1800, PYTHONPATH="")
