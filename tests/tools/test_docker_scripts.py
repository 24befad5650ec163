# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What keeps containers alive when docker restarts on a host that is in use, with a docker that is played."""

import os
import subprocess
from pathlib import Path

import pytest
from support.wait import wait

FILES = Path(__file__).resolve().parents[2] / "roles/docker/files"
LIVE = '{\n  "live-restore": true\n}\n'


@pytest.fixture
def programs(tmp_path: Path) -> Path:
    """A folder with programs that come before the real ones."""
    folder = tmp_path / "bin"
    folder.mkdir()
    play(folder, "systemctl", "exit 0")
    play(folder, "dockerd", '[ "$1" != --help ] || echo --validate')
    return folder


def play(folder: Path, name: str, body: str) -> None:
    (folder / name).write_text(f"#!/bin/sh\n{body}\n")
    (folder / name).chmod(0o755)


def run(folder: Path, *argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
    path = f"{folder}:{os.environ['PATH']}"
    return subprocess.run(
        ["sh", *argv], capture_output=True, text=True, check=False, env={"PATH": path, **environment}, timeout=30
    )


@pytest.mark.parametrize(
    ("option", "config", "refused"),
    [("--in-use", "{}", True), ("--in-use", LIVE, False), ("", "{}", False)],
    ids=["containers would end", "live-restore", "not in use"],
)
def test_containers_that_nothing_starts_again(
    programs: Path, tmp_path: Path, option: str, config: str, refused: bool
) -> None:
    play(programs, "docker", "[ $1 = ps ] && echo 1 2 3 || printf '/job lost\\n/shop\\n/other lost\\n'")
    file = tmp_path / "daemon.json"
    file.write_text(config)
    done = run(programs, str(FILES / "docker-validate.sh"), *([option] if option else []), str(file))
    assert done.returncode == int(refused), done.stderr
    assert ("'docker update --restart=unless-stopped job other'" in done.stderr) is refused


@pytest.mark.parametrize(("config", "told"), [(LIVE, True), ("{}", False)])
def test_docker_reads_live_restore_before_it_stops(programs: Path, tmp_path: Path, config: str, told: bool) -> None:
    (tmp_path / "docker.pid").touch()
    os.utime(tmp_path / "docker.pid", (1, 1))
    (tmp_path / "daemon.json").write_text(config)
    text = (FILES / "docker-live-restore.sh").read_text()
    script = tmp_path / "script"
    script.write_text(text.replace("/etc/docker/", f"{tmp_path}/").replace("/run/", f"{tmp_path}/"))
    play(programs, "docker", f"[ -e {tmp_path}/told ] && echo true || echo false")
    # a shell cannot handle a signal that whoever called the tests ignores, as nohup does
    words = ["env", "--default-signal=HUP", "sh", "-c"]
    handler = f"trap 'touch {tmp_path}/told' HUP; echo; while :; do sleep 0.05; done"
    with subprocess.Popen([*words, handler], stdout=subprocess.PIPE) as daemon:
        try:
            assert daemon.stdout
            daemon.stdout.readline()
            done = run(programs, str(script), MAINPID=str(daemon.pid))
            if told:
                wait("the signal to be handled, on a busy machine", 30, (tmp_path / "told").exists)
        finally:
            daemon.kill()
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "told").exists() is told


@pytest.mark.parametrize(("tag", "removed"), [("shop:flotilla-kept", False), ("shop:flotilla-gone", True)])
def test_an_unused_image_stays_while_a_release_has_its_tag(
    programs: Path, tmp_path: Path, tag: str, removed: bool
) -> None:
    """The release knows the image by the id that another machine's image store gave it."""
    (notes := tmp_path / "images").mkdir()
    (notes / "1f").write_text("unused")
    os.utime(notes / "1f", (1, 1))
    script = programs / "docker-images"
    script.write_text((FILES / "docker-images.sh").read_text().replace("/var/lib/flotilla/images", str(notes)))
    play(programs, "fleetctl", "true")
    play(programs, "node", '[ "$1" != kept-images ] || printf "sha256:2e\\nshop:flotilla-kept\\n"')
    play(programs, "docker", f"case $2 in inspect) echo {tag} ;; rm) touch {tmp_path}/removed ;; esac")
    assert run(programs, str(script)).returncode == 0
    assert (tmp_path / "removed").exists() is removed
