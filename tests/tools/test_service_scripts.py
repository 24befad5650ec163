# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Scripts by which role service asks machines, with a docker that is played."""

from __future__ import annotations

import os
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


def asked(tmp_path: Path, *words: str) -> list[str]:
    (tmp_path / "docker").write_text(f"#!/bin/sh\ncase $1 in ps) echo 1f ;; *) cat <<'E'\n{CONTAINERS}E\n;; esac\n")
    (tmp_path / "docker").chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    command = ["sh", "-c", (FILES / "containers.sh").read_text(), "sh", *words]
    return subprocess.run(command, check=True, capture_output=True, text=True, env=environment).stdout.split()


def test_containers_of_others_that_are_in_the_way(tmp_path: Path) -> None:
    """By their names, or by a volume to which they write; those of units are not."""
    assert asked(tmp_path, "web-1", "shop-db-1", "podmans") == ["shop-db-1", "podmans"]
    assert asked(tmp_path, "shop_data", "ledger-db-1", "ledger_data") == ["shop-db-1", "ledgerdb"]
    assert asked(tmp_path, "backup-1", "maintainer", "null", "shop") == []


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
