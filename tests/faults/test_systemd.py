# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where systemd does otherwise than people guess, and what becomes of it with fleet."""

import base64
import os
import platform
import time

import pytest
from faults.cluster import LIGHT, SLACK, FaultCluster, Host, on
from support.wait import wait

from flotilla.common.unit.records import FILES
from flotilla.fleetd.agent.agent import HALT_FIRST

# RestartMode= and RestartSteps= came with systemd 254, which hosts have with HOSTS_SUITE=trixie.
SINCE_254 = (os.environ.get("HOSTS_SUITE") or platform.freedesktop_os_release()["VERSION_CODENAME"]) != "bookworm"


def _submit(cluster: FaultCluster, units: dict[str, str], desired: str = "launched") -> Host:
    cluster.submit({name: f"{text}[X-Fleet]\n{on(cluster[0])}" for name, text in units.items()}, desired)
    wait("their files", 30, lambda: set(units) <= set(cluster[0].files()))
    return cluster[0]


def test_what_is_bound_to_a_unit_that_crashes_comes_back(cluster: FaultCluster) -> None:
    again = f"{LIGHT}Restart=always\nRestartSec=1\n"
    units = {"t-db.service": again, "t-bound.service": f"[Unit]\nBindsTo=t-db.service\nAfter=t-db.service\n{again}"}
    host = _submit(cluster, units)
    cluster.until_active(units)
    before = set(cluster.invocations().values())
    host.run("systemctl kill --signal=KILL t-db.service")
    wait("both run anew", HALT_FIRST + 5 + SLACK, lambda: len(set(cluster.invocations().values()) - before) == 2)


@pytest.mark.parametrize("mode", ["normal", "direct"] if SINCE_254 else ["normal"])
def test_on_failure_fires_at_each_try_and_fleet_adds_none(cluster: FaultCluster, mode: str) -> None:
    host = _submit(cluster, {"t-tell.service": "[Service]\nExecStart=/bin/sh -c 'echo told >>/run/t-log'\n"}, "loaded")
    host.run("rm -f /run/t-log")
    limits = "[Unit]\nOnFailure=t-tell.service\nStartLimitBurst=3\nStartLimitIntervalSec=60\n"
    fails = "[Service]\nExecStart=/bin/sh -c 'echo try >>/run/t-log; exit 1'\nRestart=always\nRestartSec=1\n"
    _submit(cluster, {"t-fails.service": f"{limits}{fails}RestartMode={mode}\n"})
    wait("systemd gives up", 30, lambda: cluster.shown()[host.name].get("t-fails.service") == "failed")
    time.sleep(HALT_FIRST + 2)
    log = host.run("cat /run/t-log").split()
    assert (log.count("try"), log.count("told")) == (3, 4 if _version(host) >= 254 and mode == "normal" else 1)


if SINCE_254:

    def test_fleetctl_restart_ends_a_delay_that_has_grown(cluster: FaultCluster) -> None:
        host = _submit(cluster, {"t-slow.service": f"{LIGHT}Restart=always\nRestartSteps=1\nRestartMaxDelaySec=1h\n"})
        delay = "systemctl show -P RestartUSecNext t-slow.service"
        cluster.until_active(["t-slow.service"])
        host.run("systemctl kill --signal=KILL t-slow.service")
        wait("a long delay", 10, lambda: host.run(delay).strip() == "1h")
        host.run("fleetctl restart t-slow.service")
        assert host.run(delay).strip() == "100ms"


def test_a_pattern_is_no_name_of_a_unit(cluster: FaultCluster) -> None:
    cluster.submit({"t-web@.service": LIGHT}, "inactive")
    assert cluster[0].run("fleetctl start 't-web@*.service' >&2; echo $?").strip() == "1"
    assert list(cluster.keys("unit")) == ["unit/t-web@.service"]


def test_an_unknown_key_is_told_in_the_journal_alone(cluster: FaultCluster) -> None:
    host = _submit(cluster, {"t-typo.service": f"{LIGHT}Restrat=always\n"})
    cluster.until_active(["t-typo.service"])
    assert "Restrat" in host.run("fleetctl journal t-typo.service")
    said = host.run("systemd-analyze verify t-typo.service 2>&1; echo $?")
    assert ("Restrat" in said, said.split()[-1]) == (True, "0")


def test_a_file_of_the_cluster_is_a_credential(cluster: FaultCluster) -> None:
    file = {"name": "t/word", "content": base64.b64encode(b"open sesame").decode(), "mode": "0400", "versioned": True}
    path = f"{FILES}/{cluster[1].api('PUT', '/fleet/v1/files', file).body['name']}"
    reads = f"LoadCredential=word:{path}\nExecStartPre=/bin/cp %d/word /run/t-word\n"
    host = _submit(cluster, {"t-reads.service": LIGHT + reads})
    cluster.until_active(["t-reads.service"])
    assert host.run("cat /run/t-word") == "open sesame"


def test_credentials_of_a_folder_have_its_name_before_theirs(cluster: FaultCluster) -> None:
    cluster[0].run("mkdir -p /run/t-keys; echo word >/run/t-keys/a")
    reads = "LoadCredential=keys:/run/t-keys\nExecStartPre=/bin/sh -c 'ls %d >/run/t-names'\n"
    host = _submit(cluster, {"t-folder.service": LIGHT + reads})
    cluster.until_active(["t-folder.service"])
    assert host.run("cat /run/t-names").split() == ["keys_a"]


def _version(host: Host) -> int:
    return int(host.run("systemctl --version").split()[1])
