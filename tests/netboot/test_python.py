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
from support.commands import ROOT, done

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
    quiet = {"ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "ANSIBLE_NOCOLOR": "1"}
    return "".join(done(*argv, timeout=timeout, check=check, **quiet))


def hosts_py(*arguments: str, check: bool = True) -> str:
    return run(sys.executable, "tools/hosts.py", *arguments, check=check)


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """Python as it is pushed, and its SHA-256."""
    made = tmp_path_factory.mktemp("archive") / "python.tar.gz"
    return made, run(sys.executable, "tools/python_archive.py", str(made)).split()[-1]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A host whose Python is gone, and which reaches no network but the machine's."""
    made = tmp_path_factory.mktemp("python")
    try:
        hosts_py("up", "--cluster", CLUSTER, "--prefix=nbpy-", "--hosts=1", f"--inventory={made}/hosts.yml")
        text = (made / "hosts.yml").read_text()
        (made / "hosts.yml").write_text(re.sub(r"(?m)^ *ansible_python_interpreter:.*\n", "", text))
        script = "rm -f /usr/bin/python3* && ip route del default && ! command -v python3"
        hosts_py("ssh", "--cluster", CLUSTER, HOST, script)
        (made / "play.yml").write_text(PLAY)
        yield made
    finally:
        hosts_py("down", "--cluster", CLUSTER, "--all")


def play(folder: Path, *arguments: str, check: bool = True) -> str:
    program = str(Path(sys.executable).with_name("ansible-playbook"))
    return run(program, "-i", str(folder / "hosts.yml"), str(folder / "play.yml"), *arguments, check=check)


def changed(said: str) -> int:
    found = re.search(rf"(?m)^{HOST} +: ok=\d+ +changed=(\d+)", said)
    assert found, said
    return int(found[1])


def test_modules_run_where_there_was_no_python(folder: Path, archive: tuple[Path, str]) -> None:
    given = [
        *("-e", f"bootstrap_python_release_url={archive[0]}"),
        *("-e", f"bootstrap_python_release_sha256={archive[1]}"),
    ]
    refused = play(folder, check=False)
    assert "the host has no Python 3.9 or newer (it has none): install one, or give an archive with one" in refused
    assert changed(play(folder, "--check", *given)) == 1
    said = play(folder, *given)
    assert changed(said) == 1
    assert "ran on /opt/flotilla/python/current/bin/python3" in said
    again = play(folder, *given)
    assert changed(again) == 0
    assert "ran on /opt/flotilla/python/current/bin/python3" in again
    script = "find /usr -newer /opt/flotilla/python/current/.sha256 -type f"
    assert hosts_py("ssh", "--cluster", CLUSTER, HOST, script) == ""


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
