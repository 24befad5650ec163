# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Nobody touches a cluster for as long as its authorities live, in minutes: the clocks of etcd and fleetd run fast.

First come five years with certificates that end after a week (YEARS_DAYS=1: after 24 hours, which takes seven times as
long), then those that end after a year.
"""

import os
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._common.limits import Limits, certificate_findings
from ansible_collections.flotilla.cluster.plugins.module_utils._etcd.check import read_certificates
from faults import clocks
from faults.cluster import FaultCluster, Host, names, witness

from flotilla.etcd import EtcdError, op_put

DAY = 86400
YEAR = 365 * DAY
SPANS = [(5 * YEAR, int(os.environ.get("YEARS_DAYS", "7"))), (29 * YEAR, 364)]
"""Until when certificates live for so many days."""
STEP = 0.8
"""Share of a certificate's life that passes at once, which is more than machines let pass."""
RECONNECT = 50
"""Steps after which all connections end, as only new ones look at certificates."""
SERVICES = ("etcd", "fleet")
RUNS = "systemctl show --property Id,InvocationID etcd.service docker.service fleet.service 't-*'"
DISCONNECT = "ss --kill --no-header state established '( dport = :2379 or dport = :2380 )'"
# What flotilla-certificates.service runs, without the start of a program for each time.
RENEW = """
import datetime, json, sys
from module_utils._pki import renewal

with open("/etc/flotilla/renewal.json") as file:
    settings = renewal.Settings(**json.load(file))
for line in sys.stdin:
    moment, days = map(float, line.split())
    now = datetime.datetime.fromtimestamp(moment, datetime.timezone.utc)
    print(len(renewal.renew(settings._replace(days=days), now)), flush=True)
"""


class Renewal:
    """Renews the certificates of a host whenever it is told the time."""

    def __init__(self, host: Host) -> None:
        inside = ["nsenter", "-t", str(host.init), "-m", "-u", "-i", "-n", "-p", "--"]
        program = ["env", "PYTHONPATH=/usr/lib/flotilla/pki/current", "/usr/bin/python3", "-c", RENEW]
        self._log = (host.disk / "var/log/renewal").open("w")
        self._process = subprocess.Popen(
            [*inside, *program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._log, text=True, cwd="/"
        )

    def run(self, moment: float, days: float) -> int:
        """How many certificates could not be renewed."""
        assert self._process.stdin
        assert self._process.stdout
        self._process.stdin.write(f"{moment} {days}\n")
        self._process.stdin.flush()
        return int(self._process.stdout.readline())

    def end(self) -> None:
        self._process.communicate()
        self._log.close()


def moments() -> Iterator[tuple[float, int]]:
    """Seconds from now, with the days that a certificate lives which is made then."""
    passed = 0.0
    for until, days in SPANS:
        while passed < until:
            yield passed, days
            passed += STEP * days * DAY


def takes_a_write(cluster: FaultCluster, host: Host) -> bool:
    """Whether a member does so over a new connection."""
    try:
        cluster.etcd(lambda client: client.txn([], [op_put("/years", "x")]), host)
    except EtcdError as error:
        cluster.note(f"{host}: {error}")
        return False
    return True


def asked(host: Host) -> list[str]:
    """What a machine asks a person to do about its certificates, at the time that this process sees."""
    certificates = read_certificates(map(str, (host.disk / "etc/flotilla/pki").glob("*.crt")))
    return certificate_findings(certificates, Limits(), datetime.now(UTC))


def runs(host: Host) -> set[str]:
    """Each run of a service or unit on a host."""
    return {f"{host} {' '.join(block.split())}" for block in host.run(RUNS).split("\n\n")}


@pytest.mark.destructive
def test_nobody_touches_a_cluster_for_years(cluster: FaultCluster) -> None:
    assert clocks.SUPPORTED, "clocks of processes can be moved on x86-64 only: run this on such a machine"
    cluster.whole()
    units = names(6)
    cluster.submit(dict.fromkeys(units, witness()))
    cluster.until_active(units)
    before = set().union(*cluster.each(runs).values())
    processes = [os.getpid(), *(host.main_pid(service) for host in cluster.hosts for service in SERVICES)]
    renewals = {host.name: Renewal(host) for host in cluster.hosts}
    began, passed, answers, actions = time.time(), 0.0, [], []

    def renew(days: float) -> None:
        failed = cluster.each(lambda host: renewals[host.name].run(began + passed, days))
        assert not any(failed.values()), f"certificates that were not renewed after {passed / DAY:.0f} days: {failed}"

    try:
        for number, (passed, days) in enumerate(moments(), 1):
            for process in processes:
                clocks.set_time(process, passed)
            if number % RECONNECT == 0:
                cluster.each(lambda host: host.run(DISCONNECT))
                time.sleep(1)
            host = cluster[number % len(cluster.hosts)]
            answers.append(takes_a_write(cluster, host))
            renew(days)
            actions += asked(host)
        clocks.set_time(os.getpid(), SPANS[-1][0] + YEAR / 2)
        reminders = asked(cluster[0])
        restarted = before - set().union(*cluster.each(runs).values())
    finally:
        passed = 0.0
        renew(SPANS[-1][1])
        for process in processes:
            clocks.set_time(process, 0)
        for renewal in renewals.values():
            renewal.end()
    (first, days), (last, _days) = SPANS
    print(
        f"\n{last / YEAR:.0f} years, {first / YEAR:.0f} of them with certificates that last {days} days:\n"
        f"  actions by a person       {len(actions)}\n"
        f"  services, units restarted {len(restarted)} of {len(before)}\n"
        f"  failed requests to etcd   {answers.count(False)} of {len(answers)}"
    )
    assert not actions
    assert not restarted
    assert all(answers)
    assert [text for text in reminders if "etcd-client-ca.crt expires on" in text and "run site.yml" in text]
