# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host without Python gets one over Ansible's connection, with no internet of its own. make test-netboot.

And one without a C library, or anything else but a shell, which stands for all systems that are not Debian.
"""

from __future__ import annotations

import os
import re
import shutil
import stat
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.flotilla.cluster.plugins.action import python_push
from support.commands import done
from support.lab import Lab, changes

CLUSTER, HOST = "nbpy", "nbpy-01"
PLAY = """
- hosts: nbpy-01
  gather_facts: false
  tasks:
    - ansible.builtin.import_role:
        name: flotilla.cluster.bootstrap
        tasks_from: python
    - ansible.builtin.setup:
        gather_subset: ["!all", python]
      when: not ansible_check_mode
    - ansible.builtin.debug:
        msg: "ran on {{ ansible_facts.python.executable | default('nothing') }}"
    - flotilla.cluster.host_info:
      when: not ansible_check_mode
"""


pytestmark = pytest.mark.root


def run(*argv: str, check: bool = True, timeout: float = 300) -> str:
    return "".join(done(*argv, timeout=timeout, check=check))


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """Python as it is pushed, and its SHA-256."""
    made = tmp_path_factory.mktemp("archive") / "python.tar.gz"
    return made, run(sys.executable, "tools/python_archive.py", str(made)).split()[-1]


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """A host whose Python is gone, and which reaches no network but the machine's."""
    with Lab(tmp_path, CLUSTER, "nbpy-", 1) as made:
        made.inventory.write_text(re.sub(r"(?m)^ *ansible_python_interpreter:.*\n", "", made.inventory.read_text()))
        made.on(HOST, "rm -f /usr/bin/python3* && ip route del default && ! command -v python3")
        (tmp_path / "play.yml").write_text(PLAY)
        yield made


def play(lab: Lab, *arguments: str, fails: bool = False) -> str:
    return lab.play(lab.folder / "play.yml", more=arguments, fails=fails)


def test_modules_run_where_there_was_no_python(lab: Lab, archive: tuple[Path, str]) -> None:
    given = [
        *("-e", f"bootstrap_python_release_url={archive[0]}"),
        *("-e", f"bootstrap_python_release_sha256={archive[1]}"),
    ]
    refused = play(lab, fails=True)
    assert "the host has no Python 3.9 or newer (it has none): install one, or give an archive with one" in refused
    assert changes(play(lab, "--check", *given)) == 1
    said = play(lab, *given)
    assert changes(said) == 1
    assert "ran on /opt/flotilla/python/current/bin/python3" in said
    again = play(lab, *given)
    assert changes(again) == 0
    assert "ran on /opt/flotilla/python/current/bin/python3" in again
    script = "find /usr -newer /opt/flotilla/python/current/.sha256 -type f"
    assert lab.on(HOST, script) == ""


def test_it_needs_nothing_but_a_shell_and_the_kernel(tmp_path: Path, archive: tuple[Path, str]) -> None:
    root, directory = tmp_path / "root", "/opt/flotilla/python"
    for name in ("bin", "dev", "tmp"):
        (root / name).mkdir(parents=True)
    run("sh", "-c", f"cd {tmp_path} && apt-get -qq download busybox-static && dpkg-deb --extract busybox*.deb busybox")
    shutil.copy(tmp_path / "busybox/bin/busybox", root / "bin/busybox")
    run(str(root / "bin/busybox"), "--install", str(root / "bin"))
    os.mknod(root / "dev/null", stat.S_IFCHR | 0o666, os.makedev(1, 3))
    shutil.copy(archive[0], root / "tmp/python.tar.gz")

    def sh(script: str) -> str:
        return run("chroot", str(root), "/bin/env", "-i", "PATH=/bin", "sh", "-c", script)

    assert python_push.read_probe(sh(python_push.probe(directory))).pythons == {}
    sh(python_push.unpack(directory, "/tmp/python.tar.gz", archive[1]))
    # what Ansible's own modules and ours need of the library, with the parts in C that have libraries of their own
    script = (
        "import ctypes, hashlib, json, lzma, socket, ssl, subprocess, zipfile; print(subprocess.check_output('id'))"
    )
    assert "uid=0" in sh(f'{directory}/current/bin/python3 -c "{script}"')
