# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Role docker on a cluster of one host."""

from pathlib import Path
from typing import Any

from support.lab import Lab

PLAYBOOK = Path(__file__).with_name("docker.yml")


def docker(lab: Lab, **options: Any) -> str:
    """Run the role; returns what the play said."""
    return lab.play(PLAYBOOK, **options)


def says(lab: Lab, script: str) -> str:
    """What a script on the host prints, without white space around it."""
    return lab.on(lab.hosts[0], script).strip()
