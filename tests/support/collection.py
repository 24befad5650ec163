# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection as its users get it: built and installed by ansible-galaxy."""

import sys
import tempfile
from pathlib import Path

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
