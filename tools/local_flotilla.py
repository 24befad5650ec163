# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What .venv/bin/flotilla runs: the command from this checkout, by default for the cluster of "make up"."""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LOCAL_CLUSTER = ROOT / "inventories/local/.pki/flotilla/fleetctl.conf"


def main() -> None:
    sys.path.insert(0, str(ROOT / "src"))
    from flotilla.cli.flotilla.main import entry

    ways = ("cluster", "tunnel", "endpoint")
    is_named = any(word.startswith(f"--{way}") for word in sys.argv for way in ways)
    if LOCAL_CLUSTER.exists() and not is_named and not any(os.environ.get(f"FLEETCTL_{way.upper()}") for way in ways):
        os.environ["FLEETCTL_CLUSTER"] = str(LOCAL_CLUSTER)
    entry()
