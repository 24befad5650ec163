# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Quadlets beside as many containers of role service with docker, in one run: ``make bench-quadlets``.

Each side has three fresh hosts with Debian 13 and an image that they have. What counts is the time of the playbook,
which ends when all units are active.
"""

import os
import sys
from collections.abc import Callable
from typing import Any

import figures
from bench_deploy import deploy, running, services, told
from bench_failover import _IMAGE
from meter import OUTPUT, ROOT, BenchError, Done, Lab, Progress, main, measured_play, metered_lab

sys.path.insert(0, str(ROOT / "tests"))

from quadlets.test_machines import PODMAN

CLUSTER = "bquad"
COUNT = 100
TRIES = 2
LOG = OUTPUT / "logs/quadlets.log"
QUADLET = "[Container]\nImage=flotilla-bench:1\nExec=/bin/busybox sleep 1000000\nStopTimeout=1\n"


def by_quadlets(lab: Lab, wanted: bool) -> Done:
    folder = lab.folder / "quadlets"
    folder.mkdir(exist_ok=True)
    for number in range(COUNT):
        (folder / f"many-{number:03}.container").write_text(QUADLET)
    variables = {"quadlets": str(folder), "quadlets_state": "present" if wanted else "absent"}
    return measured_play(lab, LOG, 900, variables, "playbooks/quadlets.yml")


def by_services(lab: Lab, wanted: bool) -> Done:
    return deploy(lab, LOG, services(many=COUNT if wanted else 0))


def measure(bring: Callable[[Lab, bool], Done], variables: dict[str, Any], progress: Progress) -> list[float]:
    """Seconds of each try."""
    seconds = []
    with metered_lab(CLUSTER, "bq-", packages="cached", variables=variables) as lab:
        measured_play(lab, LOG, 900)
        lab.on_all(_IMAGE)
        for _ in range(TRIES):
            bring(lab, False)
            spent = bring(lab, True).spent
            if (count := running(lab)) != COUNT:
                raise BenchError(f"{count} containers run and not {COUNT}, though the play says that all are up")
            progress.say(f"{bring.__name__}: {spent.wall:.1f} s; {told(spent)}")
            seconds.append(spent.wall)
    return seconds


def bench() -> None:
    os.environ["HOSTS_SUITE"] = "trixie"
    LOG.parent.mkdir(parents=True, exist_ok=True)
    progress = Progress()
    quadlets, docker = measure(by_quadlets, PODMAN, progress), measure(by_services, {}, progress)
    print(
        f"\n{COUNT} Quadlets: {figures.spread(quadlets)} s; {COUNT} services with docker: {figures.spread(docker)} s;"
        f" {figures.ratio(quadlets, docker):.2f} times, goal at most 1.0"
    )


if __name__ == "__main__":
    sys.exit(main("bench_quadlets.py", bench))
