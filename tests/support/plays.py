# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plays that speak to a fleet whose API listens on a socket of the test."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from support.commands import ANSIBLE_PLAYBOOK, ROOT
from support.warm_python import warm_python

Host = dict[str, Any]
LOST = {"ansible_host": "127.0.0.1", "ansible_port": 1, "ansible_connection": "ssh"}
LOCAL = {"ansible_connection": "local", "ansible_pipelining": True}


@dataclass
class Plays:
    """Runs ansible-playbook with files in ``folder``."""

    folder: Path
    socket: Path

    def play(
        self,
        play: dict[str, Any],
        hosts: dict[str, Host],
        members: dict[str, Host] | None = None,
        flags: tuple[str, ...] = (),
        **variables: Any,
    ) -> tuple[int, str]:
        """The exit status and the output of a play; ``members`` are of etcd alone."""
        groups = {"machines": {"hosts": hosts}, "etcd": {"hosts": members or {}}}
        inventory = {"all": {"children": groups, "vars": {"ansible_python_interpreter": warm_python()}}}
        (self.folder / "hosts.json").write_text(json.dumps(inventory))
        endpoint = {"endpoint": f"unix://{self.socket}", "timeout": 60}
        defaults = {"group/flotilla.cluster.fleet": endpoint, "flotilla.cluster.fleet_machine": {"machine": "{{ id }}"}}
        (self.folder / "play.yml").write_text(json.dumps([{**play, "module_defaults": defaults}]))
        done = subprocess.run(
            [
                *ANSIBLE_PLAYBOOK,
                "-i",
                str(self.folder / "hosts.json"),
                str(self.folder / "play.yml"),
                "-e",
                json.dumps(variables),
                *flags,
            ],
            cwd=ROOT,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        return done.returncode, done.stdout + done.stderr

    def playbook(self, name: str, *hosts: dict[str, Host], **variables: Any) -> tuple[int, str]:
        """The same of one of our playbooks."""
        for folder in ("tasks", "templates"):
            if not (self.folder / folder).exists():
                (self.folder / folder).symlink_to(ROOT / "playbooks" / folder)
        _check, play = yaml.safe_load((ROOT / "playbooks" / f"{name}.yml").read_text())
        return self.play(play, *hosts, **variables)
