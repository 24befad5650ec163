# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""For tests that run programs of the checkout."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "examples/services"
PLAIN_ANSIBLE = (str(Path(sys.executable).with_name("ansible-playbook")),)
WARM_ANSIBLE = (sys.executable, "-P", str(Path(__file__).with_name("warm_ansible.py")))
#: The beginning of a command that runs a playbook. Benchmarks, which run without pytest, time what users have.
ANSIBLE_PLAYBOOK = WARM_ANSIBLE if "PYTEST_VERSION" in os.environ else PLAIN_ANSIBLE


def done(*argv: str, cwd: Path = ROOT, timeout: float, check: bool = True, **environment: str) -> tuple[str, str]:
    """Run a program, in the checkout unless told otherwise; what it printed to its two outputs."""
    ended = subprocess.run(
        argv,
        cwd=cwd,
        env={**os.environ, **environment},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=timeout,
        check=False,
    )
    if check:
        assert ended.returncode == 0, f"{argv}: {ended.stdout[-3000:]} {ended.stderr[-3000:]}"
    return ended.stdout, ended.stderr


def ansible_playbook(*arguments: str, check: bool = True) -> str:
    """The output of a playbook that needs no local hosts; for those that do, see ``Lab.play``."""
    settings = {"ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "ANSIBLE_NOCOLOR": "1"}
    return done(*ANSIBLE_PLAYBOOK, *arguments, timeout=300, check=check, **settings)[0]
