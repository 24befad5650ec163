# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Scripts by which role service asks machines, with a docker that is played."""

from __future__ import annotations

import subprocess
from pathlib import Path

FILES = Path(__file__).resolve().parents[2] / "roles/service/files"
CONTAINERS = """\
/shop-db-1 shop_data | {"com.docker.compose.project":"shop"}
/ledgerdb ledger_data other | {"maintainer":"x"}
podmans | {}
/web-1 shop_data | {"flotilla":"","flotilla.unit":"web@1.service"}
/backup | null
"""


def test_containers_of_others_and_names_without_an_address(tmp_path: Path) -> None:
    """With the volumes to which they write; those of units are not told."""
    programs = {
        "docker": f"case $1$2 in ps--all) echo 1f ;; inspect*) cat <<'E'\n{CONTAINERS}E\n;; esac",
        "getent": '[ "$2" = shop.example ]',
        "ss": "",
        "systemctl": "exit 3",
    }
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    command = ["sh", "-c", (FILES / "machine.sh").read_text(), "sh", "shop.example", "typo.example"]
    said = subprocess.run(command, check=True, capture_output=True, text=True, env={"PATH": f"{tmp_path}:/bin"}).stdout
    assert "firewall inactive" in said.splitlines()
    assert said.endswith(
        "container shop-db-1 shop_data\ncontainer ledgerdb ledger_data other\ncontainer podmans\ncontainer backup\n"
        "unknown typo.example\n"
    )


def test_only_an_image_that_had_to_be_pulled_is_noted(tmp_path: Path) -> None:
    programs = {
        "docker": 'case "$*" in "image inspect new:1") exit 1 ;; *.Id*) echo "sha256:of-$5" ;; esac',
        "docker-images": f'echo "$*" >>{tmp_path}/noted',
    }
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    script = (FILES / "images.sh").read_text().replace("/usr/lib/flotilla", str(tmp_path))
    subprocess.run(["sh", "-c", script, "sh", "own:1", "new:1"], check=True, env={"PATH": f"{tmp_path}:/bin"})
    assert (tmp_path / "noted").read_text() == "sha256:of-new:1\n"
