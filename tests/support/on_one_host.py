# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A compose project whose services all run on one chosen host."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from support import project_folder
from support.lab import Lab
from support.wait import wait


def script(text: str, **more: Any) -> dict[str, Any]:
    """Return a compose service that runs a shell script."""
    command = ["sh", "-c", text.replace("$", "$$")]
    return {"image": "flotilla/busybox:1", "stop_grace_period": "1s", "command": command, **more}


class Project(project_folder.Project):
    """The application shop on ``host``."""

    def __init__(self, lab: Lab, folder: Path, host: str) -> None:
        super().__init__(lab, folder)
        self.host = host
        self._since = self.on("date +%s.%6N")

    def describe(self, services: Mapping[str, Any], ours: Mapping[str, Any] | None = None, **more: Any) -> None:
        """Write the compose file; ``ours`` is its x-flotilla."""
        section = {name: dict((ours or {}).get(name, {})) for name in services}
        for keys in section.values():
            keys["constraints"] = {"machine_id": self.lab.machine_id(self.host), **keys.get("constraints", {})}
        self.write({"compose.yaml": json.dumps({"services": services, "x-flotilla": section, **more})})

    def on(self, text: str) -> str:
        return self.lab.on(self.host, text).strip()

    def inspect(self, container: str) -> Any:
        return json.loads(self.on(f"docker inspect --type=container {container}"))[0]

    def read_journal(self, unit: str) -> list[str]:
        """Return the lines of a unit since this project was made."""
        return self.on(f"journalctl --sync; journalctl -q -o cat --since=@{self._since} -u {unit}").splitlines()

    def await_state(self, unit: str, *states: str) -> None:
        wait(f"{unit} to be {states}", 120, lambda: self.on(f"systemctl show -P ActiveState {unit}") in states)

    def crash(self, container: str) -> None:
        """Kill a container's first process, and wait until it has another."""
        self.on(f"kill -KILL {(pid := self.inspect(container)['State']['Pid'])}")
        wait(f"a restart of {container}", 90, lambda: self.inspect(container)["State"]["Pid"] not in (0, pid))
