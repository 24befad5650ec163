# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compose files as the real docker compose reads them, and our plan for them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan import compose
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.controller import Disk
from ansible_collections.flotilla.cluster.plugins.plugin_utils._plan.hosts import Cluster, Host

Described = dict[str, dict[str, Any]]


class Files:
    """A folder of compose files."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "shop"
        self.folder.mkdir()

    def read(self, *texts: str, firewall: bool = True, group: Sequence[str] = (), **more: Any) -> compose.Plan:
        """The plan for files with these texts; ``group`` are the machines of the inventory."""
        paths = []
        for number, text in enumerate(texts):
            paths.append(f"shop/{number}.yaml")
            (self.folder / f"{number}.yaml").write_text(text)
        return self.plan(paths, firewall, group, **more)

    def plan(
        self, paths: list[str] | str, firewall: bool = True, group: Sequence[str] = (), **more: Any
    ) -> compose.Plan:
        """The plan for files that are there."""
        parent, host = str(self.folder.parent), Host("c-01", {"firewall_enabled": firewall, "fleet_group": "machines"})
        more["gathered"] = {
            name: {"__service_machine": {"stdout_lines": lines}} for name, lines in more.pop("machines", {}).items()
        }
        return compose.plan(host, Cluster({}, {"machines": group}, []), Disk(parent, False), paths, parent, **more)

    def described(self, *texts: str, **more: Any) -> Described:
        """The services, by their names in the files."""
        plan = self.read(*texts, **more)
        assert plan.problems == []
        return {service["name"].removeprefix("shop-"): service for service in plan.services}
