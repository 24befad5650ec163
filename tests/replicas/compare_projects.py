# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The comparison of test_like_compose.py for the projects in the folder PROJECTS: see CONTRIBUTING.md."""

import os
import subprocess
from pathlib import Path

from support import stand_in
from support.differential import Observer, list_differences
from support.lab import OUTPUT, Lab


def test_other_projects_are_the_same_or_warned_of(tmp_path: Path) -> None:
    subprocess.run(["cp", "--archive", f"{os.environ['PROJECTS']}/.", tmp_path / "projects"], check=True)
    applications = stand_in.prepare(sorted((tmp_path / "projects").glob("*/")))
    with Lab(tmp_path, "like-compose", "like-", 1, packages="installed") as lab:
        lab.play("site.yml")
        observer = Observer(lab, lab.hosts[0], applications)
        theirs, ours = observer.observe_compose(), observer.observe_cluster()
    verdicts, report = {}, []
    for name, said in sorted(observer.said.items()):
        has_run = any(key[0] == name for key in ours)
        differences = list_differences(name, ours, theirs) if has_run else []
        told = [line for line in said.splitlines() if line.startswith("warning: ") or not has_run]
        is_warned = all(f"services.{line.split()[0]}." in "".join(told) for line in differences)
        verdicts[name] = (
            "not run" if not has_run else "same" if not differences else "differs" if is_warned else "silent"
        )
        report += [f"{name}: {verdicts[name]}", *(f"    {line}" for line in (*differences, *told))]
    OUTPUT.mkdir(exist_ok=True)
    (OUTPUT / "like-compose.txt").write_text("\n".join([*report, ""]))
    assert "silent" not in verdicts.values(), verdicts
    assert [*verdicts.values()].count("same") * 20 >= len(applications) * 17, verdicts
