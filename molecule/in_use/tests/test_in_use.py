# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cluster runs on a host that was in use, beside what ran there."""

from pathlib import Path

import pytest
from testinfra.host import Host

STATE = Path(__file__).parent.parent / "state.sh"


@pytest.fixture(scope="module")
def now(host: Host) -> str:
    """The folder with what there is now."""
    host.run_expect([0], "sh -c %s -- /root/now", STATE.read_text())
    return "/root/now"


@pytest.mark.parametrize("what", ["containers", "volume", "docker", "firewall", "units"])
def test_what_ran_runs_on(host: Host, now: str, what: str) -> None:
    assert host.file(f"{now}/{what}").content_string == host.file(f"/root/before/{what}").content_string


def test_settings_of_docker_are_the_administrators(host: Host, now: str) -> None:
    line = next(line for line in host.file("/root/before/files").content_string.splitlines() if "daemon.json" in line)
    assert line in host.file(f"{now}/files").content_string


def test_the_cluster_runs(host: Host) -> None:
    assert host.check_output("systemctl is-active etcd fleet docker flotilla-supervisor").split() == ["active"] * 4
    assert host.check_output("fleetctl list-machines --no-legend | wc -l") == "1"
    assert host.check_output("systemctl list-units --failed --plain --no-legend") == ""
