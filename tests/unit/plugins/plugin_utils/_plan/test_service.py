# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What plays decide beside a deployment: which packages stay, what Quadlets do."""

from __future__ import annotations

from pathlib import Path

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import quadlets, service_packages
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.tests.unit.plugins.planned import Memory, cluster, host


def test_machines_remember_packages() -> None:
    def listed(package: str, known: str, fleet: str = "file") -> str:
        one = host(1, {"paths": {"service_packages": {"text": known}, "fleet_role": {"kind": fleet}}})
        return service_packages.plan_service_packages(one, cluster(one), Memory(), [package]).listed

    assert listed("git", "restic\n") == "git restic\n"
    assert listed("git", "git\n") == listed("git", "", fleet="absent") == ""


def test_quadlets_are_started_or_destroyed_and_all_that_is_wrong_is_told(tmp_path: Path) -> None:
    def decided(folder: str, state: str, group: str = "", check_mode: bool = False) -> quadlets.QuadletsPlan:
        hosts = cluster(host(), check_mode=check_mode)
        return quadlets.plan_quadlets(host(), hosts, Disk("/", keep=False), folder, str(tmp_path), state, group)

    (tmp_path / "file").touch()
    assert decided(".", "present") == quadlets.QuadletsPlan([], ["fleetctl", "start", "--replace"])
    assert decided(".", "present", "shop").command[-1] == "--prune=shop"
    assert decided(".", "absent", "shop").command == ["fleetctl", "destroy"]
    for folder in ("", "file"):
        problems = decided(folder, "gone", check_mode=True).problems
        assert [problem.split()[0] for problem in problems] == ["quadlets", "quadlets_state", "--check"]
