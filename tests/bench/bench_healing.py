# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the checks of machines cost, whether load fools them, and what Swarm does: ``make bench-healing``.

LOAD_MINUTES is how long thirty busy processes run on the hosts (60).
"""

import contextlib
import os
import sys
import tempfile
import time
from pathlib import Path

import bench_deploy
from bench_again import checked_out
from bench_failover import _IMAGE
from bench_network import BEFORE, LOG, player
from meter import Lab, main, metered_lab

# isort: split
from support import sick_machines

IDLE_SECONDS, SWARM_SECONDS = 90, 60
LOAD_MINUTES = float(os.environ.get("LOAD_MINUTES", "60"))


def processor_time(lab: Lab, service: str) -> float:
    """Return the seconds that a service has taken on all hosts."""
    said = lab.on_all(f"head -1 /sys/fs/cgroup/system.slice/{service}.service/cpu.stat")
    return sum(int(text.split()[1]) for text in said.values()) / 1e6


def idle(new: Lab, old: Lab) -> None:
    time.sleep(35)  # the first looks after a start
    parts = {"fleetd": (new, "fleet"), f"fleetd of {BEFORE}": (old, "fleet"), "network": (new, "flotilla-supervisor")}
    before = {name: processor_time(*part) for name, part in parts.items()}
    time.sleep(IDLE_SECONDS)
    for name, part in parts.items():
        milliseconds = 1000 * (processor_time(*part) - before[name]) / IDLE_SECONDS / len(new.hosts)
        print(f"{name}, idle: {milliseconds:.2f} ms a second", flush=True)


def under_load(lab: Lab) -> None:
    lab.on_all(f"for n in $(seq 10); do timeout {LOAD_MINUTES}m sh -c 'while :; do :; done' & done; wait", timeout=7200)
    said = lab.on_all("journalctl --unit=flotilla-supervisor | grep 'WARNING: this machine' || :")
    print(f"faults in {LOAD_MINUTES:g} minutes at load {os.getloadavg()[0]:.0f}: {''.join(said.values()) or 'none'}")


def swarm(lab: Lab) -> None:
    """The replica is on a host that does not lead the Swarm, and Swarm may put it on any other."""
    lab.on_all(_IMAGE)
    bench_deploy.make_swarm(lab)
    sick = lab.hosts[1]
    for kind in ("broken", "hung"):
        for host in lab.others(sick):
            lab.on(lab.hosts[0], f"docker node update --availability=pause {host}")
        bench_deploy.create(lab, 1, LOG)
        for host in lab.others(sick):
            lab.on(lab.hosts[0], f"docker node update --availability=active {host}")
        begun = time.monotonic()
        with sick_machines.fault(lab, sick, kind):
            while not (moved := any(lab.on(one, "docker ps --quiet --filter=name=bench") for one in lab.others(sick))):
                if time.monotonic() > begun + SWARM_SECONDS:
                    break
            print(f"Swarm, docker {kind}: {'' if moved else 'not '}elsewhere after {time.monotonic() - begun:.1f} s")
        bench_deploy.remove(lab)


def bench() -> None:
    LOG.parent.mkdir(parents=True, exist_ok=True)
    with metered_lab("bnew", "bn-", packages="installed") as new, contextlib.ExitStack() as stack:
        player(new, "playbooks")("site.yml")
        tree = stack.enter_context(tempfile.TemporaryDirectory())
        old = stack.enter_context(metered_lab("bold", "bo-", packages="installed"))
        player(old, f"{tree}/playbooks", **checked_out(Path(tree), BEFORE))("site.yml")
        idle(new, old)
        swarm(old)
        stack.close()
        under_load(new)


if __name__ == "__main__":
    sys.exit(main("bench_healing.py", bench))
