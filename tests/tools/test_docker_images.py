# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The script that removes unused images (roles/docker/files/docker-images.sh), with an engine that is played."""

import os
import subprocess
import time
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
IMAGES_SCRIPT = ROOT / "roles/docker/files/docker-images.sh"

# Answers of each subcommand, one a call, are lines "STATUS TEXT" in a file of its name; the last one stays.
COMMAND = """#!/bin/sh
echo "$*" >>{root}/calls
answers={root}/$1
[ -f "$answers" ] || exit 0
line=$(head -n 1 "$answers")
[ "$(wc -l <"$answers")" -le 1 ] || sed -i 1d "$answers"
status=${{line%% *}} text=${{line#* }}
if [ "$status" = 0 ]; then printf '%s\n' "$text"; else printf '%s\n' "$text" >&2; fi
exit "$status"
"""


class Docker:
    """docker's command, with answers that a test gives."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._play("docker", COMMAND.format(root=root))
        self._play("systemd-run", f'#!/bin/sh\necho "$*" >>{root}/systemd-run\n')

    def _play(self, name: str, text: str) -> None:
        program = self.root / "bin" / name
        program.parent.mkdir(exist_ok=True)
        program.write_text(text)
        program.chmod(0o755)

    def answers(self, subcommand: str, *lines: str) -> None:
        (self.root / subcommand).write_text("".join(f"{line}\n" for line in lines))

    def calls(self) -> list[str]:
        return (self.root / "calls").read_text().splitlines()


@pytest.fixture
def docker(tmp_path: Path) -> Docker:
    return Docker(tmp_path)


def test_images_go_a_week_after_their_last_container(docker: Docker) -> None:
    images = docker.root / "images"
    images.mkdir()
    note = images / "ab"
    note.touch()
    script = IMAGES_SCRIPT.read_text().replace("/var/lib/flotilla", str(docker.root))
    path = {"PATH": f"{docker.root}/bin:{os.environ['PATH']}"}

    def look(container: str, removal: str = "0 Deleted: sha256:ab") -> bool:
        """Eight days after the last look; returns whether docker was asked to remove it."""
        if note.exists():
            os.utime(note, (0, time.time() - 8 * 86400))
        docker.answers("ps", f"0 {container}")
        docker.answers("image", removal)
        (docker.root / "calls").write_text("")
        subprocess.run(["sh", "-c", script], check=True, env=path, timeout=30)
        return "image rm sha256:ab" in docker.calls()

    assert not look("web-1")
    assert not look(""), "it is unused only since now"
    assert not look("web-1"), "it is used again"
    assert not look("")
    assert look("", "1 conflict: image is referenced in multiple repositories")
    assert not look("")
    assert look("")
    assert not note.exists()
    note.write_text("unused")
    assert look("", "1 Error: No such image: sha256:ab")
    assert not note.exists()


def test_an_image_stays_while_a_unit_or_a_release_names_it(docker: Docker) -> None:
    """Nobody could pull it when the unit moves here."""
    script = docker.root / "docker-images"
    text = IMAGES_SCRIPT.read_text()
    script.write_text(text.replace("/var/lib/flotilla", str(docker.root)).replace("/run/flotilla", str(docker.root)))
    path = {"PATH": f"{docker.root}/bin:{os.environ['PATH']}"}
    for names in (["shop/web:0a"], ["shop/web:0b", "sha256:ab"], ["--daily"]):
        subprocess.run(["sh", script, *names], check=True, env=path, timeout=30)
    # no unit may ever start here, so noting an image starts the removal, once a day
    assert [line.split()[-1] for line in (docker.root / "systemd-run").read_text().splitlines()] == [str(script)]

    def removed(fleetctl: str) -> set[str]:
        for note in (docker.root / "images").iterdir():
            note.write_text("unused")
            os.utime(note, (0, time.time() - 8 * 86400))
        docker._play("fleetctl", f"#!/bin/sh\n{fleetctl}\n")
        docker._play("../node", f"#!/bin/sh\n{fleetctl}\n")
        (docker.root / "calls").write_text("")
        subprocess.run(["sh", script], check=True, env=path, timeout=30)
        return {call.split()[2] for call in docker.calls() if call.startswith("image rm ")}

    assert removed("exit 1") == removed('[ "$1" != cat ] && echo 1f web@1.service') == set()
    units = '"cat web@1.service") echo \'ExecStart=x "shop/web:0b"\' ;; *) echo 1f web@1.service'
    assert removed(f'case "$*" in kept-images) echo sha256:ab ;; {units} ;; esac') == {"shop/web:0a"}
    assert removed(f'case "$*" in {units} ;; esac') == {"sha256:ab"}
