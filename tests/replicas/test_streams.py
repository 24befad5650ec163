# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What people do with running containers, through the API: logs, commands, copies and ports."""

import contextlib
import os
import pty
import re
import signal
import subprocess
import termios
from collections.abc import Iterator
from typing import Any

import pytest
import requests
from support.on_one_host import Project, script
from support.wait import wait

IDLE = "while :; do sleep 1 & wait; done"
SERVER = "mkdir -p /www; echo hello >/www/index.html; exec httpd -f -p 8000 -h /www"


@contextlib.contextmanager
def running(project: Project, *words: str, **pipes: Any) -> Iterator[subprocess.Popen[bytes]]:
    piped = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with project.start(*words, **{**piped, **pipes}) as process:
        try:
            yield process
        finally:
            process.kill()


def read_until(terminal: int, text: bytes) -> None:
    seen = bytearray()

    def has_come() -> bool:
        with contextlib.suppress(BlockingIOError):
            seen.extend(os.read(terminal, 4096))
        return text in seen

    wait(repr(text), 60, has_come)


def test_commands_copies_and_ports_reach_a_container(project: Project, request: pytest.FixtureRequest) -> None:
    # what a background job of a shell starts is deaf to Ctrl-C
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, before))
    web = script(SERVER, environment={"WORD": "100%"}, volumes=["data:/data"], container_name="front")
    project.describe({"web": web}, volumes={"data": {}})
    project.up()
    check_input_output_terminal_and_status(project)
    check_ctrl_c_ends_a_command_and_a_lost_client_does_not(project)
    check_files_are_copied_and_a_port_is_forwarded(project)


def check_input_output_terminal_and_status(project: Project) -> None:
    assert project.flotilla("run", "-e", "MORE=%i", "web", "sh", "-c", "echo $WORD $MORE").strip() == "100% %i"
    assert project.flotilla("run", "--entrypoint", "false", "web", fails=True) == ""
    data = os.urandom(3 * 2**20)
    for verb in (["exec"], ["run", "--rm"]):
        with running(project, *verb, "web", "sh", "-c", "cat; echo $WORD >&2; exit 7") as process:
            assert (*process.communicate(data, 120), process.returncode) == (data, b"100%\n", 7)
        assert "absent" in project.flotilla(*verb, "web", "absent", fails=True)

    ours, its = pty.openpty()
    termios.tcsetwinsize(its, (33, 111))
    os.set_blocking(ours, False)
    with running(project, "exec", "web", "sh", stdin=its, stdout=its, stderr=its) as process:
        read_until(ours, b"# ")
        os.write(ours, b"sleep 1; stty size\n")
        read_until(ours, b"33 111")
        os.write(ours, b"exit 3\n")
        assert process.wait(60) == 3
    os.close(ours)
    os.close(its)


def check_ctrl_c_ends_a_command_and_a_lost_client_does_not(project: Project) -> None:
    with running(project, "exec", "web", "sh", "-c", "echo began; exec sleep 4321") as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"began\n"
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 130
    assert "sleep 4321" not in project.on("ps -eo args")

    # it may be a migration, which must not be cut
    with running(project, "run", "web", "sh", "-c", "echo began; sleep 5; touch /data/ended") as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"began\n"
    wait("the removal", 60, lambda: project.on("docker ps -a --format '{{.Names}}'") == "front")
    assert project.flotilla("exec", "web", "ls", "/data") == "ended\n"


def check_files_are_copied_and_a_port_is_forwarded(project: Project) -> None:
    project.write({"site/big": (data := os.urandom(5 * 2**20))})
    project.flotilla("cp", "site", "web:/www")
    project.flotilla("cp", "web:/www/site/big", "back")
    assert (project.folder / "back").read_bytes() == data
    assert "/absent" in project.flotilla("cp", "web:/absent", ".", fails=True)
    with running(project, "port-forward", "web", ":8000", stderr=subprocess.STDOUT) as process:
        assert process.stdout is not None
        (address,) = re.findall(r"127\.0\.0\.1:\d+", process.stdout.readline().decode())
        assert requests.get(f"http://{address}/", timeout=30).text == "hello\n"
        assert requests.get(f"http://{address}/site/big", timeout=60).content == data


@pytest.mark.parametrize("project", ["docker"], indirect=True)
def test_a_replica_that_moves_keeps_its_host_name_and_its_logs_and_leaves_no_container(project: Project) -> None:
    word, first = os.urandom(4).hex(), project.host
    for number, project.host in enumerate((first, project.lab.hosts[2])):  # noqa: B020
        project.describe({"web": script(f"echo {word} {number}; seq 20000; echo {word} again >&2; {IDLE}")})
        project.up()
    assert project.on("docker exec shop-web-1 hostname") == "shop-web-1"
    wait("the old container's removal", 40, lambda: not project.lab.on(first, "docker ps -aq --filter=label=flotilla"))
    lines = [f"{word} 0", f"{word} again", f"{word} 1", f"{word} again"]
    wait("all lines", 90, lambda: project.flotilla("logs", "--no-log-prefix", f"--grep={word}").splitlines() == lines)
    assert "pattern" in project.flotilla("logs", "--grep=(", fails=True)

    chain = "chain input { type filter hook input priority -9; tcp dport 62100 drop; };"
    project.lab.on(first, f"nft 'add table inet deaf {{ {chain} }}'")
    try:
        with running(project, "--tunnel", project.lab.address(project.host), "logs", f"--grep={word}") as process:
            said, problems = process.communicate(timeout=120)
        assert (said.count(word.encode()), first.encode() in problems) == (2, True), problems
    finally:
        project.lab.on(first, "nft delete table inet deaf")
