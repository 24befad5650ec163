# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run of site.yml that changes nothing, beside that of an earlier commit: ``make bench-again``.

Each has three hosts of its own, and they take turns. A play of two pings shows what Ansible itself takes for as many
module calls. With HOSTS=30 both plays run on that many hosts as well.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import figures
from meter import OUTPUT, ROOT, BenchError, Done, Lab, main, measured_play, metered_lab

BEFORE = os.environ.get("BEFORE", "064c224")
MANY = int(os.environ.get("HOSTS") or 3)
TRIES = 7
GOAL = 0.5
_TIMEOUT = 600.0
_PINGS = [{"hosts": "all", "gather_facts": False, "tasks": [{"ansible.builtin.ping": {}}] * 2}]


def checked_out(tree: Path, commit: str = BEFORE) -> dict[str, str]:
    """Put an earlier commit there; returns the environment in which Ansible finds it."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise BenchError(f"commit {commit} is not in this clone: fetch it, or name another one in BEFORE")
    subprocess.run(["tar", "--extract", "--directory", tree], input=archive.stdout, check=True)
    link = tree / ".collections/ansible_collections/flotilla/cluster"
    link.parent.mkdir(parents=True)
    link.symlink_to(tree)
    return {"ANSIBLE_CONFIG": str(tree / "ansible.cfg")}


def hosts(name: str, count: int = 3) -> AbstractContextManager[Lab]:
    return metered_lab(f"b{name}", f"{name}-", count, packages="installed")


def report(runs: dict[str, list[figures.Spent]]) -> str:
    """The table, with the earlier commit as the measure."""
    rows = [["", "wall s", "times", "CPU s", "times", "of it here", "load"]]
    for name, spent in runs.items():
        rows.append([name])
        for field in ("wall", "cpu"):
            own, base = ([getattr(one, field) for one in side] for side in (spent, runs[BEFORE]))
            rows[-1] += [figures.spread(own), f"{figures.ratio(own, base):.2f}"]
        rows[-1] += [figures.spread([getattr(one, field) for one in spent]) for field in ("controller", "load")]
    return f"\n{figures.table(rows)}\ngoal for now: at most {GOAL} times"


def pings_in(folder: str) -> str:
    """The path of a play of two pings, which is put there."""
    path = Path(folder, "pings.yml")
    path.write_text(json.dumps(_PINGS))
    return str(path)


def in_turns(plays: dict[str, Callable[[], Done]], log: Path) -> dict[str, list[figures.Spent]]:
    """What each play costs from its second run on."""
    for play in plays.values():
        play()
    runs: dict[str, list[figures.Spent]] = {name: [] for name in plays}
    for name in [*plays] * TRIES:
        done = plays[name]()
        if any(figures.changed(done.output).values()):
            raise BenchError(f"the play of {name} changed something when it ran again: see {log}")
        runs[name].append(done.spent)
    return runs


def bench() -> None:
    """Measure and print."""
    log = OUTPUT / "logs/again.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as tree, hosts("old") as old, hosts("new") as new:
        settings = checked_out(Path(tree))
        plays: dict[str, Callable[[], Done]] = {
            BEFORE: lambda: measured_play(old, log, _TIMEOUT, None, f"{tree}/playbooks/site.yml", **settings),
            "now": lambda: measured_play(new, log, _TIMEOUT),
            "two pings": lambda: measured_play(new, log, _TIMEOUT, playbook=pings_in(tree)),
        }
        runs = in_turns(plays, log)
    # afterwards, as so many hosts keep this machine busy when nothing is asked of them
    if MANY > 3:
        with tempfile.TemporaryDirectory() as tree, hosts("many", MANY) as many:
            plays = {
                f"now, {MANY} hosts": lambda: measured_play(many, log, _TIMEOUT),
                f"two pings, {MANY} hosts": lambda: measured_play(many, log, _TIMEOUT, playbook=pings_in(tree)),
            }
            runs |= in_turns(plays, log)
    print(report(runs), flush=True)


if __name__ == "__main__":
    sys.exit(main("bench_again.py", bench))
