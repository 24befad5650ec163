# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The modules cloud_config and cloud_config_apply take each spelling of a MAC address in a play, without the role."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from ansible_collections.flotilla.cluster.plugins import action

MAC = "52:54:00:ab:cd:0f"
SPELLINGS = ["52-54-00-AB-CD-0F", "5254.00ab.cd0f", "525400ABCD0F"]


def described(mac):
    return {"networks": [{"mac": mac, "dhcp": True}]}


def render(**options):
    return {"flotilla.cluster.cloud_config": {"format": "cloud-init", "target": "nocloud", **options}}


def test_each_module_takes_each_spelling_and_refuses_what_is_none(tmp_path):
    many = [{"name": one, "config": described(one), "dest": f"{tmp_path}/seeds/{one}"} for one in SPELLINGS]
    tasks = [
        render(config=described(SPELLINGS[0]), dest=f"{tmp_path}/seeds/single"),
        render(config=json.dumps(described(SPELLINGS[1])), dest=f"{tmp_path}/seeds/text"),
        render(machines=many),
        {
            # packages are refused before the module looks at this computer, and its findings tell of all keys
            "flotilla.cluster.cloud_config_apply": {"config": {**described("{{ item }}"), "packages": ["a"]}},
            "loop": [SPELLINGS[1], "52:54:00"],
            "check_mode": True,
            "register": "said",
            "failed_when": "said.findings | map(attribute='key') | sort"
            " != ['networks[0].mac'] * (item == '52:54:00') + ['packages']",
        },
        {
            **render(machines=[{**many[0], "config": "none"}]),
            "register": "said",
            "failed_when": "'unable to convert to dict' not in said.msg",
        },
    ]
    (tmp_path / "play.json").write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": tasks}]))
    variables = {**os.environ, "ANSIBLE_COLLECTIONS_PATH": str(Path(action.__path__[0]).parents[4])}
    command = [sys.executable, "-m", "ansible", "playbook", "play.json"]
    ended = subprocess.run(command, cwd=tmp_path, env=variables, input="", capture_output=True, text=True, timeout=120)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    for name in ("single", "text", *SPELLINGS):
        assert MAC in (tmp_path / "seeds" / name / "network-config").read_text()
