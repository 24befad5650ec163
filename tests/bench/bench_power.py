# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From power-on to all units active, beside one machine with plain systemd and the same units: ``make bench-power``.

Three hosts run containers of role service and lose their power. Then the first one alone has the same unit files
enabled, and nothing else of the cluster. The three share the processors that the one has for itself.
"""

import os
import sys
import time
from collections.abc import Sequence

import figures
from bench_deploy import deploy, services
from bench_failover import _IMAGE
from meter import OUTPUT, Lab, main, measured_play, metered_lab, wait

CLUSTER = "bpow"
COUNT = int(os.environ.get("UNITS", "30"))
TRIES = 3
LOG = OUTPUT / "logs/power.log"
# hosts have the monotonic clock of this machine
_SINCE = "systemctl show -P ActiveEnterTimestampMonotonic --state=active 'bench@*'"
_PLAIN = f"""
set -eu
cd /etc/systemd/system
fleetctl cat bench@.service >bench@.service
rm -f *.wants/etcd* *.wants/fleet* *.wants/flotilla*
for number in $(seq {COUNT}); do ln -s ../bench@.service multi-user.target.wants/bench@$number.service; done
"""


def power_cut(lab: Lab, hosts: Sequence[str]) -> float:
    """Seconds from when the power of these hosts is back until the last unit is active."""
    moments: list[int] = []

    def all_active() -> bool:
        time.sleep(10)  # asking takes of the processors, and systemd remembers when it was
        moments[:] = [int(word) for host in hosts for word in lab.on(host, _SINCE).split() if int(word)]
        return len(moments) >= COUNT

    for host in hosts:
        lab.kill(host)
    begun = time.monotonic()
    lab.start(*hosts)
    wait(f"{COUNT} units to be active", 300, all_active, pause=0.2)
    return max(moments) / 1e6 - begun


def bench() -> None:
    LOG.parent.mkdir(parents=True, exist_ok=True)
    with metered_lab(CLUSTER, "bp-", packages="installed") as lab:
        measured_play(lab, LOG, 900)
        lab.on_all(_IMAGE)
        deploy(lab, LOG, services(copies=COUNT))
        ours = [power_cut(lab, lab.hosts) for _ in range(TRIES)]
        first, *others = lab.hosts
        lab.on(first, _PLAIN)
        for host in others:
            lab.kill(host)
        power_cut(lab, [first])  # from now on it finds the remains of all containers, as the three did
        plain = [power_cut(lab, [first]) for _ in range(TRIES)]
    print(
        f"\n{COUNT} containers on three machines: {figures.spread(ours)} s; on one with plain systemd:"
        f" {figures.spread(plain)} s; {figures.ratio(ours, plain):.2f} times, goal at most 1.3 and etcd's election"
    )


if __name__ == "__main__":
    sys.exit(main("bench_power.py", bench))
