# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Nothing grows for ever: units change and crash all the while, a shop is updated, and no part needs more than before.

``SOAK_MINUTES`` (3) is how long it takes, without the making of the hosts.
"""

import asyncio
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

from faults.cluster import FaultCluster, Host, names
from soak.growth import Sample, judge
from support.commands import ROOT
from support.wait import wait

from flotilla.common.unit.file import parse_unit
from flotilla.etcd import Etcd, op_put

SHOP = ROOT / "examples/services/shop.yml"
SECONDS = 60 * float(os.environ.get("SOAK_MINUTES", "3"))
PAUSE = SECONDS / 60
"""Seconds between two looks."""
PATIENCE = 120.0
ENTRIES, AT_ONCE = 7000, 20
PLACES = {
    "etcd": ["var/lib/etcd"],
    "fleet": ["run/fleet", "run/flotilla", "run/systemd/system", "var/lib/flotilla"],
    "docker": ["var/lib/docker"],
    "containerd": ["var/lib/containerd", "run/containerd"],
    "flotilla-supervisor": ["run/flotilla-network"],
    "flotilla-proxy": [],
}
"""What each service writes, but for the journal, which has a bound of its own."""
CRASHING = "[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=/bin/false\nRestart=always\nRestartSec=500ms\n"


# -- what goes on all the while ----------------------------------------------------------


def change_units(_lab: FaultCluster, host: Host, over: Event) -> int:
    """Submits units, replaces them, and destroys half of them; returns how many changes there were."""
    changes = 0
    units = names(24, f"t-{host.name}-")
    while not over.is_set():
        for name in units:
            _put(host, name, f"[Service]\nExecStart=/bin/sleep infinity\nEnvironment=CHANGE={changes}\n")
            changes += 1
        wait(f"the units of {host} are active", PATIENCE, lambda: set(units) <= _active(host), 0.3)
        for name in units[::2]:
            wait(f"{name} is destroyed", PATIENCE, lambda name=name: _ask(host, "DELETE", name) in (204, 404))
            changes += 1
    return changes


def crash_units(_lab: FaultCluster, host: Host, over: Event) -> int:
    """Has units that end as soon as they start; returns how often they did."""
    units = names(3, f"t-crash-{host.name}-")
    for name in units:
        _put(host, name, f"{CRASHING}[X-Fleet]\nMachineID={host.machine}\n")
    over.wait()
    return sum(int(host.run(f"systemctl show --property=NRestarts --value {name}").strip() or 0) for name in units)


def deploy_shop(cluster: FaultCluster, version: int) -> None:
    cluster.lab.play(SHOP, version=str(version), password=f"word-{version}")


def update_shop(cluster: FaultCluster, host: Host, over: Event) -> int:
    """Gives its containers new versions and passwords, for all hosts at once; returns how often."""
    version = 0
    while not over.wait(0 if host is cluster[0] else None):
        version += 1
        deploy_shop(cluster, version)
    return version


WORKS: dict[str, Callable[[FaultCluster, Host, Event], int]] = {
    "changes of units": change_units,
    "crashes": crash_units,
    "updates of containers": update_shop,
}
"""What repeats for as long as a cluster lives. Whatever else does so, such as renewing certificates, belongs here."""


def _ask(host: Host, method: str, name: str, body: object = None) -> int:
    return host.api(method, f"/fleet/v1/units/{name}", body).status


def _put(host: Host, name: str, text: str) -> None:
    body = {"desiredState": "launched", "options": [option._asdict() for option in parse_unit(text)]}
    wait(f"{name} is accepted", PATIENCE, lambda: _ask(host, "PUT", name, body) in (201, 204))


def _active(host: Host) -> set[str]:
    return {one["name"] for one in host.collect("state", "states") if one.get("systemdActiveState") == "active"}


def fill_log(cluster: FaultCluster) -> None:
    """etcd keeps some thousand entries in memory for members that are behind; after a while it has them all."""

    async def write(client: Etcd) -> None:
        for _ in range(ENTRIES // AT_ONCE):
            writes = [client.txn([], [op_put("/soak", "x" * 1000)]) for _ in range(AT_ONCE)]
            # on a busy machine some get no answer in time, which does not matter
            await asyncio.gather(*writes, return_exceptions=True)

    cluster.etcd(write)


# -- measuring ---------------------------------------------------------------------------


def _disk(folder: Path) -> int:
    """KiB of all files below a folder, while others write there."""
    blocks = 0
    for place, _folders, files in os.walk(folder):
        for name in files:
            try:
                blocks += os.lstat(os.path.join(place, name)).st_blocks
            except FileNotFoundError:
                continue
    return blocks // 2


def _sample(host: Host, service: str, pid: int) -> Sample:
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return Sample(
        memory=int(status["VmRSS"].split()[0]),
        disk=sum(_disk(host.root / place) for place in PLACES[service]),
        files=len(os.listdir(f"/proc/{pid}/fd")),
    )


def test_nothing_grows_for_ever(cluster: FaultCluster) -> None:
    cluster.whole()
    fill_log(cluster)
    deploy_shop(cluster, 0)
    processes = {(host, service): host.main_pid(service) for host in cluster.hosts for service in PLACES}
    measured: dict[str, list[Sample]] = {f"{host} {service}": [] for host, service in processes}
    over = Event()
    with ThreadPoolExecutor(len(WORKS) * len(cluster.hosts)) as pool:
        works = {
            name: [pool.submit(work, cluster, host, over) for host in cluster.hosts] for name, work in WORKS.items()
        }
        try:
            end = time.monotonic() + SECONDS
            while time.monotonic() < end and not any(one.done() for group in works.values() for one in group):
                for (host, service), pid in processes.items():
                    measured[f"{host} {service}"].append(_sample(host, service, pid))
                time.sleep(PAUSE)
        finally:
            over.set()
    done = {name: sum(one.result() for one in group) for name, group in works.items()}
    figures, problems = judge(measured)
    print(f"\n{', '.join(f'{count} {name}' for name, count in done.items())} in {SECONDS / 60:g} minutes\n\n{figures}")
    assert {key: key[0].main_pid(key[1]) for key in processes} == processes, "a service has restarted"
    assert not problems, "; ".join(problems)
    _check_that_nothing_is_left(cluster)


def _check_that_nothing_is_left(cluster: FaultCluster) -> None:
    """Of units that are gone etcd and the hosts keep nothing."""
    cluster.lab.play(SHOP, service_state="absent")
    for key in cluster.keys("unit"):
        assert _ask(cluster[0], "DELETE", key.removeprefix("unit/")) == 204
    # the cluster's, the machines', and those of the shop's volume and history, which stay
    kinds = {"leader", "notices", "presence", "peer", "endpoints", "volume", "removed", "release", "file"}
    place_of_data = "target/goods@1.service"

    def has_no_others() -> bool:
        assert [key for key in [*cluster.keys()] if key.split("/")[0] not in kinds] == [place_of_data]
        return True

    wait("fleet's keys are gone", PATIENCE, has_no_others, 0.5)
    wait("the units' files are gone", PATIENCE, lambda: not any(cluster.each(lambda host: host.files()).values()), 0.5)
