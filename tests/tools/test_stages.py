# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""tools/stages.sh, which make test runs: its exit status, and which stages run after a failure."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest
from support.commands import ROOT

# "left" and "right" pass only when they run at the same time.
MAKEFILE = """\
good later: ; @echo output of $@
bad: ; @false
left: ; @timeout 60 cat pipe
right: ; @timeout 60 sh -c 'echo >pipe'
"""


@pytest.mark.parametrize(
    ("stages", "variables", "status", "counts"),
    [
        ("left good", {"BESIDE": "right later"}, 0, "4 passed, 0 failed, 0 skipped"),
        ("'left right' later", {}, 0, "3 passed, 0 failed, 0 skipped"),
        ("'left right bad' later", {"KEEP_GOING": "1"}, 1, "3 passed, 1 failed, 0 skipped"),
        ("good bad later", {}, 1, "1 passed, 1 failed, 1 skipped"),
        ("bad later", {"KEEP_GOING": "1"}, 1, "1 passed, 1 failed, 0 skipped"),
        ("left", {"BESIDE": "right bad later"}, 1, "2 passed, 1 failed, 1 skipped"),
    ],
)
def test_it_passes_only_when_all_stages_do(
    tmp_path: Path, stages: str, variables: dict[str, str], status: int, counts: str
) -> None:
    (tmp_path / "tools").mkdir()
    script = shutil.copy(ROOT / "tools/stages.sh", tmp_path / "tools")
    (tmp_path / "Makefile").write_text(MAKEFILE)
    os.mkfifo(tmp_path / "pipe")
    environment = {"PATH": os.environ["PATH"], **variables}
    command = [script, *shlex.split(stages)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.splitlines()[-1]) == (status, f"stages: {counts}"), done.stdout
    assert ("output of later" in done.stdout) == counts.endswith("0 skipped")
