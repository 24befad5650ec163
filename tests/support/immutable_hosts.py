# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A site on hosts like Flatcar, which have no Python for containers to borrow, and updates of their system."""

import contextlib
import itertools
import time
from collections.abc import Iterator
from pathlib import Path

from support.lab import Lab, get
from support.peers import Application
from support.sick_machines import free_address, requesting
from support.wait import wait

# As real servers do, it finishes its open requests when it is stopped.
SERVE = "echo shop >/www/index.html; trap 'kill $$!; sleep 1; exit' TERM; httpd -f -p 8000 -h /www & wait"
WEB = {"image": "flotilla/busybox:1", "command": ["sh", "-c", SERVE], "expose": ["8000"], "deploy": {"replicas": 2}}
DB = {"image": "flotilla/busybox:1", "command": "sleep 100000", "stop_signal": "SIGKILL", "volumes": ["data:/data"]}


def deploy(lab: Lab, folder: Path) -> Application:
    """Two web servers behind a floating address, and a volume with a standby."""
    ours = {"web": {"listen": [{"port": 80}], "floating": {"address": free_address(lab)}}, "db": {"standby": "10s"}}
    (shop := Application(lab, folder)).deploy({"web": WEB, "db": DB}, ours=ours, volumes={"data": {}})
    return shop


@contextlib.contextmanager
def no_request_fails(lab: Lab) -> Iterator[None]:
    def ask() -> bool:
        return get(free_address(lab), 80, seconds=10) == "shop\n"

    wait("the site", 60, ask)
    with requesting(ask) as requests:
        yield
    print(f"{len(requests.answered)} requests were answered; the longest gap was {requests.gap:.1f} s")
    assert requests.failures == []


def open_window(lab: Lab) -> None:
    """Have a window that has opened since the hosts were booted, as a machine reboots once in each."""
    time.sleep(60 - time.time() % 60)
    lab.extra_vars["fleet_reboot_window"] = "-".join(
        time.strftime("%H:%M", time.gmtime(time.time() + s)) for s in (0, 3600)
    )


@contextlib.contextmanager
def all_reboot(lab: Lab) -> Iterator[None]:
    """End when all hosts have booted anew and fleet uses them. Never are two away or drained."""
    hosts, before = lab.hosts, lab.on_all("cat /proc/sys/kernel/random/boot_id")
    yield
    askers, unusable = itertools.cycle(lab.hosts), list[int]()

    def are_back() -> bool:
        listed = lab.fleetctl("list-machines --no-legend --fields=state", next(askers), check=False).split()
        unusable.append(len(lab.hosts) - listed.count("ready") if listed else 0)
        now = {host: lab.on(host, "cat /proc/sys/kernel/random/boot_id", check=False) for host in hosts}
        return bool(listed) and not unusable[-1] and all(now[host] not in ("", before[host]) for host in hosts)

    wait("the reboots", 900, are_back, pause=2)
    assert max(unusable) == 1
